//! The fields for the pods of taps.

use super::IMAGE;
use crate::schema::ValueType::{Bool, Integer, Object, OneOf, String, StringList};
use crate::schema::{Field, optional, required, with_default};

const DIRECTORY: Field = optional(
    "directory",
    Object(&[required(
        "path",
        String,
        r#""/var/lib/trawl/rules""#,
        "Below `/var/lib/trawl/` or `/var/mnt/trawl/`, readable for user 65532.",
    )]),
    "",
    "A directory of each sensor node.",
);

const ARCHIVE: Field = optional(
    "archive",
    Object(&[
        required(
            "url",
            String,
            r#""https://rules.example/rules.tar.gz""#,
            "A tar archive, plain or with gzip.",
        ),
        optional(
            "sha256",
            String,
            r#""0123""#,
            "SHA-256 of an archive that never changes. Such an archive is fetched once.",
        ),
        optional(
            "publicKey",
            String,
            r#""RW""#,
            "The minisign public key, for an archive that changes. The signature must be at the URL of the archive plus `.minisig`.",
        ),
    ]),
    "",
    "An archive on an HTTPS server.",
);

const SURICATA_UPDATE: Field = optional(
    "suricataUpdate",
    Object(&[with_default(
        "arguments",
        StringList,
        "[]",
        "Further arguments, such as `--url`. Without arguments, `suricata-update` fetches the ET Open rules.",
    )]),
    "",
    "Fetches rules with the `suricata-update` program in the image.",
);

const fn analyzer([command, config, logs]: [&'static str; 3], sources: &'static [Field]) -> [Field; 7] {
    [
        optional(
            "image",
            String,
            IMAGE,
            "Pinned by digest, unless `allowTags` is set. Without it a tap that enables the analyzer is Degraded.",
        ),
        with_default(
            "command",
            StringList,
            command,
            "The program to run in the image, and its first arguments. Trawl appends its own arguments.",
        ),
        with_default(
            "configDirectory",
            String,
            config,
            "Where configuration and content are mounted, read-only.",
        ),
        with_default("logDirectory", String, logs, "Where the log volume is mounted."),
        optional(
            "upstream",
            OneOf(sources),
            "",
            "Rules or scripts for all taps; see [content.md](../detect/content.md).",
        ),
        with_default(
            "feed",
            String,
            "\"auto\"",
            "`auto`: shared memory, or a [veth](../detect/feeds.md#the-veth-feed) if the analyzer cannot use shared memory. `sharedMemory` never gives the analyzer root and NET_RAW; `veth` always does.",
        ),
        optional(
            "ringMiB",
            Integer,
            "128",
            "Memory for the [ring](../detect/feeds.md#shared-memory) of each thread, from 1 to 512. Packets wait there while the analyzer is behind or restarts. Absent: 32, and less with more than 8 threads.",
        ),
    ]
}

const SURICATA: [Field; 7] = analyzer(
    [r#"["suricata"]"#, r#""/etc/suricata""#, r#""/var/log/suricata""#],
    &[DIRECTORY, ARCHIVE, SURICATA_UPDATE],
);
const ZEEK: [Field; 7] = analyzer(
    [r#"["zeek"]"#, r#""/etc/zeek""#, r#""/var/log/zeek""#],
    &[DIRECTORY, ARCHIVE],
);

pub const ANALYZERS: Field = with_default(
    "analyzers",
    Object(&[
        with_default("suricata", Object(&SURICATA), "", "Suricata 7 or 8."),
        with_default("zeek", Object(&ZEEK), "", "Zeek 8."),
        with_default(
            "allowTags",
            Bool,
            "false",
            "Accepts images that have a tag in place of a digest. Each node then keeps the version that it pulled first.",
        ),
    ]),
    "",
    "The defaults suit `docker.io/jasonish/suricata`, `docker.io/zeek/zeek`, and any image that has the program in its `PATH`.",
);

pub const CONTENT: Field = with_default(
    "content",
    Object(&[
        with_default(
            "refreshSeconds",
            Integer,
            "21600",
            "How often each sensor fetches upstream content: 5 s to 30 days.",
        ),
        with_default(
            "maxMiB",
            Integer,
            "256",
            "Size limit for upstream content and for each overlay, both compressed and unpacked.",
        ),
        optional(
            "layout",
            String,
            r#""/var/lib/trawl/overlays""#,
            "An OCI layout on each sensor node, searched for overlays before their registry.",
        ),
        optional(
            "registrySecret",
            String,
            r#""trawl-registry""#,
            "Secret of type `kubernetes.io/dockerconfigjson` for the registries of overlays.",
        ),
        optional(
            "caPem",
            String,
            r#""-----BEGIN CERTIFICATE-----""#,
            "CAs that are trusted for archives, registries and `suricata-update`, in addition to the public CAs.",
        ),
        optional(
            "proxy",
            String,
            r#""http://proxy.example:3128""#,
            "The HTTP proxy for archives, registries and `suricata-update`. Proxy authentication is not supported.",
        ),
        optional(
            "noProxy",
            StringList,
            r#"["registry.example"]"#,
            "Hosts that are reached without the proxy, each with its subdomains.",
        ),
    ]),
    "",
    "How rules and scripts are fetched.",
);

pub const SENSOR: Field = with_default(
    "sensor",
    Object(&[
        with_default(
            "cpuRequestMillis",
            Integer,
            "50",
            "CPU request of the sensor, in millicores. The sensor has no CPU limit.",
        ),
        with_default("memoryRequestMiB", Integer, "32", "Its memory request."),
        with_default("memoryLimitMiB", Integer, "256", "Its memory limit."),
        with_default(
            "logVolumeMiB",
            Integer,
            "64",
            "Size of the log volume of each analyzer. The volume is in memory, so unread records count against the analyzer's memory limit.",
        ),
        with_default(
            "spoolMiB",
            Integer,
            "256",
            "Disk space for alerts that the worker has not acknowledged.",
        ),
        with_default(
            "searchSpoolMiB",
            Integer,
            "256",
            "Disk space for observations that the [search engine](../install/search-engine.md) has not stored yet.",
        ),
        optional(
            "stateDirectory",
            String,
            r#""/var/lib/trawl/sensors""#,
            "A directory of each sensor node, owned by user 65532, that keeps both spools and the last good content when a pod is replaced.",
        ),
    ]),
    "",
    "The sensor in the pod of each tap.",
);

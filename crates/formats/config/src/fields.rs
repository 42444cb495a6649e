//! The schema of the configuration file: type, default or example, and description of every field.
//! `docs/reference/configuration.md` is generated from it.

mod analyzers;
pub(crate) mod notifications;

use crate::schema::{Field, ValueType, optional, required, with_default};

const S3: &[Field] = &[
    required(
        "endpoint",
        ValueType::String,
        r#""https://s3.example:9000""#,
        "Address of the server: `https://host[:port]`; `http://` only with `allowHttp`.",
    ),
    required(
        "bucket",
        ValueType::String,
        r#""my-bucket""#,
        "Name of an existing bucket. Captures and audit records need separate buckets.",
    ),
    required(
        "region",
        ValueType::String,
        r#""us-east-1""#,
        "Region that requests are signed for.",
    ),
    with_default(
        "pathStyle",
        ValueType::Bool,
        "true",
        "Whether to use path-style addresses, with the bucket in the path instead of the host name.",
    ),
    with_default(
        "allowHttp",
        ValueType::Bool,
        "false",
        "Allows an endpoint without TLS, for a trusted network.",
    ),
    optional(
        "caPem",
        ValueType::String,
        r#""-----BEGIN CERTIFICATE-----""#,
        "PEM bundle of the only CAs that are trusted for this server. Without it, the public CAs are trusted.",
    ),
    optional(
        "proxy",
        ValueType::String,
        r#""http://proxy.example:3128""#,
        "The HTTP proxy for this server and for STS. Proxy authentication is not supported.",
    ),
];

const IMAGE: &str = r#""registry.example/trawl/program@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef""#;

const STORE: &[Field] = &[
    required(
        "profile",
        ValueType::String,
        r#""evidence""#,
        "Name of the store in `status.artifact.profile`.",
    ),
    required(
        "backend",
        ValueType::OneOf(&[
            optional("s3", ValueType::Object(S3), "", "An S3 bucket."),
            optional(
                "directory",
                ValueType::Object(&[required(
                    "path",
                    ValueType::String,
                    r#""/var/lib/trawl/captures""#,
                    "Absolute path on the one sensor node, mounted into every program that uses it.",
                )]),
                "",
                "A directory of a single sensor node.",
            ),
        ]),
        "",
        "Where captures are stored.",
    ),
];

/// The whole file.
pub(crate) const INSTALLATION: &[Field] = &[
    required(
        "apiVersion",
        ValueType::String,
        r#""config.trawl.cloud/v1""#,
        "Version of this format; no other is accepted.",
    ),
    with_default(
        "namespace",
        ValueType::String,
        r#""trawl-system""#,
        "The one namespace in which Trawl works. In a cluster, it defaults to the namespace of the pod.",
    ),
    required(
        "images",
        ValueType::Object(&[
            required("runner", ValueType::String, IMAGE, "Image of `trawl-runner`."),
            required("reporter", ValueType::String, IMAGE, "Image of `trawl-reporter`."),
            required("sensor", ValueType::String, IMAGE, "Image of `trawl-sensor`."),
            with_default(
                "pullSecrets",
                ValueType::StringList,
                "[]",
                "Secrets with the credentials of registries, for these images and those of the analyzers.",
            ),
        ]),
        "",
        "Images of the pods that the operator creates, pinned by digest.",
    ),
    with_default(
        "captured",
        ValueType::Object(&[with_default(
            "socketDir",
            ValueType::String,
            r#""/run/trawl""#,
            "Directory on each node that contains the socket of `trawl-captured`, as mounted in `base/captured.yaml`.",
        )]),
        "",
        "The capture daemon of each node.",
    ),
    with_default(
        "pods",
        ValueType::Object(&[optional(
            "seLinuxType",
            ValueType::String,
            r#""spc_t""#,
            "The SELinux type of these pods, for [nodes that enforce SELinux](../install/platforms.md#selinux).",
        )]),
        "",
        "The pods of taps and captures.",
    ),
    with_default(
        "capture",
        ValueType::Object(&[
            with_default(
                "filterTunnels",
                ValueType::Bool,
                "true",
                "Whether the filter of a manual capture without `spec.filterTunnels` also matches packets inside tunnels. Captures for an event always do.",
            ),
            with_default(
                "dropDuplicates",
                ValueType::Bool,
                "false",
                "Whether frames that arrive twice within 5 ms are stored once, for switches that mirror both directions of their ports; see [duplicate frames](../detect/network-taps.md#duplicate-frames). The manifest counts the dropped duplicates.",
            ),
        ]),
        "",
        "How captures are made.",
    ),
    required("store", ValueType::Object(STORE), "", "The artifact store."),
    required(
        "secrets",
        ValueType::Object(&[
            required(
                "runner",
                ValueType::String,
                r#""trawl-store-runner""#,
                "Secret with the credential that may only create objects; the directory store does not use it.",
            ),
            optional(
                "webIdentityAudience",
                ValueType::String,
                r#""sts.amazonaws.com""#,
                "Gives runners a ServiceAccount token of this audience, for [temporary credentials](../install/stores.md#credentials-of-the-store).",
            ),
        ]),
        "",
        "Secrets that the operator mounts into the pods that it creates.",
    ),
    required(
        "signing",
        ValueType::Object(&[
            with_default(
                "secret",
                ValueType::String,
                r#""trawl-manifest-key""#,
                "Secret with the private key, mounted into the runner alone.",
            ),
            required(
                "publicKeys",
                ValueType::StringList,
                r#"["GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo="]"#,
                "One to four public keys (32 bytes in base64) that are trusted, the current one first. With `generate` the list may be empty.",
            ),
            with_default(
                "generate",
                ValueType::Bool,
                "false",
                "Whether the operator [generates the key](../install/install.md#the-signing-key) into that Secret, and publishes its public key. The chart sets it.",
            ),
        ]),
        "",
        "The keys that sign manifests. `trawlctl keys generate` creates a key pair.",
    ),
    with_default(
        "audit",
        ValueType::Object(&[
            with_default(
                "directory",
                ValueType::String,
                r#""/var/lib/trawl/audit""#,
                "Directory of the local ledger in the operator's pod; not used with `s3`.",
            ),
            optional(
                "s3",
                ValueType::Object(S3),
                "",
                "A dedicated bucket with versioning and object lock. It is required to run more than one operator replica.",
            ),
            with_default(
                "lockDays",
                ValueType::Integer,
                "400",
                "Days for which the bucket must refuse to change or delete a record: at least `retention.ceiling`, at most 36500.",
            ),
        ]),
        "",
        "The audit ledger.",
    ),
    with_default(
        "retention",
        ValueType::Object(&[
            with_default(
                "ceiling",
                ValueType::String,
                r#""30d""#,
                "Longest retention: whole hours or days, `1h` to `30d`. It is also the default for a CaptureJob that sets no retention.",
            ),
            with_default(
                "administrators",
                ValueType::StringList,
                r#"["trawl:retention-administrators"]"#,
                "Groups that may change the retention of a capture; `[]` for none.",
            ),
            with_default(
                "deleteExpiredJobs",
                ValueType::Bool,
                "true",
                "Whether a CaptureJob is deleted 30 days after its retention has ended.",
            ),
        ]),
        "",
        "How long captures are kept.",
    ),
    with_default(
        "webhooks",
        ValueType::Object(&[optional(
            "clientCaPem",
            ValueType::String,
            r#""-----BEGIN CERTIFICATE-----""#,
            "PEM bundle of CAs. If it is set, a [client of the webhooks](../operate/webhooks.md#who-may-call-them) must present a certificate from one of them.",
        )]),
        "",
        "The admission webhooks.",
    ),
    with_default(
        "gateway",
        ValueType::Object(&[with_default(
            "issueCertificate",
            ValueType::Bool,
            "false",
            "Whether the operator issues and renews the [gateway's certificate](../install/install.md#an-address-for-the-gateway). The chart sets it.",
        )]),
        "",
        "The gateway that serves downloads.",
    ),
    with_default(
        "worker",
        ValueType::Object(&[with_default(
            "serviceAccount",
            ValueType::String,
            r#""trawl-worker""#,
            "The ServiceAccount of the event worker. Only it may create captures for a policy.",
        )]),
        "",
        "The event worker.",
    ),
    analyzers::ANALYZERS,
    analyzers::CONTENT,
    analyzers::SENSOR,
    notifications::NOTIFICATIONS,
];

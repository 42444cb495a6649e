//! Settings for the pods of taps: the analyzers, their content and the sensor. All have defaults.

use std::ops::RangeInclusive;
use std::path::Path;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use trawl_text::is_sha256;

use crate::admission::problem_unless;
use crate::installation::{is_pinned, is_plain_path};
use crate::names::is_dns_subdomain;
use crate::pods::Analyzer;
use crate::store::Problem;
use crate::volumes;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Analyzers {
    #[serde(deserialize_with = "suricata")]
    pub suricata: AnalyzerSettings,
    #[serde(deserialize_with = "zeek")]
    pub zeek: AnalyzerSettings,
    /// Whether an image may have a tag in place of a digest.
    pub allow_tags: bool,
}

/// How an analyzer is run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AnalyzerSettings {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    pub command: Vec<String>,
    pub config_directory: String,
    pub log_directory: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upstream: Option<Upstream>,
    pub feed: FeedSetting,
    #[serde(rename = "ringMiB", skip_serializing_if = "Option::is_none")]
    pub ring_mib: Option<u32>,
}

/// How an analyzer may get its packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FeedSetting {
    /// Shared memory, unless the analyzer cannot use it.
    Auto,
    SharedMemory,
    Veth,
}

/// The source of the content that all taps share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Upstream {
    Directory {
        path: String,
    },
    Archive(Archive),
    SuricataUpdate {
        #[serde(default)]
        arguments: Vec<String>,
    },
}

/// A tar archive on an HTTPS server, with either its hash or the minisign key of its signer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Archive {
    pub url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
}

/// How content is fetched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ContentSettings {
    pub refresh_seconds: u32,
    #[serde(rename = "maxMiB")]
    pub max_mib: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_secret: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub no_proxy: Vec<String>,
}

pub const DEFAULT_SEARCH_SPOOL_MIB: u32 = 256;

/// Resources and volumes of the sensor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct SensorSettings {
    pub cpu_request_millis: u32,
    #[serde(rename = "memoryRequestMiB")]
    pub memory_request_mib: u32,
    #[serde(rename = "memoryLimitMiB")]
    pub memory_limit_mib: u32,
    #[serde(rename = "logVolumeMiB")]
    pub log_volume_mib: u32,
    #[serde(rename = "spoolMiB")]
    pub spool_mib: u32,
    #[serde(rename = "searchSpoolMiB")]
    pub search_spool_mib: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_directory: Option<String>,
}

impl Default for Analyzers {
    fn default() -> Self {
        Self {
            suricata: AnalyzerSettings::new(Analyzer::Suricata),
            zeek: AnalyzerSettings::new(Analyzer::Zeek),
            allow_tags: false,
        }
    }
}

impl Default for ContentSettings {
    fn default() -> Self {
        Self {
            refresh_seconds: 6 * 3600,
            max_mib: 256,
            layout: None,
            registry_secret: None,
            ca_pem: None,
            proxy: None,
            no_proxy: Vec::new(),
        }
    }
}

impl Default for SensorSettings {
    fn default() -> Self {
        Self {
            cpu_request_millis: 50,
            memory_request_mib: 32,
            memory_limit_mib: 256,
            log_volume_mib: 64,
            spool_mib: 256,
            search_spool_mib: DEFAULT_SEARCH_SPOOL_MIB,
            state_directory: None,
        }
    }
}

fn suricata<'de, D: Deserializer<'de>>(fields: D) -> Result<AnalyzerSettings, D::Error> {
    with_defaults(Analyzer::Suricata, fields)
}

fn zeek<'de, D: Deserializer<'de>>(fields: D) -> Result<AnalyzerSettings, D::Error> {
    with_defaults(Analyzer::Zeek, fields)
}

/// serde has one set of defaults for a type; these depend on the analyzer.
fn with_defaults<'de, D: Deserializer<'de>>(name: Analyzer, fields: D) -> Result<AnalyzerSettings, D::Error> {
    let mut settings = json!(AnalyzerSettings::new(name));
    for (field, value) in Map::<String, Value>::deserialize(fields)? {
        settings[field] = value;
    }
    serde_json::from_value(settings).map_err(D::Error::custom)
}

impl Analyzers {
    pub(crate) fn problems(&self) -> Vec<Problem> {
        [
            self.suricata.problems("analyzers.suricata", self.allow_tags),
            self.zeek.problems("analyzers.zeek", self.allow_tags),
        ]
        .concat()
    }
}

impl AnalyzerSettings {
    /// The defaults.
    pub fn new(name: Analyzer) -> Self {
        Self {
            image: None,
            command: vec![name.to_string()],
            config_directory: format!("/etc/{name}"),
            log_directory: format!("/var/log/{name}"),
            upstream: None,
            feed: FeedSetting::Auto,
            ring_mib: None,
        }
    }

    fn problems(&self, at: &str, allow_tags: bool) -> Vec<Problem> {
        let rule = |holds, field: &str, problem| problem_unless(holds, &format!("{at}.{field}"), problem);
        // The log directory holds Unix sockets, whose paths have at most 107 bytes.
        let is_mount_point = |path: &str, other: &str| {
            let is_inside = |mount: &&str| Path::new(path).starts_with(mount);
            is_plain_path(path) && path.len() <= 80 && ![other, "/tmp", volumes::ROOT].iter().any(is_inside)
        };
        let mount_point =
            "must be an absolute path of at most 80 bytes, outside /tmp, /trawl and the other directory";
        let pinned = match allow_tags {
            true => "must be repository:tag, or repository@sha256:<64 hex digits>",
            false => {
                "must be pinned by digest: repository@sha256:<64 hex digits>; analyzers.allowTags accepts a tag"
            }
        };
        let is_image = |image: &str| is_pinned(image) || (allow_tags && is_tagged(image));
        let mut found = vec![
            rule(self.image.as_deref().is_none_or(is_image), "image", pinned),
            rule(
                self.command.first().is_some_and(|program| !program.is_empty()),
                "command",
                "must name a program",
            ),
            rule(
                is_mount_point(&self.config_directory, &self.log_directory),
                "configDirectory",
                mount_point,
            ),
            rule(
                is_mount_point(&self.log_directory, &self.config_directory),
                "logDirectory",
                mount_point,
            ),
            self.ring_mib
                .and_then(|size| in_range(size, 1..=512, &format!("{at}.ringMiB"))),
        ];
        match &self.upstream {
            Some(Upstream::Directory { path }) => found.push(host_directory(
                Some(path),
                &format!("{at}.upstream.directory.path"),
            )),
            Some(Upstream::Archive(archive)) => {
                let is_verifiable = match (&archive.sha256, &archive.public_key) {
                    (Some(hash), None) => is_sha256(hash),
                    (None, Some(key)) => key.len() == 56 && key.starts_with("RW"),
                    _ => false,
                };
                let either =
                    "must have either sha256 (64 hex digits) or publicKey (56 characters, from minisign)";
                found.push(rule(
                    archive.url.starts_with("https://"),
                    "upstream.archive.url",
                    "must begin with https://",
                ));
                found.push(rule(is_verifiable, "upstream.archive", either));
            }
            Some(Upstream::SuricataUpdate { .. }) | None => {}
        }
        found.into_iter().flatten().collect()
    }
}

/// Whether an image reference ends in a tag. A colon before the last slash is the port of a registry.
fn is_tagged(image: &str) -> bool {
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"._-/:".contains(&b);
    let has_tag =
        |(name, tag): (&str, &str)| !["", "sha256"].contains(&name) && !tag.is_empty() && !tag.contains('/');
    image.bytes().all(is_plain) && image.rsplit_once(':').is_some_and(has_tag)
}

impl ContentSettings {
    /// The environment that makes other programs use the proxy.
    pub fn proxy_variables(&self) -> Vec<(String, String)> {
        let Some(proxy) = &self.proxy else {
            return Vec::new();
        };
        vec![
            ("https_proxy".into(), proxy.clone()),
            ("http_proxy".into(), proxy.clone()),
            ("no_proxy".into(), self.no_proxy.join(",")),
        ]
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let is_secret = self.registry_secret.as_deref().is_none_or(is_dns_subdomain);
        let is_pem = self
            .ca_pem
            .as_ref()
            .is_none_or(|pem| pem.contains("-----BEGIN CERTIFICATE-----") && pem.len() <= 32 << 10);
        let found = [
            in_range(self.refresh_seconds, 5..=30 * 86_400, "content.refreshSeconds"),
            in_range(self.max_mib, 1..=4096, "content.maxMiB"),
            host_directory(self.layout.as_ref(), "content.layout"),
            problem_unless(
                is_secret,
                "content.registrySecret",
                "must be the name of a Secret",
            ),
            problem_unless(
                is_pem,
                "content.caPem",
                "must be certificates in PEM, at most 32 KiB",
            ),
            problem_unless(
                self.proxy.as_deref().is_none_or(is_proxy),
                "content.proxy",
                "must be http://HOST:PORT, without a user or password",
            ),
            problem_unless(
                self.no_proxy.iter().all(|host| is_dns_subdomain(host)),
                "content.noProxy",
                "must be host names in lower case or IPv4 addresses, without wildcards, leading dots or ports",
            ),
        ];
        found.into_iter().flatten()
    }
}

impl SensorSettings {
    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let found = [
            in_range(self.cpu_request_millis, 1..=64_000, "sensor.cpuRequestMillis"),
            in_range(
                self.memory_request_mib,
                1..=self.memory_limit_mib,
                "sensor.memoryRequestMiB",
            ),
            in_range(self.memory_limit_mib, 64..=65_536, "sensor.memoryLimitMiB"),
            in_range(self.log_volume_mib, 32..=65_536, "sensor.logVolumeMiB"),
            in_range(self.spool_mib, 2..=4096, "sensor.spoolMiB"),
            in_range(self.search_spool_mib, 16..=65_536, "sensor.searchSpoolMiB"),
            host_directory(self.state_directory.as_ref(), "sensor.stateDirectory"),
        ];
        found.into_iter().flatten()
    }
}

/// Whether `url` is `http://HOST:PORT`. It has no password, because it stands in pods that many can read.
pub fn is_proxy(url: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte);
    let authority = url.strip_prefix("http://").unwrap_or_default();
    let authority = authority.strip_suffix('/').unwrap_or(authority);
    authority.rsplit_once(':').is_some_and(|(host, port)| {
        let is_port = port.parse::<u16>().is_ok_and(|port| port != 0);
        is_port && !host.is_empty() && authority.bytes().all(is_plain)
    })
}

fn in_range(value: u32, range: RangeInclusive<u32>, field: &str) -> Option<Problem> {
    problem_unless(
        range.contains(&value),
        field,
        &format!("must be from {} to {}", range.start(), range.end()),
    )
}

/// The admission policy `trawl-pods` refuses pods that mount other directories.
fn host_directory(path: Option<&String>, field: &str) -> Option<Problem> {
    let path = path?;
    let roots = ["/var/lib/trawl/", "/var/mnt/trawl/"];
    let rest = roots
        .iter()
        .find_map(|root| path.strip_prefix(root))
        .unwrap_or_default();
    let is_allowed = !rest.trim_matches('/').is_empty()
        && rest
            .bytes()
            .all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'/'));
    problem_unless(
        is_allowed,
        field,
        "must be a directory below /var/lib/trawl/ or /var/mnt/trawl/, of a-z, 0-9, '-' and '/'",
    )
}

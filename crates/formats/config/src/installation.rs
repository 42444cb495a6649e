//! `config.trawl.cloud/v1`: the configuration file of an installation, read by operator and gateway.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::admission::{Audit, Retention, Webhooks, Worker};
use crate::analyzers::{Analyzers, ContentSettings, SensorSettings};
use crate::fields::INSTALLATION;
use crate::names::{is_dns_label, is_dns_subdomain};
use crate::notifications::Notifications;
use crate::platform::PodSettings;
use crate::schema;
use crate::signing::{GENERATED_KEYS_FILE, Signing};
use crate::store::{Problem, StoreBackend, StoreConfig};

/// The only accepted value of [`Installation::api_version`].
pub const API_VERSION: &str = "config.trawl.cloud/v1";
/// The ConfigMap that holds the configuration file.
pub const CONFIG_MAP: &str = "trawl-config";
/// The Secret in which the operator generates the key of the archive and the histories on disk.
pub const ARCHIVE_KEY_SECRET: &str = "trawl-archive-key";
/// The entry of that Secret with the key's 32 bytes.
pub const ARCHIVE_KEY_FILE: &str = "key";
/// The entry of the ConfigMap `trawl-gateway` in which the operator publishes the CA that it has created for the gateway.
pub const ISSUED_CA_FILE: &str = "issued-ca.crt";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Installation {
    pub api_version: String,
    /// The one namespace that Trawl watches.
    #[serde(default = "default_namespace")]
    pub namespace: String,
    pub images: Images,
    #[serde(default)]
    pub captured: Captured,
    #[serde(default)]
    pub pods: PodSettings,
    #[serde(default)]
    pub capture: CaptureDefaults,
    pub store: StoreConfig,
    pub secrets: StoreSecrets,
    pub signing: Signing,
    #[serde(default)]
    pub audit: Audit,
    #[serde(default)]
    pub retention: Retention,
    #[serde(default)]
    pub webhooks: Webhooks,
    #[serde(default)]
    pub gateway: Gateway,
    #[serde(default)]
    pub worker: Worker,
    #[serde(default)]
    pub analyzers: Analyzers,
    #[serde(default)]
    pub content: ContentSettings,
    #[serde(default)]
    pub sensor: SensorSettings,
    #[serde(default)]
    pub notifications: Notifications,
}

/// Largest configuration file in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Why a configuration file was refused, with all problems at once.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("{path}: larger than 1 MiB")]
    TooLarge { path: PathBuf },
    #[error("not YAML: {0}")]
    Syntax(String),
    #[error("{} problem{} in the configuration:\n{}", .0.len(), if .0.len() == 1 { "" } else { "s" }, .0.iter().map(|p| format!("  {p}")).collect::<Vec<_>>().join("\n"))]
    Invalid(Vec<Problem>),
}

impl Installation {
    /// User name of the event worker.
    pub fn worker_username(&self) -> String {
        self.worker.username(&self.namespace)
    }

    /// The configuration of a program whose pod is in `namespace`, if that is known.
    #[must_use]
    pub fn in_namespace(self, namespace: Option<String>) -> Self {
        Self {
            namespace: namespace.unwrap_or(self.namespace),
            ..self
        }
    }

    /// Reads and validates a file. With `signing.generate` it also reads the generated public keys beside the file.
    ///
    /// # Errors
    /// The file cannot be read or is not YAML; otherwise every problem by field.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let failed = |source| ConfigError::Read {
            path: path.into(),
            source,
        };
        if std::fs::metadata(path).map_err(failed)?.len() > MAX_FILE_BYTES {
            return Err(ConfigError::TooLarge { path: path.into() });
        }
        let mut config = Self::from_yaml(&std::fs::read_to_string(path).map_err(failed)?)?;
        if config.signing.generate {
            let path = path.with_file_name(GENERATED_KEYS_FILE);
            match std::fs::read_to_string(&path) {
                Ok(keys) => config.signing.trust_generated(&keys),
                // The operator has not started yet.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(source) => return Err(ConfigError::Read { path, source }),
            }
        }
        Ok(config)
    }

    /// Parses and validates the text of a file.
    ///
    /// # Errors
    /// Not YAML, or every problem by field.
    pub fn from_yaml(text: &str) -> Result<Self, ConfigError> {
        let mut value: serde_json::Value =
            serde_saphyr::from_str(text).map_err(|e| ConfigError::Syntax(first_line(&e.to_string())))?;
        let mut found = Vec::new();
        schema::check(&mut value, INSTALLATION, "", &mut found);
        let config: Self = serde_json::from_value(value).map_err(|e| ConfigError::Syntax(e.to_string()))?;
        found.extend(config.problems());
        if found.is_empty() {
            Ok(config)
        } else {
            Err(ConfigError::Invalid(found))
        }
    }

    /// The configuration as YAML, with every default filled in.
    pub fn to_yaml(&self) -> String {
        serde_saphyr::to_string(self).unwrap_or_default()
    }

    /// Every invalid value.
    pub fn problems(&self) -> Vec<Problem> {
        let mut found = Vec::new();
        let mut rule = |ok: bool, field: &str, problem: &str| {
            if !ok {
                found.push(Problem {
                    field: field.into(),
                    problem: problem.into(),
                });
            }
        };
        rule(
            self.api_version == API_VERSION,
            "apiVersion",
            "must be config.trawl.cloud/v1",
        );
        rule(
            is_dns_label(&self.namespace),
            "namespace",
            "must be a Kubernetes namespace: 1 to 63 of a-z, 0-9, '-'",
        );
        let images = &self.images;
        for (field, image) in [
            ("runner", &images.runner),
            ("reporter", &images.reporter),
            ("sensor", &images.sensor),
        ] {
            let problem = "must be pinned by digest: repository@sha256:<64 hex digits>";
            rule(is_pinned(image), &format!("images.{field}"), problem);
        }
        rule(
            images.pull_secrets.iter().all(|name| is_dns_subdomain(name)),
            "images.pullSecrets",
            "must be names of Secrets: up to 253 of a-z, 0-9, '-', '.'",
        );
        rule(
            is_plain_path(&self.captured.socket_dir),
            "captured.socketDir",
            "must be an absolute path without '..', and not the root directory",
        );
        rule(
            is_dns_subdomain(&self.secrets.runner),
            "secrets.runner",
            "must be the name of a Secret: up to 253 of a-z, 0-9, '-', '.'",
        );
        rule(
            self.secrets.web_identity_audience.as_deref() != Some(""),
            "secrets.webIdentityAudience",
            "must not be empty: the API server would accept such a token",
        );
        found.extend(self.pods.problem());
        found.extend(self.store.problems("store"));
        found.extend(self.signing.problems());
        if let (StoreBackend::S3(artifacts), Some(ledger)) = (&self.store.backend, &self.audit.s3)
            && (&artifacts.endpoint, &artifacts.bucket) == (&ledger.endpoint, &ledger.bucket)
        {
            found.push(Problem {
                field: "audit.s3.bucket".into(),
                problem: "must not be the bucket that contains the captures".into(),
            });
        }
        found.extend(self.audit.problems(&self.retention));
        found.extend(self.retention.problems());
        found.extend(self.webhooks.problems());
        found.extend(self.worker.problems());
        found.extend(self.analyzers.problems());
        found.extend(self.content.problems());
        found.extend(self.sensor.problems());
        found.extend(self.notifications.problems());
        found
    }
}

/// Whether the path is absolute, not the root, and without `..`.
pub(crate) fn is_plain_path(text: &str) -> bool {
    let path = Path::new(text);
    path.is_absolute() && path != Path::new("/") && !text.contains("..")
}

/// The parser's message without its excerpt of the file, which may contain a secret.
fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().into()
}

pub(crate) fn is_pinned(image: &str) -> bool {
    image.split_once("@sha256:").is_some_and(|(name, digest)| {
        let hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        !name.is_empty() && !name.contains([' ', '@']) && digest.len() == 64 && digest.bytes().all(hex)
    })
}

/// Image references of the pods that the operator makes, pinned by digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Images {
    pub runner: String,
    pub reporter: String,
    pub sensor: String,
    /// Names of Secrets with the credentials of registries.
    #[serde(default)]
    pub pull_secrets: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Captured {
    /// Host directory that holds `captured.sock`; mounted into runner and sensor pods at `/run/trawl`.
    #[serde(default = "default_socket_dir")]
    pub socket_dir: String,
}

impl Default for Captured {
    fn default() -> Self {
        Self {
            socket_dir: default_socket_dir(),
        }
    }
}

/// The gateway that serves downloads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Gateway {
    /// Whether the operator issues and renews the gateway's certificate.
    #[serde(default)]
    pub issue_certificate: bool,
}

/// How captures are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CaptureDefaults {
    /// Whether the filter of a manual capture also matches packets inside tunnels, unless the capture says.
    pub filter_tunnels: bool,
    /// Whether frames that arrive twice are stored once.
    pub drop_duplicates: bool,
}

impl Default for CaptureDefaults {
    fn default() -> Self {
        Self {
            filter_tunnels: true,
            drop_duplicates: false,
        }
    }
}

/// Names of Secrets in the system namespace; keys as in [`crate::store`]. Ignored by the directory store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoreSecrets {
    /// Credential that may only create objects; mounted into the runner alone.
    pub runner: String,
    /// Audience of a ServiceAccount token for the runner, which exchanges it for a temporary credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_identity_audience: Option<String>,
}

fn default_namespace() -> String {
    "trawl-system".into()
}

fn default_socket_dir() -> String {
    "/run/trawl".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIGEST: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    fn yaml() -> String {
        format!(
            "apiVersion: config.trawl.cloud/v1
namespace: trawl-system
images:
  runner: localhost/trawl/runner@sha256:{DIGEST}
  reporter: localhost/trawl/reporter@sha256:{DIGEST}
  sensor: localhost/trawl/sensor@sha256:{DIGEST}
captured: {{socketDir: /run/trawl}}
store:
  profile: local
  backend:
    s3: {{endpoint: 'https://s3:7070', bucket: captures, region: us-east-1, pathStyle: true, allowHttp: false,
         proxy: 'http://p:1', caPem: '-----BEGIN CERTIFICATE-----'}}
secrets: {{runner: trawl-store-runner}}
signing: {{publicKeys: [GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=]}}
"
        )
    }

    fn fields(text: &str) -> Vec<String> {
        match Installation::from_yaml(text) {
            Err(ConfigError::Invalid(found)) => found.into_iter().map(|p| p.field).collect(),
            other => panic!("wanted problems, got {other:?}"),
        }
    }

    #[test]
    fn accepts_a_complete_file() {
        let config = Installation::from_yaml(&yaml()).unwrap();
        assert_eq!(config.captured.socket_dir, "/run/trawl");
        assert_eq!(config.audit.directory, "/var/lib/trawl/audit");
        assert_eq!(config.retention.ceiling().as_secs(), 30 * 24 * 3600);
        assert_eq!(
            config.retention.administrators,
            ["trawl:retention-administrators"]
        );
        assert_eq!(
            config.worker_username(),
            "system:serviceaccount:trawl-system:trawl-worker"
        );
        assert!(config.capture.filter_tunnels && !config.capture.drop_duplicates);
        let config = Installation::from_yaml(&(yaml() + "capture: {dropDuplicates: true}\n")).unwrap();
        assert!(config.capture.filter_tunnels && config.capture.drop_duplicates);
        let config = Installation::from_yaml(&(yaml() + "capture: {filterTunnels: false}\n")).unwrap();
        assert!(!config.capture.filter_tunnels);
    }

    #[test]
    fn analyzer_image_may_have_a_tag_only_when_that_is_allowed() {
        let with = |image, allow| {
            format!(
                "{}analyzers: {{zeek: {{image: '{image}'}}, allowTags: {allow}}}\n",
                yaml()
            )
        };
        assert!(Installation::from_yaml(&with("zeek/zeek:8.0", true)).is_ok());
        for (image, allow) in [
            ("zeek/zeek:8.0", false),
            ("zeek/zeek", true),
            ("registry.example:5000/zeek", true),
            ("zeek@sha256:12", true),
            ("sha256:12", true),
        ] {
            assert_eq!(fields(&with(image, allow)), ["analyzers.zeek.image"], "{image}");
        }
    }

    #[test]
    fn lists_every_wrong_value_of_the_admission_settings() {
        let wrong = "audit: {directory: var/lib}
retention: {ceiling: 31d, administrators: ['']}
worker: {serviceAccount: Worker}
";
        let wanted = [
            "audit.directory",
            "retention.ceiling",
            "retention.administrators",
            "worker.serviceAccount",
        ];
        assert_eq!(fields(&(yaml() + wrong)), wanted);
        let mistyped = "retention: {administrators: [1], floor: 1h}\n";
        assert_eq!(
            fields(&(yaml() + mistyped)),
            ["retention.floor", "retention.administrators"]
        );
    }

    #[test]
    fn lists_every_wrong_value_of_the_analyzer_settings() {
        let wrong = "analyzers:
  suricata: {image: suricata:latest, command: [], upstream: {archive: {url: 'http://a/b'}}}
  zeek: {logDirectory: /etc/zeek/logs, ringMiB: 513, upstream: {suricataUpdate: {}}}
content: {refreshSeconds: 0, layout: /etc}
sensor: {logVolumeMiB: 1}
";
        let wanted = [
            "analyzers.suricata.image",
            "analyzers.suricata.command",
            "analyzers.suricata.upstream.archive.url",
            "analyzers.suricata.upstream.archive",
            "analyzers.zeek.logDirectory",
            "analyzers.zeek.ringMiB",
            "content.refreshSeconds",
            "content.layout",
            "sensor.logVolumeMiB",
        ];
        assert_eq!(
            fields(&(yaml() + wrong))[0],
            "analyzers.zeek.upstream.suricataUpdate"
        );
        assert_eq!(fields(&(yaml() + wrong))[2..], wanted);
    }

    #[test]
    fn refuses_a_ledger_in_the_bucket_of_captures() {
        let ledger = |bucket: &str| {
            format!(
                "audit: {{s3: {{endpoint: 'https://s3:7070', bucket: {bucket}, region: us-east-1}}, lockDays: 0}}\n"
            )
        };
        assert_eq!(
            fields(&(yaml() + &ledger("captures"))),
            ["audit.s3.bucket", "audit.lockDays"]
        );
        assert_eq!(
            fields(&(yaml() + &ledger("L"))),
            ["audit.lockDays", "audit.s3.bucket"]
        );
    }

    #[test]
    fn refuses_a_lock_that_ends_before_the_longest_retention() {
        let with = |days: u32, ceiling: &str| {
            let bucket = "{endpoint: 'https://s3:7070', bucket: ledger, region: us-east-1}";
            format!(
                "{}audit: {{s3: {bucket}, lockDays: {days}}}\nretention: {{ceiling: {ceiling}}}\n",
                yaml()
            )
        };
        assert_eq!(fields(&with(29, "30d")), ["audit.lockDays"]);
        assert_eq!(fields(&with(1, "25h")), ["audit.lockDays"]);
        assert!(Installation::from_yaml(&with(30, "30d")).is_ok());
        assert!(Installation::from_yaml(&with(1, "24h")).is_ok());
    }

    #[test]
    fn lists_unknown_missing_and_mistyped_fields_at_once() {
        let text = yaml()
            .replace("profile: local", "profil: local")
            .replace("pathStyle: true", "pathStyle: often")
            .replace("captured: {socketDir: /run/trawl}", "telemetry: on");
        assert_eq!(
            fields(&text),
            [
                "telemetry",
                "store.profil",
                "store.profile",
                "store.backend.s3.pathStyle"
            ]
        );
    }

    #[test]
    fn lists_every_wrong_value_at_once() {
        let text = yaml()
            .replace("config.trawl.cloud/v1", "v1")
            .replace(&format!("sensor@sha256:{DIGEST}"), "sensor:latest")
            .replace("/run/trawl", "run")
            .replace("https://s3:7070", "s3:7070");
        assert_eq!(
            fields(&text),
            [
                "apiVersion",
                "images.sensor",
                "captured.socketDir",
                "store.backend.s3.endpoint"
            ]
        );
    }

    #[test]
    fn reports_mistakes_of_different_kinds_by_field() {
        let text = yaml()
            .replace("profile: local", "profil: local")
            .replace("pathStyle: true", "pathStyle: often")
            .replace("https://s3:7070", "s3:7070")
            .replace(&format!("runner@sha256:{DIGEST}"), "runner:latest")
            .replace("secrets: {runner: trawl-store-runner}\n", "");
        assert_eq!(
            fields(&text),
            [
                "store.profil",
                "store.profile",
                "store.backend.s3.pathStyle",
                "secrets",
                "images.runner",
                "store.backend.s3.endpoint",
            ],
            "a wrong name, which also leaves the right one out, a wrong type, a missing section and two wrong values"
        );
    }

    #[test]
    fn defaults_filled_in_do_not_change_the_configuration() {
        let config = Installation::from_yaml(&yaml()).unwrap();
        let shown = config.to_yaml();
        assert!(shown.contains("ceiling: 30d"), "{shown}");
        assert_eq!(Installation::from_yaml(&shown).unwrap(), config);
    }

    #[test]
    fn refuses_two_backends_or_none() {
        assert_eq!(
            fields(&yaml().replace("    s3: {", "    directory: {path: /x}\n    s3: {")),
            ["store.backend"]
        );
        assert_eq!(
            fields(&yaml().replace("    s3: {", "    tape: {")),
            ["store.backend.tape", "store.backend"]
        );
    }

    #[test]
    fn yaml_error_does_not_quote_the_file() {
        let error = Installation::from_yaml("secret: [hunter2")
            .unwrap_err()
            .to_string();
        assert!(
            error.starts_with("not YAML") && !error.contains("hunter2"),
            "{error}"
        );
    }

    #[test]
    fn schema_has_exactly_the_fields_of_the_decoder() {
        fn names(fields: &[schema::Field], value: &serde_json::Value) {
            let mut ours: Vec<_> = fields.iter().map(|f| f.name).collect();
            let mut theirs: Vec<_> = value.as_object().unwrap().keys().map(String::as_str).collect();
            ours.sort_unstable();
            theirs.sort_unstable();
            assert_eq!(ours, theirs);
            for field in fields {
                match &field.value_type {
                    schema::ValueType::Object(inner) => names(inner, &value[field.name]),
                    schema::ValueType::OneOf(inner) => {
                        let schema::ValueType::Object(first) = &inner[0].value_type else {
                            panic!("an alternative is an object")
                        };
                        names(first, &value[field.name][inner[0].name]);
                    }
                    _ => {}
                }
            }
        }
        let ledger = "audit: {s3: {endpoint: 'https://s3:7070', bucket: ledger, region: us-east-1, proxy: 'http://p:1', caPem: '-----BEGIN CERTIFICATE-----'}}\n";
        let analyzer = format!(
            "{{image: i@sha256:{DIGEST}, ringMiB: 64, upstream: {{directory: {{path: /var/lib/trawl/r}}}}}}"
        );
        let analysis = format!(
            "analyzers: {{suricata: {analyzer}, zeek: {analyzer}}}
content: {{layout: /var/lib/trawl/l, registrySecret: s, proxy: 'http://p:1', noProxy: [a], caPem: '-----BEGIN CERTIFICATE-----'}}
webhooks: {{clientCaPem: '-----BEGIN CERTIFICATE-----'}}
pods: {{seLinuxType: spc_t}}
notifications: {{installation: lab}}
sensor: {{stateDirectory: /var/lib/trawl/s}}"
        );
        let text = yaml().replace("secrets: {", "secrets: {webIdentityAudience: sts, ");
        let value =
            serde_json::to_value(Installation::from_yaml(&(text + ledger + &analysis)).unwrap()).unwrap();
        names(INSTALLATION, &value);
    }
}

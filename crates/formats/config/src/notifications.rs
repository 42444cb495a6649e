//! The receivers of notifications. `trawl.yaml`, `trawl.json` and the file of `trawl-notify` share this section.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::analyzers::is_proxy;
use crate::fields::notifications::NOTIFICATIONS;
use crate::installation::ConfigError;
use crate::names::is_dns_label;
use crate::schema;
use crate::store::Problem;

/// The Secret with URLs and tokens, and where the operator mounts it.
pub const SECRET: &str = "trawl-notifications";
pub const SECRET_DIRECTORY: &str = "/notification-secrets";
const MAX_RECEIVERS: usize = 8;
const MAX_LABELS: usize = 16;
/// These tell Trawl's alerts apart.
const OWN_LABELS: [&str; 9] = [
    "alertname",
    "severity",
    "installation",
    "tap",
    "capture",
    "result",
    "policy",
    "rule_id",
    "test",
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Notifications {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installation: Option<String>,
    pub blind_seconds: u32,
    pub receivers: Vec<NotificationReceiver>,
    /// Empty in `trawl.yaml`, whose schema refuses it.
    #[serde(skip_serializing)]
    pub secrets: BTreeMap<String, SecretText>,
}

impl Default for Notifications {
    fn default() -> Self {
        Self {
            installation: None,
            blind_seconds: 60,
            receivers: Vec::new(),
            secrets: BTreeMap::new(),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Deserialize)]
pub struct SecretText(pub String);

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(trawl_text::REDACTED)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NotificationReceiver {
    pub name: String,
    pub format: MessageFormat,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_secret: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    #[serde(default = "default_topics")]
    pub topics: Vec<Topic>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub severity_in_name: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MessageFormat {
    Json,
    Slack,
    Alertmanager,
    Teams,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Topic {
    Captures,
    ManualCaptures,
    Blindness,
    Alerts,
}

fn default_topics() -> Vec<Topic> {
    vec![Topic::Alerts, Topic::Captures, Topic::Blindness]
}

fn is_label(name: &str, value: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && (1..=253).contains(&value.len())
}

fn problem(field: &str, problem: &str) -> Problem {
    Problem {
        field: format!("notifications.{field}"),
        problem: problem.into(),
    }
}

impl Notifications {
    /// Parses a file that has only this section, with its secrets.
    ///
    /// # Errors
    /// Not YAML, or every problem by field. No error quotes a value.
    pub fn from_yaml(text: &str) -> Result<Self, ConfigError> {
        let mut file: Value = serde_saphyr::from_str(text).map_err(|error| {
            let line = error.location().map_or(1, |place| place.line());
            ConfigError::Syntax(format!("see line {line}"))
        })?;
        let section = file.get_mut(NOTIFICATIONS.name).and_then(Value::as_object_mut);
        let secrets = section.and_then(|section| section.remove("secrets"));
        let mut found = Vec::new();
        schema::check(&mut file, &[NOTIFICATIONS], "", &mut found);
        let mut config = Self::deserialize(&file[NOTIFICATIONS.name]).unwrap_or_default();
        if let Ok(secrets) = secrets.map(serde_json::from_value).transpose() {
            config.secrets = secrets.unwrap_or_default();
            found.extend(config.problems_with_secrets());
        } else {
            found.push(problem(
                "secrets",
                "must map names to strings; put each value in quotes",
            ));
            // References to the secrets are not checked, because each would look wrong too.
            found.extend(config.problems());
        }
        if config.receivers.is_empty() {
            found.push(problem("receivers", "must list at least one receiver"));
        }
        if found.is_empty() {
            Ok(config)
        } else {
            Err(ConfigError::Invalid(found))
        }
    }

    /// Whether a receiver has this topic.
    pub fn wants(&self, topic: Topic) -> bool {
        self.receivers
            .iter()
            .any(|receiver| receiver.topics.contains(&topic))
    }

    /// Every invalid value, where the secrets are stored elsewhere.
    pub fn problems(&self) -> Vec<Problem> {
        let mut found = Vec::new();
        let mut rule =
            |holds: bool, field: &str, text: &str| found.extend((!holds).then(|| problem(field, text)));
        rule(
            self.installation.as_deref().is_none_or(is_key),
            "installation",
            KEY_RULE,
        );
        rule(self.blind_seconds <= 3600, "blindSeconds", "must be 0 to 3600");
        rule(
            self.receivers.len() <= MAX_RECEIVERS,
            "receivers",
            "must be at most 8",
        );
        for (index, receiver) in self.receivers.iter().enumerate() {
            let mut rule =
                |holds, field: &str, text: &str| rule(holds, &format!("receivers[{index}].{field}"), text);
            let is_unique = self.receivers[..index]
                .iter()
                .all(|other| other.name != receiver.name);
            let url = receiver.url.as_deref();
            rule(
                is_dns_label(&receiver.name),
                "name",
                "must be 1 to 63 of a-z, 0-9, '-'",
            );
            rule(is_unique, "name", "is the name of another receiver");
            rule(
                url.is_some() != receiver.url_secret.is_some(),
                "url",
                "set either it or urlSecret",
            );
            rule(
                url.is_none_or(is_url),
                "url",
                "must be an http:// or https:// URL",
            );
            rule(
                url.is_none_or(|url| {
                    !matches!(receiver.format, MessageFormat::Slack | MessageFormat::Teams)
                        && !url.contains(['@', '?'])
                }),
                "url",
                "a URL for Slack or Teams, or with a password or a query, is a secret; use urlSecret",
            );
            rule(
                receiver.url_secret.as_deref().is_none_or(is_key),
                "urlSecret",
                KEY_RULE,
            );
            rule(
                receiver.token_secret.as_deref().is_none_or(is_key),
                "tokenSecret",
                KEY_RULE,
            );
            rule(
                receiver
                    .ca_pem
                    .as_ref()
                    .is_none_or(|pem| pem.contains("-----BEGIN CERTIFICATE-----")),
                "caPem",
                "must contain a PEM certificate",
            );
            rule(
                receiver.proxy.as_deref().is_none_or(is_proxy),
                "proxy",
                "must be http://HOST:PORT, without a user or password",
            );
            rule(!receiver.topics.is_empty(), "topics", "must not be empty");
            rule(
                receiver.labels.len() <= MAX_LABELS
                    && receiver.labels.iter().all(|(name, value)| is_label(name, value)),
                "labels",
                "must be at most 16 names of a-z, A-Z, 0-9 and '_' that begin with a letter, each with 1 to 253 bytes",
            );
            rule(
                !OWN_LABELS.iter().any(|name| receiver.labels.contains_key(*name)),
                "labels",
                &format!("must not replace {}", OWN_LABELS.join(", ")),
            );
        }
        found
    }

    /// Every invalid value of a file that contains the secrets.
    pub fn problems_with_secrets(&self) -> Vec<Problem> {
        let mut found = self.problems();
        if !self.secrets.keys().all(|key| is_key(key)) {
            found.push(problem("secrets", &format!("each key {KEY_RULE}")));
        }
        for (index, receiver) in self.receivers.iter().enumerate() {
            if receiver.url_secret.is_some() && !self.url_of(receiver).is_some_and(is_url) {
                let text = "must name an entry of secrets that is an http:// or https:// URL";
                found.push(problem(&format!("receivers[{index}].urlSecret"), text));
            }
            if receiver
                .token_secret
                .as_ref()
                .is_some_and(|key| !self.secrets.contains_key(key))
            {
                found.push(problem(
                    &format!("receivers[{index}].tokenSecret"),
                    "must name an entry of secrets",
                ));
            }
        }
        found
    }

    /// `None` if the URL is a secret that is stored elsewhere.
    pub fn url_of<'a>(&'a self, receiver: &'a NotificationReceiver) -> Option<&'a str> {
        match &receiver.url_secret {
            Some(key) => self.secrets.get(key).map(|url| url.0.trim()),
            None => receiver.url.as_deref(),
        }
    }
}

const KEY_RULE: &str = "must be a name of 1 to 63 letters, digits, '-', '_' or inner '.'";

fn is_key(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=63).contains(&text.len()) && !text.starts_with('.') && text.bytes().all(is_plain)
}

fn is_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or(text.strip_prefix("http://"));
    rest.is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '['))
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::installation::Installation;

    fn parse(receiver: &str) -> Result<Notifications, ConfigError> {
        let secrets = "{hook: 'https://chat.example/hunter2', word: hunter2}";
        Notifications::from_yaml(&format!(
            "notifications: {{secrets: {secrets}, receivers: [{{name: a, {receiver}}}]}}"
        ))
    }

    #[test]
    fn mistakes_name_their_field_and_quote_no_value() {
        for (receiver, expected) in [
            ("format: json", "[0].url: set either"),
            (
                "format: hunter2, urlSecret: hook",
                "[0].format: must be one of: json, slack",
            ),
            ("format: slack, url: 'https://a/hunter2'", "use urlSecret"),
            ("format: teams, url: 'https://a/hunter2'", "use urlSecret"),
            ("format: json, url: 'https://u:hunter2@a'", "use urlSecret"),
            ("format: json, url: 'ftp://hunter2'", "[0].url: must be an http"),
            (
                "format: json, urlSecret: ../hunter2",
                "[0].urlSecret: must be a name",
            ),
            ("format: json, urlSecret: word", "[0].urlSecret: must name"),
            (
                "format: json, urlSecret: hook, tokenSecret: hunter2",
                "[0].tokenSecret",
            ),
            (
                "format: json, urlSecret: hook, token: hunter2",
                "[0].token: is not a known",
            ),
            (
                "format: json, urlSecret: hook, topics: [hunter2]",
                "[0].topics: must be a list of: captures",
            ),
            (
                "format: json, urlSecret: hook}, {name: a",
                "[1].name: is the name of another",
            ),
            ("format: *hunter2", "line 1"),
        ] {
            let error = parse(receiver).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn secrets_stay_out_of_trawl_yaml_and_debug_output() {
        let config = parse("format: slack, urlSecret: hook").unwrap();
        let mut file = schema::example(crate::fields::INSTALLATION);
        file["notifications"] = serde_json::json!(config);
        assert!(!format!("{file} {config:?}").contains("hunter2"));
        let read = Installation::from_yaml(&file.to_string()).unwrap();
        assert_eq!(read.notifications.receivers, config.receivers);
        file["notifications"]["secrets"]["hook"] = "x".into();
        assert!(Installation::from_yaml(&file.to_string()).is_err());
    }
}

//! Settings for admission: the audit ledger, retention, the webhooks and the event worker. All have defaults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::installation::is_plain_path;
use crate::names::is_dns_subdomain;
use crate::store::{Problem, S3Config};

/// Most groups that may administer retention.
const MAX_ADMINISTRATORS: usize = 16;

/// Location of the audit ledger: an S3 bucket of its own, or a directory of the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Audit {
    /// Directory of the local ledger in the operator's file system; ignored when `s3` is given.
    pub directory: String,
    /// A bucket with versioning and object lock, never the one that holds captures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub s3: Option<S3Config>,
    /// Length of the object lock on each record in days, from 1 to 36500; only with `s3`.
    pub lock_days: u32,
}

/// How long captures may be kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Retention {
    /// The longest: whole hours or days, from `1h` to `30d`.
    pub ceiling: String,
    /// Groups whose members may change the retention of a CaptureJob.
    pub administrators: Vec<String>,
    /// Whether a CaptureJob is deleted 30 days after its retention has ended.
    pub delete_expired_jobs: bool,
}

/// The admission webhooks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Webhooks {
    /// PEM bundle of the authorities of the API server's client certificate; when absent, none is required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_ca_pem: Option<String>,
}

impl Webhooks {
    pub(crate) fn problems(&self) -> Option<Problem> {
        let is_pem = self
            .client_ca_pem
            .as_ref()?
            .contains("-----BEGIN CERTIFICATE-----");
        problem_unless(
            is_pem,
            "webhooks.clientCaPem",
            "must be a PEM bundle of certificates",
        )
    }
}

/// The event worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Worker {
    /// Its ServiceAccount: the only one that may create CaptureJobs of type Policy.
    pub service_account: String,
}

impl Worker {
    /// Its user name in an installation in `namespace`.
    pub fn username(&self, namespace: &str) -> String {
        format!("system:serviceaccount:{namespace}:{}", self.service_account)
    }
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            directory: "/var/lib/trawl/audit".into(),
            s3: None,
            lock_days: 400,
        }
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            ceiling: "30d".into(),
            administrators: vec!["trawl:retention-administrators".into()],
            delete_expired_jobs: true,
        }
    }
}

impl Default for Worker {
    fn default() -> Self {
        Self {
            service_account: "trawl-worker".into(),
        }
    }
}

impl Audit {
    pub(crate) fn problems(&self, retention: &Retention) -> Vec<Problem> {
        let path = "must be an absolute path without '..', and not the root directory";
        let least = match self.s3 {
            Some(_) => retention.ceiling().as_secs().div_ceil(86_400),
            None => 1,
        };
        let days =
            format!("must be a number of days from {least} to 36500: records must outlast retention.ceiling");
        let mut found: Vec<_> = [
            problem_unless(is_plain_path(&self.directory), "audit.directory", path),
            problem_unless(
                (least..=36_500).contains(&self.lock_days.into()),
                "audit.lockDays",
                &days,
            ),
        ]
        .into_iter()
        .flatten()
        .collect();
        if let Some(s3) = &self.s3 {
            found.extend(s3.problems("audit.s3"));
        }
        found
    }
}

impl Retention {
    /// Whether `text` is valid as the ceiling.
    pub fn is_ceiling(text: &str) -> bool {
        hours(text).is_some()
    }

    /// The ceiling as a duration; 30 days when the text is invalid, which `problems` reports.
    pub fn ceiling(&self) -> Duration {
        Duration::from_secs(hours(&self.ceiling).unwrap_or(MAX_HOURS) * 3600)
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let all = &self.administrators;
        let named = all.len() <= MAX_ADMINISTRATORS && all.iter().all(|g| (1..=253).contains(&g.len()));
        let ceiling = "must be whole hours or days, such as 12h or 14d, from 1h to 30d";
        let groups = "must be at most 16 names of groups, of 1 to 253 bytes each";
        [
            problem_unless(hours(&self.ceiling).is_some(), "retention.ceiling", ceiling),
            problem_unless(named, "retention.administrators", groups),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

impl Worker {
    pub(crate) fn problems(&self) -> Option<Problem> {
        let problem = "must be the name of a ServiceAccount: up to 253 of a-z, 0-9, '-', '.'";
        problem_unless(
            is_dns_subdomain(&self.service_account),
            "worker.serviceAccount",
            problem,
        )
    }
}

/// Longest retention that the API allows.
const MAX_HOURS: u64 = 30 * 24;

/// An appliance copies the text into its CapturePolicy, so only a short number of hours or days is allowed.
fn hours(text: &str) -> Option<u64> {
    let number = text.strip_suffix(['h', 'd'])?;
    let is_plain = number.len() <= 3 && number.bytes().all(|b| b.is_ascii_digit());
    let hours = trawl_text::parse_duration(text)
        .ok()
        .filter(|_| is_plain)?
        .as_secs()
        / 3600;
    (1..=MAX_HOURS).contains(&hours).then_some(hours)
}

pub(crate) fn problem_unless(holds: bool, field: &str, problem: &str) -> Option<Problem> {
    (!holds).then(|| Problem {
        field: field.into(),
        problem: problem.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ceiling_is_whole_hours_or_days_up_to_thirty_days() {
        for (text, wanted) in [
            ("1h", Some(1)),
            ("30d", Some(720)),
            ("720h", Some(720)),
            ("0h", None),
            ("721h", None),
            ("31d", None),
            ("1m", None),
            ("d", None),
            ("", None),
            ("1\u{e9}", None),
            ("+1h", None),
        ] {
            assert_eq!(hours(text), wanted, "{text}");
        }
    }
}

//! A hunt with rules, on its way from the gateway through the worker to the sensors, and their reports.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_events::Observation;

use super::Scope;

/// The RBAC resource that a hunt with rules needs [`VERB`] on. No object stands behind it.
pub const RESOURCE: &str = "hunts";
pub const VERB: &str = "create";
pub const MAX_RULES: usize = 10_000;
pub const MAX_RULES_BYTES: usize = 8 << 20;
/// A hunt that a user has asked for stops after this time.
pub const RULE_TIME_LIMIT: Duration = Duration::from_secs(4 * 3600);

/// The gateway posts a [`HuntPoll`] here, and gets a [`RuleAnswer`].
pub const POLL_PATH: &str = "/v1/hunts/poll";
/// A sensor posts the ID of its order here, and gets the [`RuleHunt`].
pub const FETCH_PATH: &str = "/v1/hunts/fetch";
/// A sensor posts a [`HuntReport`] here, and learns whether to go on.
pub const REPORT_PATH: &str = "/v1/hunts/report";
/// How often progress is passed on.
pub const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// A hunt is given up when the other side has been silent for so long.
pub const SILENCE_LIMIT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleHunt {
    #[serde(default)]
    pub scope: Scope,
    /// The text of a file of Suricata's rules.
    pub rules: String,
}

impl RuleHunt {
    /// For an audit record, which must quote no rule.
    pub fn describe(&self) -> String {
        format!(
            "hunt with rules{} (SHA-256 of the rules {})",
            self.scope.describe(),
            super::digest([&self.rules])
        )
    }

    /// # Errors
    /// It has no rule, or is beyond a limit.
    pub fn check(&self) -> Result<(), String> {
        let lines = self.rules.split(['\n', '\r']).map(str::trim);
        let ends = lines.filter(|line| !line.is_empty() && !line.starts_with('#') && !line.ends_with('\\'));
        match ends.count() {
            _ if self.rules.len() > MAX_RULES_BYTES => Err(format!(
                "the rules have more than {} MiB; split them",
                MAX_RULES_BYTES >> 20
            )),
            0 => Err("there is no rule; lines that begin with # are comments".into()),
            1..=MAX_RULES => self.scope.filter().map(drop),
            _ => Err(format!("there are more than {MAX_RULES} rules; split them")),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HuntPoll {
    pub id: String,
    /// Only in the first poll.
    pub start: Option<RuleHunt>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HuntReport {
    pub id: String,
    pub report: SensorHunt,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RuleAnswer {
    pub sensors: Vec<SensorHunt>,
    /// What was asked for, and belongs to no sensor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
}

impl RuleAnswer {
    pub fn new(sensors: Vec<SensorHunt>) -> Self {
        Self {
            sensors,
            problems: Vec::new(),
        }
    }

    pub fn has_ended(&self) -> bool {
        self.sensors.iter().all(|sensor| sensor.has_ended)
    }

    /// That of the slowest sensor.
    pub fn percent(&self) -> u8 {
        let running = self.sensors.iter().filter(|sensor| !sensor.has_ended);
        running.map(|sensor| sensor.percent).min().unwrap_or(100)
    }
}

/// The hunt of one sensor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SensorHunt {
    pub tap: String,
    /// Empty for a tap without a sensor.
    pub node: String,
    pub percent: u8,
    pub has_ended: bool,
    pub hits: Vec<Hit>,
    /// Absent unless Suricata has read all packets.
    pub covered: Option<Covered>,
    /// One sentence for each rule that did not run.
    pub unloaded: Vec<String>,
    /// Why stored packets were not inspected.
    pub problems: Vec<String>,
    /// What else can hide a match.
    pub warnings: Vec<String>,
}

impl SensorHunt {
    /// The report of a sensor that cannot hunt.
    pub fn failed(tap: &str, node: &str, problem: impl Into<String>) -> Self {
        Self {
            tap: tap.into(),
            node: node.into(),
            has_ended: true,
            problems: vec![problem.into()],
            ..Self::default()
        }
    }

    /// Whether every rule ran over every stored packet.
    pub fn is_complete(&self) -> bool {
        self.covered.is_some() && self.problems.is_empty() && self.unloaded.is_empty()
    }

    /// The same without what only the last report needs.
    #[must_use]
    pub fn progress(&self) -> Self {
        Self {
            tap: self.tap.clone(),
            node: self.node.clone(),
            percent: self.percent,
            has_ended: self.has_ended,
            ..Self::default()
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// Without the text of its rule.
    pub observation: Observation,
    /// Whether an earlier hunt had found it, or the live Suricata.
    pub is_known: bool,
}

/// What the rules ran over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Covered {
    pub suricata_version: String,
    pub rules: u64,
    /// Further rules of the tap, which set the bits that those test.
    pub supporting_rules: u64,
    pub packets: u64,
    pub bytes: u64,
    /// The period of which the starts of all flows were read, or that of a file.
    pub from: Option<Timestamp>,
    pub until: Timestamp,
    /// The oldest packet of the archive, if that is earlier than `from`.
    pub archive_from: Option<Timestamp>,
    /// The TCP connections that lack bytes, and those bytes.
    pub cut_connections: u64,
    pub cut_bytes: u64,
    /// The times of the period in which packets are missing.
    pub blind: Vec<BlindTime>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindTime {
    pub from: Timestamp,
    pub until: Timestamp,
    pub cause: String,
}

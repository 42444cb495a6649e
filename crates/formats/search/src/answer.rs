//! The answers of the gateway's search API, as JSON. All text in them comes from the network or from rules.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_artifact::archive::ArchiveOutcome;
use trawl_events::Observation;
use trawl_events::details::{ObservationType, Signature};
use trawl_events::text::Text;

use crate::filter::{Filter, selects};

/// What the engine lacks of the searched period. Without it, an empty answer would read as "nothing happened".
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage {
    /// The time of the oldest stored observation. Absent: the engine has none.
    pub stored_since: Option<Timestamp>,
    /// The same for each tap.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub taps_stored_since: BTreeMap<String, Timestamp>,
    /// The time of each tap's oldest connection. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections_since: Option<BTreeMap<String, Timestamp>>,
    /// The times of the oldest alert or drop, and of the newest observation. Only the gateway knows them.
    #[serde(skip)]
    pub events_since: Option<Timestamp>,
    #[serde(skip)]
    pub stored_until: Option<Timestamp>,
    /// The types of the stored observations. Only the program that has run the search knows them.
    #[serde(skip)]
    pub stored_types: Vec<ObservationType>,
    /// Losses that overlap the period, on the searched taps and nodes.
    pub gaps: Vec<Gap>,
    /// Matching rows that are no valid observations, and are left out.
    pub unreadable: u64,
    /// One sentence for each part of the store that could not be read, and so was not searched.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<Text<512>>,
    /// The periods that concern the search, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blind_periods: Vec<BlindPeriod>,
    /// Whether the shortest periods are left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub blind_periods_truncated: bool,
    /// Only in a search by pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without_pod_names: Vec<Unnamed>,
    /// Whether Suricata's `log` records were searched under their own types.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub includes_eve_logs: bool,
    /// Present if the archives of sensors were searched for the times that the engine lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archives: Option<ArchiveCoverage>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveCoverage {
    /// Whether no engine has answered, so that the answer has only what is archived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_engine: bool,
    /// Why events of an archive may be missing.
    pub problems: Vec<ArchiveProblem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveProblem {
    /// Both are empty if the problem concerns all archives.
    pub tap: Text,
    pub node: Text,
    pub message: Text<512>,
}

impl Coverage {
    /// The coverage of an archive that was searched with this problem.
    pub fn of_archive(tap: &str, node: &str, problem: Option<&str>) -> Self {
        let problem = problem.map(|message| ArchiveProblem {
            tap: tap.into(),
            node: node.into(),
            message: message.into(),
        });
        Self {
            archives: Some(ArchiveCoverage {
                without_engine: false,
                problems: Vec::from_iter(problem),
            }),
            ..Self::default()
        }
    }
}

/// The records of one tap that match the other filters, and whose pods are not all known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unnamed {
    /// Empty for Hubble's drops.
    pub tap: Text,
    pub from: Timestamp,
    pub to: Timestamp,
    /// A record that was delivered twice counts twice.
    pub count: u64,
}

/// A time in which a sensor missed all or a part of the traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindPeriod {
    pub tap: Text,
    pub node: Text,
    /// The kind of the problem, such as `LinkDown`. Later versions can add kinds.
    pub kind: Text<32>,
    /// Absent: the problem concerns all analyzers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzer: Option<Text<32>>,
    pub message: Text<512>,
    pub from: Timestamp,
    pub to: Timestamp,
    /// Whether it had not ended at `to`.
    pub ongoing: bool,
    /// Whether the problem came and went.
    pub intermittent: bool,
}

impl BlindPeriod {
    /// Equal for all periods of one problem of one sensor.
    pub fn problem(&self) -> [&str; 4] {
        [
            self.tap.as_str(),
            self.node.as_str(),
            self.kind.as_str(),
            self.analyzer.as_ref().map_or("", Text::as_str),
        ]
    }

    /// Whether it overlaps the time, taps, nodes and types of a search. A period without a node concerns all nodes.
    pub fn concerns(&self, filter: &Filter) -> bool {
        filter.since.is_none_or(|since| self.ongoing || since < self.to)
            && filter.until.is_none_or(|until| self.from < until)
            && selects(&filter.taps, self.tap.as_str())
            && (self.node.as_str().is_empty() || selects(&filter.nodes, self.node.as_str()))
            && filter.depends_on(self.analyzer.as_ref().map(Text::as_str))
    }
}

/// Observations that never reached the engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Empty for the worker, whose records are Hubble's drops and the decisions of policies.
    pub tap: Text,
    pub node: Text,
    /// The earliest and the latest `event_time` among them.
    pub from: Timestamp,
    pub to: Timestamp,
    pub count: u64,
    pub cause: Text,
}

/// Where the packets of the listed alerts and drops were stored, by `id`. Nothing is known of an event without an entry.
pub type PacketIndex = BTreeMap<String, StoredPackets>;

/// Where the packets of an event were stored at its time. They may be gone since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPackets {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archived>,
    /// Whether an armed policy matched it. Absent: no decision is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matched: Option<bool>,
    /// The CaptureJobs that policies created for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub captures: Vec<Text>,
    /// The CaptureJobs that had its flow already.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joined: Vec<Text>,
    /// The outcomes of the armed policies that matched it and name no capture.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncaptured: Vec<PolicyOutcome>,
}

impl StoredPackets {
    /// Takes what a sensor says of the context now, if `copy` has that. The archive may have evicted one that it was told to keep.
    pub fn add_context_of(&mut self, copy: Archived) {
        match &mut self.archive {
            _ if copy.context_periods.is_none() => {}
            Some(known) => {
                known.has_context &= copy.has_context;
                known.context_periods = copy.context_periods;
            }
            None => self.archive = Some(copy),
        }
    }

    /// Keeps the best copy. Policies with different retentions archive an event twice, and so does a restart.
    pub fn add_copy(&mut self, copy: Archived, now: Timestamp) {
        let copies = self.archive.take().into_iter().chain([copy]);
        self.archive = copies.min_by_key(|copy| {
            (
                !copy.was_stored(),
                copy.expires_at <= now,
                copy.outcome,
                Reverse(copy.expires_at),
            )
        });
    }
}

/// What a sensor has archived of the flow of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archived {
    /// The tap on the event's node whose archive it is. The record of a drop names none.
    pub tap: Text,
    pub outcome: ArchiveOutcome,
    pub expires_at: Timestamp,
    /// Whether the sensor also keeps the starts of the other flows of each of the event's hosts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_context: bool,
    /// The periods of which an export with the context would have all flows of a host. Absent: the sensor was not asked,
    /// or has not answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context_periods: Option<Vec<HostPeriod>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostPeriod {
    pub host: IpAddr,
    pub since: Timestamp,
    pub until: Timestamp,
}

impl Archived {
    /// Whether the packets at the event reached the disk.
    pub fn was_stored(&self) -> bool {
        self.outcome <= ArchiveOutcome::Partial
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Records {
    /// The newest first, and each `id` once.
    pub observations: Vec<Observation>,
    /// Whether older observations were cut off.
    pub truncated: bool,
    /// The most severe rules whose matching alerts were all cut off. Absent: not cut, or not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlisted_rules: Option<Ranking<RuleCount>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packets: PacketIndex,
    pub coverage: Coverage,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AlertSummary {
    pub since: Timestamp,
    pub until: Timestamp,
    pub total: u64,
    /// The length of each bucket.
    pub step_seconds: u32,
    /// Every bucket of the period, the oldest first. The first one may begin before `since`.
    pub timeline: Vec<Bucket>,
    /// The most severe first, and within a severity the most frequent.
    pub rules: Vec<RuleCount>,
    pub rules_truncated: bool,
    /// The addresses with the most alerts.
    pub hosts: Vec<HostCount>,
    /// The newest alerts.
    pub newest: Vec<Observation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packets: PacketIndex,
    pub coverage: Coverage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    pub start: Timestamp,
    /// Alerts of the severities 1, 2, 3, 4, and 5 or more.
    pub by_severity: [u64; 5],
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RuleCount {
    pub count: u64,
    /// The newest alert of the rule, which has its id, severity and message.
    pub newest: Observation,
}

impl RuleCount {
    /// The details of the newest alert.
    pub fn alert(&self) -> Option<Cow<'_, Signature>> {
        self.newest.alert()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostCount {
    pub address: IpAddr,
    /// Alerts with this address at either end.
    pub count: u64,
}

/// One observation, and what belongs to it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Context {
    pub observation: Observation,
    /// The oldest first.
    pub related: Vec<Related>,
    /// Whether the flow has more records than `related`, which has those nearest in time.
    pub truncated: bool,
    /// What the policies decided on an alert or a drop. Absent: no decision is stored, which does not mean that none was made.
    pub decision: Option<Decision>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packets: BTreeMap<String, StoredPackets>,
    pub coverage: Coverage,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Related {
    pub join: Join,
    pub observation: Observation,
}

/// Why a record counts as related.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Join {
    /// The same community ID, or Zeek's uid of the connection that has it.
    Exact,
    /// Only addresses and time agree: the same endpoints, or a DNS answer that gave one end the address of the other.
    Approximate,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    pub decided_at: Timestamp,
    /// One for each policy whose trigger lists the values of the event, then one for each of the first 16 others.
    pub outcomes: Vec<PolicyOutcome>,
    /// The number of policies that did not match the event, and are not in `outcomes`.
    pub not_matched: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyOutcome {
    pub policy: Text,
    /// Created, Duplicate, Cooldown, RateLimited, ArchiveOnly, Disarmed, NotMatched or Failed.
    pub outcome: Text<32>,
    pub message: Text<512>,
    /// The CaptureJob that was created, or that had the flow already.
    pub capture: Option<Text>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HostSummary {
    pub address: IpAddr,
    pub since: Timestamp,
    pub until: Timestamp,
    /// The services that it connected to, those with the most connections first.
    pub outbound: Ranking<Peer>,
    /// The clients that connected to it.
    pub inbound: Ranking<Peer>,
    /// The names that it asked for, the most frequent first.
    pub names: Ranking<NameCount>,
    #[serde(default)]
    pub counted_since: CountedSince,
    /// Its alerts of the whole period by rule, the most severe first.
    pub rules: Ranking<RuleCount>,
    /// Its alerts, the newest first.
    pub alerts: Ranking<Observation>,
    /// Its connections, the newest first.
    pub connections: Ranking<Observation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub packets: PacketIndex,
    pub coverage: Coverage,
}

/// The times from which the rankings of a busy host count. Absent: a ranking covers the whole period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedSince {
    pub outbound: Option<Timestamp>,
    pub inbound: Option<Timestamp>,
    pub names: Option<Timestamp>,
}

/// The top of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranking<T> {
    pub items: Vec<T>,
    /// Whether there are more.
    pub truncated: bool,
}

/// The connections with one other address, to one port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub address: IpAddr,
    pub protocol: Text<32>,
    /// The port of the server.
    pub port: Option<u16>,
    pub connections: u64,
    /// Payload in both directions. Absent: Zeek stated none.
    pub bytes: Option<u64>,
    /// The start of the newest connection.
    pub last: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameCount {
    pub name: Text,
    /// dns, tls, http, or log for QUIC.
    pub observation_type: ObservationType,
    pub count: u64,
    pub last: Timestamp,
}

/// One line of the answer to a follow request. One is sent at least every few seconds, and the answer ends after some
/// minutes. An observation can be in more than one update.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Update {
    /// The oldest first.
    pub observations: Vec<Observation>,
    /// Matching rows that are left out, because too many arrived at once or because they are invalid.
    pub skipped: u64,
    /// Where the next request continues.
    pub cursor: u64,
    /// As in [`Coverage::damage`]. Each update names the damage that it has met.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damage: Vec<Text<512>>,
    /// The periods that have begun, lasted or ended meanwhile. A period can be in more than one update.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blind_periods: Vec<BlindPeriod>,
}

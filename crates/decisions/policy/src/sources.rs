//! Whether the events of a policy reach the worker, and which may have been missed.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::{AnalyzerName, NetworkTap, TargetStatus, TriggerType};
use trawl_coverage::{of_analyzer, outage_of};
use trawl_events::gap::{Gap, GapCause};

use super::orders::POLL_TIME;

/// How long gaps and failed decisions are shown.
pub const SHOWN_FOR: Duration = Duration::from_secs(900);
/// A sensor that has not asked for orders for so long is disconnected.
const SENSOR_TIMEOUT: Duration = POLL_TIME.saturating_mul(3);

/// Where events come from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The sensors of the tap with this UID.
    Sensors(String),
    Hubble,
}

#[derive(Debug)]
struct LastPoll {
    at: Timestamp,
    lost_alerts: u64,
}

/// The number of gaps, with time and message of the last.
#[derive(Debug, Default)]
struct RecentGaps {
    count: u64,
    at: Timestamp,
    message: String,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SensorKey {
    tap_uid: String,
    node: String,
}

impl SensorKey {
    fn new(tap_uid: &str, node: &str) -> Self {
        Self {
            tap_uid: tap_uid.into(),
            node: node.into(),
        }
    }
}

#[derive(Debug)]
pub struct Sources {
    /// The nodes whose drops arrive, or why none do.
    pub hubble: Result<BTreeSet<String>, String>,
    sensors: HashMap<SensorKey, LastPoll>,
    gaps: BTreeMap<(Source, GapCause), RecentGaps>,
    /// The drops whose orders have reached no sensor, by the UID of the tap. The message is the node of the last.
    unarchived: HashMap<String, RecentGaps>,
}

impl Default for Sources {
    fn default() -> Self {
        Self {
            hubble: Err(
                "the worker has no Hubble Relay; add deploy/components/hubble to the installation".into(),
            ),
            sensors: HashMap::new(),
            gaps: BTreeMap::new(),
            unarchived: HashMap::new(),
        }
    }
}

impl Sources {
    /// Notes that a sensor reaches the worker. Returns a gap when it has lost further alerts.
    pub fn add_poll(&mut self, tap_uid: &str, node: &str, lost_alerts: u64, now: Timestamp) -> Option<Gap> {
        let before = self
            .sensors
            .insert(SensorKey::new(tap_uid, node), LastPoll { at: now, lost_alerts });
        let is_new = lost_alerts > 0 && before.is_none_or(|before| before.lost_alerts != lost_alerts);
        is_new.then(|| {
            Gap::new(
                GapCause::LostEvents,
                format!("the sensor on node {node} lost {lost_alerts} alerts; see the NetworkTap"),
            )
        })
    }

    pub fn add_gap(&mut self, source: Source, gap: Gap, now: Timestamp) {
        let latest = self.gaps.entry((source, gap.cause)).or_default();
        *latest = RecentGaps {
            count: latest.count + 1,
            at: now,
            message: gap.message,
        };
    }

    /// Notes that the order to archive a drop has not reached the sensor of a node.
    pub fn add_unarchived(&mut self, tap_uid: &str, node: &str, now: Timestamp) {
        let latest = self.unarchived.entry(tap_uid.into()).or_default();
        *latest = RecentGaps {
            count: latest.count + 1,
            at: now,
            message: node.into(),
        };
    }

    /// Describes the recent drops that no sensor of a tap was told to archive.
    pub(super) fn unarchived(&self, tap_uid: &str) -> Option<String> {
        let RecentGaps {
            count,
            at,
            message: node,
        } = self.unarchived.get(tap_uid)?;
        Some(format!(
            "drops that were not archived: {count}, last at {at:.0} on node {node}, where the sensor of the tap is \
             absent or overloaded"
        ))
    }

    /// Forgets sensors that are disconnected, and gaps that are no longer shown.
    pub fn expire(&mut self, now: Timestamp) {
        self.sensors.retain(|_, poll| poll.at > now - SENSOR_TIMEOUT);
        self.gaps.retain(|_, recent| recent.at > now - SHOWN_FOR);
        self.unarchived.retain(|_, recent| recent.at > now - SHOWN_FOR);
    }

    /// Whether the sensor of a tap on a node is connected, and so still writes its reports.
    pub(super) fn is_polling(&self, tap_uid: &str, node: &str) -> bool {
        self.sensors.contains_key(&SensorKey::new(tap_uid, node))
    }

    /// The number of connected sensors.
    pub fn sensors(&self) -> usize {
        self.sensors.len()
    }

    /// Why events on at least one node of the tap do not arrive.
    pub(super) fn problem(&self, trigger: TriggerType, tap: Option<&NetworkTap>) -> Option<String> {
        let targets = tap
            .and_then(|tap| tap.status.as_ref())
            .map_or(&[][..], |status| &status.targets);
        let mut problems: Vec<_> = match (trigger, tap, &self.hubble) {
            (TriggerType::HubbleDrop, _, Err(problem)) => return Some(problem.clone()),
            (TriggerType::HubbleDrop, _, Ok(nodes)) => {
                let problem = |target: &TargetStatus| match &target.node_name {
                    node if nodes.contains(node) => outage_of(target).map(|outage| outage.to_string()),
                    node => Some(format!(
                        "Hubble Relay is not connected to node {node}; check its Cilium agent"
                    )),
                };
                targets.iter().filter_map(problem).collect()
            }
            (_, Some(tap), _) if !tap.spec.analyzers.suricata.enabled => {
                return Some(
                    "the NetworkTap runs no Suricata; set its spec.analyzers.suricata.enabled".into(),
                );
            }
            (_, Some(tap), _) if !targets.is_empty() => targets
                .iter()
                .filter_map(|target| self.sensor_problem(tap, target))
                .collect(),
            _ => return Some("the NetworkTap has no sensor".into()),
        };
        let first = problems.pop()?;
        Some(match problems.len() {
            0 => first,
            others => format!("on {} of {} nodes: {first}", others + 1, targets.len()),
        })
    }

    fn sensor_problem(&self, tap: &NetworkTap, target: &TargetStatus) -> Option<String> {
        let node = &target.node_name;
        if !self.is_polling(tap.metadata.uid.as_deref().unwrap_or_default(), node) {
            return Some(format!(
                "the sensor on node {node} is not connected to the worker; see the log of its pod"
            ));
        }
        if let Some(outage) = outage_of(target) {
            return Some(outage.to_string());
        }
        let suricata = target
            .analyzers
            .iter()
            .find(|analyzer| analyzer.name == AnalyzerName::Suricata);
        let why = match suricata {
            Some(suricata) => {
                of_analyzer(suricata)
                    .filter(trawl_coverage::Problem::degrades)?
                    .message
            }
            None => "it has not reported".into(),
        };
        Some(format!("Suricata on node {node} is not healthy: {why}"))
    }

    /// The recent gaps of a source, the gravest first.
    pub(super) fn gaps(&self, source: &Source) -> Vec<String> {
        let own = self.gaps.iter().filter(|((other, _), _)| other == source);
        let describe = |RecentGaps { count, at, message }: &RecentGaps| match count {
            1 => format!("at {at:.0}: {message}"),
            _ => format!("{count} times, last at {at:.0}: {message}"),
        };
        own.map(|(_, latest)| describe(latest)).collect()
    }
}

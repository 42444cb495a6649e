//! Turns the problems of [`trawl_coverage`] into the starts and ends of outages.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_api::AnalyzerName;
use trawl_coverage::{Kind, Platform, Problem, Severity};

use crate::message::{Message, MessageKind, line};

/// So many blind nodes of a tap are told apart.
const MAX_NODES: usize = 64;

/// The present problems of one tap, the gravest first.
pub struct TapCoverage {
    pub name: String,
    pub problems: Vec<Problem>,
    /// The nodes that have a report.
    pub nodes: Vec<String>,
    /// The command that shows the problems.
    pub command: String,
    pub platform: Platform,
}

/// The two kinds of outages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutageKind {
    Blind,
    NotStoring,
}

impl OutageKind {
    fn is_shown_by(self, problem: &Problem, tap: &TapCoverage) -> bool {
        match self {
            Self::Blind => problem.severity() == Severity::Blind,
            Self::NotStoring => {
                matches!(
                    problem.kind,
                    Kind::DiskFull | Kind::PolicyFailing | Kind::ArchiveFailing | Kind::ArchiveKeyMissing
                ) && !is_blind(tap, node_of(problem))
            }
        }
    }

    /// The kind and the words of the message about its start, its end, and the deletion of its tap.
    fn messages(self) -> [(MessageKind, &'static str); 3] {
        match self {
            Self::Blind => [
                (MessageKind::SensorBlind, "is blind"),
                (MessageKind::SensorRecovered, "is no longer blind"),
                (MessageKind::SensorRemoved, "was deleted while it was blind"),
            ],
            Self::NotStoring => [
                (MessageKind::SensorNotStoring, "may fail to store packets"),
                (MessageKind::SensorStoring, "no longer reports failures to store"),
                (
                    MessageKind::SensorStoring,
                    "was deleted while it failed to store packets",
                ),
            ],
        }
    }
}

/// By the name of the tap, so that a fault of a thousand nodes is one message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outages(BTreeMap<String, Outage>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outage {
    message: Message,
    is_announced: bool,
    /// The empty name stands for the whole tap.
    nodes: BTreeMap<String, BlindNode>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BlindNode {
    is_announced: bool,
    /// A short recovery does not reset it, so that a sensor that keeps flapping is announced too.
    blind_since: Option<Timestamp>,
    clear_since: Option<Timestamp>,
}

impl Outages {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The outages that were announced and have not ended.
    pub fn firing(&self) -> impl Iterator<Item = &Message> {
        self.0
            .values()
            .filter(|outage| outage.is_announced)
            .map(|outage| &outage.message)
    }

    /// Returns the messages about the changes that have lasted for `delay`.
    pub fn update(
        &mut self,
        outage_kind: OutageKind,
        taps: &[TapCoverage],
        delay: SignedDuration,
        now: Timestamp,
    ) -> Vec<Message> {
        let (mut earlier, mut messages) = (std::mem::take(&mut self.0), Vec::new());
        let [_, recovery, removal] = outage_kind.messages();
        for tap in taps {
            let mut blind = tap
                .problems
                .iter()
                .filter(|problem| outage_kind.is_shown_by(problem, tap));
            let nodes = BTreeSet::from_iter(blind.clone().map(node_of));
            let count = nodes.iter().filter(|node| !node.is_empty()).count().max(1);
            let current = blind
                .next()
                .map(|problem| start(outage_kind, tap, problem, count, now));
            let Some(mut outage) = earlier
                .remove(&tap.name)
                .or_else(|| current.clone().map(Outage::new))
            else {
                continue;
            };
            let is_due = outage.update_nodes(outage_kind, tap, &nodes, delay, now);
            if outage.nodes.is_empty() {
                messages.extend(outage.end(recovery, now - delay));
                continue;
            }
            if let Some(current) =
                current.filter(|current| is_due || current.summary != outage.message.summary)
            {
                outage.message = Message {
                    blind_since: outage.message.blind_since,
                    ..current
                };
            }
            if is_due {
                messages.push(outage.announce(now));
            }
            self.0.insert(tap.name.clone(), outage);
        }
        let removed = earlier.into_values();
        messages.extend(removed.filter_map(|outage| outage.end(removal, now)));
        messages
    }
}

fn node_of(problem: &Problem) -> &str {
    problem.node.as_deref().unwrap_or_default()
}

/// A blind sensor has a message of its own, and says nothing about its stores.
fn is_blind(tap: &TapCoverage, node: &str) -> bool {
    let concerns_node = |problem: &&Problem| node.is_empty() || [node, ""].contains(&node_of(problem));
    tap.problems
        .iter()
        .filter(concerns_node)
        .any(|problem| problem.severity() == Severity::Blind)
}

/// A sensor that restarts has not recovered yet. A node's own report counts for more than the summary of its tap.
fn may_be_blind(tap: &TapCoverage, node: &str) -> bool {
    let has_report = tap.nodes.iter().any(|name| name == node || node.is_empty());
    tap.problems.iter().any(|problem| {
        matches!(
            problem.kind,
            Kind::TapNotReady | Kind::AnalyzerStarting | Kind::Unknown
        ) && !problem.is_of_analyzer(AnalyzerName::Zeek)
            && problem
                .node
                .as_ref()
                .map_or(!has_report, |name| name == node || node.is_empty())
    })
}

fn start(
    outage_kind: OutageKind,
    tap: &TapCoverage,
    problem: &Problem,
    nodes: usize,
    now: Timestamp,
) -> Message {
    let extent = match (nodes, &problem.node) {
        (1, None) => String::new(),
        (1, Some(node)) => format!(" on {node}"),
        _ => format!(" on {nodes} nodes"),
    };
    let [(kind, words), ..] = outage_kind.messages();
    Message {
        id: format!("{}/{now}", tap.name),
        kind,
        time: now,
        tap: Some(tap.name.clone()),
        summary: line(&format!("Tap {} {words}{extent}: {}", tap.name, problem.kind)),
        detail: format!("{}; {}", line(&problem.to_string()), tap.platform.advice(problem)),
        commands: vec![tap.command.clone()],
        capture: None,
        alerts: None,
        blind_since: Some(problem.since.map_or(now, |since| since.min(now))),
    }
}

impl Outage {
    fn new(message: Message) -> Self {
        Self {
            message,
            is_announced: false,
            nodes: BTreeMap::new(),
        }
    }

    /// Adds the `blind` nodes, and removes the recovered ones. Returns whether one is due to be announced.
    fn update_nodes(
        &mut self,
        outage_kind: OutageKind,
        tap: &TapCoverage,
        blind: &BTreeSet<&str>,
        delay: SignedDuration,
        now: Timestamp,
    ) -> bool {
        let has_lasted =
            |since: &mut Option<Timestamp>| now.duration_since(*since.get_or_insert(now)).abs() >= delay;
        for name in blind.iter().take(MAX_NODES) {
            self.nodes.entry((*name).into()).or_default();
        }
        let mut is_due = false;
        self.nodes.retain(|name, node| {
            let may_last = match outage_kind {
                OutageKind::Blind => may_be_blind(tap, name),
                OutageKind::NotStoring => node.is_announced && is_blind(tap, name),
            };
            if !blind.contains(name.as_str()) && !may_last {
                return !has_lasted(&mut node.clear_since);
            }
            node.clear_since = None;
            is_due |= has_lasted(&mut node.blind_since) && !node.is_announced;
            true
        });
        is_due
    }

    fn announce(&mut self, now: Timestamp) -> Message {
        self.is_announced = true;
        for node in self.nodes.values_mut() {
            node.is_announced |= node.clear_since.is_none();
        }
        let suffix = if self.message.kind == MessageKind::SensorBlind {
            ""
        } else {
            "/storage"
        };
        self.message.id = format!(
            "{}/{now}{suffix}",
            self.message.tap.as_deref().unwrap_or_default()
        );
        self.message.clone()
    }

    fn end(self, (kind, words): (MessageKind, &str), time: Timestamp) -> Option<Message> {
        let start = self.message;
        let since = start.blind_since.unwrap_or(start.time).min(time);
        let lost = if start.kind == MessageKind::SensorBlind {
            "Alerts"
        } else {
            "The packets of alerts"
        };
        self.is_announced.then(|| Message {
            id: format!("{}/end", start.id),
            kind,
            time,
            summary: format!("Tap {} {words}", start.tap.as_deref().unwrap_or_default()),
            detail: format!("{lost} from {since:.0} to {time:.0} may be missing."),
            blind_since: Some(since),
            ..start
        })
    }
}

#[cfg(test)]
mod tests {
    use Kind::{AnalyzerStarting, LinkDown, NoReport, PacketLoss, TapNotReady};

    use super::*;

    /// Each step lasts 30 s, and has one problem for each node. The tap is deleted after the last.
    fn summaries(steps: &[&[Kind]]) -> Vec<String> {
        summaries_of(OutageKind::Blind, steps)
    }

    fn summaries_of(outage_kind: OutageKind, steps: &[&[Kind]]) -> Vec<String> {
        let (mut outages, mut messages) = (Outages::default(), Vec::new());
        for step in 0..=steps.len() {
            let problem = |(node, kind): (usize, &Kind)| Problem {
                node: (*kind != TapNotReady).then(|| format!("n{node}")),
                ..Problem::new(*kind, "why")
            };
            let tap = steps.get(step).map(|kinds| TapCoverage {
                name: "t".into(),
                problems: kinds.iter().enumerate().map(problem).collect(),
                nodes: Vec::from_iter(
                    (0..kinds.len())
                        .filter(|node| kinds[*node] != TapNotReady)
                        .map(|node| format!("n{node}")),
                ),
                command: String::new(),
                platform: Platform::Cluster,
            });
            let now = Timestamp::from_second(30 * step as i64).unwrap();
            messages.extend(outages.update(outage_kind, tap.as_slice(), SignedDuration::from_mins(1), now));
        }
        messages
            .into_iter()
            .map(|message| message.summary.replace("Tap t ", ""))
            .collect()
    }

    #[test]
    fn short_outages_warnings_and_new_taps_send_nothing() {
        assert!(summaries(&[&[LinkDown], &[LinkDown], &[], &[], &[], &[LinkDown]]).is_empty());
        assert!(summaries(&[&[PacketLoss, TapNotReady][..]; 5]).is_empty());
    }

    #[test]
    fn sensor_that_stores_nothing_is_announced_and_does_not_recover_while_it_is_blind() {
        for kind in [
            Kind::DiskFull,
            Kind::PolicyFailing,
            Kind::ArchiveFailing,
            Kind::ArchiveKeyMissing,
        ] {
            let failing = [kind];
            let steps = [
                [&failing[..]; 3],
                [&[NoReport][..]; 3],
                [&failing[..]; 3],
                [&[PacketLoss][..]; 3],
            ]
            .concat();
            let expected = [
                format!("may fail to store packets on n0: {kind}"),
                "no longer reports failures to store".into(),
            ];
            assert_eq!(summaries_of(OutageKind::NotStoring, &steps), expected);
            assert!(summaries_of(OutageKind::NotStoring, &steps[2..6]).is_empty());
        }
    }

    #[test]
    fn flapping_link_is_one_outage() {
        let steps: &[&[Kind]] = &[&[LinkDown], &[], &[LinkDown], &[], &[LinkDown], &[], &[], &[]];
        assert_eq!(
            summaries(steps),
            ["is blind on n0: LinkDown", "is no longer blind"]
        );
    }

    #[test]
    fn restart_or_deletion_is_no_recovery() {
        let steps: &[&[Kind]] = &[&[NoReport], &[TapNotReady], &[TapNotReady], &[AnalyzerStarting]];
        assert_eq!(
            summaries(steps),
            ["is blind on n0: NoReport", "was deleted while it was blind"]
        );
    }

    #[test]
    fn further_blind_nodes_send_one_more_message() {
        let steps = [[&[NoReport][..]; 6], [&[NoReport; 9][..]; 6]].concat();
        assert_eq!(
            summaries(&steps)[1..],
            ["is blind on 9 nodes: NoReport", "was deleted while it was blind"]
        );
    }

    #[test]
    fn dead_node_hides_no_later_outage_of_another() {
        let (both, one) = ([&[NoReport, LinkDown][..]; 3], [&[NoReport][..]; 3]);
        assert_eq!(
            summaries(&[both, one, both].concat())[..2],
            ["is blind on 2 nodes: NoReport"; 2]
        );
    }

    #[test]
    fn node_recovers_while_another_has_never_started() {
        let steps = [LinkDown, LinkDown, LinkDown, PacketLoss, PacketLoss, PacketLoss]
            .map(|kind| [kind, TapNotReady]);
        assert_eq!(
            summaries(&steps.each_ref().map(|step| &step[..]))[1],
            "is no longer blind"
        );
    }
}

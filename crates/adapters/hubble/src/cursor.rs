//! Where a new stream resumes, and what it can no longer replay.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_events::event::{Event, REPLAY_BOUND};
use trawl_events::gap::{Gap, GapCause};

use crate::nodes::Nodes;

/// Covers flows that Relay had not passed on yet, and clocks that differ.
const MIN_OVERLAP: Duration = Duration::from_secs(30);

/// How far the drops of each node were read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cursor {
    /// Earlier drops start no captures.
    started_at: Timestamp,
    nodes: BTreeMap<String, Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Position {
    /// When the node was last known to be in the stream.
    watermark: Timestamp,
    /// Time of its newest drop. Those of one node come in order.
    last_drop: Timestamp,
}

impl Cursor {
    /// The cursor of a first start.
    pub fn new(now: Timestamp) -> Self {
        Self {
            started_at: now,
            nodes: BTreeMap::new(),
        }
    }

    /// Where a stream begins that also refills thresholds with this `window`.
    pub(crate) fn since(&self, window: Duration, now: Timestamp) -> Timestamp {
        let watermark = self
            .nodes
            .values()
            .map(|node| node.watermark)
            .min()
            .unwrap_or(self.started_at);
        watermark.clamp(now - REPLAY_BOUND, now) - window.max(MIN_OVERLAP)
    }

    pub(crate) fn has_passed(&self, event: &Event) -> bool {
        event.time
            <= self
                .nodes
                .get(event.node.as_str())
                .map_or(self.started_at, |node| node.last_drop)
    }

    /// Advances the cursor past a drop.
    pub fn pass(&mut self, event: &Event) {
        let node = self.position(event.node.as_str());
        // One time from the future must not hide the drops that follow.
        node.last_drop = node.last_drop.max(event.time.min(event.observed_at));
    }

    fn position(&mut self, node: &str) -> &mut Position {
        self.nodes.entry(node.into()).or_insert(Position {
            watermark: self.started_at,
            last_drop: self.started_at,
        })
    }

    /// Moves the watermarks of the nodes that are in the stream, and forgets nodes that have long been gone.
    pub(crate) fn advance(&mut self, nodes: &Nodes, now: Timestamp) {
        for name in nodes.keys() {
            self.position(name).watermark = now;
        }
        if !nodes.is_empty() {
            self.nodes
                .retain(|_, node| node.watermark > now - REPLAY_BOUND * 2);
        }
    }

    /// The nodes whose rings do not reach back to their watermarks. Hubble itself is silent about that.
    pub(crate) fn gaps(
        &self,
        nodes: &Nodes,
        oldest: &BTreeMap<String, Timestamp>,
        now: Timestamp,
    ) -> Vec<Gap> {
        let gaps = nodes.iter().filter_map(|(name, node)| {
            let watermark = self.nodes.get(name)?.watermark;
            let why = if watermark < now - REPLAY_BOUND {
                "that is more than an hour ago"
            } else if watermark < now - Duration::from_nanos(node.uptime_ns) {
                "its agent has restarted"
            } else if node.num_flows >= node.max_flows
                && oldest.get(name).is_none_or(|oldest| *oldest > watermark)
            {
                "Hubble has overwritten them"
            } else {
                return None;
            };
            Some(Gap::new(
                GapCause::NotReplayable,
                format!("drops on node {name} after {watermark:.0} cannot be replayed: {why}"),
            ))
        });
        gaps.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::Node;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn nodes(names: &[&str]) -> Nodes {
        let node = Node {
            uptime_ns: u64::MAX,
            max_flows: 4095,
            ..Node::default()
        };
        names.iter().map(|name| ((*name).into(), node.clone())).collect()
    }

    #[test]
    fn resumes_before_the_oldest_watermark_within_the_replay_bound() {
        let mut cursor = Cursor::new(at(0));
        cursor.advance(&nodes(&["a", "b"]), at(1000));
        cursor.advance(&nodes(&["a"]), at(2000));
        assert_eq!(cursor.since(Duration::ZERO, at(2001)), at(970));
        assert_eq!(cursor.since(Duration::from_secs(900), at(2001)), at(100));
        assert_eq!(cursor.since(Duration::ZERO, at(5000)), at(1370));
        let gaps = cursor.gaps(&nodes(&["a", "b"]), &BTreeMap::new(), at(5000));
        assert!(
            matches!(&gaps[..], [gap] if gap.message.contains("node b")),
            "{gaps:?}"
        );
    }
}

//! The nodes behind Relay: which belong to this cluster, and which have stayed in a stream.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trawl_events::hubble::node_name;

use crate::proto::{NODE_CONNECTED, Node};

/// The nodes of this cluster that Relay is connected to, by name.
pub(crate) type Nodes = BTreeMap<String, Node>;

/// Why the nodes are not known although Relay runs. Its stream goes on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodesUnknown {
    #[error(
        "it is unknown which nodes are connected: Hubble Relay waits for a node that may be down; \
         drops of the other nodes still arrive; check `kubectl get nodes`"
    )]
    Unanswered,
    #[error(
        "Hubble Relay has no node of the cluster {wanted}, only of {found}; correct hubble.cluster or HUBBLE_CLUSTER"
    )]
    OtherClusters { wanted: String, found: String },
    #[error(
        "several clusters have a node {0}, so their drops can start captures here; \
         set hubble.cluster or HUBBLE_CLUSTER to the name of this cluster"
    )]
    Ambiguous(String),
}

/// Cilium leaves out the name of the cluster when it is `default`.
fn cluster_of(node: &str) -> &str {
    node.rsplit_once('/').map_or("default", |(cluster, _)| cluster)
}

/// Whether a node name of Hubble is of `cluster`. Without a cluster all are.
pub(crate) fn is_local(node: &str, cluster: Option<&str>) -> bool {
    cluster.is_none_or(|cluster| cluster == cluster_of(node))
}

/// The connected nodes of `cluster` among those that Relay lists.
pub(crate) fn select(listed: Vec<Node>, cluster: Option<&str>) -> Result<Nodes, NodesUnknown> {
    let clusters: BTreeSet<_> = listed.iter().map(|node| cluster_of(&node.name)).collect();
    if let Some(wanted) = cluster.filter(|wanted| !clusters.is_empty() && !clusters.contains(wanted)) {
        return Err(NodesUnknown::OtherClusters {
            wanted: wanted.into(),
            found: Vec::from_iter(clusters).join(", "),
        });
    }
    let mut nodes = Nodes::new();
    for node in listed.into_iter().filter(|node| is_local(&node.name, cluster)) {
        if let Some(other) = nodes.insert(node_name(&node.name).into(), node) {
            return Err(NodesUnknown::Ambiguous(node_name(&other.name).into()));
        }
    }
    nodes.retain(|_, node| node.state == NODE_CONNECTED);
    Ok(nodes)
}

/// The nodes of `current` that have been in the stream since `before`, which is at least `elapsed` older.
///
/// The others have come, have restarted, or have their first events. A stream that reached an agent with fewer than two
/// events stays silent until the agent's ring has turned once (Cilium 1.20).
pub(crate) fn uninterrupted(before: &Nodes, current: &Nodes, elapsed: Duration) -> Nodes {
    let has_stayed = |old: &Node, node: &Node| {
        let uptime = Duration::from_nanos(node.uptime_ns);
        let has_restarted = uptime < elapsed.max(Duration::from_nanos(old.uptime_ns) + elapsed * 9 / 10);
        !(has_restarted || (old.num_flows < 2 && node.num_flows >= 2))
    };
    let mut nodes = current.clone();
    nodes.retain(|name, node| before.get(name).is_some_and(|old| has_stayed(old, node)));
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, uptime_seconds: u64) -> Node {
        Node {
            name: name.into(),
            state: NODE_CONNECTED,
            uptime_ns: uptime_seconds * 1_000_000_000,
            num_flows: 2,
            max_flows: 4095,
        }
    }

    #[test]
    fn restart_during_a_long_time_without_a_list_is_noticed() {
        let before = select(vec![node("stayed", 10), node("restarted", 10)], None).unwrap();
        let current = vec![node("stayed", 610), node("restarted", 590), node("new", 9000)];
        let stayed = uninterrupted(&before, &select(current, None).unwrap(), Duration::from_secs(600));
        assert_eq!(Vec::from_iter(stayed.keys()), ["stayed"]);
    }

    #[test]
    fn name_without_a_cluster_is_of_the_cluster_default() {
        let names = |cluster| {
            let nodes = select(vec![node("a", 1), node("west/b", 1)], cluster).unwrap();
            Vec::from_iter(nodes.into_keys())
        };
        assert_eq!(names(Some("default")), ["a"]);
        assert_eq!(names(Some("west")), ["b"]);
        assert_eq!(names(None), ["a", "b"]);
    }
}

//! Leads each exit past the nodes that earlier ones have decided.
//!
//! libpcap's optimizer does the same, but its code is used only with a proof, which a long filter may not get. Without
//! the optimizer, each item of a list tests the protocol again.

use std::collections::{BTreeMap, HashMap};

use super::graph::{Graph, Node};
use super::ranges::Ranges;

/// By the number of a source with its mask, the values that it can have. Each of them was read, so it cannot fail again.
type Facts = BTreeMap<usize, Ranges>;

/// Every node of the graph must be reachable.
pub(super) fn skip_decided_nodes(graph: &mut Graph) {
    let mut numbers = HashMap::new();
    let number = |(at, node): (usize, &Node)| *numbers.entry((node.source.clone(), node.mask)).or_insert(at);
    let keys: Vec<usize> = graph.nodes.iter().enumerate().map(number).collect();
    let mut facts_before: Vec<Option<Facts>> = vec![None; keys.len()];
    for entry in graph.entries {
        if let Some(facts) = facts_before.get_mut(entry as usize) {
            *facts = Some(Facts::new());
        }
    }
    for at in topological_order(graph) {
        let Some(before) = facts_before[at].take() else {
            continue;
        };
        let node = &graph.nodes[at];
        let exits = [(node.yes, node.set.clone()), (node.no, node.set.complement())];
        let [yes, no] = exits.map(|(mut to, set)| {
            let mut facts = before.clone();
            let possible = facts.get(&keys[at]).map(|known| known.intersection(&set));
            facts.insert(keys[at], possible.unwrap_or(set));
            while let Some(next) = graph.nodes.get(to as usize)
                && let Some(exit) = facts
                    .get(&keys[to as usize])
                    .and_then(|known| decided_exit(next, known))
            {
                to = exit;
            }
            if let Some(common) = facts_before.get_mut(to as usize) {
                *common = Some(on_both_ways(common.take(), facts));
            }
            to
        });
        (graph.nodes[at].yes, graph.nodes[at].no) = (yes, no);
    }
}

fn decided_exit(node: &Node, possible: &Ranges) -> Option<u32> {
    if possible.intersection(&node.set).is_empty() {
        return Some(node.no);
    }
    possible
        .intersection(&node.set.complement())
        .is_empty()
        .then_some(node.yes)
}

fn on_both_ways(one: Option<Facts>, other: Facts) -> Facts {
    let Some(one) = one else {
        return other;
    };
    let either = |(key, set): (usize, Ranges)| Some((key, set.union(other.get(&key)?)));
    one.into_iter().filter_map(either).collect()
}

/// Each node behind all that lead to it.
fn topological_order(graph: &Graph) -> Vec<usize> {
    let (mut ways_in, mut order, mut waiting) = (graph.ways_in(), Vec::new(), graph.entries.to_vec());
    while let Some(at) = waiting.pop() {
        if let Some(count) = ways_in.get_mut(at as usize) {
            *count -= 1;
            if *count == 0 {
                let node = &graph.nodes[at as usize];
                waiting.extend([node.yes, node.no]);
                order.push(at as usize);
            }
        }
    }
    order
}

//! Joins comparisons of the same value.
//!
//! A list of hosts or ports is a chain: each comparison leaves it by the same exit, or goes on to the next. Their order
//! matters only for a frame that is too short for one of the fields, which is refused at the first load of that field.
//! So a comparison may join an earlier one, unless another source is read for the first time between them.

use super::Step;
use super::ranges::Ranges;
use super::shortcuts::skip_decided_nodes;
use super::source::Source;

/// Goes on at `yes` when the masked source is in the set.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub source: Source,
    pub mask: u32,
    pub set: Ranges,
    pub yes: u32,
    pub no: u32,
}

/// Has no cycles. An index outside of `nodes` is a verdict.
pub(super) struct Graph {
    pub nodes: Vec<Node>,
    pub entries: [u32; 4],
}

impl Node {
    fn inverted(&self) -> Self {
        Self {
            set: self.set.complement(),
            yes: self.no,
            no: self.yes,
            ..self.clone()
        }
    }

    /// The same node with this exit as its `yes`, if it has that exit.
    fn leading_to(&self, exit: u32) -> Option<Self> {
        match self.yes == exit {
            true => Some(self.clone()),
            false => (self.no == exit).then(|| self.inverted()),
        }
    }

    pub fn into_step(self) -> Step {
        let inverted = self.inverted();
        let (own, other) = (self.set.spans(), inverted.set.spans());
        let is_inverted = own.is_empty() || (!other.is_empty() && other.len() < own.len());
        let (node, mut spans) = if is_inverted {
            (inverted, other)
        } else {
            (self, own)
        };
        Step {
            source: node.source,
            mask: node.mask,
            first: spans.remove(0),
            more: spans.into(),
            yes: node.yes,
            no: node.no,
        }
    }
}

impl Graph {
    pub fn simplified(self) -> Self {
        let mut graph = self.joined();
        skip_decided_nodes(&mut graph);
        graph.joined()
    }

    /// For each node, the exits and entries that lead to it.
    pub fn ways_in(&self) -> Vec<u32> {
        let mut ways_in = vec![0; self.nodes.len()];
        for to in self
            .nodes
            .iter()
            .flat_map(|node| [node.yes, node.no])
            .chain(self.entries)
        {
            if let Some(count) = ways_in.get_mut(to as usize) {
                *count += 1;
            }
        }
        ways_in
    }

    /// Repeats, because the two comparisons of a port range must be joined before a list of ranges is a chain. Nodes
    /// that cannot be reached are dropped.
    fn joined(mut self) -> Self {
        loop {
            let before = self.nodes.len();
            self = self.with_joined_chains();
            if self.nodes.len() == before {
                return self;
            }
        }
    }

    fn with_joined_chains(&self) -> Self {
        let ways_in = self.ways_in();
        // The new place of each node that begins a chain, and the chains, whose exits are still the old places.
        let (mut places, mut chains, mut length) = (vec![None; self.nodes.len()], Vec::new(), 0);
        let mut waiting = self.entries.to_vec();
        while let Some(at) = waiting.pop() {
            if let Some(place @ None) = places.get_mut(at as usize) {
                let chain = self.chain_from(&self.nodes[at as usize], &ways_in);
                waiting.extend(chain.last().into_iter().flat_map(|last| [last.yes, last.no]));
                *place = Some(length);
                length += chain.len() as u32;
                chains.push(chain);
            }
        }
        let moved = |at: u32| places.get(at as usize).copied().flatten().unwrap_or(at);
        let mut nodes = Vec::new();
        for chain in chains {
            let end = nodes.len() + chain.len();
            for node in chain {
                let next = nodes.len() + 1;
                let (yes, no) = (
                    moved(node.yes),
                    if next == end { moved(node.no) } else { next as u32 },
                );
                nodes.push(Node { yes, no, ..node });
            }
        }
        let entries = self.entries.map(moved);
        Self { nodes, entries }
    }

    /// The joined nodes of the chain that begins with one. All have the same `yes`, and the last has the `no` of the chain.
    fn chain_from(&self, first: &Node, ways_in: &[u32]) -> Vec<Node> {
        let follower = |node: &Node| {
            let next = self.nodes.get(node.no as usize)?;
            (ways_in[node.no as usize] == 1).then(|| next.leading_to(node.yes))?
        };
        let first = if follower(first).is_some() {
            first.clone()
        } else {
            first.inverted()
        };
        let (mut chain, mut last_new_source) = (Vec::<Node>::new(), 0);
        for node in std::iter::successors(Some(first), follower) {
            let no = node.no;
            if chain.iter().all(|earlier| earlier.source != node.source) {
                last_new_source = chain.len();
            }
            let mut candidates = chain[last_new_source..].iter_mut();
            match candidates.find(|earlier| earlier.mask == node.mask && earlier.source == node.source) {
                Some(earlier) => earlier.set = earlier.set.union(&node.set),
                None => chain.push(node),
            }
            if let Some(last) = chain.last_mut() {
                last.no = no;
            }
        }
        chain
    }
}

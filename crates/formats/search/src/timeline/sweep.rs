//! Folds the probes or the alerts of a scan into one row.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::Group;

/// The least addresses with one service, or services of one address, that are a sweep.
const MIN_TARGETS: usize = 10;

/// What one source has reached with probes, or with the alerts of one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    pub addresses: usize,
    pub ports: usize,
    /// Whether it was too large to count.
    pub is_lower_bound: bool,
}

impl fmt::Display for Sweep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at_least = if self.is_lower_bound { "at least " } else { "" };
        match (self.addresses, self.ports) {
            (addresses, ..=1) => write!(f, "sweep of {at_least}{addresses} addresses"),
            (1, ports) => write!(f, "sweep of {at_least}{ports} ports"),
            (addresses, ports) => write!(f, "sweep of {at_least}{addresses} addresses and {ports} ports"),
        }
    }
}

/// The groups of one sweep agree in their kind, source and protocol.
type Origin = (String, Option<IpAddr>, String);

fn origin(group: &Group) -> Origin {
    (group.kind.clone(), group.source, group.protocol.clone())
}

/// `most` is the number of groups of one kind at which the store has stopped.
pub fn fold_sweeps(groups: Vec<Group>, most: usize) -> Vec<Group> {
    let (mut of_service, mut of_peer, mut of_kind) = (HashMap::new(), HashMap::new(), HashMap::new());
    for group in groups.iter().filter(|group| group.is_probe || group.is_alert) {
        *of_service.entry((origin(group), group.service)).or_insert(0) += 1;
        *of_peer.entry((origin(group), group.peer.clone())).or_insert(0) += usize::from(group.is_probe);
        *of_kind.entry(group.kind.clone()).or_insert(0) += 1;
    }
    let (mut sweeps, mut rest) = (BTreeMap::<Origin, Vec<Group>>::new(), Vec::new());
    for group in groups {
        let targets = of_service
            .get(&(origin(&group), group.service))
            .max(of_peer.get(&(origin(&group), group.peer.clone())));
        match targets >= Some(&MIN_TARGETS) {
            true => sweeps.entry(origin(&group)).or_default().push(group),
            false => rest.push(group),
        }
    }
    rest.extend(
        sweeps
            .into_iter()
            .filter_map(|((kind, ..), members)| fold(&members, of_kind[&kind] >= most)),
    );
    rest
}

fn fold(members: &[Group], is_lower_bound: bool) -> Option<Group> {
    let peers: HashSet<_> = members.iter().map(|group| &group.peer).collect();
    let services: HashSet<_> = members.iter().map(|group| group.service).collect();
    let first = members
        .iter()
        .min_by_key(|group| (group.first, &group.first_id))?;
    Some(Group {
        peer: if peers.len() == 1 {
            first.peer.clone()
        } else {
            String::new()
        },
        count: members.iter().map(|group| group.count).sum(),
        last: members.iter().map(|group| group.last).max()?,
        sweep: Some(Sweep {
            addresses: peers.len(),
            ports: services.len(),
            is_lower_bound,
        }),
        ..first.clone()
    })
}

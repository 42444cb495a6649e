//! Finds the interfaces of this machine that carry other traffic than the tap.
//!
//! An alert's `in_iface` often differs from the tap's interface although both have the same packets: a bond and its
//! members, a VLAN and its parent, the ends of a veth. So an interface is another one only if it exists here, and no such
//! relation connects it with the tap. Names that the kernel does not know, such as `any` or a shared feed, never are.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use trawl_events::event::{Event, EventKind};
use trawl_policy::{Mismatch, Outcome};

/// Not netlink, which the systemd unit does not allow.
const SYSFS: &str = "/sys/class/net";
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Begins the name of captured's end of a veth feed.
const FEED_PREFIX: &str = "trawlf";

/// For each interface, those whose packets it may carry: its parent, its veth peer, its members and its bond or bridge.
type Links = BTreeMap<String, Vec<String>>;

pub struct OtherInterfaces {
    tapped: Vec<String>,
    refreshed_at: Option<Instant>,
    others: BTreeSet<String>,
    /// Alerts that were not captured, by interface.
    skipped: BTreeMap<String, u64>,
}

impl OtherInterfaces {
    pub fn new(tapped: Vec<String>) -> Self {
        Self {
            tapped,
            refreshed_at: None,
            others: BTreeSet::new(),
            skipped: BTreeMap::new(),
        }
    }

    /// Passes the other interfaces to `apply`, unless it has just done so.
    pub fn refresh(&mut self, apply: impl FnOnce(BTreeSet<String>)) {
        if self
            .refreshed_at
            .is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL)
        {
            self.refreshed_at = Some(Instant::now());
            self.others = others(&read_links(SYSFS.as_ref()), &self.tapped);
            self.skipped.retain(|name, _| self.others.contains(name));
            apply(self.others.clone());
        }
    }

    /// Whether an alert is from one of them.
    pub fn have_raised(&self, event: &Event) -> bool {
        interface_of(event).is_some_and(|name| self.others.contains(name))
    }

    /// Whether an alert names an interface of the tap itself. A related one may also carry other traffic, and every feed
    /// has the same name.
    pub fn tap_has_raised(&self, event: &Event) -> bool {
        interface_of(event).is_some_and(|name| self.tapped.iter().any(|own| own == name))
    }

    /// Counts an alert that its interface kept from being captured, and warns at each power of two.
    pub fn count<'a>(&mut self, mut outcomes: impl Iterator<Item = &'a Outcome>) {
        let Some(interface) = outcomes.find_map(|outcome| match outcome {
            Outcome::NotMatched(Mismatch::OtherInterface(name)) => Some(name),
            _ => None,
        }) else {
            return;
        };
        let total = self.skipped.entry(interface.clone()).or_default();
        *total += 1;
        if total.is_power_of_two() {
            tracing::warn!(
                interface,
                total = *total,
                "an alert was not captured: its interface carries other traffic; add it with --interface to capture there too"
            );
        }
    }
}

fn interface_of(event: &Event) -> Option<&str> {
    match &event.kind {
        EventKind::Alert { signature, .. } => Some(signature.interface.as_ref()?.as_str()),
        EventKind::Drop(_) => None,
    }
}

fn others(links: &Links, tapped: &[String]) -> BTreeSet<String> {
    // An alternative name, or the sysfs of another network namespace: nothing is known.
    if !tapped.iter().all(|name| links.contains_key(name)) {
        return BTreeSet::new();
    }
    let below: BTreeSet<_> = tapped.iter().flat_map(|name| reachable(links, name)).collect();
    let is_related = |name: &str| {
        let reached = reachable(links, name);
        let is_tapped =
            |other: &&str| other.starts_with(FEED_PREFIX) || tapped.iter().any(|own| own == other);
        below.contains(name) || reached.iter().any(is_tapped)
    };
    links.keys().filter(|name| !is_related(name)).cloned().collect()
}

fn reachable<'a>(links: &'a Links, from: &'a str) -> BTreeSet<&'a str> {
    let (mut reached, mut open) = (BTreeSet::new(), vec![from]);
    while let Some(name) = open.pop() {
        if reached.insert(name) {
            open.extend(links.get(name).into_iter().flatten().map(String::as_str));
        }
    }
    reached
}

fn read_links(sysfs: &Path) -> Links {
    let number = |name: &str, file| {
        fs::read_to_string(sysfs.join(name).join(file))
            .ok()?
            .trim()
            .parse::<u32>()
            .ok()
    };
    let indexes: BTreeMap<_, _> = file_names(sysfs)
        .filter_map(|name| {
            Some((
                name.clone(),
                (number(&name, "ifindex")?, number(&name, "iflink")?),
            ))
        })
        .collect();
    let links = indexes.iter().map(|(name, (index, link))| {
        let directory = sysfs.join(name);
        let lower = file_names(&directory).filter_map(|file| Some(file.strip_prefix("lower_")?.to_owned()));
        let master = fs::read_link(directory.join("master")).ok();
        let master = master.and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
        // `iflink` may be an index of another namespace, so only a peer that points back counts.
        let peer = indexes.iter().find(|(_, other)| **other == (*link, *index));
        (
            name.clone(),
            lower
                .chain(master)
                .chain(peer.map(|(peer, _)| peer.clone()))
                .collect(),
        )
    });
    links.collect()
}

fn file_names(directory: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Name, `iflink`, parent and master of each interface. Its position is its index.
    const MACHINE: [(&str, usize, &str, &str); 11] = [
        ("eth0", 0, "", "bond0"),
        ("eth1", 1, "", "bond0"),
        ("bond0", 2, "", ""),
        ("bond0.10", 2, "bond0", ""),
        ("bond0.20", 2, "bond0", ""),
        ("eth2", 5, "", ""),
        ("near", 7, "", ""),
        ("far", 6, "", ""),
        ("pod", 5, "", ""),
        ("trawlf0", 10, "", ""),
        ("ids0", 9, "", ""),
    ];

    fn others_of(tapped: &[&str]) -> String {
        let sysfs = tempfile::tempdir().unwrap();
        let path = |name: &str, file: &str| {
            fs::create_dir_all(sysfs.path().join(name)).unwrap();
            sysfs.path().join(name).join(file)
        };
        for (index, (name, link, parent, master)) in MACHINE.into_iter().enumerate() {
            fs::write(path(name, "ifindex"), format!("{index}\n")).unwrap();
            fs::write(path(name, "iflink"), format!("{link}\n")).unwrap();
            if !parent.is_empty() {
                symlink(format!("../{parent}"), path(name, &format!("lower_{parent}"))).unwrap();
            }
            if !master.is_empty() {
                symlink(format!("../{master}"), path(name, "master")).unwrap();
                symlink(format!("../{name}"), path(master, &format!("lower_{name}"))).unwrap();
            }
        }
        let tapped: Vec<_> = tapped.iter().map(ToString::to_string).collect();
        Vec::from_iter(others(&read_links(sysfs.path()), &tapped)).join(" ")
    }

    #[test]
    fn bonds_and_vlans_are_related_either_way_round() {
        for tapped in ["eth0", "bond0"] {
            assert_eq!(others_of(&[tapped]), "eth2 far near pod");
        }
        assert_eq!(others_of(&["bond0.10"]), "bond0.20 eth2 far near pod");
    }

    #[test]
    fn every_tapped_interface_its_peer_and_its_feeds_are_related() {
        assert_eq!(others_of(&["eth0", "near"]), "eth2 pod");
    }

    #[test]
    fn nothing_is_known_when_sysfs_lacks_the_tap() {
        assert_eq!(others_of(&["eth0", "enp5s0"]), "");
    }
}

//! Assignments of addresses to pods, and the periods in which all of them are known.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_events::observation::Flow;
use trawl_events::pod::{FlowPods, Pod, PodLookup};

/// Bounds the memory of a table. Ended assignments make room for new ones.
pub const MAX_ASSIGNMENTS: usize = 50_000;
/// The longest pre-trigger time and the longest capture.
const RETENTION: SignedDuration = SignedDuration::from_hours(25);
/// How long a table is used beyond its last confirmation. A healthy copy is confirmed at least every 10 s.
const GRACE: SignedDuration = SignedDuration::from_secs(20);
const MAX_PERIODS: usize = 64;

/// The time for which a pod had an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub address: IpAddr,
    pub pod: Pod,
    pub from: Timestamp,
    /// Exclusive. `None` while it lasts.
    pub until: Option<Timestamp>,
}

impl Assignment {
    fn continues(&self, other: &Self) -> bool {
        let reaches = |first: &Self, second: &Self| first.until.is_none_or(|until| until >= second.from);
        self.pod.has_same_name(&other.pod) && reaches(self, other) && reaches(other, self)
    }
}

/// What had an address at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner<'a> {
    Pod(&'a Pod),
    NoPod,
    /// Pods were not watched, or two claimed the address.
    Unknown,
}

#[derive(Debug, Default)]
pub struct PodTable {
    /// By the revision of their last change.
    pub(crate) assignments: BTreeMap<u64, Assignment>,
    by_address: HashMap<IpAddr, Vec<u64>>,
    by_end: BTreeSet<(Timestamp, u64)>,
    pub(crate) revision: u64,
    pub(crate) highest_evicted: u64,
    /// The latest end of an evicted assignment.
    pub(crate) evicted_until: Option<Timestamp>,
    /// In order, and without overlap.
    pub(crate) watched: Vec<RangeInclusive<Timestamp>>,
    /// Whether the last period goes on.
    pub(crate) is_live: bool,
}

impl PodTable {
    /// Grows with every change of an assignment.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Adds an assignment, or sets the end of the one that it continues. Returns false when there is no room.
    pub fn insert(&mut self, mut new: Assignment) -> bool {
        new.until = new.until.map(|until| until.max(new.from));
        let revisions = self.by_address.get(&new.address).into_iter().flatten().copied();
        let continued =
            Vec::from_iter(revisions.filter(|revision| self.assignments[revision].continues(&new)));
        // The eviction of a change that a copy has not seen makes it begin anew.
        if continued.is_empty() && new.until.is_some_and(|until| self.is_forgotten(until)) {
            return true;
        }
        for revision in continued {
            new.from = new.from.min(self.remove(revision).from);
        }
        if self.assignments.len() >= MAX_ASSIGNMENTS && !self.evict_oldest() {
            return false;
        }
        self.revision += 1;
        self.by_address
            .entry(new.address)
            .or_default()
            .push(self.revision);
        self.by_end.extend(new.until.map(|until| (until, self.revision)));
        self.assignments.insert(self.revision, new);
        true
    }

    /// Records that the table has every assignment of this period, and that the watch goes on.
    pub fn confirm(&mut self, period: RangeInclusive<Timestamp>) {
        let (mut from, mut to) = period.into_inner();
        self.watched.retain(|other| {
            let overlaps = *other.start() <= to && from <= *other.end();
            if overlaps {
                (from, to) = (from.min(*other.start()), to.max(*other.end()));
            }
            !overlaps
        });
        self.watched.push(from..=to);
        self.watched.sort_by_key(|own| *own.start());
        self.watched
            .drain(..self.watched.len().saturating_sub(MAX_PERIODS));
        self.is_live = true;
        while self
            .by_end
            .first()
            .is_some_and(|(end, _)| to.duration_since(*end) > RETENTION)
        {
            self.evict_oldest();
        }
    }

    /// Ends all assignments at the last confirmation, because their real ends may be missed.
    pub fn interrupt(&mut self) {
        self.is_live = false;
        let until = Some(self.watched.last().map_or(Timestamp::MIN, |last| *last.end()));
        let open = self.assignments.iter().filter(|(_, own)| own.until.is_none());
        for revision in Vec::from_iter(open.map(|(revision, _)| *revision)) {
            let open = self.assignments[&revision].clone();
            self.insert(Assignment { until, ..open });
        }
    }

    /// Whether the table has every assignment of that time.
    pub fn is_complete_at(&self, time: Timestamp) -> bool {
        let is_current = self.watched.last().is_some_and(|last| time >= *last.start()) && self.reaches(time);
        Some(time) >= self.evicted_until && (is_current || self.watched.iter().any(|own| own.contains(&time)))
    }

    /// Whether a pod had this address at any time.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.by_address.contains_key(&address)
    }

    pub fn owner(&self, address: IpAddr, time: Timestamp) -> Owner<'_> {
        let revisions = self.by_address.get(&address).into_iter().flatten();
        let mut claims = revisions
            .map(|revision| &self.assignments[revision])
            .filter(|own| {
                own.from <= time && own.until.map_or_else(|| self.reaches(time), |until| time < until)
            });
        match (claims.next(), claims.next()) {
            (Some(only), None) => Owner::Pod(&only.pod),
            (None, _) if self.is_complete_at(time) => Owner::NoPod,
            _ => Owner::Unknown,
        }
    }

    pub fn pods_of(&self, flow: &Flow, time: Timestamp) -> FlowPods {
        let owners = [flow.source, flow.destination].map(|end| self.owner(end.ip.get(), time));
        let [source, destination] = owners.map(|owner| match owner {
            Owner::Pod(pod) => Some(pod.clone()),
            Owner::NoPod | Owner::Unknown => None,
        });
        let lookup = match owners.contains(&Owner::Unknown) {
            true => PodLookup::Incomplete,
            false => PodLookup::Complete,
        };
        FlowPods {
            lookup,
            source,
            destination,
        }
    }

    /// Whether the assignments without an end can be taken to last until `time`.
    fn reaches(&self, time: Timestamp) -> bool {
        let grace = if self.is_live { GRACE } else { SignedDuration::ZERO };
        self.watched
            .last()
            .is_some_and(|last| time.duration_since(*last.end()) <= grace)
    }

    fn is_forgotten(&self, time: Timestamp) -> bool {
        Some(time) <= self.evicted_until
            || self
                .watched
                .last()
                .is_some_and(|last| last.end().duration_since(time) > RETENTION)
    }

    /// Returns false when no assignment has ended.
    fn evict_oldest(&mut self) -> bool {
        let Some(&(until, revision)) = self.by_end.first() else {
            return false;
        };
        self.remove(revision);
        self.highest_evicted = self.highest_evicted.max(revision);
        self.evicted_until = self.evicted_until.max(Some(until));
        true
    }

    fn remove(&mut self, revision: u64) -> Assignment {
        let removed = self
            .assignments
            .remove(&revision)
            .expect("the indexes list only stored revisions");
        if let Some(until) = removed.until {
            self.by_end.remove(&(until, revision));
        }
        let others = self.by_address.entry(removed.address).or_default();
        others.retain(|other| *other != revision);
        if others.is_empty() {
            self.by_address.remove(&removed.address);
        }
        removed
    }
}

//! Counts the records of each indicator, in bounded memory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::matcher::ends;
use super::{Indicator, Kind, Match, Matcher};
use crate::plan::Row;
use crate::timeline::is_private;

/// Most indicators with a hit in one answer.
pub const MAX_SIGHTINGS: usize = 10_000;
/// Most hosts that are listed for one indicator.
pub const MAX_HOSTS: usize = 100;

/// The records that have one indicator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub count: u64,
    pub first: Timestamp,
    pub last: Timestamp,
    /// Of each record, the end that is not the indicator: the only private one, or else the source.
    pub hosts: BTreeSet<IpAddr>,
    pub has_more_hosts: bool,
    /// For an `https` URL: no record has its path, and they only show TLS to its host.
    pub is_only_host: bool,
}

impl Sighting {
    fn add(&mut self, other: Self) {
        self.count += other.count;
        (self.first, self.last) = (self.first.min(other.first), self.last.max(other.last));
        self.is_only_host &= other.is_only_host;
        self.has_more_hosts |= other.has_more_hosts;
        self.hosts.extend(other.hosts);
        while self.hosts.len() > MAX_HOSTS {
            self.hosts.pop_last();
            self.has_more_hosts = true;
        }
    }
}

/// What a store has found of a list.
#[derive(Debug, Default)]
pub struct Tally {
    /// All searched rows, with or without a match.
    pub records: u64,
    /// The kinds of values that they have, at least among those that the list needs.
    pub kinds: BTreeSet<Kind>,
    /// By the place of the indicator.
    pub sightings: BTreeMap<usize, Sighting>,
    /// Whether more than [`MAX_SIGHTINGS`] indicators have a hit.
    pub is_cut: bool,
}

impl Tally {
    /// Counts `count` records that are alike, and have this match.
    pub fn add(
        &mut self,
        list: &Matcher,
        found: Match,
        row: &impl Row,
        count: u64,
        times: RangeInclusive<Timestamp>,
    ) {
        let sighting = Sighting {
            count,
            first: *times.start(),
            last: *times.end(),
            hosts: BTreeSet::from_iter(host(list.indicator(found.place), ends(row))),
            has_more_hosts: false,
            is_only_host: found.is_only_host,
        };
        self.insert(found.place, sighting);
    }

    /// Adds the tally of other rows.
    pub fn merge(&mut self, other: Self) {
        self.records += other.records;
        self.kinds.extend(other.kinds);
        self.is_cut |= other.is_cut;
        for (place, sighting) in other.sightings {
            self.insert(place, sighting);
        }
    }

    fn insert(&mut self, place: usize, sighting: Sighting) {
        let has_room = self.sightings.len() < MAX_SIGHTINGS;
        match self.sightings.entry(place) {
            Entry::Occupied(known) => known.into_mut().add(sighting),
            Entry::Vacant(new) if has_room => {
                new.insert(sighting);
            }
            Entry::Vacant(_) => self.is_cut = true,
        }
    }
}

fn host(indicator: &Indicator, ends: [Option<IpAddr>; 2]) -> Option<IpAddr> {
    let is_listed =
        |end: &IpAddr| matches!(indicator, Indicator::Network(network) if network.get().contains(end));
    ends.into_iter()
        .flatten()
        .min_by_key(|end| (is_listed(end), !is_private(*end)))
}

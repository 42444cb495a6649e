//! What one host did in the minutes around a time. The engine folds the repeats, and this module chooses the rows.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_control::context_time_ns;
use trawl_events::Observation;
use trawl_events::details::Details;

use crate::answer::{Archived, Coverage, PacketIndex};
use crate::filter::Id;
use crate::join::shift;

/// How far a timeline reaches in each direction. The context of an alert reaches as far.
pub const REACH: SignedDuration = SignedDuration::from_mins(10);
/// A name or a peer is new if the host has no record with it in so long a time before the timeline.
pub const MEMORY: SignedDuration = SignedDuration::from_hours(7 * 24);
/// Most entries. Their ids fit into one query of the engine.
pub const MAX_ENTRIES: usize = 200;
/// Most records behind a timeline, unless one second has more.
const MAX_RECORDS: u64 = 50_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HostTimeline {
    pub address: IpAddr,
    pub since: Timestamp,
    pub until: Timestamp,
    /// Whether the period is shorter than [`REACH`], because the host has too many records.
    pub shortened: bool,
    /// The start of the earlier records that names and peers were compared with. Absent: it is unknown which are new.
    pub compared_since: Option<Timestamp>,
    /// The oldest first.
    pub entries: Vec<Entry>,
    /// The records of the period that no entry stands for.
    pub omitted: u64,
    pub packets: PacketIndex,
    pub coverage: Coverage,
}

impl HostTimeline {
    /// The archived alert whose context is most likely to have the flows around `time`.
    pub fn nearest_archived_alert(&self, time: Timestamp) -> Option<Id> {
        let ranked = self.entries.iter().filter_map(|Entry { observation, .. }| {
            let copy = archived_copy(observation, &self.packets)?;
            let rank = (
                !copy.has_context,
                observation.event_time.duration_since(time).abs(),
            );
            Some((rank, &observation.id))
        });
        ranked.min()?.1.parse().ok()
    }

    /// The end of the part of its period that has passed.
    pub fn elapsed_until(&self, now: Timestamp) -> Timestamp {
        now.max(self.since).min(self.until)
    }
}

/// What the archive has stored of a record.
pub fn archived_copy<'a>(record: &Observation, index: &'a PacketIndex) -> Option<&'a Archived> {
    let copy = index.get(&record.id)?.archive.as_ref()?;
    copy.was_stored().then_some(copy)
}

/// The time around which the archive keeps the context of a record.
pub fn context_middle(record: &Observation) -> Timestamp {
    let nanoseconds = |time: Timestamp| u64::try_from(time.as_nanosecond()).ok();
    let (Details::Signature(alert), Some(event_ns)) = (&record.details, nanoseconds(record.event_time))
    else {
        return record.event_time;
    };
    let middle_ns = context_time_ns(
        event_ns,
        alert.late == Some(true),
        alert.flow_start.and_then(nanoseconds),
    );
    Timestamp::from_nanosecond(middle_ns.into()).unwrap_or(record.event_time)
}

/// A record and its repeats.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The first of them.
    pub observation: Observation,
    pub count: u64,
    /// The time of the last of them.
    pub last: Timestamp,
    pub new_name: bool,
    pub new_peer: bool,
}

/// The same before its first record is fetched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub first_id: String,
    /// The type, with the rule of an alert or the name of a log.
    pub kind: String,
    /// Empty if the records have none. The same holds for `peer`.
    pub name: String,
    pub peer: String,
    pub count: u64,
    pub first: Timestamp,
    pub last: Timestamp,
    pub new_name: bool,
    pub new_peer: bool,
}

impl Group {
    fn distance(&self, time: Timestamp) -> SignedDuration {
        time.duration_since(time.max(self.first).min(self.last)).abs()
    }
}

/// The host whose timeline explains a record best, and then the other: a private address, or else the client.
pub fn hosts_of(record: &Observation) -> Vec<IpAddr> {
    let is_private = |address: IpAddr| match address {
        IpAddr::V4(address) => address.is_private(),
        IpAddr::V6(address) => address.is_unique_local(),
    };
    let mut ends = Vec::from_iter(
        record
            .flow
            .iter()
            .flat_map(|flow| [flow.source, flow.destination]),
    );
    ends.sort_by_key(|end| (!is_private(end.ip.get()), std::cmp::Reverse(end.port)));
    let mut hosts = Vec::from_iter(ends.iter().map(|end| end.ip.get()));
    hosts.dedup();
    hosts
}

/// How far the timeline reaches from `time`, given the number of records in each second.
pub fn reach(time: Timestamp, seconds: &[(Timestamp, u64)]) -> SignedDuration {
    let mut distances = Vec::from_iter(
        seconds
            .iter()
            .map(|(second, count)| ((second.as_second() - time.as_second()).abs(), *count)),
    );
    distances.sort_unstable();
    let mut total = 0u64;
    let exceeding = distances.into_iter().find(|(_, count)| {
        total = total.saturating_add(*count);
        total > MAX_RECORDS
    });
    exceeding.map_or(REACH, |(distance, _)| {
        SignedDuration::from_secs((distance - 1).max(1)).min(REACH)
    })
}

/// The period with that reach.
pub fn period(time: Timestamp, reach: SignedDuration) -> (Timestamp, Timestamp) {
    (shift(time, -reach), shift(time, reach))
}

/// At most [`MAX_ENTRIES`] groups. Kinds take turns, and so do the names and peers of a kind, so that no flood displaces
/// the rest. What is new goes first, and then what is nearest to `time`.
pub fn choose(mut groups: Vec<Group>, time: Timestamp) -> Vec<Group> {
    groups.sort_by_key(|group| (!(group.new_name || group.new_peer), group.distance(time)));
    let groups = take_turns(groups, |group| {
        (group.kind.clone(), group.name.clone(), group.peer.clone())
    });
    let mut groups = take_turns(groups, |group| group.kind.clone());
    groups.truncate(MAX_ENTRIES);
    groups
}

fn take_turns<K: Eq + Hash>(groups: Vec<Group>, key: impl Fn(&Group) -> K) -> Vec<Group> {
    let mut turns = HashMap::<K, usize>::new();
    let mut numbered = Vec::from_iter(groups.into_iter().map(|group| {
        let turn = turns.entry(key(&group)).or_default();
        *turn += 1;
        (*turn, group)
    }));
    numbered.sort_by_key(|(turn, _)| *turn);
    numbered.into_iter().map(|(_, group)| group).collect()
}

/// The entries of the groups whose first record is among `records`. Suricata logs a DNS request apart from its response,
/// which says more and so stands for both.
pub fn entries(groups: &[Group], records: Vec<Observation>) -> Vec<Entry> {
    let entry = |mut observation: Observation| {
        let group = groups.iter().find(|group| group.first_id == observation.id)?;
        observation.convert_to_own_type();
        Some(Entry {
            observation,
            count: group.count,
            last: group.last,
            new_name: group.new_name,
            new_peer: group.new_peer,
        })
    };
    let mut entries = Vec::from_iter(records.into_iter().filter_map(entry));
    let lookup = |entry: &Entry| match &entry.observation.details {
        Details::Dns(dns) => Some((
            dns.query.clone(),
            entry.observation.flow.as_ref()?.destination,
            dns.response_code.is_some(),
        )),
        _ => None,
    };
    let lookups = Vec::from_iter(entries.iter().filter_map(lookup));
    entries.retain(|entry| !matches!(lookup(entry), Some((name, resolver, false)) if lookups.contains(&(name.clone(), resolver, true))));
    entries.sort_by_key(|entry| entry.observation.event_time);
    entries
}

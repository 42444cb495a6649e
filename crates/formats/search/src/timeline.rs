//! What one host did in the minutes around a time. The engine folds the repeats, and this module chooses the rows.

pub mod names;
mod sweep;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_control::context_time_ns;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_events::values::Port;
use trawl_text::shift;

use crate::answer::{Archived, Coverage, PacketIndex};
use crate::filter::{End, Filter, Id, Ports, Position, Url};
use crate::row::host_name;
use names::ObservedName;
pub use sweep::{Sweep, fold_sweeps};

/// How far a timeline reaches in each direction. The context of an alert reaches as far.
pub const REACH: SignedDuration = SignedDuration::from_mins(10);
/// A name or a peer is new if the host has no record with it in so long a time before the timeline.
pub const MEMORY: SignedDuration = SignedDuration::from_hours(7 * 24);
/// Most entries. Their ids fit into one query of the engine.
pub const MAX_ENTRIES: usize = 200;
/// Most records behind a timeline, unless one second has more.
const MAX_RECORDS: u64 = 50_000;
/// Probes get one row for this number of rows of each other kind, so that a beacon to a new peer still shows.
const TURNS_PER_PROBE: usize = 8;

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
    /// The names that a sensor saw for the addresses of the entries.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<IpAddr, Vec<ObservedName>>,
    /// Whether the search for those names has failed or was cut.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_names: bool,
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
    /// Present if the records went to many addresses or ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sweep: Option<Sweep>,
}

impl Entry {
    /// A record without its repeats.
    pub fn of(observation: Observation) -> Self {
        Self {
            count: 1,
            last: observation.event_time,
            observation,
            new_name: false,
            new_peer: false,
            sweep: None,
        }
    }

    /// The narrowest search that finds all of its records.
    pub fn filter(&self) -> Filter {
        let (record, details) = (&self.observation, self.observation.typed_details());
        let mut filter = Filter {
            since: Some(record.event_time),
            until: Some(shift(self.last, SignedDuration::from_nanos(1))),
            types: vec![details.observation_type()],
            rules: Vec::from_iter(record.alert().map(|alert| alert.rule_id)),
            ..Filter::default()
        };
        if let Some(flow) = &record.flow {
            let (addresses, ports) = self.sweep.map_or((1, 1), |sweep| (sweep.addresses, sweep.ports));
            let [source, destination] = [flow.source, flow.destination].map(|end| end.port.map(Port::get));
            // The client's port differs among the records, and is usually the higher one.
            let service = source.min(destination);
            filter.addresses = vec![flow.source.ip.get().into()];
            filter
                .peers
                .extend((addresses == 1).then(|| End::from(flow.destination.ip.get())));
            filter
                .ports
                .extend(service.filter(|_| ports == 1).map(Ports::from));
        }
        if record.alert().is_none() {
            filter
                .names
                .extend(host_name(&details).and_then(|name| name.parse().ok()));
        }
        match &*details {
            Details::Http(http) => {
                let path = http.path.as_ref().filter(|path| path.as_str().starts_with('/'));
                filter
                    .urls
                    .extend(path.and_then(|path| path.as_str().parse::<Url>().ok()));
            }
            Details::File(file) => filter
                .hashes
                .extend(file.sha256.as_ref().and_then(|hash| hash.as_str().parse().ok())),
            _ => {}
        }
        filter
    }
}

/// The same before its first record is fetched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub first_id: String,
    /// The type, with the rule of an alert or the name of a log.
    pub kind: String,
    pub is_alert: bool,
    /// Empty if the records have none. The same holds for `peer`.
    pub name: String,
    pub peer: String,
    pub source: Option<IpAddr>,
    pub protocol: String,
    pub service: Option<u16>,
    /// Whether its records are connections with hardly any data.
    pub is_probe: bool,
    pub sweep: Option<Sweep>,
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

pub(crate) fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private(),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}

/// The host whose timeline explains a record best, and then the other: a private address, or else the client.
pub fn hosts_of(record: &Observation) -> Vec<IpAddr> {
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
/// the rest. What is new goes first, and then what is nearest to `time`. Connections with data go before probes.
pub fn choose(mut groups: Vec<Group>, time: Timestamp) -> Vec<Group> {
    let is_lone_probe = |group: &Group| group.is_probe && group.sweep.is_none();
    let kind = |group: &Group| (group.kind.clone(), group.is_probe, group.sweep.is_some());
    groups.sort_by_key(|group| (!(group.new_name || group.new_peer), group.distance(time)));
    let groups = take_turns(
        groups,
        |group| (kind(group), group.name.clone(), group.peer.clone()),
        |_| 1,
    );
    let mut groups = take_turns(groups, kind, |group| {
        if is_lone_probe(group) { TURNS_PER_PROBE } else { 1 }
    });
    groups.truncate(MAX_ENTRIES);
    groups
}

/// `turns` is the number of turns that a group waits after the one before it with the same `key`.
fn take_turns<K: Eq + Hash>(
    groups: Vec<Group>,
    key: impl Fn(&Group) -> K,
    turns: impl Fn(&Group) -> usize,
) -> Vec<Group> {
    let mut last_turns = HashMap::<K, usize>::new();
    let mut numbered = Vec::from_iter(groups.into_iter().map(|group| {
        let turn = last_turns.entry(key(&group)).or_default();
        *turn += turns(&group);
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
            sweep: group.sweep,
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
    entries.sort_by_key(|entry| Position::of(&entry.observation));
    entries
}

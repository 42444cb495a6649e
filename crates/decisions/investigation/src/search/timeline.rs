//! Folds the records of one host for [`trawl_search::timeline`], and finds its new names and peers.

use std::collections::HashSet;
use std::net::IpAddr;
use std::time::Duration;

use futures::{join, try_join};
use jiff::Timestamp;
use trawl_events::details::ObservationType::{
    self, Connection, Dns, File, Http, Log, Notice, Signature, Tls,
};
use trawl_search::Filter;
use trawl_search::answer::Coverage;
use trawl_search::filter::Id;
use trawl_search::plan::{
    Field, Grouping, Key, Listed, Measure, Order, Predicate, RowStore, Shape, Sort, Value,
};
use trawl_search::row::Fields;
use trawl_search::timeline::{self, Group, HostTimeline, MEMORY, REACH};
use trawl_text::shift;

use super::{Search, keys, text, value};

const TYPES: [ObservationType; 8] = [Signature, Connection, Dns, Http, Tls, File, Notice, Log];
const KIND: [Field; 3] = [Field::Type, Field::RuleId, Field::Subtype];
/// The groups nearest in time that are fetched: of one kind, name and peer; of one kind; and in all.
const GROUPS: [usize; 3] = [10, 1000, 5000];
const PROBE_GROUPS: usize = 5000;
/// The most bytes of a connection without data. Suricata counts whole frames, and a handshake with its end has about 500.
const PROBE_FRAME_BYTES: u64 = 600;
/// Zeek counts payload, of which a ping or a datagram to a closed port has some.
const PROBE_DATAGRAM_BYTES: u64 = 200;
/// After this time, the timeline is answered without saying what is new.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(3);

/// The records of one host in a period.
fn of_host(address: IpAddr, (since, until): (Timestamp, Timestamp)) -> Predicate {
    Predicate::all([
        Predicate::types(&TYPES),
        Predicate::During(since, until),
        Predicate::host(address),
    ])
}

fn probes() -> Predicate {
    let above = |bytes: u64| Predicate::Between(Field::Bytes, bytes + 1..=u64::MAX);
    let has_payload = Predicate::any([
        above(PROBE_DATAGRAM_BYTES),
        Predicate::texts(Field::Protocol, ["tcp"]).and(above(0)),
    ]);
    let has_data = Predicate::any([
        above(PROBE_FRAME_BYTES),
        Predicate::of_suricata().negated().and(has_payload),
    ]);
    Predicate::types(&[Connection]).and(has_data.negated())
}

impl<S: RowStore> Search<'_, S> {
    /// What the host at `address` did around `time`.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn timeline(self, address: IpAddr, time: Timestamp) -> Result<HostTimeline, S::Error> {
        let by_second = Grouping {
            keys: vec![Key::Bucket(1)],
            measures: vec![Measure::Rows],
            ..Grouping::default()
        };
        let read = |row: &Fields| value(row, Field::Time).zip(value(row, Measure::Rows));
        let seconds = self
            .groups(&of_host(address, timeline::period(time, REACH)), by_second, read)
            .await?
            .items;
        let reach = timeline::reach(time, &seconds);
        let period @ (since, until) = timeline::period(time, reach);
        let filter = Filter {
            since: Some(since),
            until: Some(until),
            ..Filter::default()
        };
        let during = of_host(address, period);
        let all = Grouping {
            measures: vec![Measure::Records],
            ..Grouping::default()
        };
        // Apart, so that a sweep displaces nothing in the store either.
        let (of_probes, of_others) = (during.and(probes()), during.and(probes().negated()));
        let read_probe = |row: &Fields| {
            Some(Group {
                is_probe: true,
                ..read_group(row, address)?
            })
        };
        let (others, probes, total, coverage) = try_join!(
            self.groups(&of_others, repeats(address, time), |row| read_group(row, address)),
            self.groups(&of_probes, repeated_probes(address, time), read_probe),
            self.groups(&during, all, |row| value::<u64>(row, Measure::Records)),
            self.coverage(&filter)
        )?;
        let mut groups = timeline::fold_sweeps(others.items, GROUPS[1]);
        groups.extend(timeline::fold_sweeps(probes.items, PROBE_GROUPS));
        let compared_since = self.mark_new(address, period, &coverage, &mut groups).await;
        let groups = timeline::choose(groups, time);
        let ids = groups.iter().filter_map(|group| Field::Id.parse(&group.first_id));
        let chosen = during.and(Predicate::one_of(Field::Id, ids));
        let records = self.first(&chosen, Order::Oldest, groups.len()).await?.items;
        let total: u64 = total.items.iter().sum();
        let (packets, (names, lacks_names)) = join!(
            self.packets(&chosen, &records),
            self.observed_names(address, period, time, &records)
        );
        Ok(HostTimeline {
            names,
            lacks_names,
            address,
            since,
            until,
            shortened: reach < REACH,
            compared_since,
            omitted: total.saturating_sub(groups.iter().map(|group| group.count).sum()),
            packets: packets?,
            entries: timeline::entries(&groups, records),
            coverage: self.finish(coverage),
        })
    }

    /// Returns the start of the records that were compared with, unless that was impossible.
    async fn mark_new(
        &self,
        host: IpAddr,
        period: (Timestamp, Timestamp),
        coverage: &Coverage,
        groups: &mut [Group],
    ) -> Option<Timestamp> {
        let earlier = (shift(period.0, -MEMORY).max(coverage.stored_since?), period.0);
        if earlier.0 >= earlier.1 {
            return None;
        }
        let names = groups.iter().filter_map(|group| Field::Name.parse(&group.name));
        let peers = groups
            .iter()
            .filter_map(|group| Field::SourceIp.parse(&group.peer));
        let (names, peers) = (
            names.map(Value::into_owned).collect(),
            peers.map(Value::into_owned).collect(),
        );
        let (names, peers) = join!(
            self.known(Key::Field(Field::Name), names, host, earlier, period),
            self.known(Key::Peer(host), peers, host, earlier, period)
        );
        let (names, peers) = (names?, peers?);
        for group in groups {
            group.new_name = !group.name.is_empty() && !names.contains(&group.name);
            group.new_peer = !group.peer.is_empty() && !peers.contains(&group.peer);
        }
        Some(earlier.0)
    }

    /// The `values` of `period` that the host already had in the `earlier` one.
    async fn known(
        &self,
        key: Key,
        values: HashSet<Value<'static>>,
        host: IpAddr,
        earlier: (Timestamp, Timestamp),
        period: (Timestamp, Timestamp),
    ) -> Option<HashSet<String>> {
        let values = Listed {
            values,
            source: of_host(host, period),
        };
        let found = self
            .run_within(
                COMPARISON_TIMEOUT,
                &of_host(host, earlier),
                Shape::Occurring { key, values },
            )
            .await;
        let found = found.ok().filter(|found| !found.is_cut)?;
        Some(found.rows.iter().map(|row| text(row, key).into()).collect())
    }
}

/// Records are repeats if they agree in type, addresses and service, and in their rule, name, path or hash.
fn repeats(host: IpAddr, time: Timestamp) -> Grouping {
    let [of_peer, of_kind, of_all] = GROUPS;
    let kind = keys(KIND);
    let peer = [kind.as_slice(), &[Key::Peer(host), Key::NameUnlessAlert]].concat();
    let rest = [
        Key::Field(Field::SourceIp),
        Key::Field(Field::Protocol),
        Key::Service,
        Key::Path,
        Key::Hash,
    ];
    Grouping {
        keys: [peer.as_slice(), &rest].concat(),
        measures: vec![
            Measure::Records,
            Measure::Earliest,
            Measure::Latest,
            Measure::FirstId,
        ],
        order: vec![Sort::Nearest(time)],
        shares: vec![(of_peer, peer), (of_kind, kind)],
        limit: Some(of_all),
        max_rows: None,
    }
}

fn repeated_probes(host: IpAddr, time: Timestamp) -> Grouping {
    Grouping {
        keys: [
            keys([Field::Type, Field::SourceIp, Field::Protocol]),
            vec![Key::Peer(host), Key::Service],
        ]
        .concat(),
        shares: Vec::new(),
        limit: Some(PROBE_GROUPS),
        ..repeats(host, time)
    }
}

fn read_group(row: &Fields, host: IpAddr) -> Option<Group> {
    Some(Group {
        first_id: value::<Id>(row, Measure::FirstId)?.to_string(),
        kind: KIND.map(|field| text(row, field)).join(" "),
        is_alert: text(row, Field::Type) == Signature.as_str(),
        name: text(row, Key::NameUnlessAlert).into(),
        peer: text(row, Key::Peer(host)).into(),
        count: value(row, Measure::Records)?,
        first: value(row, Measure::Earliest)?,
        last: value(row, Measure::Latest)?,
        source: value(row, Field::SourceIp),
        protocol: text(row, Field::Protocol).into(),
        service: value(row, Key::Service),
        ..Group::default()
    })
}

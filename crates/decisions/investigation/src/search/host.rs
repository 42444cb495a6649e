//! Sums up what one host did.
//!
//! To count each record once, a store keeps its id in memory, and a scanner or a resolver also has a group for nearly
//! every record. So each ranking counts only the newest records of a busy host, and the answer says since when.

use std::net::IpAddr;

use futures::try_join;
use jiff::Timestamp;
use trawl_events::details::ObservationType::{Connection, Dns, Http, Log, Signature, Tls};
use trawl_search::Filter;
use trawl_search::answer::{CountedSince, HostSummary, NameCount, Peer, Ranking};
use trawl_search::filter::parse_type;
use trawl_search::plan::{Field, Grouping, Key, Measure, Predicate, RowStore, Shape, Sort};
use trawl_search::row::Fields;

use super::rules::RULES;
use super::{Search, TIMEOUT, keys, text, value};

const PEERS: usize = 50;
const NAMES: usize = 100;
const RECORDS: usize = 25;
/// Most rows behind one ranking.
const MAX_COUNTED_ROWS: u64 = 50_000;

/// A ranking, and the start of its period if that was shortened.
struct Counted<T> {
    ranking: Ranking<T>,
    since: Option<Timestamp>,
}

impl<S: RowStore> Search<'_, S> {
    /// What the host at `address` did in a period.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn host(
        self,
        address: IpAddr,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    ) -> Result<HostSummary, S::Error> {
        let mut filter = Filter {
            since,
            until,
            ..Filter::default()
        };
        let period = self.period(&filter);
        filter.since = Some(period.since);
        let during = Predicate::period(filter.since, until);
        let [as_client, as_server] =
            [Field::SourceIp, Field::DestinationIp].map(|side| Predicate::address(side, address));
        let [alerts, connections, named] = [&[Signature][..], &[Connection], &[Dns, Tls, Http, Log]]
            .map(|types| during.and(Predicate::types(types)));
        let [own_alerts, own_connections] =
            [&alerts, &connections].map(|all| all.and(Predicate::host(address)));
        let (outbound, inbound, names, rules, alerts, connections, coverage) = try_join!(
            self.peers(connections.and(as_client.clone()), Field::DestinationIp),
            self.peers(connections.and(as_server), Field::SourceIp),
            self.names(named.and(as_client)),
            self.rules(&own_alerts, RULES, TIMEOUT),
            self.newest(&own_alerts, RECORDS),
            self.newest(&own_connections, RECORDS),
            self.coverage(&filter),
        )?;
        Ok(HostSummary {
            address,
            since: period.since,
            until: period.until,
            counted_since: CountedSince {
                outbound: outbound.since,
                inbound: inbound.since,
                names: names.since,
            },
            outbound: outbound.ranking,
            inbound: inbound.ranking,
            names: names.ranking,
            rules,
            packets: self.packets(&own_alerts, &alerts.items).await?,
            alerts,
            connections,
            coverage: self.finish(coverage),
        })
    }

    /// Groups connections by the address in `field`, and by the server's port.
    async fn peers(&self, connections: Predicate, field: Field) -> Result<Counted<Peer>, S::Error> {
        let bytes = Measure::Sum(Field::Bytes);
        let by_service = Grouping {
            keys: keys([field, Field::Protocol, Field::DestinationPort]),
            measures: vec![Measure::Records, bytes, Measure::Latest],
            limit: Some(PEERS),
            ..Grouping::default()
        };
        let read = |row: &Fields| {
            Some(Peer {
                address: value(row, field)?,
                protocol: text(row, Field::Protocol).into(),
                port: value(row, Field::DestinationPort),
                connections: value(row, Measure::Records)?,
                bytes: value(row, bytes),
                last: value(row, Measure::Latest)?,
            })
        };
        self.count_newest(&connections, by_service, read).await
    }

    async fn names(&self, records: Predicate) -> Result<Counted<NameCount>, S::Error> {
        let requests = Predicate::all([
            records,
            Predicate::Present(Field::Name),
            Predicate::eve_dns_responses().negated(),
        ]);
        let by_analyzer = Grouping {
            keys: vec![
                Key::Field(Field::Name),
                Key::OwnType,
                Key::Field(Field::SourceKind),
            ],
            measures: vec![Measure::Records, Measure::Latest],
            limit: Some(2 * NAMES),
            ..Grouping::default()
        };
        let mut counted = self.count_newest(&requests, by_analyzer, read_name).await?;
        // Where both analyzers have logged a request, it counts once.
        let mut names = Vec::<NameCount>::new();
        for name in counted.ranking.items {
            let is_same = |known: &&mut NameCount| {
                known.name == name.name && known.observation_type == name.observation_type
            };
            match names.iter_mut().find(is_same) {
                Some(known) => known.last = known.last.max(name.last),
                None => names.push(name),
            }
        }
        counted.ranking.truncated |= names.len() > NAMES;
        names.truncate(NAMES);
        counted.ranking.items = names;
        Ok(counted)
    }

    /// The largest groups of at most [`MAX_COUNTED_ROWS`] of the `matching` rows.
    async fn count_newest<T>(
        &self,
        matching: &Predicate,
        grouping: Grouping,
        read: impl Fn(&Fields) -> Option<T>,
    ) -> Result<Counted<T>, S::Error> {
        let grouping = Grouping {
            order: vec![Sort::Descending(Measure::Records)],
            max_rows: Some(MAX_COUNTED_ROWS),
            ..grouping
        };
        let found = self.run(matching, Shape::Groups(grouping)).await?;
        let mut ranking = self.read_all(&found, read);
        ranking.truncated |= found.since.is_some();
        Ok(Counted {
            ranking,
            since: found.since,
        })
    }
}

fn read_name(row: &Fields) -> Option<NameCount> {
    Some(NameCount {
        name: text(row, Field::Name).into(),
        observation_type: parse_type(text(row, Key::OwnType)).ok()?,
        count: value(row, Measure::Records)?,
        last: value(row, Measure::Latest)?,
    })
}

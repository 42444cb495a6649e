//! Finds the records that give names to the addresses of a timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use futures::join;
use jiff::{SignedDuration, Timestamp};
use trawl_events::Observation;
use trawl_events::details::ObservationType::{Dns, Log};
use trawl_search::answer::Ranking;
use trawl_search::plan::{Detail, Field, Grouping, Measure, Order, Predicate, RowStore, Shape, Sort};
use trawl_search::row;
use trawl_search::timeline::MEMORY;
use trawl_search::timeline::names::{Names, ObservedName};
use trawl_text::shift;

use super::{Search, keys, newest_row};

/// A host may use the answer to its lookup for so long.
const DNS_CACHE: SignedDuration = SignedDuration::from_hours(1);
const LOOKUPS: usize = 1000;
const ANSWERS_OF_A_NAME: usize = 3;
const LEASES: usize = 1000;
/// After this time, the timeline is answered without the names.
const TIMEOUT: Duration = Duration::from_secs(3);

impl<S: RowStore> Search<'_, S> {
    /// The names of the addresses in `records`, and whether some may be missing.
    pub(super) async fn observed_names(
        &self,
        host: IpAddr,
        (since, until): (Timestamp, Timestamp),
        time: Timestamp,
        records: &[Observation],
    ) -> (BTreeMap<IpAddr, Vec<ObservedName>>, bool) {
        let flows = records.iter().filter_map(|record| record.flow.as_ref());
        let ends = flows.flat_map(|flow| [flow.source.ip.get(), flow.destination.ip.get()]);
        let addresses = Vec::from_iter(ends.chain([host]).collect::<BTreeSet<_>>());
        let mentions = Predicate::details(Detail::Addresses(addresses.clone()));
        let answers = Predicate::all([
            Predicate::types(&[Dns, Log]),
            Predicate::any([Predicate::Answered, Predicate::eve_logs(["dns"])]),
        ]);
        let (cached, of_anyone) = (
            Predicate::all([
                answers.clone(),
                Predicate::During(shift(since, -DNS_CACHE), since),
                Predicate::host(host),
                mentions.clone(),
            ]),
            Predicate::all([answers, Predicate::During(since, until), mentions.clone()]),
        );
        let leases = Predicate::all([
            Predicate::types(&[Log]),
            Predicate::Log(vec!["dhcp"]),
            Predicate::During(shift(since, -MEMORY), shift(time, SignedDuration::from_secs(1))),
            mentions,
        ]);
        let (leases, of_anyone, cached) = join!(
            self.leases(&leases),
            self.lookups(&of_anyone, time),
            self.lookups(&cached, time)
        );
        let is_incomplete = [&leases, &of_anyone, &cached]
            .iter()
            .any(|found| found.as_ref().is_none_or(|found| found.truncated));
        let mut names = Names::of(&addresses);
        names.add_leases(leases.as_ref().map_or(&[], |found| &found.items));
        let mut nearest_first = Vec::from_iter(records);
        nearest_first.sort_by_key(|record| record.event_time.duration_since(time).abs());
        let lookups = [&of_anyone, &cached]
            .into_iter()
            .flatten()
            .flat_map(|found| &found.items);
        nearest_first
            .into_iter()
            .chain(lookups)
            .for_each(|record| names.add_record(record));
        (names.finish(), is_incomplete)
    }

    async fn leases(&self, matching: &Predicate) -> Option<Ranking<Observation>> {
        let newest = Shape::Records {
            order: Order::Newest,
            limit: LEASES,
        };
        let found = self.run_within(TIMEOUT, matching, newest).await.ok()?;
        Some(self.read_all(&found, row::read_observation))
    }

    /// One record for each distinct answer, the nearest to `time` first.
    async fn lookups(&self, matching: &Predicate, time: Timestamp) -> Option<Ranking<Observation>> {
        let by_answer = Grouping {
            keys: keys([Field::Name, Field::Details]),
            measures: vec![Measure::Earliest, Measure::NewestRow],
            order: vec![Sort::Nearest(time)],
            shares: vec![(ANSWERS_OF_A_NAME, keys([Field::Name]))],
            limit: Some(LOOKUPS),
            max_rows: None,
        };
        let found = self
            .run_within(TIMEOUT, matching, Shape::Groups(by_answer))
            .await
            .ok()?;
        Some(Ranking {
            items: found
                .rows
                .iter()
                .filter_map(|row| row::read_observation(&newest_row(row)?))
                .collect(),
            truncated: found.is_cut,
        })
    }
}

//! Finds what the store lacks of a search.

use std::collections::BTreeMap;

use futures::try_join;
use jiff::Timestamp;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{Coverage, Gap, Unnamed};
use trawl_search::filter::EVENT_TYPES;
use trawl_search::plan::{Field, Grouping, Key, Measure, Predicate, RowStore, Shape, Sort};
use trawl_search::row::{self, FAR_PAST, Fields};

use super::{Search, keys, of_type, second, text, value};

const MAX_GAPS: usize = 200;
const MAX_TAPS: usize = 200;

impl<S: RowStore> Search<'_, S> {
    /// What the store lacks of a search.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn coverage(&self, filter: &Filter) -> Result<Coverage, S::Error> {
        let (times, gaps, blind, without_pod_names) = try_join!(
            self.stored_times(),
            self.gaps(filter),
            self.blind_periods(filter, 0),
            self.unnamed(filter)
        )?;
        Ok(Coverage {
            gaps,
            blind_periods: blind.items,
            blind_periods_truncated: blind.truncated,
            without_pod_names,
            includes_eve_logs: filter.types.iter().any(|type_| type_.eve_log().is_some()),
            ..times
        })
    }

    /// A coverage with only the times of the oldest and the newest observations.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn stored_times(&self) -> Result<Coverage, S::Error> {
        let types = ObservationType::ALL.iter().map(|type_| type_.as_str());
        // A hit, and the row of its archived flow, can be older than all that the store has had.
        let stored = Predicate::texts(Field::Type, types.chain([row::DECISION, row::GAP]));
        let stored = stored.and(Predicate::FoundLater.negated());
        let by_tap = || {
            Shape::Groups(Grouping {
                keys: keys([Field::TapName, Field::Type]),
                measures: vec![Measure::Earliest, Measure::Latest],
                ..Grouping::default()
            })
        };
        let mut rows = self.run(&stored, by_tap()).await?.rows;
        let oldest = |row: &Fields| value::<Timestamp>(row, Measure::Earliest);
        let is_old = |time| self.now.duration_since(time) > FAR_PAST;
        if rows.iter().filter_map(oldest).any(is_old)
            && let start @ Some(_) = self.start_after_gap(&stored).await?
        {
            rows = self
                .run(&stored.and(Predicate::period(start, None)), by_tap())
                .await?
                .rows;
        }
        let is_event = |row: &&Fields| {
            EVENT_TYPES
                .iter()
                .any(|type_| type_.as_str() == text(row, Field::Type))
        };
        let mut taps = BTreeMap::new();
        for (tap, time) in rows
            .iter()
            .filter_map(|row| Some((text(row, Field::TapName), oldest(row)?)))
        {
            let known = taps.entry(tap.to_owned()).or_insert(time);
            *known = time.min(*known);
        }
        taps.remove("");
        let connections = rows
            .iter()
            .filter(|row| text(row, Field::Type) == ObservationType::Connection.as_str());
        let connections =
            connections.filter_map(|row| Some((text(row, Field::TapName).into(), oldest(row)?)));
        Ok(Coverage {
            stored_since: rows.iter().filter_map(oldest).min(),
            taps_stored_since: taps,
            connections_since: Some(connections.collect()),
            stored_types: ObservationType::ALL
                .iter()
                .copied()
                .filter(|type_| rows.iter().any(|row| text(row, Field::Type) == type_.as_str()))
                .collect(),
            events_since: rows.iter().filter(is_event).filter_map(oldest).min(),
            stored_until: rows.iter().filter_map(|row| value(row, Measure::Latest)).max(),
            ..Coverage::default()
        })
    }

    /// The first day after the last long gap. A day that a wrong clock has dated long before the others must not make
    /// the time between them look stored.
    async fn start_after_gap(&self, stored: &Predicate) -> Result<Option<Timestamp>, S::Error> {
        let day = Key::Bucket(86_400);
        let by_day = Grouping {
            keys: vec![day],
            measures: vec![Measure::Latest],
            order: vec![Sort::Ascending(day)],
            ..Grouping::default()
        };
        let days = self
            .groups(stored, by_day, |row| value::<Timestamp>(row, day))
            .await?
            .items;
        let is_gap = |pair: &&[Timestamp]| pair[1] <= self.now && pair[1].duration_since(pair[0]) > FAR_PAST;
        Ok(days.windows(2).rfind(is_gap).map(|pair| pair[1]))
    }

    async fn gaps(&self, filter: &Filter) -> Result<Vec<Gap>, S::Error> {
        let overlapping = Predicate::all([
            of_type(row::GAP),
            // The worker's gaps have no tap, and can concern any.
            Predicate::any([filter.sensors(), Predicate::texts(Field::Sender, [row::WORKER])]),
            Predicate::Between(Field::To, filter.since.map_or(0, second)..=u64::MAX),
            Predicate::Between(Field::From, 0..=second(filter.until.unwrap_or(Timestamp::MAX))),
        ]);
        let [from, to, count] = [
            Measure::Least(Field::From),
            Measure::Greatest(Field::To),
            Measure::Sum(Field::Count),
        ];
        let by_cause = Grouping {
            keys: keys([Field::TapName, Field::Node, Field::Details]),
            measures: vec![from, to, count],
            order: vec![Sort::Descending(count)],
            limit: Some(MAX_GAPS),
            ..Grouping::default()
        };
        let read = |row: &Fields| {
            let time = |measure| Timestamp::from_second(value(row, measure)?).ok();
            Some(Gap {
                tap: text(row, Field::TapName).into(),
                node: text(row, Field::Node).into(),
                from: time(from)?,
                to: time(to)?,
                count: value(row, count)?,
                cause: text(row, Field::Details).into(),
            })
        };
        Ok(self.groups(&overlapping, by_cause, read).await?.items)
    }

    /// The records that match all but the pods of the filter, and may lack a name.
    async fn unnamed(&self, filter: &Filter) -> Result<Vec<Unnamed>, S::Error> {
        if filter.pods.is_empty() {
            return Ok(Vec::new());
        }
        let without_pods = Filter {
            pods: Vec::new(),
            ..filter.clone()
        };
        let unnamed = Predicate::all([
            without_pods.predicate(),
            filter.pods().negated(),
            Predicate::Present(Field::SourceIp),
            Predicate::texts(Field::PodLookup, ["Complete"]).negated(),
        ]);
        let by_tap = Grouping {
            keys: keys([Field::TapName]),
            measures: vec![Measure::Earliest, Measure::Latest, Measure::Rows],
            order: vec![Sort::Descending(Measure::Rows)],
            limit: Some(MAX_TAPS),
            ..Grouping::default()
        };
        let read = |row: &Fields| {
            Some(Unnamed {
                tap: text(row, Field::TapName).into(),
                from: value(row, Measure::Earliest)?,
                to: value(row, Measure::Latest)?,
                count: value(row, Measure::Rows)?,
            })
        };
        Ok(self.groups(&unnamed, by_tap, read).await?.items)
    }
}

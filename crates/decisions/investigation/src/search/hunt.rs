//! Looks for a list of indicators, in slices of the period.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use futures::{StreamExt, stream, try_join};
use jiff::{SignedDuration, Timestamp};
use trawl_search::Filter;
use trawl_search::hunt::{
    INDICATOR_TIME_LIMIT, Indicator, IndicatorAnswer, IndicatorHit, MAX_SIGHTINGS, Matcher, SensorRecords,
    Tally,
};
use trawl_search::plan::{Field, Grouping, Measure, Predicate, RowStore, Shape};
use trawl_search::row::Fields;
use trawl_text::shift;

use super::{Search, keys, text, value};

/// Each is one step of the progress.
const SLICES: i32 = 20;
/// Slices that are searched at a time.
const CONCURRENCY: usize = 2;

impl<S: RowStore> Search<'_, S> {
    /// The records of each indicator. Sets `percent` as it proceeds. The caller applies [`INDICATOR_TIME_LIMIT`].
    ///
    /// # Errors
    /// A plan failed.
    pub async fn hunt(
        self,
        filter: &Filter,
        indicators: Vec<Indicator>,
        percent: &AtomicU8,
    ) -> Result<IndicatorAnswer, S::Error> {
        let (matching, list) = (filter.predicate(), Arc::new(Matcher::new(indicators)));
        let (sensors, coverage) = try_join!(self.sensor_records(&matching), self.coverage(filter))?;
        let (mut tally, mut problems) = (Tally::default(), Vec::new());
        let (own, matching, shared) = (&self, &matching, &list);
        let mut answers = stream::iter(slices(&sensors))
            .map(move |(since, until)| async move {
                let slice = matching.and(Predicate::During(since, until));
                let shape = Shape::Sightings(shared.clone());
                (
                    since,
                    until,
                    own.run_within(INDICATOR_TIME_LIMIT, &slice, shape).await,
                )
            })
            .buffer_unordered(CONCURRENCY);
        while let Some((since, until, found)) = answers.next().await {
            let found = found?;
            if found.is_cut {
                problems.push(format!(
                    "some records from {since:.0} to {until:.0} were not searched, because too many have the same time"
                ));
            }
            tally.merge(found.tally);
            percent.fetch_add((100 / SLICES) as u8, Ordering::Relaxed);
        }
        drop(answers);
        if tally.is_cut {
            problems.push(format!(
                "more than {MAX_SIGHTINGS} indicators have hits, so some are left out or undercounted; split the list"
            ));
        }
        let hit = |(place, sighting)| IndicatorHit {
            indicator: list.indicator(place).clone(),
            sighting,
        };
        let mut hits = Vec::from_iter(tally.sightings.into_iter().map(hit));
        hits.sort_by_key(|hit| hit.sighting.first);
        tally.kinds.retain(|kind| list.needs(*kind));
        Ok(IndicatorAnswer {
            hits,
            records: tally.records,
            kinds: tally.kinds,
            sensors,
            coverage: self.finish(coverage),
            problems,
        })
    }

    async fn sensor_records(&self, matching: &Predicate) -> Result<Vec<SensorRecords>, S::Error> {
        let by_sensor = Grouping {
            keys: keys([Field::TapName, Field::Node]),
            measures: vec![Measure::Earliest, Measure::Latest],
            ..Grouping::default()
        };
        let read = |row: &Fields| {
            Some(SensorRecords {
                tap: text(row, Field::TapName).into(),
                node: text(row, Field::Node).into(),
                first: value(row, Measure::Earliest)?,
                last: value(row, Measure::Latest)?,
            })
        };
        let mut sensors = self.groups(matching, by_sensor, read).await?.items;
        sensors.sort_by(|one, other| (&one.tap, &one.node).cmp(&(&other.tap, &other.node)));
        Ok(sensors)
    }
}

/// Divides the time of the records. The first slice also has all earlier times, because a store may state a later start
/// than its oldest record has.
fn slices(sensors: &[SensorRecords]) -> Vec<(Timestamp, Timestamp)> {
    let first = sensors
        .iter()
        .map(|sensor| sensor.first)
        .min()
        .unwrap_or_default();
    let last = sensors.iter().map(|sensor| sensor.last).max();
    let end = last.map_or(Timestamp::MAX, |last| shift(last, SignedDuration::from_nanos(1)));
    let step = last.map_or(SignedDuration::ZERO, |last| last.duration_since(first) / SLICES);
    let at = |number: i32| match number {
        0 => Timestamp::MIN,
        SLICES => end,
        _ => shift(first, step * number),
    };
    let all = (0..SLICES).map(|number| (at(number), at(number + 1)));
    all.filter(|(since, until)| since < until).collect()
}

//! Counts alerts by time, rule and host.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::try_join;
use jiff::Timestamp;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{AlertSummary, Bucket, HostCount};
use trawl_search::plan::{Field, Grouping, Key, Measure, Predicate, RowStore, Sort};
use trawl_search::row::Fields;

use super::rules::RULES;
use super::{Period, Search, TIMEOUT, value};

const BUCKETS: u64 = 96;
const STEP_SECONDS: [u32; 10] = [1, 10, 60, 300, 900, 1800, 3600, 3 * 3600, 6 * 3600, DAY_SECONDS];
const DAY_SECONDS: u32 = 86_400;
const HOSTS: usize = 10;
const NEWEST: usize = 25;

impl<S: RowStore> Search<'_, S> {
    /// Counts the alerts that match.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn alerts(self, filter: &Filter) -> Result<AlertSummary, S::Error> {
        let period = self.period(filter);
        // Without an end, it keeps the alerts of a sensor whose clock is ahead.
        let filter = Filter {
            since: Some(period.since),
            types: vec![ObservationType::Signature],
            ..filter.clone()
        };
        let (matching, step_seconds) = (filter.predicate(), step_seconds(period));
        let by_time = Grouping {
            keys: vec![Key::Bucket(step_seconds), Key::Field(Field::Severity)],
            measures: vec![Measure::Records],
            ..Grouping::default()
        };
        let (buckets, rules, hosts, newest, coverage) = try_join!(
            self.groups(&matching, by_time, read_count),
            self.rules(&matching, RULES, TIMEOUT),
            self.top_hosts(&matching),
            self.newest(&matching, NEWEST),
            self.coverage(&filter),
        )?;
        let timeline = timeline(period, step_seconds, &buckets.items);
        Ok(AlertSummary {
            since: period.since,
            until: period.until,
            total: timeline.iter().flat_map(|bucket| bucket.by_severity).sum(),
            step_seconds,
            timeline,
            rules: rules.items,
            rules_truncated: rules.truncated,
            hosts,
            packets: self.packets(&matching, &newest.items).await?,
            newest: newest.items,
            coverage: self.finish(coverage),
        })
    }

    async fn top_hosts(&self, matching: &Predicate) -> Result<Vec<HostCount>, S::Error> {
        let by_address = Grouping {
            keys: vec![Key::EitherAddress],
            measures: vec![Measure::Records],
            order: vec![Sort::Descending(Measure::Records)],
            limit: Some(HOSTS),
            ..Grouping::default()
        };
        let read = |row: &Fields| {
            Some(HostCount {
                address: value::<IpAddr>(row, Key::EitherAddress)?,
                count: value(row, Measure::Records)?,
            })
        };
        Ok(self
            .groups(
                &matching.and(Predicate::Present(Field::SourceIp)),
                by_address,
                read,
            )
            .await?
            .items)
    }
}

struct Count {
    bucket: Timestamp,
    severity: usize,
    alerts: u64,
}

fn read_count(row: &Fields) -> Option<Count> {
    Some(Count {
        bucket: value(row, Field::Time)?,
        severity: value(row, Field::Severity)?,
        alerts: value(row, Measure::Records)?,
    })
}

fn step_seconds(period: Period) -> u32 {
    let seconds = period.until.as_second().abs_diff(period.since.as_second());
    // "The last day" ends when the request arrives, and so is a little longer than a day. One more bucket allows for that.
    let shortest = u32::try_from(seconds.div_ceil(BUCKETS + 1)).unwrap_or(u32::MAX);
    let round = STEP_SECONDS.into_iter().find(|step| *step >= shortest);
    round.unwrap_or_else(|| shortest.div_ceil(DAY_SECONDS).saturating_mul(DAY_SECONDS))
}

/// Counts after the end of the period go to its last bucket.
fn timeline(period: Period, step_seconds: u32, counts: &[Count]) -> Vec<Bucket> {
    let step = i64::from(step_seconds);
    let [first, last] = [period.since, period.until].map(|time| time.as_second().div_euclid(step));
    let mut buckets: BTreeMap<i64, [u64; 5]> = (first..=last).map(|index| (index, [0; 5])).collect();
    for count in counts {
        let index = count.bucket.as_second().div_euclid(step).clamp(first, last);
        buckets.entry(index).or_default()[count.severity.clamp(1, 5) - 1] += count.alerts;
    }
    let bucket = |(index, by_severity): (i64, [u64; 5])| Bucket {
        start: Timestamp::from_second(index * step).unwrap_or(period.since),
        by_severity,
    };
    buckets.into_iter().map(bucket).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_period_has_few_buckets_of_a_round_length() {
        let until = Timestamp::constant(1_800_000_007, 0);
        for (seconds, step) in [
            (0, 1),
            (3600, 60),
            (86_400, 900),
            (86_401, 900),
            (86_460, 900),
            (25 * 3600, 1800),
            (7 * 86_400, 3 * 3600),
            (365 * 86_400, 4 * 86_400),
        ] {
            let since = Timestamp::from_second(until.as_second() - seconds).unwrap();
            assert_eq!(step_seconds(Period { since, until }), step);
        }
        let all = Period {
            since: Timestamp::MIN,
            until: Timestamp::MAX,
        };
        assert!(timeline(all, step_seconds(all), &[]).len() < 200);
    }
}

//! Reads from the engine's metrics its retention, how far it will reach, and how much it will still grow.

use std::time::Duration;

use bytesize::ByteSize;
use jiff::Timestamp;
use trawl_investigation::{Search, TIMEOUT};
use trawl_search::delivery::{DiskUsage, Usage};

use crate::engine::{Engine, EngineError, read_body, send};

const MAX_METRICS_BYTES: usize = 1 << 20;
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;
/// The longest `-retentionPeriod`, which the bundled engine has.
const NO_AGE_LIMIT: &str = "100y";
/// The engine deletes days when it has used all of its size.
const NEARLY_FULL: f64 = 0.95;
/// The units of `-retentionPeriod`. A number without one means months.
const TIME_UNITS: [(&str, u64); 6] = [
    ("", 31 * DAY),
    ("M", 31 * DAY),
    ("h", HOUR),
    ("d", DAY),
    ("w", 7 * DAY),
    ("y", 365 * DAY),
];

impl Engine {
    /// # Errors
    /// The query failed. It is no error if only the metrics are unavailable, as behind a proxy.
    pub async fn usage(&self, now: Timestamp) -> Result<Usage, EngineError> {
        let stored_since = Search::new(self, now).stored_times().await?.stored_since;
        let metrics = self.metrics().await.ok();
        let estimate = metrics.and_then(|metrics| estimate(&metrics, stored_since, now));
        Ok(Usage {
            stored_since,
            ..estimate.unwrap_or_default()
        })
    }

    pub(crate) async fn metrics(&self) -> Result<String, EngineError> {
        let response = send(self.post(&self.select_url, "metrics")?, TIMEOUT).await?;
        let mut body = Vec::new();
        let read = read_body(response, &mut body, MAX_METRICS_BYTES).await;
        let text = read.ok().and_then(|()| String::from_utf8(body).ok());
        text.filter(|text| text.len() <= MAX_METRICS_BYTES)
            .ok_or(EngineError::Malformed)
    }
}

/// `RETENTION` of `deploy/components/search/engine.yaml`, which the engine shows in a label. At least a day.
pub(crate) fn bundled_retention(metrics: &str) -> Option<Duration> {
    let (_, rest) = metrics.split_once("trawl_retention=")?;
    let value = rest.trim_start_matches(['\\', '"']).split(['\\', '"']).next()?;
    (seconds(value).filter(|seconds| *seconds >= DAY)).map(Duration::from_secs)
}

pub(crate) fn has_age_limit(metrics: &str) -> bool {
    flag(metrics, "retentionPeriod").is_some_and(|period| period != NO_AGE_LIMIT)
}

pub(crate) fn is_nearly_full(metrics: &str) -> bool {
    let sizes = sum(metrics, "vl_data_size_bytes").zip(size_limit(metrics));
    sizes.is_some_and(|(used, limit)| used as f64 >= limit as f64 * NEARLY_FULL)
}

fn size_limit(metrics: &str) -> Option<u64> {
    sum(metrics, "vl_max_disk_space_usage_bytes").filter(|size| *size > 0)
}

/// The rate is the average over what the engine has.
fn estimate(metrics: &str, stored_since: Option<Timestamp>, now: Timestamp) -> Option<Usage> {
    let used = sum(metrics, "vl_data_size_bytes")?;
    let ByteSize(keep_free_bytes) = flag(metrics, "storage.minFreeDiskSpaceBytes")?.parse().ok()?;
    let oldest = sum(metrics, "vl_storage_log_min_timestamp_seconds").filter(|second| *second > 0)?;
    // Only the bundled engine has days from the far past, and only another has further tenants.
    let (retention, oldest) = match bundled_retention(metrics) {
        Some(retention) => (retention, stored_since?.as_second().unsigned_abs()),
        None => (
            Duration::from_secs(seconds(flag(metrics, "retentionPeriod")?)?),
            oldest,
        ),
    };
    let size = size_limit(metrics).unwrap_or(u64::MAX);
    let room = used.saturating_add(sum(metrics, "vl_free_disk_space_bytes")?.saturating_sub(keep_free_bytes));
    let window = Duration::from_secs(now.as_second().unsigned_abs().saturating_sub(oldest));
    let reach = trawl_disk::expected_reach(size.min(room), used, window, retention);
    let for_retention = used as f64 * retention.div_duration_f64(window);
    let disk = sum(metrics, "vl_total_disk_space_bytes").map(|total_bytes| DiskUsage {
        total_bytes,
        keep_free_bytes,
        growth_bytes: reach.map_or(0, |_| (for_retention as u64).min(size).saturating_sub(used)),
    });
    Some(Usage {
        stored_since: None,
        expected_reach_seconds: reach.map(|reach| reach.as_secs()),
        disk,
    })
}

/// Over all series of a metric.
fn sum(metrics: &str, name: &str) -> Option<u64> {
    let series = metrics.lines().filter_map(|line| line.strip_prefix(name));
    let values = series
        .filter(|rest| rest.starts_with(['{', ' ']))
        .filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok());
    values.map(|value| value as u64).reduce(u64::saturating_add)
}

fn flag<'a>(metrics: &'a str, name: &str) -> Option<&'a str> {
    let start = format!("flag{{name=\"{name}\", value=\"");
    let (value, _) = metrics
        .lines()
        .find_map(|line| line.strip_prefix(&start))?
        .split_once('"')?;
    Some(value)
}

fn seconds(value: &str) -> Option<u64> {
    let (number, unit) = value.split_at(value.find(char::is_alphabetic).unwrap_or(value.len()));
    let (_, factor) = TIME_UNITS.iter().find(|(known, _)| *known == unit)?;
    Some((number.parse::<f64>().ok()? * *factor as f64) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    /// For an engine of 10 GiB and 30 days that has stored for two days.
    fn days_and_growth(used: u64, free: u64) -> (u64, u64) {
        let metrics = format!(
            "vl_max_disk_space_usage_bytes{{path=\"/my data\"}} 10737418240\nvl_free_disk_space_bytes{{path=\"/\"}} {free}\n\
             vl_total_disk_space_bytes{{path=\"/\"}} 1e+11\nvl_data_size_bytes{{type=\"indexdb\"}} 0\n\
             vl_data_size_bytes{{type=\"storage\"}} {used}\nvl_storage_log_min_timestamp_seconds 1.8e+09\n\
             flag{{name=\"retentionPeriod\", value=\"30d\", is_set=\"true\"}} 1\n\
             flag{{name=\"storage.minFreeDiskSpaceBytes\", value=\"1GiB\", is_set=\"true\"}} 1\n"
        );
        let usage = estimate(
            &metrics,
            None,
            Timestamp::from_second(1_800_000_000 + 2 * 86_400).unwrap(),
        )
        .unwrap();
        (
            usage.expected_reach_seconds.unwrap() / DAY,
            usage.disk.unwrap().growth_bytes,
        )
    }

    #[test]
    fn reach_ends_at_the_retention_the_size_or_the_free_space() {
        assert_eq!(days_and_growth(GIB / 2, 50 * GIB), (30, 7 * GIB));
        assert_eq!(days_and_growth(4 * GIB, 50 * GIB), (5, 6 * GIB));
        assert_eq!(days_and_growth(4 * GIB, 3 * GIB), (3, 6 * GIB));
        assert_eq!(estimate("<html>", None, Timestamp::UNIX_EPOCH), None);
    }

    proptest::proptest! {
        #[test]
        fn any_values_give_a_reach_within_the_retention(values in proptest::array::uniform5(r"-?[0-9]{1,20}(e[0-9]{1,3})?|NaN|\+Inf|\PC{0,4}"), days in 0..40_000_u64) {
            let [used, free, size, oldest, keep_free] = values;
            let metrics = format!(
                "vl_data_size_bytes {used}\nvl_data_size_bytes {used}\nvl_free_disk_space_bytes {free}\nvl_total_disk_space_bytes {free}\n\
                 vl_max_disk_space_usage_bytes {size}\nvl_storage_log_min_timestamp_seconds {oldest}\n\
                 flag{{name=\"retentionPeriod\", value=\"{days}d\"}} 1\nflag{{name=\"storage.minFreeDiskSpaceBytes\", value=\"{keep_free}\"}} 1\n"
            );
            let reach = estimate(&metrics, None, Timestamp::now()).and_then(|usage| usage.expected_reach_seconds);
            assert!(reach <= Some(days * DAY));
        }
    }
}

//! Drops rows from the future, and limits the days of rows from the far past.
//!
//! The engine's own limits are off, because they also delete stored days when its clock is wrong. Without any limit, a
//! sensor could create days that the size limit spares as the newest, or more days than fit into the engine's memory.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde::Deserialize;
use trawl_search::delivery::BATCH_BYTES;
use trawl_search::row::FAR_PAST;

const MAX_AHEAD: SignedDuration = SignedDuration::from_hours(48);
/// A clock in the past needs one for each day that it runs.
const MAX_OLD_DAYS: usize = 64;
/// A day without new rows for this long has left the engine, at the default retention of 30 days.
const MAX_IDLE: SignedDuration = SignedDuration::from_hours(31 * 24);
const MAX_BYTES: usize = 2 * BATCH_BYTES;

/// The days in the far past for which this process has passed rows on, and when it last did.
#[derive(Debug, Default)]
pub struct OldDays(Mutex<BTreeMap<i64, Timestamp>>);

impl OldDays {
    fn admit(&self, time: Timestamp, now: Timestamp) -> bool {
        let (mut days, day) = (self.0.lock(), time.as_second() / 86_400);
        if !days.contains_key(&day) {
            // The worker's own clock may have been set back.
            days.retain(|_, last_row| now.duration_since(*last_row).abs() < MAX_IDLE);
            if days.len() >= MAX_OLD_DAYS {
                return false;
            }
        }
        days.insert(day, now);
        true
    }
}

#[derive(Deserialize)]
struct Row {
    #[serde(rename = "_time")]
    time: Timestamp,
}

/// Returns the batch without the rows whose time is not admitted or cannot be read.
pub fn remove(gzip: Vec<u8>, now: Timestamp, old_days: &OldDays) -> Vec<u8> {
    let mut rows = Vec::new();
    let read = MultiGzDecoder::new(&*gzip)
        .take(MAX_BYTES as u64)
        .read_to_end(&mut rows);
    let lines = rows.split_inclusive(|byte| *byte == b'\n');
    let is_admitted = |time: Timestamp| {
        time.duration_since(now) <= MAX_AHEAD
            && (now.duration_since(time) < FAR_PAST || old_days.admit(time, now))
    };
    let is_kept = |line: &[u8]| serde_json::from_slice::<Row>(line).is_ok_and(|row| is_admitted(row.time));
    if read.is_ok_and(|bytes| bytes < MAX_BYTES) && lines.clone().all(is_kept) {
        return gzip;
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let written = lines
        .filter(|line| is_kept(line))
        .try_for_each(|line| encoder.write_all(line));
    written
        .and_then(|()| encoder.finish())
        .expect("a vector takes every write")
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEPT: &str = "{\"_time\":\"1970-01-03T00:00:00Z\"}\n";

    fn kept_of(members: &[&str]) -> String {
        let mut gzip = Vec::new();
        for rows in members {
            GzEncoder::new(&mut gzip, Compression::fast())
                .write_all(rows.as_bytes())
                .unwrap();
        }
        let kept = remove(gzip, Timestamp::UNIX_EPOCH, &OldDays::default());
        std::io::read_to_string(MultiGzDecoder::new(&*kept)).unwrap()
    }

    #[test]
    fn rows_of_only_so_many_old_days_pass() {
        let days =
            String::from_iter((1800..1900).map(|year| format!("{{\"_time\":\"{year}-01-01T00:00:00Z\"}}\n")));
        assert_eq!(
            kept_of(&[&days, &days, KEPT]).lines().count(),
            2 * MAX_OLD_DAYS + 1
        );
    }

    #[test]
    fn clock_that_stays_far_behind_loses_no_day() {
        let old_days = OldDays::default();
        for day in 0..400 {
            let time = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(day * 24);
            assert!(old_days.admit(time, time + FAR_PAST * 100), "{day}");
        }
    }

    #[test]
    fn no_form_of_a_later_time_passes() {
        for row in [
            "",
            r#"{"_time":"1970-01-03T00:00:01Z"}"#,
            r#"{"_time":"1970-01-01T00:00:00Z","_time":"2100-01-01T00:00:00Z"}"#,
            r#"{"_time":4000000000}"#,
            &" ".repeat(MAX_BYTES),
        ] {
            assert_eq!(kept_of(&[KEPT, row]), KEPT);
        }
    }
}

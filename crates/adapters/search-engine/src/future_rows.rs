//! Drops rows from the future.
//!
//! The engine's own limit is off, because it also deletes stored days when the clock is in the past. Without any limit, a
//! sensor with a wrong clock would create days that never expire, and that the size limit spares as the newest.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use trawl_search::delivery::BATCH_BYTES;

const MAX_AHEAD: SignedDuration = SignedDuration::from_hours(48);
const MAX_BYTES: usize = 2 * BATCH_BYTES;

#[derive(Deserialize)]
struct Row {
    #[serde(rename = "_time")]
    time: Timestamp,
}

/// Returns the batch without the rows whose time is too far ahead or cannot be read.
pub fn remove(gzip: Vec<u8>, now: Timestamp) -> Vec<u8> {
    let mut rows = Vec::new();
    let read = MultiGzDecoder::new(&*gzip)
        .take(MAX_BYTES as u64)
        .read_to_end(&mut rows);
    let lines = rows.split_inclusive(|byte| *byte == b'\n');
    let is_kept = |line: &[u8]| {
        serde_json::from_slice::<Row>(line).is_ok_and(|row| row.time.duration_since(now) <= MAX_AHEAD)
    };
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
        std::io::read_to_string(MultiGzDecoder::new(&*remove(gzip, Timestamp::UNIX_EPOCH))).unwrap()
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

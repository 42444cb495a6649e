//! A batch in the spool: one line of JSON that describes it, then its rows in gzip.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_search::answer::BlindPeriod;
use trawl_search::backlog::Summary;
use trawl_search::delivery::Span;
use trawl_search::row;
use trawl_text::shift;

use super::losses::Gaps;
use crate::logsql::LAST_TIME;

pub const SUFFIX: &str = ".batch";
pub const MAX_HEADER_BYTES: u64 = 1024;

#[derive(Serialize, Deserialize)]
struct Header {
    #[serde(flatten)]
    summary: Summary,
    /// Of the gzip data. The engine would refuse a damaged batch for ever, and so block those behind it.
    crc32: u32,
}

/// Rows that become a batch.
#[derive(Default)]
pub struct Draft {
    rows: Vec<u8>,
    count: u64,
    /// Gaps and blind periods, which are no observations.
    uncounted: u64,
    span: Option<Span>,
}

impl Draft {
    /// The rows that tell searches of these losses.
    pub fn of_gaps(gaps: &Gaps, now: Timestamp) -> Self {
        let mut draft = Self::default();
        for (loss, gap) in &gaps.0 {
            let mut line = Vec::new();
            row::write_gap(now, gap.span, gap.count, &loss.to_string(), &mut line);
            draft.add(&line, now);
            draft.uncounted += 1;
        }
        draft
    }

    pub fn of_blind_periods(periods: &[BlindPeriod], now: Timestamp) -> Self {
        let mut draft = Self::default();
        for period in periods {
            // The newest row of a period counts, also after the clock was set back.
            let (time, mut line) = (
                now.max(shift(
                    period.to,
                    SignedDuration::from_nanos((!period.ongoing).into()),
                )),
                Vec::new(),
            );
            // The engine would for ever refuse a batch that has only later times.
            let time = time.min(LAST_TIME);
            row::write_blind_period(time, period, &mut line);
            draft.add(&line, time);
            draft.uncounted += 1;
        }
        draft
    }

    pub fn add(&mut self, line: &[u8], time: Timestamp) {
        self.rows.extend_from_slice(line);
        self.count += 1;
        self.span = Some(self.span.unwrap_or(Span::at(time)).union(Span::at(time)));
    }

    pub fn bytes(&self) -> usize {
        self.rows.len()
    }

    /// `None` without rows.
    pub fn summary(&self, now: Timestamp) -> Option<Summary> {
        Some(Summary {
            rows: self.count,
            observations: self.count - self.uncounted,
            span: self.span?,
            spooled_at: now,
        })
    }

    pub fn gzip(&self) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let gzip = encoder.write_all(&self.rows).and_then(|()| encoder.finish());
        gzip.expect("a vector takes every write")
    }

    pub fn encode(&self, summary: Summary) -> Vec<u8> {
        let gzip = self.gzip();
        let crc32 = crc32fast::hash(&gzip);
        let header = serde_json::to_vec(&Header { summary, crc32 }).expect("all keys are strings");
        [&header[..], b"\n", &gzip].concat()
    }
}

fn split(file: &[u8]) -> Option<(Header, &[u8])> {
    let (header, rest) = file.split_at(file.iter().position(|byte| *byte == b'\n')?);
    Some((serde_json::from_slice(header).ok()?, &rest[1..]))
}

/// From the start of a file. `None` when it is damaged.
pub fn summary(start: &[u8]) -> Option<Summary> {
    Some(split(start)?.0.summary)
}

/// The rows of a file. `None` when it is damaged.
pub fn gzip(file: &[u8]) -> Option<&[u8]> {
    let (header, gzip) = split(file)?;
    (crc32fast::hash(gzip) == header.crc32).then_some(gzip)
}

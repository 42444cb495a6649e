//! A batch in the spool: one line of JSON that describes it, then its rows in gzip.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_search::backlog::Summary;
use trawl_search::delivery::Span;

pub const SUFFIX: &str = ".batch";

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
    span: Option<Span>,
}

impl Draft {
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
            observations: self.count,
            span: self.span?,
            spooled_at: now,
        })
    }

    pub fn encode(&self, summary: Summary) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let gzip = encoder.write_all(&self.rows).and_then(|()| encoder.finish());
        let gzip = gzip.expect("a vector takes every write");
        let crc32 = crc32fast::hash(&gzip);
        let header = serde_json::to_vec(&Header { summary, crc32 }).expect("all keys are strings");
        [&header[..], b"\n", &gzip].concat()
    }
}

/// A batch as it was read from its file.
pub struct Stored<'a> {
    pub summary: Summary,
    /// `None` when the rows are damaged.
    pub gzip: Option<&'a [u8]>,
}

/// `None` when the header is damaged.
pub fn decode(file: &[u8]) -> Option<Stored<'_>> {
    let (header, rest) = file.split_at(file.iter().position(|byte| *byte == b'\n')?);
    let header: Header = serde_json::from_slice(header).ok()?;
    Some(Stored {
        summary: header.summary,
        gzip: Some(&rest[1..]).filter(|gzip| crc32fast::hash(gzip) == header.crc32),
    })
}

//! The report on a capture file.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::Expectations;

/// What a file contains and what is wrong with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// One sentence for each problem; empty for a good file.
    pub problems: Vec<String>,
    /// Size of the file.
    pub bytes: u64,
    /// Lower-case hex of the file's SHA-256.
    pub sha256: String,
    /// Packets of any kind.
    pub packets: u64,
    /// Packets without a number, or of a stream that is not checked.
    pub other: u64,
    /// Receive queues that packets name.
    pub queues: usize,
    /// Packets with an earlier timestamp than one before them in the same queue.
    pub stamps_back: u64,
    /// Earliest timestamp, nanoseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_ns: Option<u64>,
    /// Latest timestamp, nanoseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_ns: Option<u64>,
    /// Why the file could not be read to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken: Option<String>,
    /// Each stream in it.
    pub streams: Vec<StreamReport>,
}

/// The packets of one stream. With `--every N` first, last and missing count every N-th number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamReport {
    /// Its number.
    pub stream: u16,
    /// Packets.
    pub packets: u64,
    /// Distinct numbers.
    pub distinct: u64,
    /// Lowest number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first: Option<u64>,
    /// Highest number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<u64>,
    /// Holes between lowest and highest.
    pub gaps: u64,
    /// Numbers in these holes.
    pub missing: u64,
    /// Packets whose number occurred before.
    pub duplicates: u64,
    /// Packets with a lower number than the one before them of the same queue.
    pub out_of_order: u64,
    /// Packets whose payload is not what was sent.
    pub broken: u64,
    /// Truncated packets, whose payload cannot be checked.
    pub cut: u64,
    /// Packets whose number is no multiple of `--every`.
    pub unwanted: u64,
    /// Packets that were not checked because the numbers are too scattered.
    pub scattered: u64,
    /// Number of packets by their number of VLAN tags.
    pub tags: BTreeMap<u8, u64>,
}

impl Report {
    /// Whether nothing is wrong.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.problems.is_empty()
    }

    pub(super) fn find_problems(&mut self, expectations: &Expectations) {
        let mut problems: Vec<String> = self.broken.iter().cloned().collect();
        if self.stamps_back > 0 {
            problems.push(format!("{} timestamps go back within a queue", self.stamps_back));
        }
        if self.streams.is_empty() && expectations.expect != Some(0) {
            problems.push("the file has no numbered packet".into());
        }
        for stream in &self.streams {
            let found = stream.problems(expectations).into_iter();
            problems.extend(found.map(|problem| format!("stream {}: {problem}", stream.stream)));
        }
        self.problems = problems;
    }
}

impl StreamReport {
    fn problems(&self, expectations: &Expectations) -> Vec<String> {
        let mut problems = vec![];
        let counts = [
            (self.duplicates, "packets are duplicates"),
            (self.out_of_order, "packets are out of order"),
            (self.broken, "packets have a changed payload"),
            (
                self.unwanted,
                "packets have a number that is no multiple of --every",
            ),
            (self.scattered, "numbers are too scattered to be checked"),
        ];
        problems.extend(
            counts
                .iter()
                .filter(|(n, _)| *n > 0)
                .map(|(n, what)| format!("{n} {what}")),
        );
        if self.missing > expectations.lost {
            let allowed = if expectations.lost > 0 {
                format!(", {} may be missing", expectations.lost)
            } else {
                String::new()
            };
            problems.push(format!(
                "{} numbers are missing in {} gaps{allowed}",
                self.missing, self.gaps
            ));
        }
        if let Some(expect) = expectations.expect.filter(|expect| {
            self.distinct.saturating_add(expectations.lost) < *expect || self.distinct > *expect
        }) {
            problems.push(format!("{} packets found, {expect} expected", self.distinct));
        }
        problems
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} packets in {} bytes, {} of them not checked",
            self.packets, self.bytes, self.other
        )?;
        writeln!(f, "sha256 {}", self.sha256)?;
        for s in &self.streams {
            write!(f, "stream {}: {} packets", s.stream, s.packets)?;
            if let (Some(first), Some(last)) = (s.first, s.last) {
                write!(f, ", numbers {first} to {last}")?;
            }
            write!(
                f,
                ", {} missing in {} gaps, {} duplicates, {} out of order",
                s.missing, s.gaps, s.duplicates, s.out_of_order
            )?;
            writeln!(f, ", {} broken, {} cut short", s.broken, s.cut)?;
            for (tags, packets) in s.tags.iter().filter(|(tags, _)| **tags > 0) {
                writeln!(f, "  {packets} with {tags} VLAN tags")?;
            }
        }
        if self.queues > 0 {
            writeln!(f, "{} receive queues", self.queues)?;
        }
        for problem in &self.problems {
            writeln!(f, "WRONG: {problem}")?;
        }
        if self.is_good() {
            writeln!(f, "good")?;
        }
        Ok(())
    }
}

//! Verifies that a capture file contains all numbered packets: whole, once, and in order.

mod number_set;
mod report;

use std::collections::BTreeMap;
use std::io::{self, Read};

use sha2::{Digest, Sha256};

use crate::capture_file::{FileError, Packet, PacketReader};
use crate::frame::identify;
use number_set::{Arrival, NumberSet};
pub use report::{Report, StreamReport};

/// Most streams and queues that are distinguished; packets of further ones count as `other`.
const MAX_STREAMS: usize = 1024;

/// What a capture file must contain.
#[derive(Clone, Copy, Debug)]
pub struct Expectations {
    /// Check only this stream.
    pub stream: Option<u16>,
    /// Every number must be a multiple of this, as in a capture of every hundredth packet.
    pub every: u64,
    /// Number of distinct packets in each checked stream.
    pub expect: Option<u64>,
    /// How many numbers may be missing: those that the capture counted as lost.
    pub lost: u64,
}

impl Default for Expectations {
    fn default() -> Self {
        Self {
            stream: None,
            every: 1,
            expect: None,
            lost: 0,
        }
    }
}

#[derive(Debug, Default)]
struct Stream {
    report: StreamReport,
    numbers: NumberSet,
    /// The last number of each queue.
    last: BTreeMap<Option<u32>, u64>,
}

#[derive(Debug)]
struct Verifier<'a> {
    expectations: &'a Expectations,
    report: Report,
    streams: BTreeMap<u16, Stream>,
    /// The latest timestamp of each interface and queue.
    stamps: BTreeMap<(u32, Option<u32>), u64>,
}

/// Reads a file to its end, or until it becomes invalid, and reports what is wrong with it.
///
/// # Errors
/// The system cannot read the file. One that is not a capture file gets a report, not an error.
pub fn verify(reader: impl Read, expectations: &Expectations) -> io::Result<Report> {
    let mut hashed = Hashed {
        reader,
        hash: Sha256::new(),
        bytes: 0,
    };
    let mut verifier = Verifier {
        expectations,
        report: Report::default(),
        streams: BTreeMap::new(),
        stamps: BTreeMap::new(),
    };
    match verifier.read(&mut hashed) {
        Ok(()) => {}
        Err(FileError::Io(error)) => return Err(error),
        Err(error) => verifier.report.broken = Some(error.to_string()),
    }
    io::copy(&mut hashed, &mut io::sink())?;
    let mut report = verifier.finish();
    report.bytes = hashed.bytes;
    report.sha256 = hex::encode(hashed.hash.finalize());
    Ok(report)
}

impl Verifier<'_> {
    fn read(&mut self, reader: impl Read) -> Result<(), FileError> {
        let mut packets = PacketReader::new(reader)?;
        while let Some(packet) = packets.next_packet()? {
            self.packet(&packet);
        }
        Ok(())
    }

    fn packet(&mut self, packet: &Packet<'_>) {
        self.report.packets += 1;
        self.stamp(packet);
        let Some(identity) = identify(packet.bytes) else {
            self.report.other += 1;
            return;
        };
        let other = self
            .expectations
            .stream
            .is_some_and(|stream| stream != identity.stream);
        if other || (self.streams.len() >= MAX_STREAMS && !self.streams.contains_key(&identity.stream)) {
            self.report.other += 1;
            return;
        }
        let stream = self.streams.entry(identity.stream).or_default();
        stream.report.packets += 1;
        *stream.report.tags.entry(identity.tags).or_default() += 1;
        match identity.intact {
            Some(false) => stream.report.broken += 1,
            intact => {
                stream.report.cut += u64::from(intact.is_none());
                stream.number(identity.number, packet.queue, self.expectations.every.max(1));
            }
        }
    }

    fn stamp(&mut self, packet: &Packet<'_>) {
        let Some(stamp) = packet.stamp_ns else { return };
        let key = (packet.interface, packet.queue);
        if self.stamps.len() >= MAX_STREAMS && !self.stamps.contains_key(&key) {
            return;
        }
        let newest = self.stamps.entry(key).or_insert(stamp);
        self.report.stamps_back += u64::from(stamp < *newest);
        *newest = stamp.max(*newest);
        self.report.first_ns = Some(self.report.first_ns.map_or(stamp, |first| first.min(stamp)));
        self.report.last_ns = self.report.last_ns.max(Some(stamp));
    }

    fn finish(self) -> Report {
        let mut report = self.report;
        report.queues = self
            .stamps
            .keys()
            .filter_map(|(_, queue)| *queue)
            .collect::<std::collections::BTreeSet<_>>()
            .len();
        for (number, stream) in self.streams {
            report.streams.push(stream.finish(number));
        }
        report.find_problems(self.expectations);
        report
    }
}

impl Stream {
    fn number(&mut self, number: u64, queue: Option<u32>, every: u64) {
        if !number.is_multiple_of(every) {
            self.report.unwanted += 1;
            return;
        }
        match self.numbers.add(number / every) {
            Arrival::New => {}
            Arrival::Duplicate => {
                self.report.duplicates += 1;
                return;
            }
            Arrival::TooScattered => {
                self.report.scattered += 1;
                return;
            }
        }
        if self.last.len() >= MAX_STREAMS && !self.last.contains_key(&queue) {
            return;
        }
        if self.last.insert(queue, number).is_some_and(|last| number < last) {
            self.report.out_of_order += 1;
        }
    }

    fn finish(self, stream: u16) -> StreamReport {
        let gaps = self.numbers.gaps();
        let bounds = self.numbers.bounds();
        StreamReport {
            stream,
            distinct: self.numbers.count(),
            first: bounds.map(|bounds| bounds.first),
            last: bounds.map(|bounds| bounds.last),
            gaps: gaps.count,
            missing: gaps.missing,
            ..self.report
        }
    }
}

/// Hashes what is read through it.
struct Hashed<R> {
    reader: R,
    hash: Sha256,
    bytes: u64,
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.hash.update(&buffer[..count]);
        self.bytes += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests;

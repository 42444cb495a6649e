//! Reads the frames of a capture file, as often as needed.

use std::fs::File;
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;

use trawl_artifact::trigger_packet::{COMMENT, MatchedBy};
use trawl_decompress::Decompressor;
use trawl_filter::decode::Packets;
use trawl_inspection::checksums::Checksums;
use trawl_pcapng::{Checker, PacketReader, ReadError};
use trawl_view::flow::FlowKey;
use trawl_view::link::to_ethernet;

use crate::fragments::Fragments;
use crate::packet::{Frame, Packet};

/// Covers the section header of every file that Trawl writes.
const HEADER_BYTES: u64 = 1 << 20;

/// A pcapng or pcap file, which may be compressed.
pub trait Capture {
    /// Reads from the first byte, independently of other readers.
    fn reader(&self) -> Box<dyn Read + '_>;
}

impl Capture for Vec<u8> {
    fn reader(&self) -> Box<dyn Read + '_> {
        Box::new(&self[..])
    }
}

impl Capture for File {
    fn reader(&self) -> Box<dyn Read + '_> {
        Box::new(FileCursor { file: self, at: 0 })
    }
}

struct FileCursor<'a> {
    file: &'a File,
    at: u64,
}

impl Read for FileCursor<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.at)?;
        self.at += count as u64;
        Ok(count)
    }
}

/// The comments of the section header. Errors are left for [`each_packet`] to report.
pub fn comments(capture: &dyn Capture) -> Vec<String> {
    let (mut head, mut checker) = (Vec::new(), Checker::new());
    let _ =
        Decompressor::new(capture.reader()).and_then(|file| file.take(HEADER_BYTES).read_to_end(&mut head));
    let _ = checker.push(&head);
    checker.summary().comments.clone()
}

/// Visits the innermost IP packets. An error comes after all packets that precede the damage.
pub fn each_packet(
    capture: &dyn Capture,
    visit: &mut dyn FnMut(&Packet<'_>) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    each_packet_counting(capture, None, &mut 0, visit)
}

/// Also counts the segments of `flow` that are left out for a wrong checksum, unless `visit` breaks.
pub fn each_packet_counting(
    capture: &dyn Capture,
    flow: Option<FlowKey>,
    left_out: &mut u64,
    visit: &mut dyn FnMut(&Packet<'_>) -> ControlFlow<()>,
) -> Result<(), ReadError> {
    let mut reader = PacketReader::open(Decompressor::new(capture.reader())?)?;
    let (mut checksums, mut fragments) = (Checksums::default(), Fragments::default());
    let (mut number, mut state) = (0, ControlFlow::Continue(()));
    let mut packet = trawl_pcapng::Packet::default();
    let result = loop {
        let next = reader.read_packet(&mut packet);
        let mut delivered = 0;
        let mut deliver = |checked: trawl_inspection::Frame<'_>,
                           (frame, is_counted): (Frame<'static>, bool)| {
            delivered += u64::from(is_counted);
            if state.is_continue() {
                let bytes = checked.bytes;
                state = fragments.push(Frame { bytes, ..frame }, visit);
            }
        };
        if !matches!(next, Ok(true)) {
            checksums.expire(u64::MAX, deliver);
            *left_out -= delivered;
            break next.map(drop);
        }
        number += 1;
        let Some(ethernet) = to_ethernet(packet.link_type, &packet.data) else {
            continue;
        };
        let mark = packet.comment.as_deref().filter(|text| text.starts_with(COMMENT));
        // The frame waits for its bytes, which the checksums may deliver later.
        let frame = Frame {
            bytes: &[],
            number,
            time_ns: packet.time_ns,
            mark: mark.map(MatchedBy::of_comment),
            has_bad_fragments: false,
        };
        let unchecked = trawl_inspection::Frame {
            bytes: &ethernet.bytes,
            wire_length: ethernet.bytes.len() as u32,
            stamp_ns: packet.time_ns.unwrap_or(0),
        };
        let is_counted = flow.is_some_and(|flow| {
            let ip = Packets::of(unchecked.bytes).innermost_ip();
            ip.and_then(|ip| Packet::new(frame, ip))
                .is_some_and(|packet| packet.flow == flow)
        });
        checksums.expire(unchecked.stamp_ns, &mut deliver);
        checksums.push(unchecked, (frame, is_counted), deliver);
        *left_out = *left_out + u64::from(is_counted) - delivered;
        if state.is_break() {
            return Ok(());
        }
    };
    match state.is_break() || fragments.finish(visit).is_break() {
        true => Ok(()),
        false => result,
    }
}

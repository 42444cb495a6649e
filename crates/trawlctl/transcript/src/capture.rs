//! Reads the frames of a capture file, as often as needed.

use std::fs::File;
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;

use trawl_artifact::trigger_packet::COMMENT;
use trawl_decompress::Decompressor;
use trawl_pcapng::{Checker, PacketReader, ReadError};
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
    let mut reader = PacketReader::open(Decompressor::new(capture.reader())?)?;
    let (mut fragments, mut number) = (Fragments::default(), 0);
    let result = loop {
        let packet = match reader.next_packet() {
            Ok(Some(packet)) => packet,
            end => break end.map(drop),
        };
        number += 1;
        let Some(ethernet) = to_ethernet(packet.link_type, &packet.data) else {
            continue;
        };
        let frame = Frame {
            bytes: &ethernet.bytes,
            number,
            time_ns: packet.time_ns,
            mark: packet
                .comment
                .as_deref()
                .and_then(|text| text.strip_prefix(COMMENT)),
            has_bad_fragments: false,
        };
        if fragments.push(frame, visit).is_break() {
            return Ok(());
        }
    };
    match fragments.finish(visit) {
        ControlFlow::Break(()) => Ok(()),
        ControlFlow::Continue(()) => result,
    }
}

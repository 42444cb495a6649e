//! A feed of the default size, whose analyzer is slower than the link.

use std::collections::VecDeque;
use std::fs::File;
use std::mem::offset_of;
use std::os::unix::fs::FileExt;

use trawl_feed::format::{Cursor, Header};
use trawl_feed::{DEFAULT_RING_BYTES, FeedFiles, Geometry};
use trawl_filter::flow_table::{FlowTable, TrackingOptions};
use trawl_traffic::conversation::{Connection, Side, ethernet};

use super::*;

const SEGMENT: usize = 1448;
const RING_SEGMENTS: usize = DEFAULT_RING_BYTES as usize / 1500;

struct Link {
    table: FlowTable,
    output: RingOutput,
    data: File,
    cursors: File,
    /// The position after each unread packet.
    unread: VecDeque<u64>,
    frames: u64,
    dropped: u64,
    connections: u32,
}

impl Link {
    fn new() -> Self {
        let geometry = Geometry::new(1, DEFAULT_RING_BYTES).unwrap();
        let files = FeedFiles::allocate(geometry).unwrap();
        let (producer, _) = Producer::open(&files, geometry).unwrap();
        Self {
            table: FlowTable::new(1 << 20),
            output: RingOutput::new(producer, &Selection::default(), 1500),
            data: files.data.into(),
            cursors: files.cursors.into(),
            unread: VecDeque::new(),
            frames: 0,
            dropped: 0,
            connections: 0,
        }
    }

    /// Whether the analyzer gets the packet.
    fn passes(&mut self, packet: &[u8]) -> bool {
        let bytes = ethernet(packet);
        let frame = Frame {
            bytes: &bytes,
            wire_length: bytes.len() as u32,
            stamp_ns: 1_000_000_000 + self.frames * 1000,
            unfinished_checksum: false,
        };
        self.table.prepare(TrackingOptions {
            routes: true,
            streams: true,
            verdicts: false,
        });
        let packet = self.table.decode(&bytes, frame.wire_length, frame.stamp_ns);
        self.output
            .offer(&frame, self.table.track(&packet, self.frames).mark);
        let report = self.output.publish();
        assert_eq!(report.packets + report.dropped, 1);
        self.frames += 1;
        self.dropped += report.dropped;
        if report.packets == 1 {
            self.unread.push_back(self.header(offset_of!(Header, head)));
        }
        report.packets == 1
    }

    fn header(&self, offset: usize) -> u64 {
        let mut bytes = [0; 8];
        self.data.read_exact_at(&mut bytes, offset as u64).unwrap();
        u64::from_ne_bytes(bytes)
    }

    /// A connection whose first packets have all passed.
    fn open(&mut self, request: &[u8], answer: &[u8]) -> Connection {
        self.connections += 1;
        let mut flow = Connection::new(self.connections);
        let mut packets = Vec::from(flow.open());
        packets.extend([flow.send(Side::Client, request), flow.send(Side::Server, answer)]);
        for (_, packet) in packets {
            assert!(self.passes(&packet), "connection {}", self.connections);
        }
        flow
    }

    fn open_plain(&mut self) -> Connection {
        self.open(b"GET / HTTP/1.1\r\n\r\n", b"HTTP/1.1 200 OK\r\n\r\n")
    }

    fn open_encrypted(&mut self) -> Connection {
        self.open(b"SSH-2.0-OpenSSH_9.2p1\r\n", b"SSH-2.0-OpenSSH_9.2p1\r\n")
    }

    /// Returns how many of the segments have passed.
    fn download(&mut self, flow: &mut Connection, segments: usize) -> usize {
        (0..segments)
            .filter(|_| self.passes(&flow.send(Side::Server, &[0xee; SEGMENT]).1))
            .count()
    }

    /// Moves the reader's cursor, through its file because this crate cannot map memory.
    fn read(&mut self, packets: usize) {
        let position = self
            .unread
            .drain(..packets.min(self.unread.len()))
            .next_back()
            .unwrap();
        self.cursors
            .write_all_at(&position.to_ne_bytes(), offset_of!(Cursor, position) as u64)
            .unwrap();
    }
}

#[test]
fn stalled_analyzer_loses_bulk_first_and_starts_last() {
    let mut link = Link::new();
    let eighth = RING_SEGMENTS / 8;
    let (mut encrypted, mut deep) = (link.open_encrypted(), link.open_plain());
    let passed = link.download(&mut encrypted, RING_SEGMENTS);
    assert!(passed.abs_diff(4 * eighth) < eighth / 4, "{passed}");
    let passed = link.download(&mut deep, RING_SEGMENTS);
    assert!(passed.abs_diff(2 * eighth) < eighth / 4, "{passed}");

    // Plain downloads still pass up to the depth, and then only with their starts.
    let to_depth = (1 << 20) / SEGMENT;
    let passed = Vec::from_iter((0..6).map(|_| {
        let mut flow = link.open_plain();
        link.download(&mut flow, 2 * to_depth)
    }));
    assert!(passed[0].abs_diff(to_depth) < 5, "{passed:?}");
    assert!((5..to_depth / 4).contains(&passed[5]), "{passed:?}");

    let mut dialogue = link.open_plain();
    for side in [Side::Client, Side::Server].repeat(200) {
        assert!(link.passes(&dialogue.send(side, &[b'a'; 1000]).1));
    }
    for (_, packet) in encrypted.close().into_iter().chain([deep.reset(Side::Client)]) {
        assert!(link.passes(&packet));
    }
    assert_eq!(link.header(offset_of!(Header, dropped)), link.dropped);
}

#[test]
fn analyzer_at_half_the_rate_gets_every_start() {
    let mut link = Link::new();
    let mut bulk = link.open_encrypted();
    for _ in 0..3 * RING_SEGMENTS / 100 {
        link.download(&mut bulk, 95);
        link.open_plain();
        link.read(50);
    }
    assert!(link.dropped > 0);
}

#[test]
fn bulk_passes_again_when_the_analyzer_has_caught_up() {
    let mut link = Link::new();
    let mut bulk = link.open_encrypted();
    assert!(link.download(&mut bulk, RING_SEGMENTS) < RING_SEGMENTS);
    for _ in 0..3 {
        link.read(RING_SEGMENTS);
        assert_eq!(link.download(&mut bulk, RING_SEGMENTS / 3), RING_SEGMENTS / 3);
    }
}

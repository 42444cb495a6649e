//! Laws of the engine, on a queue in memory.

mod archive;
mod captures;
mod disk_history;
mod flow_history;
mod nic_losses;
mod seam;
mod wire;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use trawl_control::{Checksum, ChecksumAlgorithm, Ended};
use trawl_filter::{Filter, FilterError};
use trawl_fixtures::wait::{TIMEOUT, blocking};

use super::*;
use crate::buffers::batch::BatchedPacket;
use crate::feed::FeedOutput;
use crate::feed::SendReport;
use wire::{Wire, WireQueue};

fn filter(text: &str) -> Filter {
    loop {
        match trawl_filter::compile(text) {
            Err(FilterError::TooSlow) => {}
            compiled => return compiled.unwrap(),
        }
    }
}

fn spec(text: &str) -> CaptureSpec {
    CaptureSpec {
        filter: filter(text),
        filter_text: text.into(),
        trigger_ns: None,
        pre_trigger_ns: 0,
        duration_ns: 60_000_000_000,
        max_size: 64 << 20,
        snaplen: 0,
        drop_duplicates: false,
        comments: vec![],
        interface: "test0".into(),
        application: "test".into(),
        speed: None,
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        flow_starts: false,
    }
}

/// Stops an engine whose detach takes a second, and returns when that has ended.
fn stop_slowly(engine: &Engine) -> u64 {
    std::thread::scope(|scope| {
        let guard = engine.guard.lock();
        scope.spawn(|| engine.stop(""));
        std::thread::sleep(Duration::from_secs(1));
        drop(guard);
        clock::realtime_ns()
    })
}

fn empty_file() -> File {
    tempfile::tempfile().unwrap()
}

fn opened(wires: &[Arc<Wire>]) -> OpenRings {
    OpenRings {
        queues: wires.iter().map(WireQueue::open).collect(),
        mode: CaptureMode::Copy,
        refusals: vec![],
        guard: Guard::of([]),
    }
}

/// A packet of a file: stamp, queue when given, bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Read {
    stamp_ns: u64,
    queue: Option<u32>,
    bytes: Vec<u8>,
}

impl Read {
    fn number(&self) -> u64 {
        u64::from_be_bytes(self.bytes[42..50].try_into().unwrap())
    }
}

/// The packets of a file, read by a reader that is not ours.
fn read(bytes: &[u8]) -> Vec<Read> {
    use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketOption;
    use pcap_file::pcapng::blocks::opt_common::CommonOption;
    use pcap_file::pcapng::{Block, PcapNgReader};
    let mut reader = PcapNgReader::new(bytes).unwrap();
    let mut packets = Vec::new();
    while let Some(block) = reader.next_block() {
        if let Block::EnhancedPacket(p) = block.unwrap().0 {
            let queue = p.options.iter().find_map(|o| match o {
                EnhancedPacketOption::Common(CommonOption::Unknown(o)) if o.code == 6 => {
                    Some(u32::from_le_bytes(o.value[..].try_into().unwrap()))
                }
                _ => None,
            });
            packets.push(Read {
                stamp_ns: p.timestamp.as_nanos() as u64,
                queue,
                bytes: p.data.to_vec(),
            });
        }
    }
    packets
}

fn content(file: &File) -> Vec<u8> {
    let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}

/// A capture into a file that can be read afterwards.
struct Capturing {
    running: RunningCapture,
    file: File,
    ended: Receiver<Ended>,
}

fn begin(engine: &Engine, spec: CaptureSpec) -> Capturing {
    let (file, (done, ended)) = (empty_file(), channel());
    let output = file.try_clone().unwrap();
    let running = engine
        .capture(spec, output, Box::new(move |e| drop(done.send(e))))
        .unwrap();
    Capturing { running, file, ended }
}

impl Capturing {
    /// The summary and the packets, checked against each other.
    fn end(self) -> (Ended, Vec<Read>) {
        let ended = self.ended.recv_timeout(TIMEOUT).expect("it ends");
        let bytes = content(&self.file);
        assert_eq!(bytes.len() as u64, ended.bytes);
        let checksum = Checksum::of(&bytes, ended.checksum.algorithm());
        assert_eq!(checksum, ended.checksum);
        let packets = read(&bytes);
        assert_eq!(packets.len() as u64, ended.packets);
        assert!(ended.balance.adds_up(), "{:?}", ended.balance);
        assert_eq!(ended.balance.written, ended.packets);
        assert!(packets.is_sorted_by_key(|p| p.stamp_ns), "stamps are in order");
        for p in &packets {
            assert_eq!(
                p.bytes,
                wire::bytes_of(p.number()),
                "packet {} is whole",
                p.number()
            );
        }
        (ended, packets)
    }
}

struct Collect(Arc<Mutex<Vec<Vec<u8>>>>, Duration);

impl FeedOutput for Collect {
    fn send(&mut self, packets: &[BatchedPacket<'_>]) -> SendReport {
        std::thread::sleep(self.1);
        let all = packets.iter().map(|p| p.bytes().to_vec());
        self.0.lock().extend(all);
        SendReport {
            packets: packets.len() as u64,
            ..SendReport::default()
        }
    }
}

//! Reads capture files with a reader of another project, and checks them.

use std::fs::File;
use std::path::Path;

use pcap_file::pcapng::{Block, PcapNgReader};
use trawl_control::{Checksum, Ended};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    pub stamp_ns: u64,
    pub wire_length: u32,
    pub bytes: Vec<u8>,
}

/// The packets of a file, which must end with its statistics block.
pub fn packets_of(path: &Path) -> Vec<Packet> {
    read(path, 1)
}

/// Whether a file has its statistics block, which is written last.
pub fn is_finished(path: &Path) -> bool {
    let Ok(mut reader) = PcapNgReader::new(File::open(path).unwrap()) else {
        return false;
    };
    while let Some(Ok((block, _))) = reader.next_block() {
        if matches!(block, Block::InterfaceStatistics(_)) {
            return true;
        }
    }
    false
}

fn read(path: &Path, expected_statistics: usize) -> Vec<Packet> {
    let mut reader = PcapNgReader::new(File::open(path).unwrap()).unwrap();
    let (mut packets, mut statistics) = (Vec::new(), 0);
    while let Some(block) = reader.next_block() {
        match block.unwrap().0 {
            Block::EnhancedPacket(p) => {
                assert_eq!(statistics, 0, "packets after the statistics");
                packets.push(Packet {
                    stamp_ns: p.timestamp.as_nanos() as u64,
                    wire_length: p.original_len,
                    bytes: p.data.to_vec(),
                });
            }
            Block::InterfaceStatistics(_) => statistics += 1,
            Block::InterfaceDescription(_) => {}
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(statistics, expected_statistics);
    packets
}

/// Checks a file against its summary, and returns its packets.
pub fn check_file(path: &Path, ended: &Ended, statistics: usize) -> Vec<Packet> {
    let bytes = std::fs::read(path).unwrap();
    assert_eq!(bytes.len() as u64, ended.bytes);
    let checksum = Checksum::of(&bytes, ended.checksum.algorithm());
    assert_eq!(checksum, ended.checksum);
    let packets = read(path, statistics);
    assert_eq!(packets.len() as u64, ended.packets);
    assert_eq!(packets.first().map(|p| p.stamp_ns), ended.first_packet_ns);
    assert_eq!(packets.last().map(|p| p.stamp_ns), ended.last_packet_ns);
    let truncated = packets
        .iter()
        .filter(|p| p.bytes.len() < p.wire_length as usize)
        .count();
    assert_eq!(truncated as u64, ended.truncated_packets);
    assert!(ended.balance.adds_up(), "{:?}", ended.balance);
    assert_eq!(ended.balance.written, ended.packets);
    assert!(
        packets.is_sorted_by_key(|p| p.stamp_ns),
        "timestamps are in order"
    );
    packets
}

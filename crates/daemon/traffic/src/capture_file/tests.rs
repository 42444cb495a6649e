use std::time::Duration;

use pcap_file::pcap::{PcapHeader, PcapPacket, PcapTsResolution, PcapWriter};
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::{DataLink, Endianness};
use proptest::prelude::*;

use super::*;

type Sample = (u64, Vec<u8>);

fn samples() -> impl Strategy<Value = Vec<Sample>> {
    prop::collection::vec(
        (
            0..u64::from(u32::MAX) * 1_000_000_000,
            prop::collection::vec(any::<u8>(), 0..80),
        ),
        0..20,
    )
}

fn read(bytes: &[u8]) -> Result<Vec<Sample>, FileError> {
    let mut packets = PacketReader::new(bytes)?;
    let mut found = vec![];
    while let Some(packet) = packets.next_packet()? {
        found.push((packet.stamp_ns.unwrap_or(0), packet.bytes.to_vec()));
    }
    Ok(found)
}

fn pcapng(samples: &[Sample], order: Endianness) -> Vec<u8> {
    let mut writer = PcapNgWriter::with_endianness(vec![], order).unwrap();
    let interface = InterfaceDescriptionBlock {
        linktype: DataLink::ETHERNET,
        snaplen: 0,
        options: vec![InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO)],
    };
    writer.write_pcapng_block(interface).unwrap();
    for (stamp, bytes) in samples {
        let packet = EnhancedPacketBlock {
            interface_id: 0,
            timestamp: Duration::from_nanos(*stamp),
            original_len: bytes.len() as u32,
            data: bytes.into(),
            options: vec![EnhancedPacketOption::Flags(1)],
        };
        writer.write_pcapng_block(packet).unwrap();
    }
    writer.into_inner()
}

fn pcap(samples: &[Sample], order: Endianness) -> Vec<u8> {
    let header = PcapHeader {
        endianness: order,
        ts_resolution: PcapTsResolution::NanoSecond,
        ..PcapHeader::default()
    };
    let mut writer = PcapWriter::with_header(vec![], header).unwrap();
    for (stamp, bytes) in samples {
        let packet = PcapPacket::new(Duration::from_nanos(*stamp), bytes.len() as u32, bytes);
        writer.write_packet(&packet.unwrap()).unwrap();
    }
    writer.into_inner()
}

proptest! {
    #[test]
    fn reads_files_in_either_format_and_byte_order(samples in samples()) {
        for order in [Endianness::Little, Endianness::Big] {
            prop_assert_eq!(&read(&pcapng(&samples, order)).unwrap(), &samples);
            prop_assert_eq!(&read(&pcap(&samples, order)).unwrap(), &samples);
        }
    }

    #[test]
    fn truncated_file_yields_its_whole_packets_and_then_an_error(samples in samples(), cut in any::<prop::sample::Index>()) {
        let whole = pcapng(&samples, Endianness::Little);
        let cut = &whole[..cut.index(whole.len())];
        let end_of = |packets| pcapng(&samples[..packets], Endianness::Little).len();
        let count = (1..=samples.len()).filter(|packets| end_of(*packets) <= cut.len()).count();
        let mut found = vec![];
        if let Ok(mut packets) = PacketReader::new(cut) {
            while let Ok(Some(packet)) = packets.next_packet() {
                found.push((packet.stamp_ns.unwrap(), packet.bytes.to_vec()));
            }
        }
        prop_assert_eq!(&found[..], &samples[..count]);
        // A file that is cut between two blocks is a whole, shorter file.
        let section_end = usize::from(whole[4]);
        prop_assert_eq!(read(cut).is_ok(), [section_end, end_of(count)].contains(&cut.len()));
    }

    #[test]
    fn corrupted_files_cause_no_panic_and_no_invented_bytes(
        samples in samples(), changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
    ) {
        for mut file in [pcapng(&samples, Endianness::Big), pcap(&samples, Endianness::Little)] {
            for (at, byte) in &changes {
                let at = at.index(file.len());
                file[at] = *byte;
            }
            let Ok(mut packets) = PacketReader::new(file.as_slice()) else { continue };
            let mut total = 0;
            while let Ok(Some(packet)) = packets.next_packet() { total += packet.bytes.len(); }
            prop_assert!(total <= file.len());
        }
    }

    #[test]
    fn any_bytes_are_refused_or_read_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = read(&bytes);
        let mut section = pcapng(&[], Endianness::Little);
        section.extend(bytes);
        let _ = read(&section);
    }
}

#[test]
fn the_queue_of_a_packet_is_read_in_either_order() {
    let words = [6u32, 44, 0, 0, 0, 0, 0, 0x0006_0004, 3, 0, 44];
    let big: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
    let mut little: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    little[28..32].copy_from_slice(&[6, 0, 4, 0]);
    for (order, block) in [(Endianness::Big, big), (Endianness::Little, little)] {
        let file = [pcapng(&[], order), block].concat();
        let mut packets = PacketReader::new(file.as_slice()).unwrap();
        assert_eq!(packets.next_packet().unwrap().unwrap().queue, Some(3));
    }
}

#[test]
fn errors_name_the_cause() {
    let whole = pcapng(&[(1, vec![7; 8])], Endianness::Little);
    let mut unequal = whole.clone();
    *unequal.last_mut().unwrap() = 1;
    for (file, cause) in [
        (&b"GIF"[..], "neither a pcapng nor a pcap file"),
        (&[b'x'; 64], "neither a pcapng nor a pcap file"),
        (&whole[..whole.len() - 1], "ends inside a block"),
        (&unequal, "length fields don't match"),
    ] {
        let error = read(file).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn reads_a_pcap_packet_that_exceeds_the_snaplen() {
    let samples = [(1, vec![7; 8])];
    let mut file = pcap(&samples, Endianness::Little);
    file[16..20].fill(0);
    assert_eq!(read(&file).unwrap(), samples);
}

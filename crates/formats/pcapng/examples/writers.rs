//! Times the encoding of packets into pcapng blocks, by `trawl_pcapng::write` and by `PcapNgWriter` of `pcap-file`.
//!
//! `cargo run --release -p trawl-pcapng --example writers`

use std::error::Error;
use std::hint::black_box;
use std::time::{Duration, Instant};

use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::opt_common::{CommonOption, UnknownOption};
use pcap_file::{DataLink, Endianness};
use trawl_pcapng::write;

/// Packets of one batch, which is then 256 KiB at most, as in the capture daemon.
const BATCH: u64 = 160;
const BATCHES: u64 = 10_000;
const ROUNDS: usize = 9;
const FIRST_NS: u64 = 1_800_000_000_000_000_000;
const EPB_QUEUE: u16 = 6;

type Outcome<T> = Result<T, Box<dyn Error>>;

fn own_batch(blocks: &mut Vec<u8>, frame: &[u8], queue: Option<u32>) -> Outcome<()> {
    blocks.clear();
    for number in 0..BATCH {
        let (stamp_ns, frame, queue) = black_box((FIRST_NS + number, frame, queue));
        write::packet_head(blocks, stamp_ns, frame.len(), frame.len() as u32, queue);
        blocks.extend_from_slice(frame);
        write::packet_tail(blocks, frame.len(), queue);
    }
    Ok(())
}

fn library_batch(writer: &mut PcapNgWriter<Vec<u8>>, frame: &[u8], queue: Option<u32>) -> Outcome<()> {
    writer.get_mut().clear();
    for number in 0..BATCH {
        let (stamp_ns, frame, queue) = black_box((FIRST_NS + number, frame, queue));
        let queue = queue.map(u32::to_le_bytes);
        let option =
            |value| EnhancedPacketOption::Common(CommonOption::Unknown(UnknownOption::new(EPB_QUEUE, value)));
        writer.write_pcapng_block(EnhancedPacketBlock {
            interface_id: 0,
            timestamp: Duration::from_nanos(stamp_ns),
            original_len: frame.len() as u32,
            data: frame.into(),
            options: queue.iter().map(|value| option(&value[..])).collect(),
        })?;
    }
    Ok(())
}

/// Nanoseconds for each packet, in the fastest round.
fn time(mut batch: impl FnMut() -> Outcome<()>) -> Outcome<f64> {
    let mut fastest = Duration::MAX;
    for _ in 0..ROUNDS {
        let start = Instant::now();
        (0..BATCHES).try_for_each(|_| batch())?;
        fastest = fastest.min(start.elapsed());
    }
    Ok(fastest.as_nanos() as f64 / (BATCH * BATCHES) as f64)
}

fn main() -> Outcome<()> {
    let (mut blocks, mut writer) = (
        Vec::new(),
        PcapNgWriter::with_endianness(Vec::new(), Endianness::Little)?,
    );
    writer.write_pcapng_block(InterfaceDescriptionBlock {
        options: vec![InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO)],
        ..InterfaceDescriptionBlock::new(DataLink::ETHERNET, 0)
    })?;
    println!("bytes  queues   Trawl ns  pcap-file ns");
    for size in [64, 512, 1514] {
        for (queues, queue) in [("one", None), ("several", Some(3))] {
            let frame = vec![0x5a; size];
            let own = time(|| own_batch(black_box(&mut blocks), &frame, queue))?;
            let library = time(|| library_batch(black_box(&mut writer), &frame, queue))?;
            if blocks != *writer.get_ref() {
                return Err("the two writers made different bytes".into());
            }
            println!("{size:>5}  {queues:<7}  {own:>8.1}  {library:>12.1}");
        }
    }
    Ok(())
}

//! Many filters on the same frames: a [`FilterSet`] with the verdicts of their flows, and without.

use std::hint::black_box;
use std::time::Instant;

use trawl_filter::flow_table::{FlowPacket, FlowTable, TrackingOptions};
use trawl_filter::{Filter, FilterSet, compile};

const ROUNDS: usize = 11;
const FRAMES: usize = 1 << 17;
const SLICE_FRAMES: usize = 1 << 12;
const BATCH_FRAMES: usize = 64;
const FRAME_BYTES: usize = 128;
const TABLE_BYTES: usize = 8 << 20;
const FILTERS: [usize; 5] = [1, 4, 8, 16, 64];
/// `None` is a scan, in which every frame is a new flow.
const FLOWS: [Option<u32>; 4] = [Some(100), Some(5_000), Some(100_000), None];

/// Nanoseconds per frame, with its lookup in the flow table.
pub struct Row {
    pub filters: usize,
    pub flows: Option<u32>,
    pub each: f64,
    pub set: f64,
}

/// Medians over short slices of rounds that take turns, so that other work on the machine counts less.
pub fn measure() -> Vec<Row> {
    let mut ring = vec![0; FRAMES * FRAME_BYTES];
    let pairs = FILTERS
        .iter()
        .flat_map(|filters| FLOWS.map(|flows| (*filters, flows)));
    pairs
        .map(|(filters, flows)| {
            let all: Vec<_> = (0..filters).map(needle).collect();
            let mut receivers = [false, true].map(|may_cache| Receiver::new(all.clone(), may_cache));
            let mut random = 0x9e37_79b9_7f4a_7c15;
            for _ in 0..ROUNDS {
                fill(&mut ring, flows, &mut random);
                for slice in ring.as_chunks::<{ SLICE_FRAMES * FRAME_BYTES }>().0 {
                    // Otherwise the first receiver would load the frames for the second.
                    black_box(slice.iter().step_by(64).max());
                    let [each, set] = receivers.each_mut().map(|receiver| receiver.time(slice));
                    assert_eq!(each, set, "the same frames are kept");
                }
            }
            let [each, set] = receivers.map(|receiver| median(receiver.times));
            Row {
                filters,
                flows,
                each,
                set,
            }
        })
        .collect()
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

/// Looks up and judges frames in batches, as a receive thread of the daemon does.
struct Receiver {
    set: FilterSet,
    table: FlowTable,
    may_cache: bool,
    /// Nanoseconds per frame of each slice.
    times: Vec<f64>,
}

impl Receiver {
    fn new(filters: Vec<Filter>, may_cache: bool) -> Self {
        Self {
            set: FilterSet::new(filters),
            table: FlowTable::new(TABLE_BYTES),
            may_cache,
            times: Vec::new(),
        }
    }

    /// Notes the time for these frames, and returns how many verdicts were positive.
    fn time(&mut self, slice: &[u8]) -> usize {
        let began = Instant::now();
        let batches = slice.as_chunks::<FRAME_BYTES>().0.as_chunks().0.iter();
        let kept = batches.map(|batch| self.judge(black_box(batch))).sum();
        self.times
            .push(began.elapsed().as_nanos() as f64 / SLICE_FRAMES as f64);
        kept
    }

    fn judge(&mut self, batch: &[[u8; FRAME_BYTES]; BATCH_FRAMES]) -> usize {
        let Self { set, table, .. } = self;
        table.prepare(TrackingOptions {
            verdicts: self.may_cache && set.uses_cache(),
            ..TrackingOptions::default()
        });
        let packets: [FlowPacket; BATCH_FRAMES] = batch.each_ref().map(|frame| {
            let packet = table.decode(frame, 1000, 1);
            table.visit_memory(packet.hash, prefetch);
            packet
        });
        let tracked = packets.map(|packet| table.track(&packet, 0));
        let judged = batch.iter().zip(&tracked);
        judged
            .map(|(frame, tracked)| set.matches(frame, 1000, table.verdicts(tracked)).count())
            .sum()
    }
}

fn prefetch(start: *const u8, bytes: usize) {
    #[cfg(target_arch = "x86_64")]
    for offset in (0..bytes).step_by(64) {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch is a hint without effect on the program, whatever the address.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(start.wrapping_add(offset).cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = (start, bytes);
}

/// Different filters of the usual kinds, each of which keeps next to nothing.
fn needle(n: usize) -> Filter {
    let text = match n % 4 {
        0 => format!("host 10.0.{n}.1 and host 192.168.1.100"),
        1 => format!("host 10.0.{n}.1 and port 443"),
        2 => format!("tcp port {}", 1000 + n),
        _ => format!("net 10.0.{n}.0/24 and udp"),
    };
    compile(&text).expect("compiles")
}

/// Fills the ring with frames of flows in no order: every other flow has a VLAN tag, one in eight is IPv6.
fn fill(ring: &mut [u8], flows: Option<u32>, random: &mut u64) {
    for frame in ring.as_chunks_mut::<FRAME_BYTES>().0 {
        *random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        let drawn = (*random >> 32) as u32;
        let flow = flows.map_or(drawn, |flows| drawn % flows);
        let mut head = vec![2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2];
        if flow.is_multiple_of(2) {
            head.extend([0x81, 0, 0, 100]);
        }
        let protocol = if flow.is_multiple_of(4) { 17 } else { 6 };
        if flow % 8 == 7 {
            head.extend([0x86, 0xdd, 0x60, 0, 0, 0, 0, 20, protocol, 64]);
            head.extend([0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
            head.extend([0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0]);
        } else {
            let number = drawn.to_be_bytes();
            head.extend([
                8, 0, 0x45, 0, 3, number[0], number[1], number[2], 0x40, 0, 64, protocol, 0, 0,
            ]);
            head.extend([172, 16, 0, 1]);
        }
        head.extend(flow.to_be_bytes());
        head.extend([0xc0, flow as u8, 1, 0xbb]);
        head.extend(drawn.to_be_bytes());
        frame[..head.len()].copy_from_slice(&head);
    }
}

pub fn print(rows: &[Row]) {
    println!(
        "\n{:>7} {:>9} {:>10} {:>10} {:>8}",
        "filters", "flows", "no cache", "cache", "ratio"
    );
    for row in rows {
        let flows = row.flows.map_or("scan".into(), |flows| flows.to_string());
        let Row {
            filters, each, set, ..
        } = row;
        println!(
            "{filters:>7} {flows:>9} {each:>10.1} {set:>10.1} {:>8.2}",
            set / each
        );
    }
}

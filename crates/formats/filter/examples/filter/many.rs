//! Many filters on the same frames: a [`FilterSet`] beside each filter on its own.

use std::hint::black_box;
use std::time::Instant;

use trawl_filter::flow_table::{FlowTable, TrackingOptions};
use trawl_filter::{Filter, FilterSet, compile};

const ROUNDS: usize = 11;
const FRAMES: usize = 1 << 17;
const SLICE_FRAMES: usize = 1024;
const FRAME_BYTES: usize = 128;
const TABLE_BYTES: usize = 8 << 20;
const FILTERS: [usize; 4] = [1, 4, 8, 64];
/// `None` is a scan, in which every frame is a new flow.
const FLOWS: [Option<u32>; 4] = [Some(100), Some(5_000), Some(100_000), None];

/// Nanoseconds per frame.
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
            let (mut set, mut table) = (FilterSet::new(all.clone()), FlowTable::new(TABLE_BYTES));
            let (mut each_times, mut set_times) = (Vec::new(), Vec::new());
            let mut random = 0x9e37_79b9_7f4a_7c15;
            for _ in 0..ROUNDS {
                fill(&mut ring, flows, &mut random);
                let judge_each = |frame: &[u8]| all.iter().filter(|f| f.matches(frame, 1000)).count();
                let each = time(&ring, &mut each_times, judge_each);
                // The daemon looks up every frame, whether or not a capture runs.
                let slot_of = |frame: &[u8; FRAME_BYTES]| {
                    table.prepare(TrackingOptions {
                        verdicts: set.uses_cache(),
                        ..TrackingOptions::default()
                    });
                    table.track(&table.decode(frame, 1000, 1), 0).slot
                };
                let mut slots =
                    Vec::from_iter(ring.as_chunks::<FRAME_BYTES>().0.iter().map(slot_of)).into_iter();
                let set = time(&ring, &mut set_times, |frame| {
                    set.matches(frame, 1000, slots.next().and_then(|slot| table.verdicts(slot)))
                        .count()
                });
                assert_eq!(each, set, "the same frames are kept");
            }
            let [each, set] = [each_times, set_times].map(median);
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

/// Adds the nanoseconds per frame of each slice. Returns how many verdicts were positive.
fn time(ring: &[u8], times: &mut Vec<f64>, mut judge: impl FnMut(&[u8]) -> usize) -> usize {
    let slices = ring.as_chunks::<{ SLICE_FRAMES * FRAME_BYTES }>().0.iter();
    slices
        .map(|slice| {
            let began = Instant::now();
            let frames = slice.as_chunks::<FRAME_BYTES>().0.iter();
            let kept: usize = frames.map(|frame| judge(black_box(frame))).sum();
            times.push(began.elapsed().as_nanos() as f64 / SLICE_FRAMES as f64);
            kept
        })
        .sum()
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
        "filters", "flows", "each alone", "as a set", "ratio"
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

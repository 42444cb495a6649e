//! The hand-over alone: one core hashes frames from cold memory and copies them into four rings, and the other core reads
//! every cache line.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use trawl_dataplane::feed::{RingOutput, Selection};
use trawl_dataplane::ring::prefetch::{PREFETCH_DISTANCE, prefetch_bytes};
use trawl_dataplane::ring::queue::Frame;
use trawl_feed::format::Ring;
use trawl_feed::reader::Reader;
use trawl_feed::{DEFAULT_RING_BYTES, FeedFiles, Geometry, Producer};
use trawl_filter::flow_table::FlowMark;

use super::Row;
use super::workload::{Mix, Workload};
use crate::Outcome;
use crate::network::{RECEIVING_CORE, SENDING_CORE, move_to_core};

const GOAL: f64 = 5e6;
/// As the frame memory of AF_XDP with the default history.
const SLOTS: usize = 32_768;
const SLOT_BYTES: usize = 2048;
const BATCH: usize = 64;
const PASSES: usize = 32;
const MAX_BACKLOG: u64 = 8192;

pub fn measure(bytes: usize, rounds: usize) -> Outcome<Row> {
    let geometry = Geometry::new(4, DEFAULT_RING_BYTES).ok_or("no such rings")?;
    let files = FeedFiles::allocate(geometry)?;
    let (producer, _doorbells) = Producer::open(&files, geometry)?;
    let mut output = RingOutput::new(producer, &Selection::default(), 1500);
    let slot = |mut frame: Vec<u8>| {
        frame.resize(SLOT_BYTES.max(bytes), 0);
        frame
    };
    let memory: Vec<u8> = Workload::new(Mix::Udp, bytes)?
        .next(SLOTS)
        .into_iter()
        .flat_map(slot)
        .collect();
    let (read, all) = (AtomicU64::new(0), (rounds * PASSES * SLOTS) as u64);
    let rates = std::thread::scope(|scope| {
        scope.spawn(|| read_all(&files, geometry, &read, all).expect("the rings can be mapped"));
        let writer = scope.spawn(|| {
            move_to_core(RECEIVING_CORE).expect("the core exists");
            let rates = (0..rounds).map(|round| write_round(&mut output, (&memory, bytes), &read, round));
            rates.collect::<Vec<_>>()
        });
        writer.join().map_err(|_| "the writer failed")
    })?;
    let row = Row::new(
        format!("hand-over-{bytes}"),
        rates.iter().map(|rate| rate / GOAL).collect(),
        0,
    );
    Ok(Row {
        packets_per_second: (row.ratio * GOAL) as u64,
        ..row
    })
}

/// Returns packets per second, without the time in which it has waited for the reader.
fn write_round(
    output: &mut RingOutput,
    (memory, bytes): (&[u8], usize),
    read: &AtomicU64,
    round: usize,
) -> f64 {
    let (slot_bytes, mut busy, mut written) = (
        memory.len() / SLOTS,
        Duration::ZERO,
        (round * PASSES * SLOTS) as u64,
    );
    for batch in std::iter::repeat_n(memory, PASSES).flat_map(|memory| memory.chunks(BATCH * slot_bytes)) {
        while written > read.load(Ordering::Relaxed) + MAX_BACKLOG {
            spin_loop();
        }
        let began = Instant::now();
        for slot in batch.chunks(slot_bytes) {
            // As a queue of AF_XDP does for the history.
            prefetch_bytes(slot.as_ptr().wrapping_add(PREFETCH_DISTANCE * slot_bytes), bytes);
            output.offer(
                &Frame {
                    bytes: &slot[..bytes],
                    wire_length: bytes as u32,
                    stamp_ns: written,
                    unfinished_checksum: false,
                },
                FlowMark::of(&slot[..bytes]),
            );
        }
        written += output.publish().packets;
        busy += began.elapsed();
    }
    (PASSES * SLOTS) as f64 / busy.as_secs_f64()
}

fn read_all(files: &FeedFiles, geometry: Geometry, read: &AtomicU64, all: u64) -> rustix::io::Result<()> {
    move_to_core(SENDING_CORE)?;
    // SAFETY: the kernel chooses the addresses.
    let map =
        |file, bytes, access| unsafe { mmap(std::ptr::null_mut(), bytes, access, MapFlags::SHARED, file, 0) };
    let data = map(&files.data, geometry.data_bytes(), ProtFlags::READ)?;
    let cursors = map(
        &files.cursors,
        geometry.cursor_bytes(),
        ProtFlags::READ | ProtFlags::WRITE,
    )?;
    // SAFETY: the mappings have the sizes of the geometry, and outlive the readers.
    let reader = |number| Reader::resume(unsafe { Ring::at(data.cast(), cursors.cast(), geometry, number) });
    let (mut readers, mut count): (Vec<_>, _) = ((0..geometry.rings()).map(reader).collect(), 0);
    while count < all {
        for reader in &mut readers {
            while let Some(packet) = reader.take() {
                // SAFETY: they stay valid until the next packet is taken.
                let bytes = unsafe { std::slice::from_raw_parts(packet.bytes, packet.stored as usize) };
                black_box(bytes.iter().step_by(64).fold(0, |all, byte| all ^ byte));
                count += 1;
            }
        }
        read.store(count, Ordering::Relaxed);
        // As the library does between batches. A reader that spins would take the writer's cache lines from it.
        std::thread::sleep(Duration::from_micros(200));
    }
    // SAFETY: the readers are no longer used.
    unsafe { munmap(data, geometry.data_bytes()).and(munmap(cursors, geometry.cursor_bytes())) }
}

//! The history on disk, written from blocks that are so small that many records are divided or padded.

use trawl_history::{Directory, Reader, RingOwner, Settings};

use super::*;

const FRAMES: u64 = 30_000;

fn new_ring(path: &std::path::Path, max_rate: Option<u64>) -> (Directory, Arc<trawl_history::DiskRing>) {
    let settings = Settings {
        max_age: Duration::from_secs(3600),
        max_rate,
        ..Settings::smallest([1; 32].into())
    };
    let directory = Directory::open(path, settings).unwrap();
    let ring = directory.ring(RingOwner {
        interface: "test0".into(),
        namespace: "test".into(),
        name: "test".into(),
    });
    (directory, ring)
}

/// Records so many frames on each queue, and stops at once. Returns the packets of a flow on disk, and the lost frames.
fn record(queues: usize, history_frames: u64, max_rate: Option<u64>) -> (Vec<Read>, u64) {
    let path = tempfile::tempdir().unwrap();
    let (_directory, ring) = new_ring(path.path(), max_rate);
    let first_ns = Arc::default();
    let wires = Vec::from_iter((0..queues).map(|_| Wire::new(&first_ns)));
    let engine = Engine::start(opened(&wires), &wire::history(queues, history_frames)).unwrap();
    engine.ensure_disk_writer(&ring, true).unwrap();
    blocking::until_true("a writer", || ring.has_writer());
    for sent in (1000..=FRAMES).step_by(1000) {
        wires.iter().for_each(|wire| wire.send(1000));
        blocking::until_true("they arrive", || {
            engine.counters().packets == sent * queues as u64
        });
    }
    drop(engine);
    blocking::until_true("the writer ends", || !ring.has_writer());
    let status = ring.status(0);
    assert_eq!(status.packets + status.lost, FRAMES * queues as u64);
    let (mut reader, mut packets) = (Reader::new(filter("udp port 53"), wires[0].stamp(0)), Vec::new());
    reader.walk.extend(&ring.snapshot(), u64::MAX);
    while reader.step(&mut |packet| {
        let read = Read {
            stamp_ns: packet.stamp_ns,
            queue: packet.queue.map(u32::from),
            bytes: packet.bytes.into(),
        };
        assert_eq!(
            (read.stamp_ns, &read.bytes),
            (wires[0].stamp(read.number()), &wire::bytes_of(read.number()))
        );
        packets.push(read);
    }) {}
    (packets, status.lost)
}

#[test]
fn disk_has_every_frame_of_every_queue_in_order() {
    let (packets, lost) = record(2, 5 * FRAMES, None);
    let numbers = (0..FRAMES).filter(|number| wire::port_of(*number) == 53);
    let expected = numbers.flat_map(|number| [0, 1].map(|queue| (number, Some(queue))));
    assert!(
        packets
            .iter()
            .map(|packet| (packet.number(), packet.queue))
            .eq(expected)
    );
    assert_eq!(lost, 0);
}

#[test]
fn slow_disk_counts_overwritten_frames_and_stores_no_wrong_byte() {
    let (packets, lost) = record(1, 4000, Some(200_000));
    assert!(lost > 0 && !packets.is_empty(), "{lost}");
    assert!(packets.is_sorted_by(|a, b| a.stamp_ns < b.stamp_ns));
}

#[test]
fn time_in_which_the_interface_is_detached_is_not_recorded() {
    let (path, wires) = (tempfile::tempdir().unwrap(), [Wire::new(&Arc::default())]);
    let (_directory, ring) = new_ring(path.path(), None);
    let engine = Engine::start(opened(&wires), &wire::history(1, 1000)).unwrap();
    engine.ensure_disk_writer(&ring, true).unwrap();
    blocking::until_true("a writer", || ring.has_writer());
    wires[0].send(10);
    blocking::until_true("they arrive", || engine.counters().packets == 10);
    let detached_ns = stop_slowly(&engine);
    blocking::until_true("the writer ends", || !ring.has_writer());
    assert!(ring.snapshot().until_ns().unwrap() < detached_ns - 200_000_000);
}

//! Blocks that are read before their turn, several with one request.

use std::fs::File;
use std::os::unix::fs::FileExt;

use super::*;

/// A quiet link: 100 blocks of one packet each.
fn record_quiet(ring: &DiskRing) {
    let mut writer = write(ring, 0..0);
    (0..100).for_each(|second| push_at(&mut writer, second * 2000, stamp(second * 2000)));
    writer.finish_at(stamp(200_000));
}

#[test]
fn damage_in_a_batch_loses_only_the_damaged_blocks() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record_quiet(&ring);
    let snapshot = ring.snapshot();
    let mut reader = Reader::new(trawl_filter::Filter::Everything, START_NS);
    reader.walk.extend(&snapshot, stamp(200_000));
    let mut seconds = Vec::new();
    let mut note = |packet: &Packet<'_>| {
        seconds.push((packet.stamp_ns - START_NS) / SECOND_NS);
    };
    // The first step reads the index. Each block is a page of header and a page of packets.
    reader.step(&mut note);
    let file = File::options().write(true).open(&files(&ring)[0]).unwrap();
    file.write_all_at(b"damage", 21 * 4096 + 100).unwrap();
    file.set_len(180 * 4096).unwrap();
    while reader.step(&mut note) {}
    assert!(seconds.into_iter().eq((0..10).chain(11..90)));
    let totals = reader.totals(&snapshot, stamp(200_000));
    assert_eq!(totals.part.lost, 11);
}

#[test]
fn more_readers_than_threads_miss_no_packet() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..6000);
    let mut readers = [(); 12].map(|()| {
        let mut reader = Reader::new(trawl_filter::Filter::Everything, START_NS);
        reader.walk.extend(&ring.snapshot(), stamp(6000));
        (reader, Vec::new())
    });
    // They take turns, and the threads of those that leave go to the others in the middle of a segment.
    for (first, steps) in [(0, 3), (4, 3), (8, 100)] {
        for (reader, stamps) in &mut readers[first..] {
            for _ in 0..steps {
                reader.step(&mut |packet| {
                    stamps.push(packet.stamp_ns);
                });
            }
        }
        for (reader, _) in &mut readers[first..first + 4] {
            *reader = Reader::new(trawl_filter::Filter::Everything, START_NS);
        }
    }
    for (_, stamps) in &readers {
        assert!(stamps.iter().copied().eq((0..stamps.len() as u64).map(stamp)));
    }
    assert!(readers[8..].iter().all(|(_, stamps)| stamps.len() == 6000));
}

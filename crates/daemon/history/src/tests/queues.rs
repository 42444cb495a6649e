//! Runs of several queues, and runs whose records stay in the history in memory.

use super::*;

fn writer_of(ring: &DiskRing, queues: usize) -> Writer<'_> {
    let mut writer = Writer::new(
        ring,
        RingAndNic::default(),
        RunLimits::new(ring, queues, 64 << 20),
    );
    writer.start_at(stamp(0));
    writer
}

/// A run that refers to the returned memory, in pieces that divide its records.
fn shared_run(numbers: &[u64]) -> (Box<Run>, SharedBytes) {
    let (mut run, mut records) = (Box::<Run>::default(), Vec::new());
    for (place, number) in numbers.iter().enumerate() {
        let header = RecordHeader {
            stamp_ns: stamp(*number),
            wire_length: 1000,
            length: 1000,
            padding: place % 16,
            unfinished_checksum: place % 2 == 0,
            marks_bulk: false,
        };
        let record = [&header.to_bytes()[..], &frame(*number), &vec![0; header.padding]].concat();
        let is_same_flow = place > 0 && numbers[place - 1] / 100 == number / 100;
        run.add(
            header.stamp_ns,
            &frame(*number),
            record.len(),
            if is_same_flow { 1 } else { u16::MAX },
        );
        records.extend(record);
    }
    let (length, memory): (_, SharedBytes) = (records.len(), Arc::new(records));
    for start in (0..length).step_by(20_000) {
        run.share(Some(&memory), start..length.min(start + 20_000));
    }
    (run, memory)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn queues_are_read_in_order_however_their_runs_arrive(
        pattern in prop::collection::vec(0usize..3, 1..9), turns in prop::collection::vec((0usize..3, 1usize..400), 40),
    ) {
        let mut host = Host::new();
        let ring = host.start(settings());
        let (mut writer, mut memories, pattern) = (writer_of(&ring, 3), Vec::new(), &pattern);
        let mut queues = [0, 1, 2].map(|queue| (0..5000).filter(move |number| pattern[*number as usize % pattern.len()] == queue).peekable());
        for (queue, count) in turns.into_iter().chain([(0, 5000), (1, 5000), (2, 5000)]) {
            let (run, memory) = shared_run(&Vec::from_iter(queues[queue].by_ref().take(count)));
            memories.push(memory);
            writer.add(queue, run);
            if queues[queue].peek().is_none() {
                writer.complete_until(queue, stamp(5000));
            }
            while writer.write_next() {}
        }
        writer.finish();
        prop_assert!(read(&ring, "", ALL).0.into_iter().eq(0..5000));
        for flow in 0..50 {
            let numbers = read(&ring, &format!("port {}", 10_000 + flow), ALL).0;
            prop_assert!(numbers.into_iter().eq(flow * 100..flow * 100 + 100));
        }
    }

    #[test]
    fn any_bytes_in_a_block_give_no_more_packets_than_fit(bytes in prop::collection::vec(prop_oneof![9 => Just(0u8), 1 => any::<u8>()], 0..900)) {
        prop_assert!(record::MergedSections::new(&bytes).count() <= bytes.len() / RecordHeader::BYTES);
    }
}

#[test]
fn waiting_runs_pin_no_memory_and_overwritten_ones_are_counted() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let (mut writer, mut memories) = (writer_of(&ring, 1), Vec::new());
    for first in (0..1000).step_by(100) {
        let (run, memory) = shared_run(&Vec::from_iter(first..first + 100));
        writer.add(0, run);
        assert_eq!(Arc::strong_count(&memory), 1);
        memories.extend((first != 0 && first != 200).then_some(memory));
    }
    writer.finish_at(stamp(1000));
    let (numbers, totals) = read(&ring, "", ALL);
    assert!(numbers.into_iter().eq((100..200).chain(300..1000)));
    assert_eq!(
        (totals.part.lost, ring.status(0).lost, totals.part.gaps.len()),
        (200, 200, 0)
    );
}

#[test]
fn silent_queue_is_asked_when_the_frames_of_another_pile_up() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = writer_of(&ring, 2);
    push_at(&mut writer, 0, stamp(0));
    assert_eq!(writer.lagging_queues().count(), 0);
    let (run, _memory) = shared_run(&Vec::from_iter(1..1000));
    writer.add(0, run);
    assert!(!writer.write_next() && writer.lagging_queues().eq([1]));
    writer.complete_until(1, stamp(1000));
    assert!(writer.write_next() && writer.lagging_queues().count() == 0);
}

#[test]
fn encrypted_bulk_is_counted_apart_in_open_and_sealed_segments() {
    let mut host = Host::new();
    let ring = host.start(Settings {
        cut_encrypted: true,
        ..settings()
    });
    let mut writer = write(&ring, 0..10);
    push(&mut writer, |run| {
        (10..5000).for_each(|number| run.add_cut(stamp(number), Cut::EncryptedBulk));
    });
    writer.idle_until(stamp(9000));
    assert_eq!(ring.status(0).encrypted, Some(4990));
    drop(writer);
    for filter in ["", "", "port 1"] {
        let part = read(&host.start(settings()), filter, ALL).1.part;
        assert_eq!((part.encrypted, part.cut_off, part.lost), (Some(4990), 0, 0));
    }
}

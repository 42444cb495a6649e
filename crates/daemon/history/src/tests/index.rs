//! The index and encapsulated packets.

use trawl_filter::{IndexKey, Options, compile_with};
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};

use super::*;
use crate::bloom::Bloom;

fn inside(text: &str) -> trawl_filter::Filter {
    let options = Options {
        literal: false,
        tunnels: true,
        tunnel_port: None,
    };
    compile_with(text, &options).unwrap().filter
}

/// Writes 10 MB of other flows and then these frames, `step` numbers apart. Returns what a filter for their flow finds.
fn write_and_find(frames: &[Vec<u8>], step: usize) -> (Vec<Vec<u8>>, Totals) {
    let mut host = Host::new();
    let ring = host.start(settings());
    let mut writer = write(&ring, 0..10_000);
    for (number, bytes) in (10_000..).step_by(step).zip(frames) {
        push(&mut writer, |run| {
            run.add_copy(stamp(number), bytes, bytes.len() as u32, u16::MAX);
        });
    }
    let until_ns = stamp(20_000);
    writer.finish_at(until_ns);

    let (mut reader, mut found) = (
        Reader::new(inside("host 192.0.2.1 and tcp port 7000"), stamp(0)),
        vec![],
    );
    reader.walk.extend(&ring.snapshot(), until_ns);
    while reader.step(&mut |packet| {
        found.push(packet.bytes.to_vec());
    }) {}
    (found, reader.totals(&ring.snapshot(), until_ns))
}

#[test]
fn finds_encapsulated_flows_without_reading_other_blocks() {
    let frames = Encapsulation::ALL
        .map(|each| Conversation::IP4.frames(&[each]))
        .concat();
    let (found, totals) = write_and_find(&frames, 1);
    assert_eq!(found, frames);
    assert!(totals.part.read_bytes < 2 << 20, "{totals:?}");
}

#[test]
fn finds_the_later_fragment_of_a_tunnel_in_the_next_block() {
    let frames = fragments(&Conversation::IP4.frames(&[Encapsulation::Gre])[3]);
    assert_eq!(write_and_find(&frames, 3000).0, frames);
}

#[test]
fn index_of_an_earlier_release_hides_nothing_from_tunnel_filters() {
    let text = "host 192.0.2.1";
    for (mut keys, is_read) in [(Bloom::default(), true), (Bloom::of_all_encapsulations(), false)] {
        (0..1000).for_each(|port| keys.insert(IndexKey::Port(port)));
        let keys = keys.folded();
        assert_eq!(keys.may_match(&inside(text)), is_read);
        let outermost = Options {
            tunnels: false,
            ..Options::default()
        };
        assert!(!keys.may_match(&compile_with(text, &outermost).unwrap().filter));
    }
}

#[test]
fn flow_history_keeps_its_newest_indexes_in_memory() {
    let mut host = Host::new();
    let ring = host.start(Settings {
        flow_starts: Some(FlowStartLimits { daily_bytes: 1 << 40 }),
        ..settings()
    });
    record(&ring, 0..20_000);
    let search = || {
        let (mut walk, mut frames) = (Walk::new(stamp(0), false), 0);
        walk.extend(&ring.snapshot(), stamp(20_000));
        while let Some(step) = walk.step(&|_, keys| keys.has(IndexKey::Port(10_050)) || keys.hides_tunnels())
        {
            let records = step.records();
            frames += records
                .filter(|(packet, _)| packet.bytes[34..36] == 10_050_u16.to_be_bytes())
                .count();
        }
        assert_eq!(frames, 100);
        (walk.progress.read_bytes, ring.status(stamp(20_000)).index_bytes)
    };
    let (read_bytes, memory_bytes) = search();
    ring.state.lock().limit_cached_indexes(memory_bytes / 2);
    let cached = Vec::from_iter(ring.snapshot().segments().map(|segment| segment.index.is_some()));
    assert!(
        cached.is_sorted() && !cached[1] && cached[cached.len() - 1],
        "{cached:?}"
    );
    let later = search();
    assert!(later.0 > read_bytes && later.1 < memory_bytes, "{later:?}");
}

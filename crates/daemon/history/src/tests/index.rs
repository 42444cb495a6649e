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
    reader.extend(&ring.snapshot(), until_ns);
    while reader.step(&mut |packet| {
        found.push(packet.bytes.to_vec());
        ControlFlow::Continue(())
    }) {}
    (
        found,
        reader.progress().clone().totals(&ring.snapshot(), until_ns),
    )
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
        assert!(!keys.may_match(&trawl_filter::compile(text).unwrap()));
    }
}

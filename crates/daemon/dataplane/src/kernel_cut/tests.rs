//! The decisions alone. The simulation and the kernel tests have them in an engine.

use trawl_fixtures::wait::blocking;
use trawl_traffic::conversation::{Connection, Side, ethernet};

use super::log::MAX_FLOWS;
use super::*;
use crate::flow_tag::FlowTag;
use crate::ring::queue::Frame;

const MIB: u32 = 1 << 20;

fn feed(cut_encrypted: bool, cut_off_bytes: Option<u32>) -> Selection {
    Selection {
        cut_encrypted,
        cut_off_bytes,
        ..Selection::default()
    }
}

fn add(log: &mut CutLog, number: usize, bytes: &[u8], stamp_ns: u64) -> bool {
    let frame = Frame {
        bytes,
        wire_length: bytes.len() as u32,
        stamp_ns,
        unfinished_checksum: false,
    };
    log.add(FlowTag::of((number as u64) << 16), &frame)
}

#[test]
fn bulk_is_unwanted_a_mebibyte_behind_the_last_cut_of_any_feed() {
    let (encrypted, short, long) = (
        feed(true, None),
        feed(false, Some(MIB)),
        feed(false, Some(5 * MIB)),
    );
    for (feeds, expected) in [
        (vec![], [None, None]),
        (vec![&encrypted], [Some(1), None]),
        (vec![&encrypted, &feed(false, None)], [None, None]),
        (vec![&encrypted, &short], [Some(2), None]),
        (vec![&short, &long], [Some(6), Some(6)]),
        (vec![&feed(true, Some(MIB))], [Some(1), Some(2)]),
    ] {
        let unwanted = UnwantedBulk::of(feeds.iter().copied());
        let first_mebibyte = |is_encrypted_bulk, is_fragment| {
            (0..10).find(|count| {
                unwanted.has(FlowMark {
                    payload_offset: count * MIB,
                    is_encrypted_bulk,
                    is_fragment,
                    ..FlowMark::default()
                })
            })
        };
        assert_eq!(
            [true, false].map(|is| first_mebibyte(is, false)),
            expected,
            "{feeds:?}"
        );
        assert_eq!(first_mebibyte(true, true), None);
    }
}

#[test]
fn link_is_busy_while_the_history_would_have_less_than_ten_seconds() {
    let (mut load, mut bytes) = (LinkLoad::default(), 1 << 40);
    for (tenths, more, is_busy) in [
        (0, 0, false),
        (9, 900, false),
        (10, 0, true),
        (30, 199, false),
        (40, 101, true),
    ] {
        bytes += more;
        load.observe(SECOND_NS / 10 * (100 + tenths), bytes, 1000);
        assert_eq!(load.is_busy, is_busy, "{tenths}");
    }
}

#[test]
fn capture_learns_only_of_the_cuts_that_its_filter_may_match() {
    let (mut log, mut flow) = (CutLog::default(), Connection::new(1));
    let [data, answer] = [
        flow.send(Side::Server, &[1; 1400]),
        flow.acknowledge(Side::Client),
    ]
    .map(|(_, packet)| ethernet(&packet));
    let tagged = [&data[..12], &[0x81, 0, 0, 7], &data[12..]].concat();
    let [server, client] = trawl_filter::Conversation::plain_addresses(&data).unwrap();
    for (frame, tenths) in [(&data, 15), (&answer, 16), (&tagged, 32)] {
        assert!(add(&mut log, 1, frame, SECOND_NS / 10 * tenths));
    }
    let cuts = log.within(&(0..3_500_000_000));
    assert!(log.within(&(4 * SECOND_NS..u64::MAX)).is_empty());
    for (text, is_stated) in [
        (String::new(), true),
        (format!("src host {server}"), true),
        (format!("src host {client}"), true),
        ("vlan 7".into(), true),
        ("greater 1000".into(), true),
        ("tcp[1000] = 1".into(), true),
        ("vlan 8".into(), false),
        ("udp".into(), false),
        ("host 192.0.2.99".into(), false),
    ] {
        let filter = blocking::until("it compiles", || trawl_filter::compile(&text), Result::is_ok).unwrap();
        let period = cuts.gap_matching(&filter, 0).map(|gap| gap.period);
        assert_eq!(
            period,
            is_stated.then_some(1_500_000_000..3_500_000_000),
            "{text}"
        );
        assert_eq!(cuts.gap_matching(&filter, 3_500_000_000), None);
    }
}

#[test]
fn full_log_refuses_flows_until_the_history_has_left_the_old_ones() {
    let (mut log, frame) = (
        CutLog::default(),
        ethernet(&Connection::new(1).send(Side::Server, &[1; 9]).1),
    );
    assert!((0..MAX_FLOWS).all(|number| add(&mut log, number, &frame, 5)));
    assert!(!add(&mut log, MAX_FLOWS, &frame, 5) && add(&mut log, 0, &frame, SECOND_NS));
    log.forget_before(SECOND_NS + 1);
    let kept = [0, 1].map(|number| log.gap_of_flow(FlowTag::of(number << 16)).map(|gap| gap.period));
    assert_eq!(kept, [Some(5..2 * SECOND_NS), None]);
    assert!(add(&mut log, MAX_FLOWS, &frame, 5));
}

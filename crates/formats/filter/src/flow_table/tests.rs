mod streams;

use super::Allowance::*;
use super::*;

const MS: u64 = 1_000_000;
const START_NS: u64 = 1_800_000_000_000 * MS;

/// A frame between a client and a server. Without flags it is UDP.
fn frame(client: u32, is_reply: bool, flags: u8, payload: u16) -> Vec<u8> {
    let (mut hosts, mut ports) = (
        [client, u32::MAX].map(u32::to_be_bytes),
        [4000, 80].map(u16::to_be_bytes),
    );
    if is_reply {
        hosts.reverse();
        ports.reverse();
    }
    let (protocol, header) = if flags == 0 { (17, 8) } else { (6, 20) };
    let [high, low] = (20 + header + payload).to_be_bytes();
    let ip = [8, 0, 0x45, 0, high, low, 0, 0, 0, 0, 64, protocol, 0, 0];
    [
        &[0; 12][..],
        &ip,
        hosts.as_flattened(),
        ports.as_flattened(),
        &[0; 8],
        &[0x50, flags],
    ]
    .concat()
}

fn send(
    table: &mut FlowTable,
    ms: u64,
    client: u32,
    is_reply: bool,
    flags: u8,
    payload: u16,
) -> TrackedFrame {
    let bytes = frame(client, is_reply, flags, payload);
    table.prepare(table.options);
    table.track(
        &table.decode(&bytes, 54 + u32::from(payload), START_NS + ms * MS),
        ms,
    )
}

fn is_open(table: &FlowTable, client: u32, flags: u8, ms: u64) -> bool {
    let hash = table.decode(&frame(client, false, flags, 0), 54, 0).hash;
    table.is_open(hash, START_NS + ms * MS)
}

#[test]
fn probe_and_its_answer_get_no_cached_verdicts() {
    let mut table = FlowTable::new(1 << 20);
    table.prepare(TrackingOptions {
        verdicts: true,
        ..TrackingOptions::default()
    });
    let frames = [
        (false, SYN, 20),
        (true, SYN | ACK, 20),
        (false, ACK, 12),
        (true, ACK, 12),
    ];
    let has_verdicts = frames.map(|(is_reply, flags, options)| {
        let tracked = send(&mut table, 0, 1, is_reply, flags, options);
        table.verdicts(&tracked).is_some()
    });
    assert_eq!(has_verdicts, [false, false, true, true]);
}

#[test]
fn download_keeps_its_start_its_end_and_every_later_request() {
    let table = &mut FlowTable::new(1 << 16);
    let mut within = 0;
    for ms in 0..5000 {
        if ms % 100 == 0 {
            assert_eq!(send(table, ms, 1, false, ACK, 400).allowance, Within, "{ms}");
        }
        within += u32::from(send(table, ms, 1, true, ACK, 1460).allowance == Within);
        send(table, ms, 1, false, ACK, 0);
    }
    assert_eq!(within, 7 * 21, "32 KiB after each request in the first MiB");
    for is_reply in [true, false] {
        assert_eq!(send(table, 5000, 1, is_reply, FIN | ACK, 0).allowance, Within);
    }
    assert_ne!(send(table, 5000, 1, false, FIN | ACK, 0).allowance, Within);
}

#[test]
fn fast_dialogue_is_within_as_long_as_it_is_small() {
    let table = &mut FlowTable::new(1 << 16);
    let mut is_whole = |ms: &u64| {
        let response = [(true, 1460), (false, 0)].repeat(10);
        let mut exchange = [(false, 300)].into_iter().chain(response);
        exchange.all(|(is_reply, payload)| send(table, *ms, 1, is_reply, ACK, payload).allowance == Within)
    };
    assert_eq!((0..100).take_while(&mut is_whole).count(), 67);
}

#[test]
fn slow_flow_is_always_within_and_a_pause_refills() {
    let table = &mut FlowTable::new(1 << 16);
    assert!((0..1000).all(|step| send(table, step * 400, 1, false, 0, 1400).allowance == Within));
    let mut burst = |ms| {
        (0..100)
            .filter(|_| send(table, ms, 2, false, 0, 970).allowance == Within)
            .count()
    };
    assert_eq!([0, 10, 10_010].map(&mut burst), [16, 0, 16]);
}

#[test]
fn no_series_of_flags_renews_the_allowance_for_ever() {
    let series: [&[u8]; 6] = [
        &[SYN],
        &[SYN | ACK],
        &[SYN | FIN],
        &[SYN, RST],
        &[SYN, ACK, FIN],
        &[FIN, RST],
    ];
    for flags in series {
        let table = &mut FlowTable::new(1 << 16);
        let frames = (0..10_000).zip(flags.iter().cycle());
        let kept = frames.filter(|(ms, flags)| send(table, *ms, 1, false, **flags, 1400).allowance != Beyond);
        assert!(kept.count() < 100, "{flags:?}");
    }
}

#[test]
fn each_dialogue_on_a_reused_port_has_its_own_allowance() {
    let table = &mut FlowTable::new(1 << 16);
    let dialogue = [
        (false, SYN, 0),
        (true, SYN | ACK, 0),
        (false, ACK, 9000),
        (true, ACK, 9000),
        (false, FIN, 0),
        (true, FIN, 0),
    ];
    for (ms, (is_reply, flags, payload)) in (0..600).zip(dialogue.iter().cycle()) {
        assert_eq!(
            send(table, ms, 1, *is_reply, *flags, *payload).allowance,
            Within,
            "{ms}"
        );
    }
}

#[test]
fn feeds_get_the_start_of_each_connection_on_a_queue_with_one_direction() {
    let table = &mut FlowTable::new(1 << 16);
    table.prepare(TrackingOptions {
        streams: true,
        ..TrackingOptions::default()
    });
    let connection = [(SYN, 0), (ACK, 4000), (ACK, 4000), (FIN, 0)];
    for (ms, (flags, payload)) in (0..600).zip(connection.iter().cycle()) {
        assert!(
            !send(table, ms, 1, false, *flags, *payload)
                .mark
                .is_beyond_allowance,
            "{ms}"
        );
    }
}

#[test]
fn each_second_of_bulk_has_one_first_frame_beyond() {
    let table = &mut FlowTable::new(1 << 16);
    let first = (0..3000).filter(|ms| send(table, *ms, 1, false, 0, 1400).allowance == FirstBeyond);
    assert_eq!(Vec::from_iter(first), [11, 1000, 2000]);
}

#[test]
fn count_has_both_directions_and_restarts_with_a_syn_or_after_a_minute() {
    let table = &mut FlowTable::new(1 << 16);
    let steps = [
        (0, false, SYN),
        (1, true, SYN | ACK),
        (59_000, false, ACK),
        (120_000, true, ACK),
        (120_001, true, ACK),
        (120_002, false, SYN),
    ];
    let offsets = steps.map(|(ms, is_reply, flags)| send(table, ms, 1, is_reply, flags, 46).offset);
    assert_eq!(offsets, [0, 100, 200, 0, 100, 0]);
}

#[test]
fn frames_without_ip_and_later_fragments_have_no_offset() {
    let table = &mut FlowTable::new(1 << 16);
    let mut later_fragment = frame(1, false, 0, 1000);
    later_fragment[21] = 100;
    for bytes in [vec![0; 60], later_fragment] {
        assert!((0..9).all(|_| table.track(&table.decode(&bytes, 1000, START_NS), 0).offset == 0));
    }
}

#[test]
fn protocols_without_ports_are_separate_flows() {
    let table = &mut FlowTable::new(1 << 16);
    let offsets = [50, 50, 1].map(|protocol| {
        let mut bytes = frame(1, false, 0, 100);
        bytes[23] = protocol;
        table.track(&table.decode(&bytes, 100, START_NS), 0).offset
    });
    assert_eq!(offsets, [0, 100, 0]);
}

#[test]
fn idle_connection_stays_open_for_ten_minutes_and_others_do_not() {
    let table = &mut FlowTable::new(1 << 16);
    for (client, flags) in [(1, [ACK; 3]), (2, [ACK, ACK, RST]), (3, [SYN; 3]), (4, [0; 3])] {
        for flags in flags {
            send(table, 0, client, false, flags, 10);
        }
    }
    let open =
        |ms| [(1, ACK), (2, ACK), (3, ACK), (4, 0)].map(|(client, flags)| is_open(table, client, flags, ms));
    assert_eq!(open(5000), [true, false, false, true]);
    assert_eq!(open(610_000), [true, false, false, false]);
    assert_eq!(open(700_000), [false; 4]);
    assert_eq!(open(310_000), [true, false, false, true]);
}

#[test]
fn half_closed_connection_stays_open() {
    for (last, stays) in [
        ([FIN | ACK, ACK], true),
        ([FIN | ACK; 2], false),
        ([ACK, RST], false),
    ] {
        let table = &mut FlowTable::new(1 << 16);
        for (at, flags) in [[ACK; 2], last].concat().into_iter().enumerate() {
            send(table, 0, 1, at % 2 == 1, flags, 10);
        }
        assert_eq!(is_open(table, 1, ACK, 610_000), stays);
    }
}

#[test]
fn flood_of_ten_million_flows_is_kept_and_displaces_no_open_one() {
    let table = &mut FlowTable::new(1 << 16);
    for _ in 0..3 {
        send(table, 0, 0, false, ACK, 46);
    }
    let mut bytes = frame(0, false, SYN, 0);
    for client in 1..=10_000_000u32 {
        table.prepare(TrackingOptions::default());
        bytes[26..30].copy_from_slice(&client.to_be_bytes());
        let tracked = table.track(&table.decode(&bytes, 60, START_NS + u64::from(client) * 1000), 0);
        assert!(tracked.offset == 0 && tracked.allowance == Within);
    }
    assert_eq!(size_of_val(&table.sets[..]), 1 << 16);
    assert!(is_open(table, 0, ACK, 10_000));
    assert_eq!(send(table, 10_000, 0, true, ACK, 46).offset, 300);
}

#[test]
fn entries_have_the_sizes_that_the_manual_states() {
    let sizes = [
        size_of::<FlowSet>(),
        size_of::<[Stream; WAYS]>(),
        size_of::<VerdictSet>(),
    ];
    assert_eq!(sizes.map(|size| size / WAYS), [32, 40, 16]);
}

#[test]
fn reused_port_begins_anew_on_a_queue_that_gets_only_replies() {
    let table = &mut FlowTable::new(1 << 16);
    let offsets = [SYN | ACK, ACK, SYN | ACK].map(|flags| send(table, 0, 1, true, flags, 46).offset);
    assert_eq!(offsets, [0, 100, 0]);
}

#[test]
fn flows_that_collide_in_one_set_only_begin_anew() {
    let table = &mut FlowTable::new(0);
    let set_of = |client| table.index(table.decode(&frame(client, false, 0, 0), 0, 0).hash);
    let clients = Vec::from_iter((1..).filter(|client| set_of(*client) == 0).take(50));
    for round in 0..100 {
        for client in &clients {
            assert!(send(table, 0, *client, false, 0, 46).offset <= 100 * round);
        }
    }
}

#[test]
fn keys_are_known_only_from_a_recent_frame_with_the_same_addresses() {
    let table = &mut FlowTable::new(1 << 16);
    let plain = frame(1, false, 0, 100);
    let (zeros, ip6) = ([0; 12], [0x86, 0xdd, 0x60, 0, 0, 0, 0, 108, 17, 64]);
    let in_ip6 = [&zeros[..], &ip6, &zeros, &plain[26..30], &zeros, &plain[30..]].concat();
    let in_tunnel = crate::test_support::Shape::tcp().with_gre(crate::test_support::gre(0, 0x6558), &plain);
    let steps = [
        (5, &plain),
        (9, &plain),
        (10, &in_ip6),
        (11, &in_tunnel),
        (13, &plain),
        (70_000, &plain),
    ];
    let ages = steps.map(|(number, bytes)| table.track(&table.decode(bytes, 100, START_NS), number).keys_age);
    assert_eq!(ages, [u16::MAX, 4, u16::MAX, u16::MAX, 2, u16::MAX]);
}

#[test]
fn flows_keep_their_counts_while_the_table_grows() {
    let table = &mut FlowTable::new(99_000_000);
    table.prepare(TrackingOptions {
        streams: true,
        ..TrackingOptions::default()
    });
    let mut found = 0;
    for client in (0..2000).chain(0..2000) {
        let tracked = send(table, 0, client, false, 0, 46);
        assert_eq!(tracked.offset / 100, tracked.mark.payload_offset / 46);
        found += tracked.offset / 100;
    }
    // A flow is displaced when its set overflows just after the table has doubled.
    assert!(found > 1950, "{found}");
}

//! Flows on their way from the queues into the archive, and into a file.

mod sensor;

use proptest::prelude::*;
use trawl_control::ArchiveOutcome::{Missing, Partial, Whole};
use trawl_control::OmissionCause::{FlowLimit, NotArchived, OnlyFlowStarts, OpeningMissing, SequenceGap};
use trawl_control::{ArchiveEvent, ArchiveRule, ArchiveTerms, Authentication, FlowIdentity};
use trawl_filter::Flow;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, cases, fragments};

use super::*;
use sensor::{Export, Sensor};

const LIMIT: u32 = 128_000;

/// Numbered frames of 1,000 bytes.
fn datagrams(port: u16, numbers: std::ops::Range<u64>) -> Vec<Vec<u8>> {
    let frames = numbers.map(|number| {
        let mut frame = wire::bytes_of(number);
        frame.resize(1000, 0);
        frame[16..18].copy_from_slice(&986u16.to_be_bytes());
        frame[36..38].copy_from_slice(&port.to_be_bytes());
        frame
    });
    frames.collect()
}

/// An event on the flow of this frame.
fn event(frame: &[u8], start_ns: u64, time_ns: u64) -> ArchiveEvent {
    let Flow {
        protocol,
        endpoints: [one, other],
    } = Flow::of(frame).unwrap().0;
    ArchiveEvent {
        serial: time_ns,
        fingerprint: time_ns.to_string(),
        time_ns,
        is_late: false,
        flow: FlowIdentity {
            addresses: [other.address, one.address],
            protocol,
            ports: other.port.zip(one.port).map(Into::into),
            vlans: vec![],
            start_ns: Some(start_ns),
        },
        terms: ArchiveTerms {
            rule: ArchiveRule { severity: 1, id: 1 },
            retention_seconds: 3600,
            snaplen: 0,
            max_flow_bytes: LIMIT,
        },
        description: String::new(),
        hints: Default::default(),
        context: Default::default(),
    }
}

/// Sends frames, and returns an event on the last one.
fn send_alert(sensor: &Sensor, frames: &[Vec<u8>]) -> [ArchiveEvent; 1] {
    let stamps = sensor.send(frames);
    [event(&frames[0], stamps[0], stamps[frames.len() - 1])]
}

#[test]
fn alert_archives_the_past_of_an_earlier_release_and_says_if_unauthenticated() {
    use trawl_fixtures::stored::{copy, frame};
    for (fixture, start_ns, authentication) in [
        (
            "0.4.0/archive",
            1_799_063_989_674_874_912,
            Authentication::NotAuthenticated,
        ),
        (
            "0.4.0/archive-encrypted",
            1_799_063_989_817_141_451,
            Authentication::Authenticated,
        ),
    ] {
        let (sensor, directory) = (Sensor::new(), tempfile::tempdir().unwrap());
        copy(fixture, directory.path());
        flow_history::add_stored_flow_history(&sensor.engine, directory.path());
        let alert = [event(&frame(0), start_ns, start_ns + 100_000_000)];
        sensor.archive(&alert);
        let stored = sensor.stored(&alert[0]);
        let packets = stored.parts.iter().flat_map(|part| part.records.packets());
        assert!(
            packets
                .map(|packet| packet.bytes.to_vec())
                .take(8)
                .eq((0..8).map(frame)),
            "{fixture}"
        );
        assert_eq!(stored.authentication, authentication);
    }
}

#[test]
fn flow_is_whole_across_both_histories_and_queues() {
    let (sensor, frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    let start_ns = sensor.send_on(&frames[..3], |at| at % 2)[0];
    sensor.overwrite_history();
    sensor.send(&Conversation::IP4.with_client_port(1).frames(&[]));
    let alert = [event(&frames[0], start_ns, sensor.send(&frames[3..5])[0])];
    assert_eq!(sensor.archive(&alert), Whole);
    sensor.send_on(&frames[5..], |at| at % 2);
    let export = sensor.export(&alert[0]);
    export.assert_whole(&frames);
    assert!(export.has_ended);
}

#[test]
fn connection_with_a_late_syn_is_whole_from_both_histories() {
    for (place, is_overwritten) in [(1, false), (4, false), (4, true), (7, true)] {
        let (sensor, mut frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
        frames[..=place].rotate_left(1);
        let stamps = sensor.send(&frames);
        if is_overwritten {
            sensor.overwrite_history();
        }
        let alert = [event(&frames[0], stamps[place], stamps[7])];
        assert_eq!(sensor.archive(&alert), Whole, "{place}");
        sensor.export(&alert[0]).assert_whole(&frames);
    }
}

#[test]
fn datagrams_right_after_the_sensor_starts_may_lack_their_start() {
    let (sensor, frames) = (Sensor::opened_at(clock::realtime_ns()), datagrams(53, 0..3));
    let alert = send_alert(&sensor, &frames);
    assert_eq!(sensor.archive(&alert), Partial);
    let export = sensor.export(&alert[0]);
    assert_eq!((export.frames, export.causes), (frames, vec![OpeningMissing]));
}

#[test]
fn flows_are_found_in_every_encapsulation_and_without_ports() {
    let mut icmp = datagrams(0, 0..5);
    icmp.iter_mut().for_each(|frame| frame[23] = 1);
    for (name, frames) in cases().into_iter().chain([("icmp", icmp)]) {
        let sensor = Sensor::new();
        let alert = send_alert(&sensor, &frames[..4]);
        assert_eq!(sensor.archive(&alert), Whole, "{name}");
        sensor.send(&frames[4..]);
        sensor.export(&alert[0]).assert_whole(&frames);
    }
}

#[test]
fn fragments_follow_their_flow_in_either_order() {
    for nesting in [&[][..], &[Encapsulation::Vxlan]] {
        let (sensor, whole) = (Sensor::new(), Conversation::IP4.frames(nesting));
        let split = |id: u8| {
            let mut frame = whole[3].clone();
            frame[19] = id;
            let mut both = fragments(&frame);
            both.rotate_left(usize::from(id % 2));
            both
        };
        let (past, live) = (
            [&whole[..3], &split(1), &split(2)].concat(),
            [split(3), split(4)].concat(),
        );
        let alert = send_alert(&sensor, &past);
        assert_eq!(sensor.archive(&alert), Whole);
        live.chunks(1).for_each(|frame| drop(sensor.send(frame)));
        // The job of an export has the filter of its flow.
        let options = trawl_filter::Options {
            tunnels: true,
            ..Default::default()
        };
        let of_flow = trawl_filter::compile_with("tcp and host 192.0.2.1 and port 7000", &options);
        let spec = CaptureSpec {
            filter: of_flow.unwrap().filter,
            ..spec("")
        };
        Export::of(&sensor.stored(&alert[0]), &spec).assert_whole(&[past, live].concat());
    }
}

#[test]
fn other_vlans_and_connections_on_the_same_ports_are_left_out() {
    let (sensor, frames) = (Sensor::new(), Conversation::IP4.frames(&[Encapsulation::Vlan]));
    let changed = |places: &[usize]| {
        let mut other = frames.clone();
        for frame in &mut other {
            places.iter().for_each(|at| frame[*at] ^= 1);
        }
        other
    };
    let (other_vlan, other_connection) = (changed(&[15]), changed(&[42, 46]));
    sensor.send(&other_connection);
    let mut alert = send_alert(&sensor, &frames[..4]);
    alert[0].flow.vlans = vec![u16::from_be_bytes([frames[0][14], frames[0][15]]) & 0xfff];
    assert_eq!(sensor.archive(&alert), Whole);
    sensor.send(&[&other_vlan, &frames[4..], &other_connection].concat());
    let export = sensor.export(&alert[0]);
    export.assert_whole(&frames);
    assert!(export.has_ended);
}

#[test]
fn flow_whose_directions_are_in_two_vlans_is_whole() {
    let (sensor, mut frames) = (Sensor::new(), Conversation::IP4.frames(&[Encapsulation::Vlan]));
    let client = frames[0][30..34].to_vec();
    frames
        .iter_mut()
        .for_each(|frame| frame[15] ^= u8::from(frame[30..34] != client));
    let mut alert = send_alert(&sensor, &frames[..4]);
    alert[0].flow.vlans = vec![u16::from_be_bytes([frames[1][14], frames[1][15]]) & 0xfff];
    assert_eq!(sensor.archive(&alert), Whole);
    sensor.send(&frames[4..]);
    sensor.export(&alert[0]).assert_whole(&frames);
}

#[test]
fn idle_connection_is_whole_after_other_flows_have_displaced_its_start() {
    let (sensor, frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    let mut alert = send_alert(&sensor, &frames[..4]);
    sensor.send(&Vec::from_iter(
        (10_000..13_000).flat_map(|port| datagrams(port, 0..1)),
    ));
    (alert[0].is_late, alert[0].time_ns) = (true, clock::realtime_ns());
    assert_eq!(sensor.archive(&alert), Whole);
    let export = sensor.export(&alert[0]);
    export.assert_whole(&frames[..4]);
    assert!(!export.has_ended);
}

#[test]
fn bulk_keeps_its_start_and_its_event_and_counts_the_rest() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..900));
    let mut stamps = sensor.send(&frames[..500]);
    let alert = [event(&frames[0], stamps[0], stamps[499])];
    assert_eq!(sensor.archive(&alert), Partial);
    stamps.extend(sensor.send(&frames[500..]));
    let export = sensor.export(&alert[0]);
    export.assert_truthful(&frames, &stamps);
    assert!(export.frames == [&frames[..16], &frames[420..532]].concat());
    assert_eq!(
        (export.causes, export.cut_bytes),
        (vec![FlowLimit; 2], 900_000 - u64::from(LIMIT))
    );
}

#[test]
fn many_events_of_one_flow_share_its_packets() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..100));
    let stamps = sensor.send(&frames);
    let alerts = Vec::from_iter(stamps.iter().map(|ns| event(&frames[0], stamps[0], *ns)));
    assert_eq!(sensor.archive(&alerts), Whole);
    let stored = sensor.stored(&alerts[99]);
    assert_eq!(
        stored
            .parts
            .iter()
            .flat_map(|part| part.records.packets())
            .count(),
        100
    );
    Export::of(&stored, &spec("")).assert_whole(&frames);
}

#[test]
fn snaplen_is_applied_before_the_disk() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..3));
    let mut alert = send_alert(&sensor, &frames[..1]);
    alert[0].terms.snaplen = 64;
    sensor.overwrite_history();
    sensor.send(&frames[1..2]);
    sensor.archive(&alert);
    sensor.send(&frames[2..]);
    let export = sensor.export(&alert[0]);
    export.assert_whole(&Vec::from_iter(frames.iter().map(|frame| frame[..64].to_vec())));
    assert_eq!(export.flow.ended.truncated_packets, 3);
}

#[test]
fn event_whose_packets_are_gone_is_missing() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..200));
    let start_ns = sensor.send(&frames[..100])[0];
    let overwritten = [event(&frames[0], start_ns, sensor.send(&frames[100..])[99])];
    sensor.overwrite_history();
    assert_eq!(sensor.archive(&overwritten), Missing);
    let unseen = [event(&datagrams(81, 0..1)[0], start_ns, start_ns)];
    assert_eq!(sensor.archive(&unseen), Missing);
    assert_eq!(sensor.export(&overwritten[0]).causes[0], OnlyFlowStarts);
    assert!(sensor.export(&unseen[0]).frames.is_empty());
}

#[test]
fn losses_before_the_sensor_and_in_its_ring_are_stated() {
    let (sensor, mut frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    frames.remove(3);
    let unmirrored = send_alert(&sensor, &frames);
    assert_eq!(sensor.archive(&unmirrored), Partial);
    let lossy = send_alert(&sensor, &datagrams(80, 0..2));
    sensor.queues[1].lost.store(7, Ordering::Relaxed);
    sensor.archive(&lossy);
    sensor.send(&datagrams(80, 2..3));
    assert_eq!(sensor.export(&unmirrored[0]).causes, [SequenceGap]);
    let balance = sensor.export(&lossy[0]).flow.ended.balance;
    assert!(balance.lost_ring >= Some(7) && balance.lost_nic.is_none());
}

#[test]
fn data_that_is_lost_between_two_events_makes_the_second_partial() {
    let (sensor, frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    let first = send_alert(&sensor, &frames[..3]);
    assert_eq!(sensor.archive(&first), Whole);
    let second = event(
        &frames[0],
        first[0].flow.start_ns.unwrap(),
        sensor.send(&frames[4..5])[0],
    );
    assert_eq!(sensor.archive(&[second]), Partial);
}

#[test]
fn reset_that_the_hosts_ignore_does_not_end_the_flow() {
    let (sensor, mut frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    frames[2][47] |= 0x04;
    let alert = send_alert(&sensor, &frames[..5]);
    sensor.archive(&alert);
    assert!(!sensor.export(&alert[0]).has_ended);
}

#[test]
fn end_of_a_flow_before_its_event_is_not_believed() {
    let sensor = Sensor::new();
    let alert = send_alert(&sensor, &Conversation::IP4.frames(&[]));
    sensor.archive(&alert);
    let mut stored = sensor.stored(&alert[0]);
    stored.event.time_ns += 200_000_000_000;
    let export = Export::of(&stored, &spec(""));
    assert_eq!((export.has_ended, export.causes), (false, vec![NotArchived]));
}

#[test]
fn older_event_does_not_cost_a_newer_one_its_later_packets() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..510));
    let stamps = sensor.send(&frames[..500]);
    let alerts = [499, 200].map(|number| event(&frames[0], stamps[0], stamps[number]));
    assert_eq!(sensor.archive(&alerts), Partial);
    sensor.send(&frames[500..]);
    let export = sensor.export(&alerts[0]);
    assert!(export.frames.contains(&frames[200]) && export.frames.ends_with(&frames[490..]));
}

#[test]
fn start_that_the_analyzer_has_missed_is_kept_or_counted_as_lost() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..3));
    sensor.queues[0].lost.store(1, Ordering::Relaxed);
    blocking::until_true("the loss is counted", || {
        sensor.engine.counters().dropped_ring == Some(1)
    });
    sensor.send(&frames[..1]);
    std::thread::sleep(Duration::from_millis(600));
    let alert = send_alert(&sensor, &frames[1..]);
    assert_eq!(sensor.archive(&alert), Partial);
    let export = sensor.export(&alert[0]);
    assert!(export.frames == frames && export.flow.ended.balance.lost_ring == Some(1));
}

#[test]
fn lost_part_is_a_gap_and_a_small_file_keeps_the_event() {
    let (sensor, frames) = (Sensor::new(), datagrams(80, 0..800));
    let stamps = sensor.send(&frames);
    let mut alert = [event(&frames[0], stamps[0], stamps[799])];
    alert[0].terms.max_flow_bytes = 1 << 20;
    assert_eq!(sensor.archive(&alert), Whole);
    let stored = sensor.stored(&alert[0]);
    // Without the part that has only the silence before the stop, the file merely ends sooner.
    for lost in (0..stored.parts.len()).filter(|at| stored.parts[*at].records.bytes() > 0) {
        let mut rest = stored.clone();
        rest.parts.remove(lost);
        let export = Export::of(&rest, &spec(""));
        export.assert_truthful(&frames, &stamps);
        assert_eq!(export.causes, [NotArchived]);
    }
    let small = Export::of(
        &stored,
        &CaptureSpec {
            max_size: 100_000,
            ..spec("udp")
        },
    );
    small.assert_truthful(&frames, &stamps);
    assert_eq!(small.frames.last(), frames.last());
    assert!(Export::of(&stored, &spec("tcp")).frames.is_empty());
}

#[test]
fn backward_clock_step_leaves_an_open_end_and_archiving_goes_on() {
    let (sensor, frames) = (Sensor::new(), Conversation::IP4.frames(&[]));
    let before = send_alert(&sensor, &frames[..4]);
    sensor.archive(&before);
    sensor.send(&frames[4..5]);
    sensor.engine.receivers[1]
        .send(Command::ReadClock(clock::realtime_ns() + 3_600_000_000_000))
        .unwrap();
    blocking::until_true("the archiver ends", || {
        sensor
            .engine
            .archiver
            .lock()
            .as_ref()
            .unwrap()
            .thread
            .is_finished()
    });
    let after = send_alert(&sensor, &Conversation::IP4.with_client_port(1).frames(&[]));
    assert_eq!(sensor.archive(&after), Whole);
    let export = sensor.export(&before[0]);
    export.assert_whole(&frames[..5]);
    assert!(!export.has_ended);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn every_event_has_its_packet_and_no_file_hides_a_gap(
        steps in prop::collection::vec((0..1500u64, 1..200u64, 0..200u64, 1..3u32), 2..5),
        queues in 1..3usize,
    ) {
        let (sensor, mut stamps, mut alerts) = (Sensor::new(), Vec::new(), Vec::new());
        for (before, between, after, rule) in steps {
            let mut events = Vec::new();
            for count in [before + 1, between, after] {
                let sent = stamps.len() as u64;
                for burst in datagrams(80, sent..sent + count).chunks(40) {
                    stamps.extend(sensor.send_on(burst, |at| at % queues));
                }
                events.push(event(&datagrams(80, 0..1)[0], stamps[0], *stamps.last().unwrap()));
            }
            events.pop();
            events.iter_mut().for_each(|event| event.terms.rule.id = rule);
            prop_assert!(sensor.archive(&events) <= Partial);
            alerts.extend(events);
        }
        let frames = datagrams(80, 0..stamps.len() as u64);
        for alert in alerts {
            let export = sensor.export(&alert);
            export.assert_truthful(&frames, &stamps);
            let number = stamps.binary_search(&alert.time_ns).unwrap();
            prop_assert!(frames[number.saturating_sub(20)..=number].iter().chain(&frames[..1]).all(|frame| export.frames.contains(frame)));
        }
    }
}

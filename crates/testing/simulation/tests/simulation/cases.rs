//! Single conversations with long pauses, whose files must have an exact content.

use pcap_file::pcap::PcapReader;
use trawl_artifact::archive::Unfollowed;
use trawl_artifact::omission::OmissionCause;

use crate::capture_oracle::CaptureOracle;
use crate::conversation::{Hosts, Opening};
use crate::export::ExportedFile;
use crate::oracle::Oracle;
use crate::scenario::{
    Alert, BOOT_NS, Capture, CaptureKind, Conversation, Disturbance, MS, Naming, Role, SECOND, Scenario,
    SentFrame,
};
use crate::wire::{ACK, FIN, GRE, ICMP, RST, TCP, Tuple, UDP};

fn replayed(pcap: &[u8]) -> Conversation {
    let (mut reader, mut frames) = (PcapReader::new(pcap).unwrap(), Vec::<SentFrame>::new());
    while let Some(packet) = reader.next_packet().transpose().unwrap() {
        frames.push(SentFrame {
            stamp_ns: packet.timestamp().as_nanos() as u64,
            side: frames
                .first()
                .is_some_and(|first| first.bytes[26..30] != packet.data()[26..30])
                .into(),
            bytes: packet.data().into(),
            connection: Some(0),
            ..SentFrame::default()
        });
    }
    let first = &frames[0].bytes;
    let tuple = Tuple {
        addresses: [26, 30].map(|at| (*first[at..].first_chunk::<4>().unwrap()).into()),
        protocol: first[23],
        ports: (first[23] != GRE).then(|| [34, 36].map(|at| u16::from_be_bytes([first[at], first[at + 1]]))),
    };
    frames.last_mut().unwrap().role = Role::Closing;
    Conversation {
        tuple,
        tunnel: Some(tuple),
        frames,
        needs_complete_history: false,
        has_fragments: false,
    }
}

/// An alert on one frame, in a flow that begins with the frame `start` for Suricata.
fn alert_on(conversation: Conversation, start: usize, frame: usize) -> Scenario {
    let [start_ns, time_ns] = [start, frame].map(|at| conversation.frames[at].stamp_ns);
    Scenario {
        queues: 1,
        max_flow_bytes: 4 << 20,
        has_disk: false,
        has_context: false,
        has_history_on_disk: false,
        captures: vec![],
        conversations: vec![conversation],
        alerts: vec![Alert {
            frame,
            time_ns,
            flow_start_ns: Some(start_ns),
            arrival_ns: time_ns + MS,
            ..Alert::default()
        }],
        disturbances: vec![],
    }
}

/// Adds a disturbance five seconds after each of these frames.
fn disturbed(mut scenario: Scenario, kind: Disturbance, frames: &[usize]) -> Scenario {
    for frame in frames {
        let from_ns = scenario.conversations[0].frames[*frame].stamp_ns + 5 * SECOND;
        scenario.disturbances.push((kind, from_ns..from_ns + SECOND));
    }
    scenario
}

#[track_caller]
fn exported(
    scenario: &Scenario,
    frames: usize,
    has_ended: bool,
    omissions: &[OmissionCause],
) -> ExportedFile {
    let mut report = crate::run::run(scenario);
    assert!(report.violations.is_empty(), "{}", report.violations.concat());
    let file = report.files.remove(0);
    let causes = Vec::from_iter(file.manifest.omissions.iter().map(|gap| gap.cause));
    assert_eq!(
        (
            file.frames.len(),
            file.manifest.archive.unwrap().flow_ended,
            &causes[..]
        ),
        (frames, has_ended, omissions)
    );
    file
}

fn hosts(protocol: u8, start_ns: u64) -> Hosts {
    let tuple = Tuple {
        addresses: [[192, 0, 2, 1].into(), [192, 0, 2, 2].into()],
        protocol,
        ports: Some([40_000, 7000]),
    };
    Hosts::new(tuple, start_ns)
}

/// A connection of seven frames that has then been idle for 20 seconds.
fn idle_connection() -> Hosts {
    let mut hosts = hosts(TCP, BOOT_NS + 100 * SECOND);
    hosts.handshake(0);
    (0..2).for_each(|side| hosts.send_acknowledged(side, 5));
    hosts.now_ns += 20 * SECOND;
    hosts
}

#[test]
fn connection_that_suricata_forgot_begins_at_its_syn_or_says_so() {
    let scenario = alert_on(replayed(include_bytes!("cases/idle-before-alert.pcap")), 7, 7);
    exported(&scenario, 14, true, &[]);
    exported(
        &disturbed(scenario.clone(), Disturbance::FlowFlood, &[6]),
        14,
        true,
        &[],
    );
    exported(
        &disturbed(scenario, Disturbance::Restart, &[6]),
        7,
        true,
        &[OmissionCause::OpeningMissing],
    );
}

#[test]
fn idle_shell_is_followed_and_silence_is_no_close() {
    let mut scenario = alert_on(replayed(include_bytes!("cases/idle-shell.pcap")), 0, 3);
    exported(&scenario, 14, true, &[]);
    scenario.conversations[0].frames[7..]
        .iter_mut()
        .for_each(|frame| frame.stamp_ns += 86_400 * SECOND);
    assert_eq!(
        exported(&scenario, 7, false, &[])
            .manifest
            .archive
            .unwrap()
            .unfollowed,
        Some(Unfollowed::Unclosed)
    );
}

#[test]
fn datagrams_are_followed_as_long_as_suricata_does() {
    for (pcap, frames) in [
        (&include_bytes!("cases/udp-beacon.pcap")[..], 8),
        (include_bytes!("cases/udp-pause.pcap"), 4),
    ] {
        let file = exported(&alert_on(replayed(pcap), 0, 0), frames, false, &[]);
        assert!(
            file.manifest.archive.unwrap().unfollowed == Some(Unfollowed::Idle)
                && !file.verdict.has_remarks()
        );
    }
}

#[test]
fn reused_port_is_no_lost_data() {
    let mut both = replayed(include_bytes!("cases/port-reused.pcap"));
    both.frames[7..]
        .iter_mut()
        .for_each(|frame| frame.connection = Some(1));
    exported(&alert_on(both.clone(), 0, 3), 7, false, &[]);
    exported(&alert_on(both.clone(), 7, 10), 10, true, &[]);
    exported(&alert_on(both, 0, 10), 17, true, &[]);
}

#[test]
fn tunnel_is_whole_and_does_not_end_with_its_connection() {
    let mut scenario = alert_on(replayed(include_bytes!("cases/pptp-outer.pcap")), 0, 0);
    scenario.alerts[0].naming = Naming::Outer;
    exported(&scenario, 9, false, &[]);
}

#[test]
fn request_before_a_fin_and_a_late_reset_is_kept() {
    let mut hosts = idle_connection();
    hosts.segment(0, ACK, 21);
    hosts.segment(0, FIN | ACK, 0);
    hosts.now_ns += 20 * SECOND;
    hosts.segment_as(1, RST | ACK, 0, Role::Closing);
    let mut scenario = alert_on(hosts.conversation, 0, 9);
    let alert = &mut scenario.alerts[0];
    (alert.is_late, alert.time_ns, alert.arrival_ns) =
        (true, alert.time_ns + 62 * SECOND, alert.arrival_ns + 62 * SECOND);
    for floods in [&[6, 8][..], &[6, 8, 9], &[6, 9], &[8]] {
        exported(
            &disturbed(scenario.clone(), Disturbance::FlowFlood, floods),
            10,
            true,
            &[],
        );
    }
}

#[test]
fn alert_on_an_ipv6_fragment_gets_the_unfragmented_packets_too() {
    let tuple = Tuple {
        addresses: [1, 2].map(|host| [0x2001, 0xdb8, 0, 0, 0, 0, 0, host].into()),
        protocol: UDP,
        ports: Some([40_000, 53]),
    };
    let mut hosts = Hosts::new(tuple, BOOT_NS + 100 * SECOND);
    [50, 900, 50]
        .into_iter()
        .for_each(|bytes| hosts.send_fragmented(bytes));
    let mut scenario = alert_on(hosts.conversation, 0, 2);
    (scenario.alerts[0].naming, scenario.alerts[0].flow_start_ns) = (Naming::Portless, None);
    exported(&scenario, 4, false, &[]);
}

#[test]
fn fragments_of_another_flow_hide_no_fragmented_ping() {
    let between_hosts = |protocol, ports, start_ns| {
        let addresses = [[192, 0, 2, 1].into(), [192, 0, 2, 2].into()];
        Hosts::new(
            Tuple {
                addresses,
                protocol,
                ports,
            },
            start_ns,
        )
    };
    let mut transfer = between_hosts(UDP, Some([800, 2049]), BOOT_NS + 100 * SECOND);
    (0..100).for_each(|_| transfer.send_fragmented(4000));
    let mut ping = between_hosts(ICMP, None, BOOT_NS + 90 * SECOND);
    ping.send_fragmented(50);
    ping.now_ns = transfer.conversation.frames[700].stamp_ns + 1;
    ping.send_fragmented(1400);
    ping.now_ns += 20 * SECOND;
    ping.send_fragmented(50);
    ping.conversation.needs_complete_history = true;
    let mut scenario = disturbed(alert_on(ping.conversation, 0, 4), Disturbance::Bulk, &[3]);
    scenario.conversations.push(transfer.conversation);
    let report = crate::run::run(&scenario);
    assert_eq!((report.violations, report.files.len()), (vec![], 1));
}

#[test]
fn storm_of_alerts_on_later_fragments_finds_their_flow() {
    let tuple = Tuple {
        addresses: [[192, 0, 2, 1].into(), [192, 0, 2, 2].into()],
        protocol: UDP,
        ports: Some([800, 2049]),
    };
    let mut hosts = Hosts::new(tuple, BOOT_NS + 100 * SECOND);
    (0..150).for_each(|_| hosts.send_fragmented(520));
    let mut scenario = alert_on(hosts.conversation, 0, 0);
    let frames = &scenario.conversations[0].frames;
    scenario.alerts = Vec::from_iter((1..frames.len()).step_by(2).map(|frame| Alert {
        frame,
        time_ns: frames[frame].stamp_ns,
        naming: Naming::Portless,
        logs_frame: true,
        arrival_ns: BOOT_NS + 102 * SECOND,
        ..Alert::default()
    }));
    exported(&scenario, 300, false, &[]);
}

#[test]
fn logged_copy_hides_no_hole_around_it() {
    let mut hosts = idle_connection();
    (0..3).for_each(|_| hosts.segment_as(0, ACK, 10, Role::Unmirrored));
    hosts.segment(1, ACK, 0);
    hosts.close(0);
    let mut scenario = alert_on(hosts.conversation, 0, 8);
    scenario.alerts[0].logs_frame = true;
    exported(
        &scenario,
        12,
        true,
        &[OmissionCause::SequenceGap, OmissionCause::OnlyLoggedPacket],
    );
}

#[test]
fn sliced_segment_is_not_blamed_on_the_flow_history() {
    let mut hosts = idle_connection();
    hosts.conversation.frames[3].bytes.pop();
    hosts.send_acknowledged(0, 5);
    hosts.close(0);
    let scenario = disturbed(alert_on(hosts.conversation, 0, 7), Disturbance::FlowFlood, &[6]);
    exported(&scenario, 12, true, &[OmissionCause::SequenceGap]);
}

#[test]
fn unusual_openings_and_probes_leave_no_gap() {
    let answers = [-900_000_000, 900_000_000].map(|distance| {
        [
            Opening::SecondAnswer(distance),
            Opening::AnswersWithoutSyn(distance),
        ]
    });
    for opening in answers
        .concat()
        .into_iter()
        .chain((1..9).map(Opening::LateClient))
    {
        let mut hosts = hosts(TCP, BOOT_NS + 100 * SECOND);
        hosts.open(opening);
        (0..2).for_each(|side| hosts.send_acknowledged(side, 40));
        hosts.probe(0);
        hosts.segment(0, FIN | ACK, 0);
        hosts.segment(1, ACK, 0);
        hosts.probe(0);
        hosts.segment(1, FIN | ACK, 0);
        hosts.segment_as(0, ACK, 0, Role::Closing);
        let frames = hosts.conversation.frames.len();
        let omissions: &[_] = match opening {
            Opening::AnswersWithoutSyn(_) => &[OmissionCause::OpeningMissing],
            _ => &[],
        };
        exported(
            &alert_on(hosts.conversation, 0, frames - 10),
            frames,
            true,
            omissions,
        );
    }
}

#[test]
fn late_syn_is_read_from_the_flow_history_on_disk() {
    for delay in [1, 4] {
        let mut hosts = hosts(TCP, BOOT_NS + 100 * SECOND);
        hosts.open(Opening::LateClient(delay));
        let resumed = hosts.conversation.frames.len();
        hosts.now_ns += 20 * SECOND;
        hosts.send_acknowledged(0, 5);
        hosts.close(0);
        let frames = hosts.conversation.frames.len();
        let scenario = alert_on(hosts.conversation, 0, resumed);
        let mut scenario = disturbed(scenario, Disturbance::Restart, &[resumed - 1]);
        for (has_disk, expected) in [(false, frames - resumed), (true, frames)] {
            scenario.has_disk = has_disk;
            let report = crate::run::run(&scenario);
            assert_eq!(report.violations, [""; 0]);
            let file = &report.files[0];
            let mut omissions = file.manifest.omissions.iter();
            let lacks_opening = omissions.any(|gap| gap.cause == OmissionCause::OpeningMissing);
            assert_eq!(file.frames.len(), expected, "{delay}");
            assert!(!(has_disk && lacks_opening), "{delay}");
        }
    }
}

#[test]
fn datagrams_that_began_before_the_sensor_state_a_gap() {
    let mut hosts = hosts(UDP, BOOT_NS - 10 * SECOND);
    for turn in 0..10 {
        hosts.send_datagram(turn % 2, 50);
        hosts.now_ns += 3 * SECOND;
    }
    let scenario = alert_on(hosts.conversation, 4, 6);
    let mut file = exported(&scenario, 6, false, &[OmissionCause::OpeningMissing]);
    let judge = |file: &ExportedFile, outcome| Oracle::new(&scenario, 0, outcome).judge(Some(file), false);
    assert!(judge(&file, Some(trawl_control::ArchiveOutcome::Whole)).is_err());
    file.manifest.omissions.clear();
    assert!(judge(&file, None).is_err());
}

#[test]
fn oracle_finds_each_forgery_of_a_capture() {
    let mut scenario = alert_on(idle_connection().conversation, 0, 3);
    scenario.captures.push(Capture {
        kind: CaptureKind::Manual,
        asked_ns: BOOT_NS + 110 * SECOND,
        is_reserved: false,
        start_ns: BOOT_NS + 110 * SECOND,
        pre_trigger_ns: 20 * SECOND,
        duration_ns: SECOND,
        conversations: Some(vec![0]),
        has_noise: false,
        max_size: 1 << 20,
        snaplen: 0,
        drops_duplicates: false,
    });
    type Forgery = (fn(&mut ExportedFile), &'static str);
    let forgeries: [Forgery; 6] = [
        (|file| drop(file.frames.remove(3)), "missing outside"),
        (|file| file.frames[3].1[36] ^= 1, "not sent"),
        (|file| file.frames[3] = file.frames[2].clone(), "repeated"),
        (|file| file.frames.swap(2, 3), "out of order"),
        (
            |file| file.manifest.loss_balance.as_mut().unwrap().seen += 1,
            "does not add up",
        ),
        (
            |file| file.manifest.covered_from += std::time::Duration::from_secs(1),
            "a gap is stated",
        ),
    ];
    for (forge, finding) in forgeries {
        let mut report = crate::run::run(&scenario);
        assert_eq!(report.violations, [""; 0]);
        forge(&mut report.captures[0]);
        let judged = CaptureOracle::new(&scenario, &[], 0, false).judge(report.captures.first());
        assert!(judged.unwrap_err().contains(finding), "{finding}");
    }
}

#[test]
fn oracle_finds_a_missing_an_invented_and_an_unclosed_frame() {
    let mut hosts = idle_connection();
    hosts.close(0);
    let scenario = alert_on(hosts.conversation, 0, 3);
    let forgeries: [fn(&mut ExportedFile); 3] = [
        |file| drop(file.frames.remove(6)),
        |file| file.frames[6].1[36] ^= 1,
        |file| {
            file.frames.truncate(7);
            file.manifest.archive.as_mut().unwrap().until =
                file.manifest.covered_from + std::time::Duration::from_secs(1);
        },
    ];
    for forge in forgeries {
        let mut file = exported(&scenario, 10, true, &[]);
        forge(&mut file);
        assert!(Oracle::new(&scenario, 0, None).judge(Some(&file), false).is_err());
    }
}

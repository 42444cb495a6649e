mod odd_alerts;

use std::io::Write;

use serde_json::json;
use trawl_artifact::archive::ArchivePart;
use trawl_artifact::verdict::Finding::{self, *};
use trawl_config::pods::{FlowDetails, TriggerFlow};
use trawl_fixtures::capture::{FIRST_PACKET_NS, manifest};
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};
use trawl_pcapng::write::{self, FileHeader};

use trawl_artifact::omission::OmissionCause;

use super::*;
use crate::capture_file::measure;

const MS: u64 = 1_000_000;
/// The packet of the conversation that has the text.
const REQUEST: usize = 3;
/// The default port of no tunnel.
const OTHER_PORT: u16 = 10_800;

/// A capture with one frame a millisecond, and an alert about the conversation.
struct Case {
    frames: Vec<Vec<u8>>,
    snaplen: usize,
    lost: u64,
    filtered: u64,
    is_archived: bool,
    omissions: Vec<OmissionCause>,
    delay_ns: u64,
    queue: Option<u32>,
    spec: RecordingSpec,
    /// Since the first frame, if that has no delay.
    event_ns: u64,
}

impl Case {
    /// The alert is stamped after the last frame, and has no digest.
    fn new(nesting: &[Encapsulation]) -> Self {
        let Conversation { client, server } = Conversation::IP4;
        let identity = json!({"namespace": "n", "name": "x", "uid": "u"});
        let spec = json!({"job": identity, "tap": identity, "node": "n", "durationMs": 1000, "maxSizeBytes": 1 << 20,
            "snaplen": 0, "filter": "host 192.0.2.1", "filterTunnels": true});
        let mut spec: RecordingSpec = serde_json::from_value(spec).unwrap();
        spec.trigger_packet = Some(TriggerPacket {
            filter: "src host 192.0.2.1 and dst port 7000".into(),
            digest: None,
            details: FlowDetails {
                reverse_filter: Some("dst host 192.0.2.1 and src port 7000".into()),
                flow: Some(TriggerFlow {
                    addresses: [client.ip(), server.ip()],
                    protocol: 6,
                    ports: Some([client.port(), server.port()]),
                }),
                ..FlowDetails::default()
            },
        });
        Self {
            frames: Conversation::IP4.frames(nesting),
            snaplen: usize::MAX,
            lost: 0,
            filtered: 0,
            is_archived: false,
            omissions: Vec::new(),
            delay_ns: 0,
            queue: None,
            spec,
            event_ns: 50 * MS,
        }
    }

    fn alert(&mut self) -> &mut TriggerPacket {
        self.spec.trigger_packet.as_mut().unwrap()
    }

    /// The alert logs the request from its IP header on, as for a tunnel.
    fn with_digest(mut self) -> Self {
        self.alert().digest = Some(digest(&Conversation::IP4.frames(&[])[REQUEST][14..]));
        self
    }

    /// Changes the UDP destination port of the outermost tunnel.
    fn on_other_port(mut self) -> Self {
        for frame in &mut self.frames {
            frame[36..38].copy_from_slice(&OTHER_PORT.to_be_bytes());
        }
        self
    }

    /// The finding in the file, and the number and the comment of the marked packet.
    fn judge(&self) -> (Finding, Option<(usize, String)>) {
        let (verdict, mark) = self.verdict();
        (verdict.finding, mark)
    }

    fn verdict(&self) -> (Verdict, Option<(usize, String)>) {
        let comments = &[NOT_FOUND.into(), Verdict::placeholder().to_comment()];
        let mut bytes = write::header(&FileHeader {
            comments,
            ..FileHeader::default()
        });
        let kept = |frame: &[u8]| frame[..frame.len().min(self.snaplen)].to_vec();
        for (number, frame) in (0..).zip(&self.frames) {
            let (stamp_ns, data) = (FIRST_PACKET_NS + self.delay_ns + number * MS, kept(frame));
            write::packet_head(&mut bytes, stamp_ns, data.len(), frame.len() as u32, self.queue);
            bytes.extend(&data);
            write::packet_tail(&mut bytes, data.len(), self.queue);
        }
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&bytes).unwrap();
        let mut manifest = manifest("n", "x", "u", &bytes);
        let balance = manifest.loss_balance.as_mut().unwrap();
        (balance.lost_ring, balance.filtered) = (Some(self.lost), self.filtered);
        manifest.archive = self.is_archived.then_some(ArchivePart {
            until: manifest.ended_at,
            flow_ended: true,
            cut_bytes: 0,
            ..ArchivePart::default()
        });
        for cause in &self.omissions {
            let omission = json!({"cause": cause, "from": manifest.covered_from, "until": manifest.ended_at});
            manifest.omissions.push(serde_json::from_value(omission).unwrap());
        }
        judge(&file, &self.spec, FIRST_PACKET_NS + self.event_ns, &manifest).unwrap();

        let measured = measure(&mut file).unwrap().measured;
        assert_eq!(measured.size_bytes, bytes.len() as u64);
        let contents = measured.contents.unwrap();
        file.rewind().unwrap();
        let (mut packets, mut marks) = (PacketReader::open(file).unwrap(), Vec::new());
        for (number, frame) in self.frames.iter().enumerate() {
            let packet = packets.next_packet().unwrap().unwrap();
            assert_eq!(packet.data, kept(frame));
            marks.extend(packet.comment.map(|text| (number, text.trim_end().to_owned())));
        }
        assert_eq!(contents.comments.len() + marks.len(), 2, "{marks:?}");
        let verdict = Verdict::of_file(&contents.comments, contents.packets, None).unwrap();
        (verdict, marks.pop())
    }
}

fn marked(finding: Finding, number: usize, how: MatchedBy) -> (Finding, Option<(usize, String)>) {
    (finding, Some((number, how.to_comment())))
}

#[test]
fn finds_the_logged_packet_in_every_encapsulation() {
    let nested = [Encapsulation::Mpls, Encapsulation::Vxlan, Encapsulation::Gtp];
    for nesting in Encapsulation::ALL.chunks(1).chain([&nested[..]]) {
        let found = Case::new(nesting).with_digest().judge();
        assert_eq!(
            found,
            marked(TriggerPacketFound, REQUEST, MatchedBy::Digest),
            "{nesting:?}"
        );
    }
}

#[test]
fn finds_the_packet_that_a_feed_has_unwrapped() {
    let unwrapped = digest(&Case::new(&[]).frames[REQUEST]);
    for nesting in Encapsulation::ALL.chunks(1) {
        let mut case = Case::new(nesting);
        case.alert().digest = Some(unwrapped.clone());
        assert_eq!(
            case.judge(),
            marked(TriggerPacketFound, REQUEST, MatchedBy::Digest),
            "{nesting:?}"
        );
    }
}

#[test]
fn finds_a_logged_frame_whatever_addresses_the_alert_names() {
    for (queue, number) in [(None, 0), (Some(3), REQUEST)] {
        let mut case = Case::new(&[Encapsulation::Pppoe]);
        case.alert().digest = Some(digest(&case.frames[number]));
        (case.queue, case.alert().filter) = (queue, "host 10.9.9.9".into());
        assert_eq!(
            case.judge(),
            marked(TriggerPacketFound, number, MatchedBy::Digest)
        );
    }
}

#[test]
fn other_packets_of_the_flow_do_not_pass_for_the_logged_one() {
    let mut case = Case::new(&[]).with_digest();
    case.frames.remove(REQUEST);
    assert_eq!(case.judge(), (TriggerPacketMissing, None));
}

#[test]
fn packet_with_the_time_of_the_alert_needs_no_equal_bytes() {
    let mut case = Case::new(&[]);
    (case.alert().digest, case.event_ns) = (Some("other".into()), 3 * MS);
    assert_eq!(case.judge(), marked(TriggerPacketFound, REQUEST, MatchedBy::Time));
    case.lost = 1;
    assert_eq!(
        case.judge(),
        (PacketsLost, None),
        "it may be a neighbour of the lost one"
    );
}

#[test]
fn without_a_usable_digest_the_last_packet_before_the_event_counts() {
    let mut case = Case::new(&[Encapsulation::Gre]);
    case.event_ns = 9 * MS / 2;
    assert_eq!(case.judge(), marked(TriggerPacketFound, REQUEST, MatchedBy::Time));
    let mut case = case.with_digest();
    case.snaplen = 84;
    assert_eq!(case.judge(), marked(TriggerPacketFound, REQUEST, MatchedBy::Time));
}

#[test]
fn only_a_late_alert_is_matched_with_old_packets() {
    let mut case = Case::new(&[Encapsulation::Vxlan]);
    case.frames.truncate(5);
    case.event_ns = 604_000 * MS;
    assert_eq!(case.judge(), (TriggerPacketMissing, None));
    case.alert().details.is_late = true;
    case.alert().details.flow_start_ns = Some(FIRST_PACKET_NS);
    assert_eq!(case.judge(), marked(FlowFound, 4, MatchedBy::Time));
}

#[test]
fn missing_flow_is_blamed_on_the_filter_only_if_that_excludes_it() {
    let mut case = Case::new(&[]);
    let other = Conversation::IP6.frames(&[]);
    for frames in [other, Vec::new()] {
        case.frames = frames;
        for (filter, finding) in [("tcp port 7000", FlowNotOnTap), ("udp", FilterExcludesFlow)] {
            case.spec.filter = Some(filter.into());
            assert_eq!(case.judge(), (finding, None), "{filter}");
        }
    }
}

#[test]
fn file_that_cannot_be_searched_is_not_checked() {
    let mut case = Case::new(&[Encapsulation::Vxlan]);
    case.snaplen = 70;
    assert_eq!(case.judge(), (NotChecked, None));
    case.spec.trigger_packet = None;
    assert_eq!(case.judge(), (NotChecked, None));
}

#[test]
fn finds_the_flow_on_a_tunnel_port_that_the_alert_lacks() {
    for tunnel in [Encapsulation::Tzsp, Encapsulation::Vxlan, Encapsulation::Geneve] {
        let mut case = Case::new(&[tunnel]).on_other_port();
        case.event_ns = 9 * MS / 2;
        assert_eq!(
            case.judge(),
            marked(TriggerPacketFound, REQUEST, MatchedBy::Time),
            "{tunnel:?}"
        );
        assert_eq!(
            case.with_digest().judge(),
            marked(TriggerPacketFound, REQUEST, MatchedBy::Digest),
            "{tunnel:?}"
        );
    }
}

#[test]
fn alert_on_the_outer_flow_of_such_a_tunnel_finds_it() {
    let mut case = Case::new(&[Encapsulation::Vxlan]).on_other_port();
    (case.alert().filter, case.event_ns) = (format!("udp dst port {OTHER_PORT}"), 3 * MS);
    assert_eq!(case.judge(), marked(TriggerPacketFound, REQUEST, MatchedBy::Time));
}

#[test]
fn closing_packets_are_judged_alike_on_every_tunnel_port() {
    let finding = |mut case: Case, tunnel_port| {
        case.frames.drain(..=REQUEST + 1);
        let details = &mut case.alert().details;
        (details.severity, details.tunnel_port) = (Some(1), tunnel_port);
        details.flow_start_ns = Some(FIRST_PACKET_NS - 60_000 * MS);
        case.judge().0
    };
    let vxlan = || Case::new(&[Encapsulation::Vxlan]);
    assert_eq!(finding(vxlan(), None), HistoryTooShort);
    for named in [Some(OTHER_PORT), None] {
        assert_eq!(
            finding(vxlan().on_other_port(), named),
            HistoryTooShort,
            "{named:?}"
        );
    }
}

#[test]
fn fragments_count_only_together_with_their_first() {
    let mut case = Case::new(&[Encapsulation::Tzsp]);
    let [first, later] = fragments(&case.frames[REQUEST]);
    case.frames = vec![first.clone(), later];
    assert_eq!(case.judge().0, TriggerPacketFound);
    case.frames = vec![first];
    assert_eq!(case.judge().0, NotChecked);
    case.frames = fragments(&Conversation::IP4.frames(&[])[REQUEST])[1..].into();
    assert_eq!(case.judge().0.is_captured(), Some(false));
}

#[test]
fn shared_outer_tag_is_not_the_same_vlan() {
    let mut case = Case::new(&[]);
    for frame in &mut case.frames {
        frame.splice(12..12, [0x81, 0, 0, 100, 0x81, 0, 0, 20]);
    }
    for (vlans, is_captured) in [(vec![100, 20], true), (vec![20], true), (vec![100, 30], false)] {
        case.alert().details.vlans = vlans;
        assert_eq!(case.judge().0.is_captured(), Some(is_captured));
    }
}

#[test]
fn filter_on_length_or_flags_leaves_an_empty_trigger_unchecked() {
    for (filter, finding) in [
        ("host 192.0.2.1", TriggerPacketFound),
        ("less 100", NotChecked),
        ("less 1500", NotChecked),
        ("src host 192.0.2.1 or less 100", NotChecked),
        ("tcp[tcpflags] & (tcp-syn|tcp-fin) != 0", NotChecked),
    ] {
        let mut case = Case::new(&[]);
        case.frames.truncate(REQUEST);
        case.spec.filter = Some(filter.into());
        let details = &mut case.alert().details;
        (details.severity, details.flow_start_ns) = (Some(1), Some(FIRST_PACKET_NS));
        assert_eq!(case.judge().0, finding, "{filter}");
    }
}

#[test]
fn missing_handshake_is_named_when_the_alert_has_no_flow_start() {
    for (first, is_named) in [(0, false), (REQUEST, true)] {
        let mut case = Case::new(&[]).with_digest();
        case.frames.drain(..first);
        case.alert().details.severity = Some(1);
        let (verdict, _) = case.verdict();
        assert_eq!(
            (verdict.finding, verdict.message.contains("began before the file")),
            (TriggerPacketFound, is_named)
        );
    }
}

#[test]
fn equal_packet_long_after_the_event_is_not_its_trigger() {
    let mut case = Case::new(&[]).with_digest();
    case.delay_ns = 1000 * MS;
    assert_eq!(
        case.judge(),
        marked(TriggerPacketFound, REQUEST, MatchedBy::Digest)
    );
    case.delay_ns = 17_000 * MS;
    let (finding, mark) = case.judge();
    assert_eq!((finding.is_captured(), mark), (Some(false), None));
}

#[test]
fn archived_flow_that_begins_after_its_event_may_be_another() {
    for (delay_ns, is_doubted) in [(0, false), (6000 * MS, true)] {
        let mut case = Case::new(&[]).with_digest();
        case.frames.remove(REQUEST);
        (case.is_archived, case.delay_ns) = (true, delay_ns);
        assert_eq!(case.verdict().0.message.contains("later connection"), is_doubted);
    }
}

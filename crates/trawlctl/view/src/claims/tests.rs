use std::ops::Range;

use etherparse::PacketBuilder;
use trawl_artifact::archive::ArchivePart;
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, fragments};
use trawl_fixtures::{capture, stored};
use trawl_pcapng::write::{FileHeader, header, packet_head, packet_tail};

use super::FlowKind::{Connectionless, Tcp};
use super::OmissionCause::*;
use super::Unproved::*;
use super::*;
use crate::{LoadedManifest, SignatureCheck, View};

fn at(second: i64) -> Timestamp {
    Timestamp::constant(1_700_000_000 + second, 0)
}

/// Of a handshake (0 to 2), a request, an answer, and a close (5 to 7).
fn connection(numbers: impl IntoIterator<Item = usize>) -> Vec<Vec<u8>> {
    let all = Conversation::IP4.frames(&[]);
    numbers.into_iter().map(|number| all[number].clone()).collect()
}

fn datagram(port: u16, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let ip = PacketBuilder::ethernet2([2; 6], [4; 6]).ipv4([192, 0, 2, 1], [192, 0, 2, 2], 64);
    ip.udp(4000, port).write(&mut frame, payload).unwrap();
    frame
}

struct Export {
    file: Vec<u8>,
    manifest: Manifest,
}

impl Export {
    /// One frame a second, with the claim that the flow is whole and has ended.
    fn new(protocol: &str, frames: &[Vec<u8>]) -> Self {
        Self::with_snaplen(protocol, frames, usize::MAX)
    }

    fn with_snaplen(protocol: &str, frames: &[Vec<u8>], snaplen: usize) -> Self {
        let comments = &[format!(
            "trawl trigger flow {protocol} 192.0.2.1:1 -> 192.0.2.2:2"
        )];
        let mut file = header(&FileHeader {
            comments,
            ..FileHeader::default()
        });
        for (second, frame) in (0..).zip(frames) {
            let kept = frame.len().min(snaplen);
            packet_head(&mut file, nanoseconds(at(second)), kept, frame.len() as u32, None);
            file.extend(&frame[..kept]);
            packet_tail(&mut file, kept, None);
        }
        let mut manifest = capture::manifest("ns", "x", "uid", &file);
        (manifest.requested_from, manifest.covered_from, manifest.ended_at) = (at(-1), at(-1), at(900));
        manifest.archive = Some(ArchivePart {
            until: at(700),
            flow_ended: true,
            ..ArchivePart::default()
        });
        Self { file, manifest }.leaving_out(0, 0)
    }

    fn leaving_out(mut self, filtered: u64, duplicates: u64) -> Self {
        let balance = self.manifest.loss_balance.as_mut().unwrap();
        (balance.filtered, balance.duplicates) = (filtered, Some(duplicates));
        balance.matched = balance.written + duplicates;
        balance.seen = balance.matched + filtered;
        self
    }

    fn stating(mut self, cause: OmissionCause, seconds: Range<i64>) -> Self {
        self.manifest.omissions.push(Omission {
            cause,
            from: at(seconds.start),
            until: at(seconds.end),
            interface: None,
            packets: None,
        });
        self
    }

    fn without_end(mut self, unfollowed: Option<Unfollowed>) -> Self {
        let archive = self.manifest.archive.as_mut().unwrap();
        (archive.flow_ended, archive.unfollowed) = (false, unfollowed);
        self
    }

    fn view(&self) -> View {
        let claim = LoadedManifest {
            manifest: self.manifest.clone(),
            path: "m".into(),
            signature: SignatureCheck::NotSigned,
        };
        let view = View::read("f".into(), &self.file[..], Some(claim), |_| {}).unwrap();
        assert_eq!(view.problems(), [""; 0]);
        view
    }

    fn check(&self) -> Vec<Unproved> {
        self.view().unproved
    }
}

#[test]
fn whole_connection_has_no_warning_in_any_tunnel_or_snaplen() {
    for tunnel in Encapsulation::ALL {
        let frames = Conversation::IP4.frames(&[tunnel]);
        for snaplen in (64..160).chain([usize::MAX]) {
            assert_eq!(
                Export::with_snaplen("TCP", &frames, snaplen).check(),
                [],
                "{tunnel:?} {snaplen}"
            );
        }
        assert_eq!(Export::new("TCP", &frames[3..]).check(), [Opening], "{tunnel:?}");
    }
}

#[test]
fn second_half_of_a_connection_must_state_its_missing_opening() {
    let half = || Export::new("tcp", &connection(3..8));
    assert_eq!(half().check(), [Opening]);
    assert_eq!(half().stating(SequenceGap, 0..2).check(), [Opening]);
    assert_eq!(half().stating(LinkDown, 1..2).check(), [Opening]);
    assert_eq!(half().stating(NotArchived, -1..0).check(), []);
    let view = half().stating(OpeningMissing, -1_700_000_000..0).view();
    let text = view.text(1, true);
    assert_eq!(view.unproved, []);
    assert!(
        text.contains("does not show the start") && !text.contains("1970-"),
        "{text}"
    );
}

#[test]
fn first_half_of_a_connection_is_neither_ended_nor_idle() {
    let half = || Export::new("TCP", &connection(0..5));
    let view = half().view();
    assert!(view.warnings().contains(&End(Tcp).to_string()));
    assert!(!view.text(1, true).contains("had ended by then"));
    assert_eq!(half().without_end(Some(Unfollowed::Idle)).check(), [Idle]);
    assert_eq!(half().without_end(Some(Unfollowed::Unclosed)).check(), []);
    assert_eq!(half().without_end(None).check(), []);
    assert_eq!(half().stating(FlowLimit, 5..9).check(), []);
}

#[test]
fn reset_reveals_the_missing_request() {
    const FLAGS: usize = 47;
    let mut frames = connection([0, 1, 2, 4]);
    frames[3][FLAGS] = 0x14;
    // With offload, no checksum is right, and so the reset counts.
    frames
        .iter_mut()
        .for_each(|frame| frame[FLAGS + 3..FLAGS + 5].fill(0));
    assert!(matches!(
        Export::new("TCP", &frames).check()[..],
        [Holes { count: 1, .. }]
    ));
}

#[test]
fn hole_needs_a_stated_gap_a_loss_or_a_filter() {
    let frames = connection([0, 1, 2, 4, 5, 6, 7]);
    let holed = || Export::new("TCP", &frames);
    for unexplained in [
        holed(),
        holed().stating(LinkDown, 5..6),
        holed().leaving_out(0, 7),
        holed().stating(OnlyOtherFlowStarts, 2..3),
        holed().stating(OnlyLoggedPacket, 2..3),
        Export::with_snaplen("TCP", &frames, 54),
    ] {
        assert!(matches!(unexplained.check()[..], [Holes { count: 1, .. }]));
    }
    let mut lossy = holed();
    lossy.manifest.loss_balance.as_mut().unwrap().lost_ring = Some(1);
    let mut ordinary = holed();
    ordinary.manifest.archive = None;
    for explained in [
        lossy,
        ordinary,
        holed().leaving_out(1, 0),
        holed().stating(SequenceGap, 2..3),
        holed().stating(Unknown, 2..3),
    ] {
        assert_eq!(explained.check(), []);
    }
}

#[test]
fn duplicates_reused_ports_and_a_logged_packet_raise_no_warning() {
    for export in [
        Export::new("TCP", &connection((0..16).map(|number| number / 2))),
        Export::new("TCP", &connection(0..8)).leaving_out(0, 8),
        Export::new("TCP", &connection((0..8).chain(0..8))),
        Export::new("TCP", &connection([3]))
            .stating(OnlyLoggedPacket, -1..700)
            .without_end(None),
        Export::new("unknown", &connection([3])).without_end(None),
    ] {
        assert_eq!(export.check(), []);
    }
}

#[test]
fn alert_on_an_extension_header_can_have_a_closed_connection() {
    for name in ["IPv6-Frag", "ipv6-opts", "HOPOPT", "255"] {
        assert_eq!(Export::new(name, &connection(0..8)).check(), [], "{name}");
        assert_eq!(Export::new(name, &connection(0..5)).check(), [End(Tcp)], "{name}");
    }
}

#[test]
fn datagrams_and_tunnels_prove_no_end() {
    for (protocol, frames) in [
        ("UDP", vec![datagram(9000, b"beacon")]),
        ("UDP", Conversation::IP4.frames(&[Encapsulation::Vxlan])),
        (
            "GRE",
            Conversation::IP4.frames(&[Encapsulation::Pptp]).split_off(7),
        ),
    ] {
        let export = Export::new(protocol, &frames);
        assert_eq!(export.check(), [End(Connectionless)]);
        assert_eq!(export.without_end(Some(Unfollowed::Idle)).check(), []);
    }
}

#[test]
fn missing_fragment_is_a_hole() {
    let both = fragments(&datagram(9000, &[0; 1000]));
    let check = |frames| Export::with_snaplen("UDP", frames, 64).without_end(None).check();
    assert_eq!(check(&both[..]), []);
    assert!(matches!(check(&both[..1])[..], [Holes { count: 1, .. }]));
}

#[test]
fn unknown_tunnel_is_not_taken_for_a_missing_connection() {
    let wrap = |frame: Vec<u8>| datagram(9000, &[&[8, 0, 0, 0, 0, 0, 1, 0], &frame[..]].concat());
    let frames = Vec::from_iter(connection(0..8).into_iter().map(wrap));
    assert_eq!(Export::new("TCP", &frames).check(), [UnknownTunnel(9000)]);
}

#[test]
fn endless_file_is_not_kept_in_memory() {
    let [data, _] = fragments(&datagram(9000, &[0; 64]));
    let packet = trawl_pcapng::Packet {
        link_type: crate::link::ETHERNET,
        wire_length: data.len() as u32,
        data,
        time_ns: Some(1),
        comment: None,
    };
    let mut frames = FrameHeaders::default();
    (0..300_000).for_each(|_| frames.add(&packet));
    assert!(frames.iter().count() < 250_000);
    assert_eq!(
        check(&Export::new("TCP", &connection(0..8)).manifest, &[], &frames),
        [TooLarge]
    );
}

#[test]
fn released_export_warns_only_if_it_claims_an_end() {
    let name = "d7bf8c57/standalone/alert-e59a83f072d492eb5117378974746bbb.pcapng";
    let mut export = Export {
        file: std::fs::read(stored::path(name)).unwrap(),
        manifest: Manifest::from_json(stored::text(&format!("{name}.manifest.json")).as_bytes()).unwrap(),
    };
    assert_eq!(export.check(), []);
    export.manifest.archive.as_mut().unwrap().flow_ended = true;
    assert_eq!(export.check(), [End(Connectionless)]);
}

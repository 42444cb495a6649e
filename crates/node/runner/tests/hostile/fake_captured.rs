//! Speaks the protocol of captured on a real socket, and fails as a scenario demands.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::LazyLock;

use tokio::net::UnixListener;
use trawl_control::{
    ArchivePage, Capture, CaptureMode, Checksum, ChecksumAlgorithm, Connection, DaemonStatus,
    EffectiveFilter, Ended, ErrorCode, ErrorReply, LeftOut, LossBalance, Progress, Reply, Request,
    RequestBody, Started, StopReason,
};
use trawl_fixtures::encapsulations::Conversation;

/// What happens to a capture.
#[derive(Clone, Debug)]
pub enum Scenario {
    /// `packets` packets and a correct end.
    Succeeds { packets: u64 },
    /// `packets` packets and half of another, then the connection closes.
    Dies { packets: u64 },
    /// The connection closes before a byte was written.
    DiesEmpty,
    /// As `Dies`, but reports the reason.
    Breaks { packets: u64, message: &'static str },
    /// Refused with this code, before anything else.
    Refuses(ErrorCode),
    /// A whole file, but another checksum is reported.
    WrongChecksum,
    /// A whole file, but another packet count is reported.
    WrongCount,
    /// A whole file, but a loss balance that leaves a packet out.
    WrongBalance,
    /// Packets until the client half-closes.
    UntilCancelled,
    /// As `Succeeds`, with a pause before each message.
    Paced { packets: u64, pause_ms: u64 },
    /// The connection of the first capture closes before it starts; the second succeeds.
    RestartedOnce,
    /// The connection of the first status request closes without a reply.
    DropsStatusOnce,
    /// Refuses status requests.
    RefusesStatus,
    /// As `RefusesStatus`, but answers with a message that the client cannot parse.
    UnreadableStatus,
}

pub const FIRST_NS: u64 = 1_790_000_000_123_456_789;

/// Serves `scenario` until the test's runtime ends.
pub fn serve(socket: &Path, scenario: Scenario) {
    let listener = UnixListener::bind(socket).unwrap();
    tokio::spawn(async move {
        let mut captures = 0;
        let mut drops_status = matches!(scenario, Scenario::DropsStatusOnce);
        while let Ok((stream, _)) = listener.accept().await {
            let mut connection = Connection::new(stream);
            let request: Request = connection.receive().await.unwrap().unwrap();
            match request.body {
                RequestBody::Status if drops_status => drops_status = false,
                RequestBody::Status if matches!(scenario, Scenario::RefusesStatus) => {
                    let refusal = ErrorReply::new(ErrorCode::MalformedRequest, "unknown request");
                    connection.send(&Reply::Error(refusal)).await.unwrap();
                }
                RequestBody::Status if matches!(scenario, Scenario::UnreadableStatus) => {
                    connection.send(&request).await.unwrap();
                }
                RequestBody::Status => {
                    let status = DaemonStatus {
                        daemon_version: "fake-1".into(),
                        started_at_ns: 1,
                        attachments: vec![],
                        features: (),
                    };
                    connection.send(&Reply::Status(status)).await.unwrap();
                }
                RequestBody::Capture(capture) => {
                    captures += 1;
                    let file = File::from(connection.take_fds().remove(0).take());
                    play(&scenario, captures, capture, file, connection).await;
                }
                RequestBody::ListArchive(_) => {
                    let page = Reply::ArchivePage(ArchivePage::default());
                    connection.send(&page).await.unwrap();
                }
                other => panic!("the runner does not ask for {other:?}"),
            }
        }
    });
}

async fn play(
    scenario: &Scenario,
    captures: u32,
    request: Capture,
    mut file: File,
    mut connection: Connection,
) {
    if let Scenario::Refuses(code) = scenario {
        let refusal = ErrorReply {
            code: *code,
            field: None,
            message: "refused by the scenario".into(),
        };
        connection.send(&Reply::Error(refusal)).await.unwrap();
        return;
    }
    if matches!(scenario, Scenario::RestartedOnce) && captures == 1 {
        file.write_all(b"left behind").unwrap();
        return;
    }
    assert_eq!(
        (request.checksum, request.drop_duplicates),
        (ChecksumAlgorithm::Crc32, true)
    );
    assert!(
        request.comments.iter().any(|c| c.contains("job-uid")),
        "{:?}",
        request.comments
    );
    let pace = match scenario {
        Scenario::Paced { pause_ms, .. } => std::time::Duration::from_millis(*pause_ms),
        _ => std::time::Duration::ZERO,
    };
    tokio::time::sleep(pace).await;
    if connection.send(&Reply::FilterAccepted).await.is_err() {
        return;
    }
    tokio::time::sleep(pace).await;
    let started = Started {
        never_record: vec![],
        unauthenticated: false,
        interface: "mirror0".into(),
        mode: Some(CaptureMode::Copy),
        started_at_ns: FIRST_NS,
        requested_from_ns: FIRST_NS,
        covered_from_ns: FIRST_NS,
        omissions: Vec::new(),
        filter: request.filter.map(|normalized| EffectiveFilter {
            normalized,
            vlan_tags: 2,
            later_fragments: true,
            ip6_extension_headers: false,
            erspan: true,
            tunnels: request.filter_tunnels,
            left_out: vec![LeftOut {
                layer: "ip6ExtensionHeaders".into(),
                reason: "not supported by the fake".into(),
            }],
        }),
    };
    if connection.send(&Reply::Started(started)).await.is_err() {
        return;
    }
    let packets = match scenario {
        Scenario::Succeeds { packets }
        | Scenario::Dies { packets }
        | Scenario::Breaks { packets, .. }
        | Scenario::Paced { packets, .. } => *packets,
        _ => 7,
    };
    if matches!(scenario, Scenario::DiesEmpty) {
        return;
    }
    let bytes = pcapng(packets);
    file.write_all(&bytes).unwrap();
    let progress = Reply::Progress(Progress {
        packets,
        bytes: bytes.len() as u64,
        elapsed_ms: 1,
        notes: Default::default(),
    });
    if connection.send(&progress).await.is_err() {
        return;
    }
    tokio::time::sleep(pace).await;
    let mut ended = ended(packets, &bytes, request.checksum, request.drop_duplicates);
    match scenario {
        Scenario::Dies { .. } => return file.write_all(&packet(9)[..37]).unwrap(),
        Scenario::Breaks { message, .. } => {
            file.write_all(&packet(9)[..11]).unwrap();
            (ended.stop_reason, ended.message) = (StopReason::Error, Some((*message).into()));
        }
        Scenario::WrongChecksum => ended.checksum = Checksum::of(b"other", request.checksum),
        Scenario::WrongCount => ended.packets += 1,
        Scenario::WrongBalance => ended.balance.seen += 1,
        Scenario::UntilCancelled => {
            // The client's half-close is the end of its messages.
            assert!(connection.receive::<Request>().await.unwrap().is_none());
            ended.stop_reason = StopReason::Cancelled;
        }
        _ => {}
    }
    if connection.send(&Reply::Ended(ended)).await.is_err() {
        return;
    }
    // The peer closes first.
    let _ = connection.receive::<Request>().await;
}

fn ended(packets: u64, bytes: &[u8], algorithm: ChecksumAlgorithm, drop_duplicates: bool) -> Ended {
    let duplicates = u64::from(drop_duplicates);
    Ended {
        stop_reason: StopReason::Duration,
        started_at_ns: FIRST_NS,
        ended_at_ns: FIRST_NS + 2_000_000_000,
        packets,
        bytes: bytes.len() as u64,
        checksum: Checksum::of(bytes, algorithm),
        first_packet_ns: (packets > 0).then_some(FIRST_NS),
        last_packet_ns: packets.checked_sub(1).map(|n| FIRST_NS + n),
        truncated_packets: 0,
        balance: LossBalance {
            seen: packets + 2,
            matched: packets + duplicates,
            filtered: 2 - duplicates,
            written: packets,
            duplicates: drop_duplicates.then_some(duplicates),
            ..LossBalance::default()
        },
        disk: None,
        clock_source: "kernel-realtime".into(),
        message: None,
        notes: Default::default(),
    }
}

/// A section, one Ethernet interface with nanosecond stamps, and `packets` packets of 64 bytes, IPv4 and IPv6 in turn.
pub fn pcapng(packets: u64) -> Vec<u8> {
    let mut out = Vec::new();
    out.extend(block(
        0x0A0D_0D0A,
        &[
            &0x1A2B_3C4Du32.to_le_bytes()[..],
            &[1, 0, 0, 0],
            &[0xFF; 8],
            &[0; 4],
        ]
        .concat(),
    ));
    out.extend(block(
        1,
        &[1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0],
    ));
    for n in 0..packets {
        out.extend(packet(n));
    }
    out
}

fn packet(n: u64) -> Vec<u8> {
    static FRAMES: LazyLock<[Vec<u8>; 2]> =
        LazyLock::new(|| [Conversation::IP4, Conversation::IP6].map(|ends| ends.frames(&[]).remove(0)));
    let stamp = FIRST_NS + n;
    let words = [0, (stamp >> 32) as u32, stamp as u32, 64, 64];
    let mut body: Vec<u8> = words.iter().flat_map(|w| w.to_le_bytes()).collect();
    let mut frame = FRAMES[n as usize % 2].clone();
    frame.resize(64, n as u8);
    body.extend(frame);
    block(6, &body)
}

fn block(kind: u32, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32 + 12).to_le_bytes();
    [&kind.to_le_bytes()[..], &length, body, &length].concat()
}

//! The faults of a link and its mirror, from real frames to the problems of the model.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use jiff::Timestamp;
use trawl_control::{Attach, Capture, Client};
use trawl_coverage::{DEFAULT_MAX_SILENCE, Kind, LinkMonitor};
use trawl_traffic::conversation::{Connection, Side, ethernet};

use crate::duplicates::erspan;
use crate::support::*;

/// Calls `send` again and again, until the link has exactly these problems.
async fn expect(client: &Client, monitor: &mut LinkMonitor, kinds: &[Kind], mut send: impl FnMut()) {
    let observe = async || {
        send();
        let status = status_of(client, "t").await;
        (monitor.observe(Ok(&status), Timestamp::now()), status.mirror)
    };
    let condition = format!("the problems are {kinds:?}");
    let wait = Wait::new(&condition).every(Duration::from_millis(50));
    wait.until(observe, |(problems, _)| {
        problems.iter().map(|problem| &problem.kind).eq(kinds)
    })
    .await
    .unwrap();
}

/// What a mirror with this fault sends of a connection.
fn mirrored(number: u32, fault: Option<Kind>) -> Vec<(Side, Vec<u8>)> {
    let mut connection = Connection::new(number);
    let mut packets = connection.open().to_vec();
    packets.extend([
        connection.send(Side::Client, b"request"),
        connection.send(Side::Server, &[7; 400]),
    ]);
    packets.extend(connection.close());
    let mut frames = Vec::from_iter(packets.iter().map(|(side, packet)| (*side, ethernet(packet))));
    match fault {
        Some(Kind::OneDirection) => frames.retain(|(side, _)| *side == Side::Client),
        Some(Kind::FramesCut) => frames.iter_mut().for_each(|(_, frame)| frame.truncate(128)),
        Some(Kind::FramesDoubled) => frames = frames.into_iter().flat_map(|one| [one.clone(), one]).collect(),
        _ => {}
    }
    frames
}

/// Each direction has its own NIC, and only one has a VLAN tag. Sound traffic soon outweighs the faulty one.
async fn appears_and_disappears(fault: Kind, is_remote: bool) {
    let host = TestHost::with_queues(2, 1500);
    host.add_link_with_queues(("near1", "far1"), 1, 1500);
    let (_daemon, client) = (host.daemon(), host.client());
    let source = if is_remote { node(NEAR) } else { mirror(NEAR) };
    let request = Attach {
        additional_interfaces: vec!["near1".into()],
        ..Attach::new(tap("t"), source)
    };
    let _attachment = client.attach(request).await.unwrap();
    let senders = [FAR, "far1"].map(|far| host.sender(far));
    let (mut numbers, mut sequence) = (0.., 0);
    let mut send = |connections, fault| {
        for (side, frame) in numbers
            .by_ref()
            .take(connections)
            .flat_map(|number| mirrored(number, fault))
        {
            sequence += 1;
            let frame = if side == Side::Server {
                tagged(&frame, 7)
            } else {
                frame
            };
            senders[side as usize]
                .send(&if is_remote {
                    erspan(sequence, &frame)
                } else {
                    frame
                })
                .unwrap();
        }
    };
    let mut monitor = LinkMonitor::new(DEFAULT_MAX_SILENCE);
    send(12, Some(fault));
    expect(&client, &mut monitor, &[fault], || {}).await;
    expect(&client, &mut monitor, &[], || send(20, None)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_fault_of_a_mirror_appears_and_disappears() {
    let both = async |fault| {
        tokio::join!(
            appears_and_disappears(fault, false),
            appears_and_disappears(fault, true)
        )
    };
    tokio::join!(
        both(Kind::OneDirection),
        both(Kind::FramesCut),
        both(Kind::FramesDoubled)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_session_shows_despite_flooded_and_own_frames() {
    let host = TestHost::with_queues(2, 1500);
    host.ip(&["link", "set", NEAR, "address", "02:02:02:02:02:02"]);
    let (_daemon, client, far) = (host.daemon(), host.client(), host.sender(FAR));
    let _attachment = attach(&client, node(NEAR)).await;
    let send = |[to, from]: [u8; 2]| {
        far.send(&[&[to; 6], &[from; 6], &frame(0, 53, 60)[12..]].concat())
            .unwrap();
    };
    let mut monitor = LinkMonitor::new(Duration::from_secs(2));
    let mut unicasts = [[4, 6], [2, 8], [8, 2]]
        .into_iter()
        .flat_map(|pair| [None, None, None, Some(pair)])
        .cycle();
    let mut noise = || {
        [[0xff, 4], [0x33, 4]]
            .into_iter()
            .chain(unicasts.next().flatten())
            .for_each(send);
    };
    expect(&client, &mut monitor, &[Kind::BroadcastsOnly], &mut noise).await;
    expect(&client, &mut monitor, &[], || {
        noise();
        send([6, 4]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offloaded_connections_of_a_node_are_sound() {
    let (host, peer) = (
        TestHost::new(),
        trawl_traffic::test_support::NetworkNamespace::new(),
    );
    host.ip(&["link", "set", FAR, "netns", peer.name()]);
    for (namespace, name, last) in [(&host.namespace, NEAR, 1), (&peer, FAR, 2)] {
        namespace.shell(&format!("ip addr add 192.0.2.{last}/24 dev {name}; ip link set {name} up; ethtool -K {name} tx on sg on tso on gro on"));
    }
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach(&client, node(NEAR)).await;
    let listener = peer
        .spawn(|| TcpListener::bind("192.0.2.2:80"))
        .join()
        .unwrap()
        .unwrap();
    let transfers = host.namespace.spawn(move || {
        for _ in 0..10 {
            let (near, far) = (
                TcpStream::connect("192.0.2.2:80").unwrap(),
                listener.accept().unwrap().0,
            );
            for (mut from, mut to) in [(&near, &far), (&far, &near)] {
                from.write_all(&[7; 12_000]).unwrap();
                to.read_exact(&mut [0; 12_000]).unwrap();
            }
        }
    });
    transfers.join().unwrap();
    let status = wait_for(&client, "all are counted", |status| {
        status.mirror.unwrap().connections == 10
    })
    .await;
    assert!(status.mirror.unwrap().longest_whole_bytes > Some(2000));
    assert_eq!(
        LinkMonitor::new(DEFAULT_MAX_SILENCE).observe(Ok(&status), Timestamp::now()),
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn past_is_captured_while_the_link_is_down() {
    let case = async |source: trawl_control::Source, backend, end| {
        let host = TestHost::new();
        let (_daemon, client) = (host.daemon_with(&["--backend", backend]), host.client());
        let first = attach(&client, source.clone()).await;
        host.send_flows(100);
        wait_for_frames(&client, 100).await;
        host.ip(&["link", "set", end, "down"]);
        let mut monitor = LinkMonitor::new(DEFAULT_MAX_SILENCE);
        expect(&client, &mut monitor, &[Kind::LinkDown], || {}).await;
        let capture_past = async |file| {
            let past = Capture {
                pre_trigger_ms: 60_000,
                ..capture("t", "udp", 1000)
            };
            let (ended, packets) = start(&client, past, host.path(file)).await.unwrap().ended().await;
            assert!(
                packets.iter().map(number_of).eq(0..100),
                "{backend} {end}: {ended:?}"
            );
            assert_ne!(ended.stop_reason, trawl_control::StopReason::Error);
            assert!(!ended.notes.omissions.is_empty(), "the outage is noted");
        };
        drop(first);
        capture_past("without a client").await;
        let _second = attach(&client, source).await;
        capture_past("attached again").await;
        host.ip(&["link", "set", end, "up"]);
        expect(&client, &mut monitor, &[], || {}).await;
    };
    let all = async |end| {
        tokio::join!(
            case(mirror(NEAR), "af-xdp", end),
            case(mirror(NEAR), "af-packet", end),
            case(node(NEAR), "af-packet", end)
        )
    };
    tokio::join!(all(FAR), all(NEAR));
}

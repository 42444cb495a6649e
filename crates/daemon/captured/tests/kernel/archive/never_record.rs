//! Traffic that a tap must never record, with every store on.

use trawl_control::Attach;
use trawl_traffic::conversation::Side::Client;
use trawl_traffic::conversation::{ethernet, fragments, in_gre, in_vxlan};

use super::flows_on_disk::has_on_disk;
use super::*;

const FILTER: &str = "udp port 445";
const SECRET: &[u8] = b"never on the disk";
const PUBLIC: &[u8] = b"may be recorded";

fn request(filter: Option<&str>) -> Attach {
    Attach {
        flows_on_disk: Some(true),
        never_record: filter.map(String::from),
        ..Attach::new(tap("t"), mirror(NEAR))
    }
}

async fn start_with_all_stores<'a>(host: &'a TestHost, filter: &str) -> Sensor<'a> {
    let history = format!("--disk-history-dir={}", host.path("history").display());
    let mut command = host.daemon_command(&["--flow-history-disk=64Mi", "--disk-history=64Mi", &history]);
    command.arg("--archive-dir").arg(host.path("archive"));
    let sensor = Sensor {
        host,
        daemon: host.start_daemon(command),
        _attachment: host.client().attach(request(Some(filter))).await.unwrap(),
        far: host.sender(FAR),
    };
    sensor.record_on_disk().await
}

/// A datagram that is full of the marker: plain, tagged, in two tunnels, and in a tunnel's fragments in both orders.
fn carriers(port: u16, marker: &[u8]) -> Vec<Vec<u8>> {
    let mut plain = frame(0, port, 600);
    plain[46..]
        .iter_mut()
        .zip(marker.iter().cycle())
        .for_each(|(byte, own)| *byte = *own);
    let packet = &plain[14..];
    let [vxlan, gre] = [in_vxlan(Client, packet), in_gre(Client, packet)];
    let overtaken = fragments(&gre, 400)
        .into_iter()
        .rev()
        .filter(|_| marker == SECRET);
    let tunneled = fragments(&vxlan, 400)
        .into_iter()
        .chain(overtaken)
        .chain([vxlan, gre]);
    let mut frames = Vec::from_iter(tunneled.map(|packet| ethernet(&packet)));
    frames.extend([tagged(&plain, 20), plain]);
    frames
}

#[tokio::test(flavor = "multi_thread")]
async fn excluded_frames_reach_the_analyzer_in_order_and_no_file() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    let sensor = start_with_all_stores(&host, FILTER).await;
    let client = host.client();
    let _fed = client
        .feed(feed("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    let tcpdump = analyzer.tcpdump("mon0", &analyzer.path("fed"));
    let running = start(&client, capture("t", "", 1500), host.path("all.pcapng"))
        .await
        .unwrap();
    let (secret, public) = (carriers(445, SECRET), carriers(80, PUBLIC));
    let sent = [&secret[..], &public, &secret].concat();
    sent.iter().for_each(|frame| sensor.far.send(frame).unwrap());
    assert_eq!(tcpdump.finish(sent.len()), sent);
    wait_for_frames(&client, sent.len() as u64).await;
    let (ended, packets) = running.ended().await;
    assert_eq!(
        Vec::from_iter(packets.into_iter().map(|packet| packet.bytes)),
        public
    );
    assert_eq!(ended.notes.never_record[0].filter, FILTER);

    let mut event = sensor.incident(445);
    (event.hints.logged_frame, event.context.each_host) = (secret[secret.len() - 1].clone(), true);
    assert_eq!(sensor.archive(event).await, ArchiveOutcome::Missing);
    host.ip(&["link", "set", NEAR, "mtu", "2000"]);
    wait_for(&client, "a reopening", |status| {
        status.queues[0].rebinds == 1 && !status.closed
    })
    .await;
    secret.iter().for_each(|frame| sensor.far.send(frame).unwrap());
    wait_for_frames(&client, (sent.len() + 10 + secret.len()) as u64).await;
    sensor.stop().await;
    for store in ["history", "archive/flows"] {
        assert!(has_on_disk(&host, &host.path(store), PUBLIC), "{store}");
    }
    assert!(!has_on_disk(&host, host.dir.path(), SECRET));
}

#[tokio::test(flavor = "multi_thread")]
async fn file_from_the_past_names_a_filter_that_was_removed_since() {
    let host = TestHost::new();
    let sensor = start_with_all_stores(&host, FILTER).await;
    sensor.incident(445);
    sensor.archive(sensor.incident(80)).await;
    sensor.stop().await;

    let sensor = start_with_all_stores(&host, "").await;
    assert_eq!(
        export(&host, 80).await.unwrap().0.notes.never_record[0].filter,
        FILTER
    );
    sensor.incident(445);
    let past = trawl_control::Capture {
        pre_trigger_ms: 60_000,
        ..capture("t", FILTER, 500)
    };
    let mut running = start(&host.client(), past, host.path("past.pcapng"))
        .await
        .unwrap();
    let ended = running.summary().await;
    assert_eq!(
        (ended.packets, &*ended.notes.never_record[0].filter),
        (10, FILTER)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn filter_changes_without_a_gap_but_not_under_a_client_that_relies_on_it() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let attach = async |filter| {
        let request = Attach {
            flows_on_disk: None,
            ..request(filter)
        };
        client.attach(request).await
    };
    assert_eq!(refusal(attach(Some("port")).await).field.unwrap(), "neverRecord");
    let first = attach(Some("")).await.unwrap();
    let second = attach(Some(FILTER)).await.unwrap();
    assert_eq!(refusal(attach(Some("")).await).code, ErrorCode::InterfaceConflict);
    assert_eq!(
        attach(None).await.unwrap().status().never_record.as_deref(),
        Some(FILTER)
    );
    let attached_ns = first.status().attached_at_ns;
    drop((first, second));
    let lift = async || attach(Some("")).await.ok().map(|own| own.status().clone());
    let status = Wait::new("no client")
        .until(lift, Option::is_some)
        .await
        .unwrap()
        .unwrap();
    assert_eq!((status.never_record, status.attached_at_ns), (None, attached_ns));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_on_the_same_interface_follows_the_filter_of_a_tap() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let attach = async |name, filter: Option<&str>| {
        let request = Attach {
            never_record: filter.map(String::from),
            ..Attach::new(tap(name), node(NEAR))
        };
        client.attach(request).await.unwrap()
    };
    let _attached = [
        attach("earlier", None).await,
        attach("t", Some(FILTER)).await,
        attach("later", None).await,
        attach("other", Some("")).await,
    ];
    for (name, filter) in [
        ("earlier", Some(FILTER)),
        ("later", Some(FILTER)),
        ("other", None),
    ] {
        assert_eq!(
            status_of(&client, name).await.never_record.as_deref(),
            filter,
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undecoded_frames_and_replies_of_an_ambiguous_filter_are_counted_and_not_stored() {
    let host = TestHost::new();
    let sensor = start_with_all_stores(&host, "udp src port 445").await;
    let client = host.client();
    let before = status_of(&client, "t").await.exclusion.unwrap();
    let [secret, other, public] = [(445, SECRET), (80, SECRET), (80, PUBLIC)]
        .map(|(port, marker)| carriers(port, marker).pop().unwrap());
    let with_unknown_tag = [&other[..12], &[0x88, 0xb5, 1, 1, 0, 1, 0, 7], &other[12..]].concat();
    for frame in [secret, with_unknown_tag, public] {
        sensor.far.send(&frame).unwrap();
    }
    let tested = |status: &trawl_control::AttachmentStatus| status.exclusion.as_ref().unwrap().tested_packets;
    let status = wait_for(&client, "three frames", |status| {
        tested(status) == before.tested_packets + 3
    })
    .await;
    let counts = status.exclusion.unwrap();
    assert_eq!((counts.excluded_packets, counts.undecoded_packets), (2, 1));
    assert!(counts.problem.unwrap().contains("two directions"));
    assert_eq!(status.never_record.unwrap(), FILTER);
    sensor.stop().await;
    assert!(
        has_on_disk(&host, &host.path("history"), PUBLIC) && !has_on_disk(&host, host.dir.path(), SECRET)
    );
}

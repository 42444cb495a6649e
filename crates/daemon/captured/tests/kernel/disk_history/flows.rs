//! The flow table under real TLS and under a flood, as the disk, a feed and a capture see it.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use trawl_control::FeedSelection;
use trawl_feed::{Geometry, OpenFeed};
use trawl_fixtures::process::KillOnDrop;
use trawl_traffic::conversation::{Connection, ethernet};

use super::*;

const BODY_BYTES: usize = 1 << 20;

async fn cutting_feed(client: &Client) -> OpenFeed {
    let selection = FeedSelection {
        cut_encrypted: true,
        ..FeedSelection::default()
    };
    let request = trawl_control::Feed {
        selection,
        ..feed("rings")
    };
    OpenFeed::request(client, request, Geometry::new(1, 8 << 20).unwrap())
        .await
        .unwrap()
}

/// Downloads a body from OpenSSL on port 80, with TLS 1.2 and 1.3.
fn download_with_tls(host: &TestHost) {
    let in_directory = |script: &str| format!("cd {} && exec {script}", host.dir.path().display());
    std::fs::write(host.path("body"), vec![0; BODY_BYTES]).unwrap();
    host.shell(&in_directory(
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout key -out cert",
    ));
    let serve = in_directory("openssl s_server -quiet -WWW -accept 127.0.0.1:80 -key key -cert cert");
    let _server = KillOnDrop::spawn(host.command("sh").args(["-c", &serve]));
    for version in ["1.2", "1.3"] {
        let options = "-sk --noproxy '*' --retry 20 --retry-delay 1 --retry-connrefused";
        let body = host.shell(&format!(
            "curl {options} --tls-max {version} https://127.0.0.1:80/body"
        ));
        assert_eq!(body.len(), BODY_BYTES);
    }
}

/// Sends a binary body without TLS on port 443.
fn download_in_the_clear() {
    let listener = TcpListener::bind("127.0.0.1:443").unwrap();
    let mut client = TcpStream::connect("127.0.0.1:443").unwrap();
    std::thread::spawn(move || listener.accept().unwrap().0.write_all(&vec![0x9c; BODY_BYTES]));
    assert_eq!(client.read_to_end(&mut Vec::new()).unwrap(), BODY_BYTES);
}

#[tokio::test(flavor = "multi_thread")]
async fn real_tls_is_cut_by_content_and_counted_apart() {
    let host = TestHost::new();
    host.shell("ip link set lo up mtu 1500 && ethtool -K lo tso off gso off");
    let (directory, client) = (host.path("history"), host.client());
    let _daemon = daemon(&host, &directory, &["--disk-history-cut-encrypted"]);
    let _attachment = attach(&client, node("lo")).await;
    let _feed = cutting_feed(&client).await;
    wait_until_written(&client, realtime_ns()).await;
    let live = start_live(&host).await;
    download_with_tls(&host);
    host.namespace.spawn(download_in_the_clear).join().unwrap();
    let disk = wait_until_written(&client, realtime_ns()).await;

    let all = finish_live(live).await;
    let on_port = |port: u16| {
        let has_port = |packet: &&Packet| {
            packet.bytes[34..38]
                .chunks(2)
                .any(|found| found == port.to_be_bytes())
        };
        let stored = disk_part(
            &host,
            &directory,
            &["--from=-1m", &format!("--filter=port {port}")],
        );
        (all.iter().filter(has_port).count() as u64, stored.packets)
    };
    let ((plain, plain_stored), (tls, tls_stored)) = (on_port(443), on_port(80));
    assert!(plain > 700 && plain_stored == plain, "{plain_stored} of {plain}");
    assert!(
        tls > 1400 && (20..150).contains(&tls_stored),
        "{tls_stored} of {tls}"
    );
    assert_eq!(
        (disk.encrypted, disk.cut_off, disk.lost),
        (Some(tls - tls_stored), 0, 0)
    );
    let feed = status_of(&client, "t").await.feeds.remove(0);
    assert_eq!((feed.encrypted, feed.dropped), (disk.encrypted, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn flood_of_flows_costs_no_captured_packet_and_shortens_the_reported_past() {
    const BURST: u32 = 2000;
    const BURSTS: u32 = 50;
    let host = TestHost::with_queues(2, 1500);
    let _daemon = daemon(
        &host,
        &host.path("history"),
        &["--history=8Mi", "--flow-history=2Mi"],
    );
    let (client, far) = (host.client(), host.sender(FAR));
    let _attachment = attach(&client, mirror(NEAR)).await;
    let _feed = cutting_feed(&client).await;
    let live = start(&client, capture("t", "udp port 99", 600_000), new_file(&host))
        .await
        .unwrap();
    let began_ns = realtime_ns();
    for burst in 0..BURSTS {
        for number in burst * BURST..(burst + 1) * BURST {
            far.send(&ethernet(&Connection::new(number).open()[0].1)).unwrap();
        }
        far.send(&frame(burst, 99, 100)).unwrap();
        wait_for_frames(&client, ((burst + 1) * (BURST + 1)).into()).await;
    }
    assert!(finish_live(live).await.iter().map(number_of).eq(0..BURSTS));
    let flows = status_of(&client, "t").await.history.unwrap().flows.unwrap();
    assert!(
        flows.from_ns > began_ns && flows.used_bytes <= 2 << 20,
        "{flows:?}"
    );
}

//! The filter and the cut-off of a feed.

use trawl_control::FeedSelection;
use trawl_feed::{Geometry, OpenFeed};
use trawl_traffic::conversation::{Connection, Side, ethernet, fragments};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn what_is_left_out_is_counted_apart_and_still_captured() {
    let (host, analyzer) = (TestHost::new(), TestHost::new());
    let (_daemon, client) = (host.daemon(), host.client());
    let _attachment = attach(&client, mirror(NEAR)).await;
    let request = |name| trawl_control::Feed {
        selection: FeedSelection {
            filter: Some("not port 2049".into()),
            cut_off_bytes: Some(4000),
            cut_encrypted: false,
        },
        ..feed(name)
    };
    let geometry = Geometry::new(2, 1 << 20).unwrap();
    let _rings = OpenFeed::request(&client, request("rings"), geometry)
        .await
        .unwrap();
    let _veth = client
        .feed(request("mon0"), analyzer.namespace.open())
        .await
        .unwrap();
    let ring_bytes = status_of(&client, "t").await.history.unwrap().feed_ring_bytes;
    assert_eq!(
        ring_bytes,
        Some((geometry.data_bytes() + geometry.cursor_bytes()) as u64)
    );
    let running = start(&client, capture("t", "ip", 60_000), host.path("f"))
        .await
        .unwrap();

    let mut connection = Connection::new(0);
    let mut packets = connection.open().to_vec();
    packets.extend((0..20).map(|_| connection.send(Side::Server, &[0; 1000])));
    packets.extend(connection.close());
    let mut frames: Vec<_> = packets.iter().map(|(_, packet)| ethernet(packet)).collect();
    frames.extend((0..7).map(|number| frame(number, 2049, 100)));
    // The filter must not hide later fragments, which have no port.
    frames.extend(
        fragments(&frame(0, 53, 1000)[14..], 400)
            .iter()
            .map(|packet| ethernet(packet)),
    );
    let far = host.sender(FAR);
    frames.iter().for_each(|frame| far.send(frame).unwrap());

    let counts = |feed: &FeedStatus| (feed.packets, feed.dropped, feed.filtered, feed.cut_off);
    wait_for(&client, "both feeds have counted", |status| {
        status
            .feeds
            .iter()
            .map(counts)
            .eq([(3 + 4 + 3 + 3, 0, Some(7), Some(16)); 2])
    })
    .await;
    running.cancel.cancel().unwrap();
    assert_eq!(running.ended().await.1.len(), frames.len());
}

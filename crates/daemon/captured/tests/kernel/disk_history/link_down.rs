//! The past of a link that is down.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn new_attachment_of_a_dead_link_has_the_past_on_disk() {
    let case = async |source: trawl_control::Source, end| {
        let host = TestHost::new();
        let (first, client) = (daemon(&host, &host.path("ring"), &[]), host.client());
        let _attachment = attach(&client, source.clone()).await;
        wait_until_written(&client, realtime_ns()).await;
        host.send_flows(100);
        wait_until_written(&client, realtime_ns()).await;
        host.ip(&["link", "set", end, "down"]);
        drop(first);
        let _second = daemon(&host, &host.path("ring"), &[]);
        let _attachment = attach(&client, source).await;
        let (ended, packets) = run_capture(&host, from_the_start("udp", 1000)).await;
        assert!(packets.iter().map(number_of).eq(0..100), "{end}: {ended:?}");
    };
    tokio::join!(
        case(mirror(NEAR), FAR),
        case(node(NEAR), FAR),
        case(mirror(NEAR), NEAR),
        case(node(NEAR), NEAR)
    );
}

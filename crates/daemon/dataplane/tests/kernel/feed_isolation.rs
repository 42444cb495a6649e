//! A feed carries frames to packet sockets, and to no network stack.

use trawl_dataplane::feed::{FeedOutput, Veth};

use crate::feed::{Analyzer, MON, all, batch, mon, tap};
use crate::support::{datagram, enter_network, receive};

/// Prints the number of packets that IPv4 has received.
const IP_PACKETS: &str = "awk '/^Ip: [0-9]/ { print $4 }' /proc/net/snmp";

#[test]
fn frames_of_an_analyzer_do_not_reach_the_node() {
    let (node, analyzer) = (enter_network(), Analyzer::new());
    let _veth = Veth::create(&mon(), analyzer.netns(), tap(1500)).unwrap();
    analyzer.shell(&format!(
        "ip addr add 192.0.2.1/24 dev {MON} && ip link set {MON} arp on"
    ));
    analyzer.inside(|| {
        let socket = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
        socket.set_broadcast(true).unwrap();
        socket.send_to(b"escape", "192.0.2.255:9").unwrap();
    });
    assert_ne!(
        analyzer
            .shell(&format!("cat /sys/class/net/{MON}/statistics/tx_packets"))
            .trim(),
        "0"
    );
    assert_eq!(node.shell(IP_PACKETS).trim(), "0");
}

#[test]
fn mirrored_broadcasts_do_not_reach_the_stack_of_the_analyzer() {
    let (_node, analyzer) = (enter_network(), Analyzer::new());
    let mut veth = Veth::create(&mon(), analyzer.netns(), tap(1500)).unwrap();
    let (mut reader, mut broadcast) = (analyzer.reader(), datagram(1));
    broadcast[..6].fill(0xff);
    veth.send(&all(&batch(&[broadcast])));
    receive(&mut reader.queues[0], 1);
    assert_eq!(analyzer.shell(IP_PACKETS).trim(), "0");
}

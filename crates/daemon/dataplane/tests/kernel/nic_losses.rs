//! What is counted as lost in the NIC, on the devices that a test can create.

use trawl_control::NicState;
use trawl_dataplane::nic::{self, Purpose};
use trawl_dataplane::sys::ethtool_statistics::EthtoolStatistics;

use crate::support::*;

#[test]
fn frames_that_a_full_ring_refuses_are_lost_once() {
    const SENT: u64 = 40_000;
    let _network = enter_network();
    let mut opened = mirror(&history(16 << 20));
    let (far, queue) = (far_sender(), &mut opened.queues[0]);
    (0..SENT).for_each(|number| far.send(&frame(number as u32, 60)).unwrap());
    let received = drain(queue);
    let losses = queue.losses().unwrap();
    assert!(received < SENT);
    assert_eq!((losses.ring, losses.nic), (Some(SENT - received), Some(0)));
}

#[test]
fn interfaces_above_a_nic_are_not_measured_and_still_receive() {
    let network = enter_network();
    network
        .shell("ip link add bridge0 type bridge; ip link set near0 master bridge0; ip link set bridge0 up");
    let mut opened = node_at("bridge0", &history(0));
    far_sender().send(&frame(1, 100)).unwrap();
    assert!(opened.queues.iter_mut().map(drain).sum::<u64>() > 0);
    assert!(
        opened
            .queues
            .iter_mut()
            .all(|queue| queue.losses().unwrap().nic.is_none())
    );
    let verdicts = nic::check(&"bridge0".parse().unwrap(), Purpose::Node);
    let verdict = verdicts.iter().find(|verdict| verdict.item == "losses").unwrap();
    assert_eq!(verdict.state, NicState::Unknown);
    assert!(verdict.consequence.contains("a bridge interface"), "{verdict:?}");
}

#[test]
fn interfaces_without_a_nic_are_measured() {
    let network = enter_network();
    network.ip(&["link", "set", "lo", "up"]);
    for name in ["lo", NEAR] {
        assert_eq!(
            node_at(name, &history(0)).queues[0].losses().unwrap().nic,
            Some(0)
        );
        let verdict = nic::loss_verdict(&name.parse().unwrap(), Purpose::Node);
        assert_eq!(verdict.state, NicState::Good, "{verdict:?}");
    }
}

#[test]
fn reads_counters_like_ethtool_when_queues_change() {
    let queues = ["numrxqueues", "4", "numtxqueues", "4"];
    let network = enter_network_with(&queues, &queues);
    let mut statistics = EthtoolStatistics::open().unwrap();
    for queues in [2, 4, 1] {
        let printed = network.shell(&format!(
            "ethtool -L near0 rx {queues} tx {queues}; ethtool -S near0"
        ));
        let values = statistics.read(&NEAR.parse().unwrap()).unwrap();
        let read = statistics.names().iter().zip(values);
        assert_eq!(
            Vec::from_iter(read.map(|(name, value)| format!("{name}: {value}"))),
            Vec::from_iter(printed.lines().skip(1).map(str::trim))
        );
    }
    statistics.read(&"nowhere0".parse().unwrap()).unwrap_err();
}

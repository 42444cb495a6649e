//! Which backend reads a mirror interface, and the tc filter that stands in for tcx.

use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use trawl_control::CaptureMode;
use trawl_dataplane::ring::history::Position;
use trawl_dataplane::ring::mirror::{self, Before, OpenMirror};
use trawl_dataplane::ring::{Backend, RingOptions};
use trawl_dataplane::{MirrorInterface, OpenError, nic};

use crate::support::*;

fn open(options: &RingOptions) -> Result<OpenMirror, OpenError> {
    mirror::open(
        &MirrorInterface(NEAR.parse().unwrap()),
        options,
        Before::default(),
    )
}

/// Opens it in a thread that may load no BPF program, so that there is neither XDP nor tcx.
fn open_without_bpf(options: RingOptions) -> Result<OpenMirror, OpenError> {
    let opening = std::thread::spawn(move || {
        let mut sets = capabilities(None).unwrap();
        sets.effective -= CapabilitySet::BPF | CapabilitySet::SYS_ADMIN;
        set_capabilities(None, sets).unwrap();
        open(&options)
    });
    opening.join().unwrap()
}

fn forced(backend: Backend) -> RingOptions {
    RingOptions {
        backend: Some(backend),
        ..history(0)
    }
}

fn explains(opened: &OpenMirror, words: &str) -> bool {
    opened
        .rings
        .refusals
        .iter()
        .any(|refusal| refusal.contains(words))
}

fn assert_receives(opened: &mut Opened, sent: &[u8]) {
    let queue = &mut opened.queues[0];
    far_sender().send(sent).unwrap();
    receive(queue, 1);
    assert_eq!(
        rest(queue, &mut Position::default()).0.last().unwrap().bytes,
        sent
    );
}

fn traffic_control(network: &NetworkNamespace) -> String {
    network
        .shell("tc qdisc show dev near0; tc filter show dev near0 ingress; tc filter show dev near0 egress")
}

fn broadcast() -> Vec<u8> {
    let mut frame = datagram(1);
    frame[..6].fill(0xff);
    frame
}

fn received_by_ip(network: &NetworkNamespace) -> String {
    network.shell("awk '/^Ip:/ {n = $4} END {print n}' /proc/net/snmp")
}

#[test]
fn a_nic_that_strips_vlan_tags_is_read_by_af_packet_for_good() {
    let network = enter_network();
    network.shell("ethtool -K near0 rxvlan on");
    let busy_polled = RingOptions {
        busy_poll_us: Some(20),
        ..history(0)
    };
    for options in [history(0), busy_polled] {
        let opened = open(&options).unwrap();
        assert_eq!(
            (opened.rings.mode, opened.has_alternative),
            (CaptureMode::AfPacket, false)
        );
        assert!(explains(&opened, "VLAN tags"));
        assert_eq!(
            explains(&opened, "busy-poll: not used"),
            options.busy_poll_us.is_some()
        );
        assert_receives(
            &mut with_history(opened.rings, &options),
            &tagged(&frame(1, 100), 7),
        );
    }
    let opened = open(&forced(Backend::AfXdp)).unwrap();
    assert_eq!(opened.rings.mode, CaptureMode::Copy);
    assert!(explains(&opened, "although the NIC keeps taking VLAN tags"));
}

#[test]
fn generic_mode_keeps_tags_and_jumbo_frames_whole() {
    // A veth has no XDP of its own when its peer has more queues.
    let network = enter_network_with(
        &["mtu", "9000", "numrxqueues", "1"],
        &["mtu", "9000", "numtxqueues", "2"],
    );
    network.shell("ethtool -L far0 tx 2");
    let mut opened = mirror(&history(0));
    assert_eq!(opened.mode, CaptureMode::Generic, "{:?}", opened.refusals);
    for length in [60, 3824, 3825, 4096, 9014] {
        assert_receives(&mut opened, &tagged(&frame(1, length), 7));
        assert_receives(&mut opened, &tagged(&tagged(&frame(2, length - 4), 7), 8));
    }
}

#[test]
fn without_af_xdp_and_tcx_a_tc_filter_shields_the_stack() {
    let network = enter_network_with(&["mtu", "9000"], &["mtu", "9000"]);
    network.shell("ethtool -K near0 rxvlan off rx-vlan-stag-hw-parse off");
    let (untouched, packets) = (traffic_control(&network), received_by_ip(&network));
    let opened = open_without_bpf(history(0)).unwrap();
    assert_eq!(
        (opened.rings.mode, opened.has_alternative),
        (CaptureMode::AfPacket, false)
    );
    assert!(explains(&opened, "af-xdp: no permission to load the XDP program"));
    let mut opened = with_history(opened.rings, &history(0));
    assert_receives(&mut opened, &tagged(&frame(1, 9014), 7));
    assert_receives(&mut opened, &broadcast());
    assert_eq!(received_by_ip(&network), packets);

    drop(opened);
    assert_eq!(traffic_control(&network), untouched);
    far_sender().send(&broadcast()).unwrap();
    blocking::until_true("the stack receives again", || received_by_ip(&network) != packets);
    assert!(open_without_bpf(forced(Backend::AfXdp)).is_err());
}

/// A filter that lets every frame pass to the network stack.
const PASS: &str = "bpf da bytecode '1,6 0 0 0'";

#[test]
fn the_tc_filter_leaves_qdiscs_and_filters_of_others() {
    for others in [
        "tc qdisc add dev near0 ingress".to_owned(),
        format!("tc qdisc add dev near0 clsact; tc filter add dev near0 ingress pref 1 {PASS}"),
        format!("tc qdisc add dev near0 ingress; tc filter add dev near0 ingress pref 1 protocol arp {PASS}"),
    ] {
        let network = enter_network();
        network.shell(&others);
        let (before, packets) = (traffic_control(&network), received_by_ip(&network));
        let opened = open_without_bpf(forced(Backend::AfPacket)).unwrap();
        let mut opened = with_history(opened.rings, &history(0));
        assert_receives(&mut opened, &broadcast());
        assert_eq!(received_by_ip(&network), packets, "{others}");
        drop(opened);
        assert_eq!(traffic_control(&network), before, "{others}");
    }
}

#[test]
fn a_filter_that_another_program_added_meanwhile_stays() {
    let network = enter_network();
    let opened = open_without_bpf(forced(Backend::AfPacket)).unwrap();
    network.shell(&format!("tc filter add dev near0 egress pref 9 {PASS}"));
    drop(opened);
    let after = traffic_control(&network);
    assert!(after.contains("pref 9") && !after.contains("0x747277"), "{after}");
}

#[test]
fn removes_the_tc_filter_of_a_killed_process_only() {
    let (network, directory) = (enter_network(), tempfile::tempdir().unwrap());
    let untouched = traffic_control(&network);
    let opened = open_without_bpf(forced(Backend::AfPacket)).unwrap();
    assert_eq!(nic::restore_leftovers(directory.path(), None), [""; 0]);
    assert!(traffic_control(&network).contains("handle 0x74727731"));
    drop(opened);

    network.shell(
        "tc qdisc add dev near0 clsact
         tc filter add dev near0 ingress pref 1 handle 0x74727731 bpf da bytecode '1,6 0 0 2'",
    );
    // A child process of another test has a copy of the lock until its exec.
    let messages = blocking::until(
        "the leftover is found",
        || nic::restore_leftovers(directory.path(), None),
        |messages| !messages.is_empty(),
    );
    assert_eq!(
        messages,
        ["removed the tc filter that a killed process had left on near0"]
    );
    assert_eq!(traffic_control(&network), untouched);
}

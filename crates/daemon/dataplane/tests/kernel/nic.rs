//! The self-check against what ethtool and iproute2 print, and repairs that are undone.

use std::collections::HashMap;

use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use trawl_control::{CaptureMode, NicState, NicVerdict};
use trawl_dataplane::nic::{self, Purpose, Repairs};
use trawl_dataplane::ring::{RingOptions, mirror};
use trawl_dataplane::{InterfaceName, MirrorInterface};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait::blocking;

use crate::support::{NEAR, NetworkNamespace, enter_network, enter_network_with, far_sender};

fn name(text: &str) -> InterfaceName {
    text.parse().unwrap()
}

fn near() -> MirrorInterface {
    MirrorInterface(name(NEAR))
}

fn prepare() -> (Vec<NicVerdict>, Repairs) {
    let directory = tempfile::tempdir().unwrap();
    let repairs = nic::prepare(&near(), false, directory.path());
    (repairs.check(CaptureMode::Copy, None), repairs)
}

fn of<'a>(verdicts: &'a [NicVerdict], item: &str) -> &'a NicVerdict {
    let found = verdicts.iter().find(|v| v.item == item);
    found.unwrap_or_else(|| panic!("no {item} in {verdicts:?}"))
}

/// Features as `ethtool -k` prints them, `[fixed]` included.
fn ethtool(network: &NetworkNamespace, interface: &str) -> HashMap<String, String> {
    let printed = network.shell(&format!("ethtool -k {interface}"));
    let lines = printed.lines().skip(1).filter_map(|l| l.trim().split_once(": "));
    lines.map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

fn is_on(network: &NetworkNamespace, interface: &str, feature: &str) -> bool {
    ethtool(network, interface)[feature].starts_with("on")
}

/// One of each kind of interface that this kernel has.
fn zoo(network: &NetworkNamespace) -> Vec<&'static str> {
    network.shell("echo 0 > /proc/sys/net/ipv6/conf/default/disable_ipv6");
    for add in [
        "ip link add bridge0 type bridge",
        "ip link add maclan0 link far0 type macvlan",
        "ip tuntap add dev tap0 mode tap",
        "ip link add dummy0 type dummy",
        "ip link add bond0 type bond",
        "ip link add vlan0 link far0 type vlan id 7",
        "ip link add ifb7 numrxqueues 3 numtxqueues 3 type ifb",
    ] {
        network.shell(&format!("{add} 2>/dev/null || true"));
    }
    let there = network.shell("ls /sys/class/net");
    [
        "near0", "far0", "bridge0", "maclan0", "tap0", "dummy0", "bond0", "vlan0", "ifb7",
    ]
    .into_iter()
    .filter(|n| there.lines().any(|line| line == *n))
    .collect()
}

#[test]
fn agrees_with_ethtool_and_iproute2_on_every_interface_kind() {
    let network = enter_network();
    let kinds = zoo(&network);
    assert!(kinds.len() >= 5, "{kinds:?}");
    for interface in kinds {
        let verdicts = nic::check(&name(interface), Purpose::Mirror);
        let features = ethtool(&network, interface);
        for (item, words) in [
            ("gro", &["generic-receive-offload", "rx-gro-hw"][..]),
            ("lro", &["large-receive-offload"]),
            ("rxVlan", &["rx-vlan-offload", "rx-vlan-stag-hw-parse"]),
        ] {
            let on = words.iter().any(|w| features[*w].starts_with("on"));
            let verdict = of(&verdicts, item);
            let found = verdict.found.as_deref().unwrap();
            assert_eq!(found.starts_with("on"), on, "{interface} {verdict:?}");
            let can_be_changed = words.iter().any(|w| features[*w] == "on");
            let says_so = !verdict.consequence.contains("does not allow turning it off");
            assert!(!on || can_be_changed == says_so, "{interface} {verdict:?}");
        }
        let link = network.shell(&format!("ip -d link show dev {interface}"));
        let mtu = of(&verdicts, "mtu").found.clone().unwrap();
        assert!(link.contains(&format!(" mtu {mtu} ")), "{interface} {mtu} {link}");
        let promiscuous = of(&verdicts, "promiscuity").found.as_deref() == Some("on");
        assert_eq!(promiscuous, !link.contains("promiscuity 0"), "{interface} {link}");
        let up = of(&verdicts, "link").found.as_deref() == Some("up");
        assert_eq!(
            up,
            link.contains("LOWER_UP") && link.contains(",UP"),
            "{interface} {link}"
        );
        let driver = network.shell(&format!("ethtool -i {interface} 2>&1 | sed -n 's/^driver: //p'"));
        let found = of(&verdicts, "driver").found.clone().unwrap_or_default();
        assert!(found.starts_with(driver.trim()), "{interface} {found} {driver}");
    }
}

#[test]
fn counts_queues_like_ethtool_and_reports_unknown_rss() {
    let queues = ["numrxqueues", "4", "numtxqueues", "4"];
    let network = enter_network_with(&queues, &queues);
    network.shell("ethtool -L near0 rx 2 tx 2; ip link set near0 promisc on");
    let printed = network.shell("ethtool -l near0");
    let rx: Vec<&str> = printed
        .lines()
        .filter_map(|l| l.strip_prefix("RX:"))
        .map(str::trim)
        .collect();
    let verdicts = nic::check(&near().0, Purpose::Mirror);
    assert_eq!(
        of(&verdicts, "queues").found,
        Some(format!("{} of {}", rx[1], rx[0]))
    );
    assert_eq!(of(&verdicts, "rss").state, NicState::Unknown);
    assert_eq!(of(&verdicts, "promiscuity").found.as_deref(), Some("on"));
    assert_eq!(of(&verdicts, "sockets").found.as_deref(), Some("0 of 2 queues"));
}

#[test]
fn counts_af_xdp_sockets_per_queue() {
    let _network = enter_network();
    let opened = crate::support::mirror(&crate::support::history(0));
    let verdicts = nic::check(&near().0, Purpose::Mirror);
    let sockets = of(&verdicts, "sockets");
    assert_eq!(sockets.found.as_deref(), Some("1 of 1 queues"), "{sockets:?}");
    assert_eq!(sockets.state, NicState::Good);
    assert_eq!(of(&verdicts, "promiscuity").state, NicState::Good);
    drop(opened);
}

#[test]
fn reads_the_xdp_features_of_the_driver() {
    let network = enter_network();
    let verdict = of(&nic::check(&near().0, Purpose::Mirror), "xdp").clone();
    assert_eq!(verdict.state, NicState::Good, "{verdict:?}");
    assert!(verdict.found.unwrap().starts_with("basic, redirect"));
    network.ip(&["link", "add", "bridge0", "type", "bridge"]);
    let none = of(&nic::check(&name("bridge0"), Purpose::Mirror), "xdp").clone();
    assert_eq!(none.state, NicState::Wrong, "{none:?}");
}

#[test]
fn disables_offloads_and_restores_them_on_undo() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on rx-gro-list on rxvlan on >/dev/null");
    let before = ethtool(&network, NEAR);
    let (verdicts, repairs) = prepare();
    for (item, feature) in [("gro", "generic-receive-offload"), ("rxVlan", "rx-vlan-offload")] {
        assert_eq!(of(&verdicts, item).state, NicState::Repaired, "{verdicts:?}");
        assert!(!is_on(&network, NEAR, feature));
    }
    // A later check still reports what was repaired, and what another program has reverted since.
    assert_eq!(
        of(&repairs.check(CaptureMode::Copy, None), "gro").state,
        NicState::Repaired
    );
    network.shell("ethtool -K near0 gro on");
    assert_eq!(
        of(&repairs.check(CaptureMode::Copy, None), "gro").state,
        NicState::Wrong
    );
    assert_eq!(repairs.undo(), Vec::<String>::new());
    assert_eq!(ethtool(&network, NEAR), before);
}

#[test]
fn disables_all_offloads_in_one_request() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on rx-gro-list on rxvlan on rx-vlan-stag-hw-parse on >/dev/null");
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = network.command("ip");
    command.args(["monitor", "link"]).stdout(log.reopen().unwrap());
    let _monitor = KillOnDrop::spawn(&mut command);
    // The monitor reports changes in their order.
    let changes_before = |mark: u32| {
        let printed = || std::fs::read_to_string(log.path()).unwrap();
        blocking::until_true("the monitor reports the mark", || {
            network.shell(&format!("ip link set far0 mtu 1500; ip link set far0 mtu {mark}"));
            printed().contains(&format!("mtu {mark} "))
        });
        let is_change = |line: &&str| line.contains("near0@") && line.contains("FEATURE CHANGE");
        printed().lines().filter(is_change).count()
    };
    let before = changes_before(1401);
    let (verdicts, _repairs) = prepare();
    assert_eq!(changes_before(1402) - before, 1);
    assert_eq!(of(&verdicts, "gro").state, NicState::Repaired);
    assert_eq!(of(&verdicts, "rxVlan").state, NicState::Repaired);
}

#[test]
fn dropping_repairs_in_another_namespace_reverts_them() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on >/dev/null");
    let before = ethtool(&network, NEAR);
    let (_, repairs) = prepare();
    assert_ne!(ethtool(&network, NEAR), before);
    let elsewhere = enter_network();
    drop(repairs);
    drop(elsewhere);
    assert_eq!(ethtool(&network, NEAR), before);
}

#[test]
fn leaves_a_correct_interface_unchanged() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro off rxvlan off rx-vlan-stag-hw-parse off >/dev/null");
    network.shell("ip link set near0 mtu 1642");
    let before = ethtool(&network, NEAR);
    let (verdicts, repairs) = prepare();
    assert!(
        verdicts.iter().all(|v| v.state != NicState::Repaired),
        "{verdicts:?}"
    );
    assert_eq!(ethtool(&network, NEAR), before);
    // What another program turns on meanwhile stays on.
    network.shell("ethtool -K near0 gro on");
    assert!(repairs.undo().is_empty());
    assert!(is_on(&network, NEAR, "generic-receive-offload"));
}

#[test]
fn does_not_touch_a_new_interface_of_the_same_name() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on >/dev/null");
    let (_, repairs) = prepare();
    network.ip(&["link", "del", NEAR]);
    assert!(
        repairs
            .check(CaptureMode::Copy, None)
            .iter()
            .all(|v| v.state == NicState::Unknown || v.item == "segmentation")
    );
    network.ip(&["link", "add", NEAR, "type", "veth", "peer", "name", "far0"]);
    let before = ethtool(&network, NEAR);
    let left = repairs.undo();
    assert!(
        left.iter()
            .any(|l| l.contains("rx-gro of near0 could not be turned on again")),
        "{left:?}"
    );
    assert_eq!(ethtool(&network, NEAR), before);
}

#[test]
fn restores_offloads_of_a_renamed_interface() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on >/dev/null");
    let (_, repairs) = prepare();
    network.shell("ip link set near0 down && ip link set near0 name other0");
    assert_eq!(repairs.undo(), Vec::<String>::new());
    assert!(is_on(&network, "other0", "generic-receive-offload"));
}

#[test]
fn never_changes_a_node_interface() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on rxvlan on >/dev/null");
    let state = || network.shell("ethtool -k near0; ethtool -l near0; ip -d link show near0");
    let before = state();
    let verdicts = nic::check(&near().0, Purpose::Node);
    assert_eq!(state(), before);
    let gro = of(&verdicts, "gro");
    assert_eq!(gro.state, NicState::Wrong);
    assert!(gro.consequence.contains("does not change"), "{gro:?}");
    assert_eq!(of(&verdicts, "rxVlan").state, NicState::Good);
    assert_eq!(of(&verdicts, "xdp").found.as_deref(), Some("no program"));
}

#[test]
fn reports_missing_permission_instead_of_a_repair() {
    let network = enter_network();
    network.shell("ethtool -K near0 gro on >/dev/null");
    let none = CapabilitySets {
        effective: CapabilitySet::empty(),
        permitted: CapabilitySet::empty(),
        inheritable: CapabilitySet::empty(),
    };
    // Capabilities belong to the thread, and it inherits the namespace.
    let verdicts = std::thread::spawn(move || {
        set_capabilities(None, none).unwrap();
        prepare().0
    });
    let verdicts = verdicts.join().unwrap();
    let gro = of(&verdicts, "gro");
    assert_eq!(gro.state, NicState::Wrong, "{gro:?}");
    assert!(gro.consequence.contains("Operation not permitted"), "{gro:?}");
    assert!(is_on(&network, NEAR, "generic-receive-offload"));
}

#[test]
fn a_missing_interface_is_unknown_in_every_item() {
    let _network = enter_network();
    let verdicts = nic::check(&name("nowhere0"), Purpose::Mirror);
    for verdict in verdicts.iter().filter(|v| v.item != "segmentation") {
        assert_eq!(verdict.state, NicState::Unknown, "{verdict:?}");
    }
    assert!(of(&verdicts, "link").consequence.contains("interface not found"));
    assert_eq!(nic::mirror_conflict(&name("nowhere0")), None);
}

#[test]
fn rejects_an_interface_in_use_as_mirror_interface() {
    let network = enter_network();
    assert_eq!(nic::mirror_conflict(&near().0), None);
    let refused = |interface: &str, words: &str| {
        let why = nic::mirror_conflict(&name(interface));
        assert!(
            why.as_ref().is_some_and(|w| w.contains(words)),
            "{interface}: {why:?}"
        );
    };
    refused("lo", "loopback");
    network.shell("ip link add bridge0 type bridge; ip link set near0 master bridge0");
    refused(NEAR, "port of bridge0 (bridge)");
    refused("bridge0", "(near0)");
    network.shell("ip link set near0 nomaster");
    assert_eq!(nic::mirror_conflict(&near().0), None);
    assert_eq!(nic::mirror_conflict(&name("bridge0")), None);
    network.shell("ip link add maclan0 link near0 type macvlan");
    refused(NEAR, "maclan0 is stacked on near0");
    network.shell("ip link del maclan0; ip route add default dev near0");
    refused(NEAR, "default route");
    network.shell("ip route replace default nexthop dev far0 nexthop dev near0");
    refused(NEAR, "default route");
    network.shell("ip route del default; ip addr add 192.0.2.1/24 dev near0");
    refused(NEAR, "IP address");
    network.shell("ip addr flush dev near0; echo 0 > /proc/sys/net/ipv6/conf/near0/disable_ipv6");
    network.shell("ip -6 addr add fe80::5/64 dev near0 nodad");
    assert_eq!(nic::mirror_conflict(&near().0), None);
    network.shell("ip -6 addr add 2001:db8::1/64 dev near0 nodad");
    refused(NEAR, "IP address");
}

/// A router advertisement of the prefix 2001:db8:7::/64, to all nodes.
fn router_advertisement() -> Vec<u8> {
    let mut icmp = vec![134, 0, 0, 0, 64, 0, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0];
    icmp.extend([3, 4, 64, 0xc0, 0, 0, 14, 16, 0, 0, 14, 16, 0, 0, 0, 0]);
    icmp.extend([0x20, 0x01, 0x0d, 0xb8, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    let length = icmp.len() as u8;
    let from = [0xfe, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2];
    let to = [0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1];
    let summed = [&from[..], &to, &[0, 0, 0, length, 0, 0, 0, 58], &icmp].concat();
    let mut sum: u32 = summed
        .chunks(2)
        .map(|c| u32::from(c[0]) << 8 | u32::from(c[1]))
        .sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    icmp[2..4].copy_from_slice(&(!sum as u16).to_be_bytes());
    let ethernet = [0x33, 0x33, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2, 0x86, 0xdd];
    [
        &ethernet[..],
        &[0x60, 0, 0, 0, 0, length, 58, 255],
        &from,
        &to,
        &icmp,
    ]
    .concat()
}

#[test]
fn explains_an_address_from_a_mirrored_router_advertisement() {
    let network = enter_network();
    // Link-local addresses are made when the interface comes up.
    network.shell("sysctl -qw net.ipv6.conf.near0.accept_ra=2 net.ipv6.conf.near0.disable_ipv6=0");
    network.shell("ip link set near0 down; ip link set near0 up");
    let far = far_sender();
    blocking::until_true("there is an address", || {
        far.send(&router_advertisement()).unwrap();
        network.shell("ip -6 addr show dev near0").contains("2001:db8:7:")
    });
    let why = nic::mirror_conflict(&near().0).unwrap();
    assert!(why.contains("router advertisement"), "{why}");
    network.shell("sysctl -qw net.ipv6.conf.near0.disable_ipv6=1");
    assert_eq!(nic::mirror_conflict(&near().0), None);
}

fn mtu(network: &NetworkNamespace, interface: &str) -> String {
    let link = network.shell(&format!("ip link show dev {interface}"));
    let mut words = link.split(' ').skip_while(|word| *word != "mtu");
    words.nth(1).unwrap().into()
}

#[test]
fn leaves_an_mtu_that_another_program_has_set() {
    let network = enter_network();
    let (_, repairs) = prepare();
    network.shell("ip link set near0 mtu 1550");
    let verdicts = repairs.check(CaptureMode::Copy, None);
    assert_eq!(of(&verdicts, "mtu").state, NicState::Wrong);
    assert_eq!(repairs.undo(), Vec::<String>::new());
    assert_eq!(mtu(&network, NEAR), "1550");
}

#[test]
fn says_what_is_lost_when_the_mtu_is_refused() {
    let network = enter_network();
    // It takes no larger MTU than its parent has.
    network.shell("ip link add upper0 link near0 up type macvlan");
    let directory = tempfile::tempdir().unwrap();
    let repairs = nic::prepare(&MirrorInterface(name("upper0")), false, directory.path());
    let verdicts = repairs.check(CaptureMode::Generic, None);
    let item = of(&verdicts, "mtu");
    assert_eq!(
        item.found.as_deref(),
        Some("1500; full frames inside tunnels may not fit")
    );
    assert!(item.consequence.contains("1642 was refused"), "{item:?}");
    assert_eq!(repairs.undo(), Vec::<String>::new());
    assert_eq!([mtu(&network, NEAR), mtu(&network, "upper0")], ["1500"; 2]);
}

#[test]
fn gives_up_the_raised_mtu_only_if_it_costs_xdp() {
    // A veth refuses XDP by the MTU of its peer. A peer that follows the near end stands for a driver that refuses by its own.
    for (peer_follows, mode, kept) in [
        (true, CaptureMode::Copy, "1500"),
        (false, CaptureMode::Generic, "1642"),
    ] {
        let network = enter_network();
        let (_, mut repairs) = prepare();
        let opened = repairs.open_rings(|| {
            let peer = if peer_follows && mtu(&network, NEAR) == "1500" {
                "1500"
            } else {
                "9000"
            };
            network.ip(&["link", "set", "far0", "mtu", peer]);
            mirror::open(&near(), &RingOptions::default(), mirror::Before::default())
        });
        let opened = opened.unwrap();
        assert_eq!((opened.rings.mode, mtu(&network, NEAR).as_str()), (mode, kept));
        let verdicts = repairs.check(mode, None);
        assert_eq!(
            of(&verdicts, "mtu").consequence.contains("refuses XDP"),
            peer_follows
        );
        drop(opened);
        assert_eq!(repairs.undo(), Vec::<String>::new());
        assert_eq!(mtu(&network, NEAR), "1500");
    }
}

mod advice;
mod oversize;

use super::*;
use crate::nic::facts::{HASH_KEY, Peer};
use crate::sys::ethtool::{Channels, Driver, Feature, Hash, RingSize, Stamping};
use crate::sys::netlink::netdev::{QueueFacts, XdpFacts};
use crate::sys::netlink::rtnetlink::LinkFacts;

const UP: u32 = libc::IFF_UP as u32 | 1 << 16;

fn feature(name: &str, on: bool, fixed: bool) -> Feature {
    Feature {
        name: name.into(),
        on,
        fixed,
    }
}

/// A NIC whose settings are all correct.
fn correct_nic() -> NicFacts {
    let off = [
        "rx-gro",
        "rx-gro-hw",
        "rx-lro",
        "rx-vlan-hw-parse",
        "rx-vlan-filter",
        "tx-tcp-segmentation",
    ];
    NicFacts {
        name: "eth1".into(),
        link: Ok(LinkFacts {
            name: "eth1".into(),
            flags: UP,
            mtu: 1500,
            promiscuity: Some(1),
            ..LinkFacts::default()
        }),
        driver: Ok(Driver {
            name: "ice".into(),
            firmware: "4.2".into(),
            bus: "0000:01:00.0".into(),
        }),
        channels: Ok(Channels {
            combined: 1,
            max_combined: 8,
            ..Channels::default()
        }),
        queues: Ok(QueueFacts {
            queues: 1,
            sockets: Some(1),
        }),
        hash: Ok(Hash {
            function: 1,
            ..Hash::default()
        }),
        fields: Ok(vec![("TCP/IPv4", 0xf0)]),
        features: Ok(off.map(|name| feature(name, false, false)).to_vec()),
        ring: Ok(RingSize { now: 2048, max: 4096 }),
        pause: Ok(false),
        stamping: Ok(Stamping::default()),
        losses: None,
        peer: None,
        tagged_frames: None,
        mode: None,
        queue_buffer_bytes: None,
        mtu_repair: None,
        lacks_multi_buffer_sockets: false,
        xdp: Ok(XdpFacts {
            features: 0b1011,
            ..XdpFacts::default()
        }),
        speed: Some(10_000_000_000),
        cpus: Some(4),
    }
}

fn unreadable_nic() -> NicFacts {
    let why = || "no permission".to_owned();
    NicFacts {
        name: "eth1".into(),
        link: Err(why()),
        driver: Err(why()),
        channels: Err(why()),
        queues: Err(why()),
        hash: Err(why()),
        fields: Err(why()),
        features: Err(why()),
        ring: Err(why()),
        pause: Err(why()),
        stamping: Err(why()),
        losses: None,
        peer: None,
        tagged_frames: None,
        mode: None,
        queue_buffer_bytes: None,
        mtu_repair: None,
        lacks_multi_buffer_sockets: false,
        xdp: Err(why()),
        speed: None,
        cpus: None,
    }
}

fn of(item: &str, facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let found = all(facts, purpose, attempts).into_iter().find(|v| v.item == item);
    found.unwrap_or_else(|| panic!("no {item}"))
}

#[test]
fn a_correct_nic_is_good_in_every_item() {
    for purpose in [Purpose::Mirror, Purpose::Node] {
        for verdict in all(&correct_nic(), purpose, &[]) {
            assert_eq!(verdict.state, NicState::Good, "{verdict:?}");
            assert!(verdict.found.is_some(), "{verdict:?}");
        }
    }
}

#[test]
fn unreadable_settings_are_unknown_and_never_good() {
    for verdict in all(&unreadable_nic(), Purpose::Mirror, &[]) {
        if verdict.item == "segmentation" {
            continue; // Nothing is read for it.
        }
        assert_eq!(
            (verdict.state, &verdict.found),
            (NicState::Unknown, &None),
            "{verdict:?}"
        );
        assert!(verdict.consequence.contains("could not be read"), "{verdict:?}");
    }
}

#[test]
fn both_purposes_have_the_same_items_in_order() {
    let items = |purpose| {
        all(&correct_nic(), purpose, &[])
            .into_iter()
            .map(|v| v.item)
            .collect::<Vec<_>>()
    };
    let mut once = items(Purpose::Mirror);
    assert_eq!(once, items(Purpose::Node));
    let count = once.len();
    once.sort();
    once.dedup();
    assert_eq!(once.len(), count);
}

/// A change to a correct NIC, and the resulting state of an item for a mirror and a node interface.
type Case = (&'static str, fn(&mut NicFacts), NicState, NicState, &'static str);

#[test]
fn each_setting_has_its_verdict_for_both_purposes() {
    use NicState::{Good, Unknown, Wrong};
    fn on(facts: &mut NicFacts, name: &str, fixed: bool) {
        let features = facts.features.as_mut().unwrap();
        features.retain(|f| f.name != name);
        features.push(feature(name, true, fixed));
    }
    let cases: [Case; 34] = [
        (
            "gro",
            |f| on(f, "rx-gro", false),
            Wrong,
            Wrong,
            "GRO merges packets",
        ),
        (
            "gro",
            |f| on(f, "rx-gro-hw", false),
            Wrong,
            Wrong,
            "rx-gro-hw off",
        ),
        (
            "gro",
            |f| on(f, "rx-gro", true),
            Wrong,
            Wrong,
            "does not allow turning it off",
        ),
        (
            "gro",
            |f| f.features = Ok(vec![]),
            Unknown,
            Unknown,
            "not supported",
        ),
        ("lro", |f| on(f, "rx-lro", false), Wrong, Wrong, "LRO merges"),
        (
            "rxVlan",
            |f| on(f, "rx-vlan-hw-parse", false),
            Wrong,
            Good,
            "tags",
        ),
        (
            "vlanFilter",
            |f| on(f, "rx-vlan-filter", true),
            Good,
            Good,
            "promiscuous mode",
        ),
        (
            "vlanFilter",
            |f| {
                on(f, "rx-vlan-filter", false);
                f.link.as_mut().unwrap().promiscuity = Some(0);
            },
            Wrong,
            Good,
            "VLANs",
        ),
        (
            "vlanFilter",
            |f| {
                on(f, "rx-vlan-filter", true);
                f.link.as_mut().unwrap().promiscuity = Some(0);
                f.queues = Ok(QueueFacts {
                    queues: 1,
                    sockets: Some(0),
                });
            },
            Good,
            Good,
            "promiscuous mode",
        ),
        (
            "segmentation",
            |f| on(f, "tx-tcp-segmentation", false),
            Good,
            Wrong,
            "",
        ),
        (
            "queues",
            |f| f.channels.as_mut().unwrap().combined = 8,
            Wrong,
            Wrong,
            "ethtool -L eth1 combined 4",
        ),
        (
            "queues",
            |f| {
                f.channels = Err("no".into());
                f.queues = Err("no".into());
            },
            Unknown,
            Unknown,
            "not reported",
        ),
        (
            "queues",
            |f| {
                f.channels = Err("no".into());
                f.queues = Err("no".into());
                f.link.as_mut().unwrap().rx_queues = Some(1);
            },
            Good,
            Good,
            "a CPU for each",
        ),
        (
            "queues",
            |f| f.channels = Err("no".into()),
            Good,
            Good,
            "a CPU for each",
        ),
        (
            "sockets",
            |f| {
                f.queues = Ok(QueueFacts {
                    queues: 2,
                    sockets: Some(1),
                });
            },
            Wrong,
            Good,
            "",
        ),
        (
            "sockets",
            |f| {
                f.queues = Ok(QueueFacts {
                    queues: 2,
                    sockets: Some(0),
                });
            },
            Good,
            Good,
            "",
        ),
        (
            "sockets",
            |f| {
                f.queues = Ok(QueueFacts {
                    queues: 0,
                    sockets: Some(0),
                });
            },
            Unknown,
            Good,
            "",
        ),
        (
            "sockets",
            |f| {
                f.queues = Ok(QueueFacts {
                    queues: 2,
                    sockets: None,
                });
            },
            Unknown,
            Good,
            "",
        ),
        (
            "rss",
            |f| f.channels.as_mut().unwrap().combined = 2,
            Wrong,
            Wrong,
            "ethtool -L eth1 combined 1",
        ),
        (
            "rss",
            |f| {
                f.channels.as_mut().unwrap().combined = 2;
                f.hash = Ok(Hash {
                    transform: 1,
                    ..Hash::default()
                });
            },
            Good,
            Good,
            "same queue",
        ),
        (
            "rss",
            |f| {
                f.channels.as_mut().unwrap().combined = 2;
                f.hash = Err("no".into());
            },
            Unknown,
            Unknown,
            "by their stamps",
        ),
        (
            "mtu",
            |f| f.link.as_mut().unwrap().mtu = 1280,
            Wrong,
            Good,
            "1298 bytes",
        ),
        (
            "mtu",
            |f| f.link.as_mut().unwrap().length_errors = Some(3),
            Wrong,
            Wrong,
            "which has happened",
        ),
        (
            "mtu",
            |f| f.link.as_mut().unwrap().length_errors = Some(0),
            Good,
            Good,
            "1518 bytes",
        ),
        (
            "promiscuity",
            |f| f.link.as_mut().unwrap().promiscuity = Some(0),
            Wrong,
            Good,
            "only frames for this node",
        ),
        (
            "promiscuity",
            |f| {
                f.link.as_mut().unwrap().promiscuity = Some(0);
                f.queues = Err("no".into());
            },
            Unknown,
            Good,
            "only frames for this node",
        ),
        (
            "promiscuity",
            |f| f.link.as_mut().unwrap().promiscuity = None,
            Unknown,
            Unknown,
            "not reported",
        ),
        (
            "link",
            |f| f.link.as_mut().unwrap().flags = 0,
            Wrong,
            Wrong,
            "ip link set eth1 up",
        ),
        (
            "link",
            |f| f.link.as_mut().unwrap().flags = libc::IFF_UP as u32,
            Wrong,
            Wrong,
            "cable",
        ),
        (
            "pause",
            |f| f.pause = Ok(true),
            Wrong,
            Good,
            "makes the switch wait",
        ),
        ("speed", |f| f.speed = None, Unknown, Unknown, "not reported"),
        (
            "xdp",
            |f| f.link.as_mut().unwrap().xdp_program = Some(33),
            Good,
            Wrong,
            "",
        ),
        (
            "ring",
            |f| f.ring = Ok(RingSize { now: 256, max: 4096 }),
            Wrong,
            Wrong,
            "ethtool -G eth1 rx 1024",
        ),
        (
            "ring",
            |f| f.ring = Ok(RingSize { now: 256, max: 256 }),
            Good,
            Good,
            "burst",
        ),
    ];
    for (item, change, mirror, node, words) in cases {
        let mut facts = correct_nic();
        change(&mut facts);
        for (purpose, wanted) in [(Purpose::Mirror, mirror), (Purpose::Node, node)] {
            let verdict = of(item, &facts, purpose, &[]);
            assert_eq!(verdict.state, wanted, "{purpose:?} {verdict:?}");
            assert!(verdict.consequence.contains(words), "{purpose:?} {verdict:?}");
        }
    }
}

#[test]
fn reports_a_symmetric_hash_key_only_while_it_is_set() {
    let mut facts = correct_nic();
    facts.channels.as_mut().unwrap().combined = 2;
    let asymmetric = Hash {
        function: 1,
        transform: 0,
        key: (0..40).collect(),
    };
    facts.hash = Ok(asymmetric.clone());
    let key = facts.symmetric_key().unwrap();
    let judge = |facts: &NicFacts, failure: Option<&str>| {
        let attempt = RepairAttempt {
            feature: HASH_KEY.into(),
            failure: failure.map(Into::into),
        };
        of("rss", facts, Purpose::Mirror, &[attempt])
    };
    let refused = judge(&facts, Some("refused"));
    assert_eq!(refused.state, NicState::Wrong);
    assert!(refused.consequence.contains("failed (refused)"), "{refused:?}");
    facts.hash = Ok(Hash { key, ..asymmetric });
    assert_eq!(judge(&facts, None).state, NicState::Repaired);
    assert_eq!(facts.symmetric_key(), None, "it is symmetric now");
    assert_eq!(of("rss", &facts, Purpose::Mirror, &[]).state, NicState::Good);
}

#[test]
fn vlan_tags_of_a_virtual_link_stay_only_with_proof() {
    let judge = |sender_inserts: Option<bool>, tagged_frames| {
        let mut facts = correct_nic();
        facts.link.as_mut().unwrap().kind = Some("veth".into());
        facts.tagged_frames = tagged_frames;
        facts.peer = sender_inserts.map(|on| Peer {
            name: "far0".into(),
            features: vec![feature("tx-vlan-hw-insert", on, false)],
        });
        of("rxVlan", &facts, Purpose::Mirror, &[])
    };
    for (sender_inserts, tagged, state, words) in [
        (
            None,
            None,
            NicState::Unknown,
            "run there: ethtool -K INTERFACE tx-vlan",
        ),
        (None, Some(0), NicState::Unknown, "no frame with a VLAN tag"),
        (None, Some(7), NicState::Good, "with a tag: 7"),
        (
            Some(true),
            Some(7),
            NicState::Wrong,
            "run: ethtool -K far0 tx-vlan",
        ),
        (Some(false), None, NicState::Good, "is set to leave"),
    ] {
        let verdict = judge(sender_inserts, tagged);
        assert_eq!(verdict.state, state, "{verdict:?}");
        assert!(verdict.consequence.contains(words), "{verdict:?}");
    }
}

#[test]
fn xdp_verdict_depends_on_driver_features_and_mtu() {
    let judged = |features, mtu| {
        let mut facts = correct_nic();
        facts.xdp.as_mut().unwrap().features = features;
        facts.link.as_mut().unwrap().mtu = mtu;
        let verdict = of("xdp", &facts, Purpose::Mirror, &[]);
        (verdict.state, verdict.found.unwrap())
    };
    assert_eq!(judged(0, 1500), (NicState::Wrong, "none".into()));
    assert_eq!(judged(0b1, 1500), (NicState::Wrong, "basic".into()));
    assert_eq!(judged(0b11, 1500), (NicState::Good, "basic, redirect".into()));
    assert_eq!(
        judged(0b1011, 9000),
        (NicState::Wrong, "basic, redirect, xsk-zerocopy".into())
    );
    assert_eq!(judged(0b10_1011, 9000).0, NicState::Good);
}

#[test]
fn reports_a_repair_only_while_it_holds() {
    let attempt = |failure: Option<&str>| RepairAttempt {
        feature: "rx-gro".into(),
        failure: failure.map(Into::into),
    };
    let repaired = of("gro", &correct_nic(), Purpose::Mirror, &[attempt(None)]);
    assert_eq!(repaired.state, NicState::Repaired);
    assert_eq!(repaired.found.as_deref(), Some("on"));
    let mut on = correct_nic();
    on.features.as_mut().unwrap()[0].on = true;
    let undone = of("gro", &on, Purpose::Mirror, &[attempt(None)]);
    assert_eq!(undone.state, NicState::Wrong);
    assert!(
        undone.consequence.contains("another program turned it on again"),
        "{undone:?}"
    );
    let failure = of(
        "gro",
        &on,
        Purpose::Mirror,
        &[attempt(Some("Device or resource busy"))],
    );
    assert_eq!(failure.state, NicState::Wrong);
    assert!(
        failure.consequence.contains("Device or resource busy"),
        "{failure:?}"
    );
}

#[test]
fn names_the_ptp_clock_that_could_stamp() {
    let mut facts = correct_nic();
    facts.stamping = Ok(Stamping {
        abilities: 1 << 2,
        clock: Some(3),
        filters: 0b11,
    });
    let verdict = of("clock", &facts, Purpose::Mirror, &[]);
    assert!(verdict.found.unwrap().contains("/dev/ptp3"));
}

#[test]
fn the_suggested_command_disables_every_changeable_feature() {
    let said = |gro_is_fixed, purpose| {
        let mut facts = correct_nic();
        let gro = feature("rx-gro", true, gro_is_fixed);
        facts.features = Ok(vec![gro, feature("rx-gro-hw", true, false)]);
        of("gro", &facts, purpose, &[]).consequence
    };
    let both = said(false, Purpose::Mirror);
    assert!(
        both.ends_with("ethtool -K eth1 rx-gro off rx-gro-hw off"),
        "{both}"
    );
    let one = said(true, Purpose::Node);
    assert!(one.ends_with("ethtool -K eth1 rx-gro-hw off"), "{one}");
}

#[test]
fn suggests_rx_channels_for_drivers_without_combined_ones() {
    let mut facts = correct_nic();
    facts.channels = Ok(Channels {
        rx: 8,
        max_rx: 8,
        ..Channels::default()
    });
    let consequence = of("queues", &facts, Purpose::Mirror, &[]).consequence;
    assert!(consequence.ends_with("ethtool -L eth1 rx 4"), "{consequence}");
}

//! What the verdicts say of the mode in which a NIC is read, and whether its driver accepts their advice.

use trawl_control::CaptureMode;

use super::*;

fn nic(driver: &str, queues: u32, ring: u32) -> NicFacts {
    let mut facts = correct_nic();
    facts.driver.as_mut().unwrap().name = driver.into();
    facts.channels.as_mut().unwrap().combined = queues;
    facts.ring = Ok(RingSize { now: ring, max: 8160 });
    facts
}

fn mirror(item: &str, facts: &NicFacts) -> NicVerdict {
    of(item, facts, Purpose::Mirror, &[])
}

/// The number after these words of an advice.
fn number_after(words: &str, advice: &str) -> Option<u32> {
    advice.split_once(words)?.1.split(' ').next()?.parse().ok()
}

#[test]
fn a_ring_that_captured_cannot_fill_is_wrong() {
    let mut facts = nic("ice", 96, 2048);
    let verdict = mirror("ring", &facts);
    assert_eq!(verdict.state, NicState::Wrong);
    assert_eq!(verdict.found.unwrap(), "2048 of 8160, with buffers for 512");
    assert!(verdict.consequence.ends_with("ethtool -L eth1 combined 8"));
    assert_eq!(of("ring", &facts, Purpose::Node, &[]).state, NicState::Good);
    facts.mode = Some(CaptureMode::Copy);
    assert_eq!(
        mirror("ring", &facts).state,
        NicState::Good,
        "the kernel fills it"
    );
}

#[test]
fn a_ring_is_good_after_its_advice_was_followed() {
    for driver in ["ice", "ixgbe"] {
        for queues in [1, 8, 9, 16, 33, 64, 96, 256] {
            for ring in [256, 512, 1024, 2048, 4096, 8160] {
                let advice = mirror("ring", &nic(driver, queues, ring)).consequence;
                let queues = number_after("-L eth1 combined ", &advice).unwrap_or(queues);
                let ring = number_after("-G eth1 rx ", &advice).unwrap_or(ring);
                let after = mirror("ring", &nic(driver, queues, ring));
                assert_eq!(after.state, NicState::Good, "{advice} {after:?}");
            }
        }
    }
}

#[test]
fn a_ring_that_lacks_buffers_for_want_of_memory_is_wrong() {
    let mut facts = nic("ice", 32, 2048);
    facts.mode = Some(CaptureMode::ZeroCopy);
    facts.queue_buffer_bytes = Some(4096 * 2048);
    assert_eq!(mirror("ring", &facts).state, NicState::Good);
    facts.queue_buffer_bytes = Some(1024 * 2048);
    let verdict = mirror("ring", &facts);
    assert_eq!(verdict.state, NicState::Wrong);
    assert!(
        verdict.consequence.contains("raise the memory limit"),
        "{verdict:?}"
    );
}

#[test]
fn tags_that_a_nic_always_strips_are_kept_by_af_packet() {
    let mut facts = nic("tg3", 1, 2048);
    facts.features = Ok(vec![feature("rx-vlan-hw-parse", true, true)]);
    facts.xdp = Ok(XdpFacts::default());
    for item in ["rxVlan", "xdp"] {
        let verdict = mirror(item, &facts);
        assert_eq!(verdict.state, NicState::Good);
        assert!(verdict.found.unwrap().contains("read by AF_PACKET"));
    }
    facts.mode = Some(CaptureMode::Generic);
    let forced = mirror("rxVlan", &facts);
    assert_eq!(forced.state, NicState::Wrong);
    assert!(forced.consequence.contains("--backend af-packet"), "{forced:?}");
}

#[test]
fn says_how_jumbo_frames_are_read() {
    let mut facts = correct_nic();
    facts.link.as_mut().unwrap().mtu = 9000;
    facts.xdp.as_mut().unwrap().features = 0b10_1011;
    assert!(
        mirror("xdp", &facts)
            .found
            .unwrap()
            .ends_with("zero-copy is not used with this MTU")
    );
    facts.xdp = Err("not reported by this kernel".into());
    facts.lacks_multi_buffer_sockets = true;
    let old = mirror("xdp", &facts);
    assert!(old.found.unwrap().contains("AF_PACKET") && old.consequence.contains("Linux 6.6"));
}

#[test]
fn advises_a_hash_key_only_where_the_driver_has_one() {
    let mut facts = nic("igb", 4, 2048);
    let without = mirror("rss", &facts).consequence;
    assert!(
        !without.contains("ethtool -X") && without.ends_with("combined 1"),
        "{without}"
    );
    facts.hash.as_mut().unwrap().key = vec![1, 2, 3, 4];
    let with = of("rss", &facts, Purpose::Node, &[]).consequence;
    assert!(with.contains("ethtool -X eth1 hkey 6d:5a:6d:5a,"), "{with}");
}

#[test]
fn advises_the_pause_command_that_the_driver_accepts() {
    for (driver, command) in [
        ("i40e", "ethtool -A eth1 rx off tx off"),
        ("ice", "ethtool -A eth1 rx off tx off"),
        ("igb", "ethtool -A eth1 autoneg off rx off tx off"),
    ] {
        let mut facts = nic(driver, 1, 2048);
        facts.pause = Ok(true);
        assert!(mirror("pause", &facts).consequence.ends_with(command), "{driver}");
    }
}

#[test]
fn advises_no_mtu_above_the_maximum_of_the_driver() {
    for (mtu, max_mtu, advice) in [
        (1500, None, "mtu 9216"),
        (1500, Some(9702), "mtu 9216"),
        (1500, Some(9000), "mtu 9000"),
        (9000, Some(9000), "accepts no larger MTU"),
    ] {
        let mut facts = correct_nic();
        let link = facts.link.as_mut().unwrap();
        (link.mtu, link.max_mtu) = (mtu, max_mtu);
        assert!(
            mirror("mtu", &facts).consequence.ends_with(advice),
            "{mtu} {max_mtu:?}"
        );
    }
}

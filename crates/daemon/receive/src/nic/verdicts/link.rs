//! The link: which frames can arrive, and which clock stamps them.

use trawl_control::{NicState, NicVerdict};

use super::{good_if, unknown, verdict};
use crate::nic::Purpose;
use crate::nic::facts::{NicFacts, TUNNEL_MTU};

/// Ethernet header and one VLAN tag, which every NIC accepts on top of its MTU.
const HEADERS: u32 = 18;
/// The standard MTU of Ethernet.
const ETHERNET_MTU: u32 = 1500;
/// The largest MTU of most switches.
const JUMBO_MTU: u32 = 9216;

pub(super) fn mtu(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    let link = match &facts.link {
        Err(why) => return unknown("mtu", None, why),
        Ok(link) => link,
    };
    let lets_through = format!(
        "frames of up to {} bytes are let through, and longer ones are dropped by most NICs",
        link.mtu + HEADERS
    );
    let raise = match link.max_mtu.map_or(JUMBO_MTU, |max| max.min(JUMBO_MTU)) {
        larger if larger > link.mtu => {
            format!("for longer ones run: ip link set {} mtu {larger}", facts.name)
        }
        _ if link.max_mtu == Some(link.mtu) => "the driver accepts no larger MTU".into(),
        _ => "longer ones need a larger MTU".into(),
    };
    let repair = facts.mtu_repair.as_ref();
    let raised = repair.filter(|repair| repair.mtu > repair.before);
    // Frames that the former MTU dropped say nothing about this one. A reset of the link may clear the counters.
    let errors_before = raised.map_or(0, |repair| repair.errors_before);
    let errors = (facts.length_errors()).map(|all| all.checked_sub(errors_before).unwrap_or(all));
    let limit = repair
        .filter(|_| link.mtu < TUNNEL_MTU)
        .and_then(|repair| repair.limit.as_ref());
    let (tunnels, raise) = match limit {
        Some(why) => (
            "; full frames inside tunnels may not fit",
            format!("trawl-captured cannot raise the MTU to {TUNNEL_MTU} for tunnels ({why}); {raise}"),
        ),
        None => ("", raise),
    };
    let caveat = match facts.losses {
        Some(coverage) if coverage.hides_oversize() => "; longer frames may be lost without a count",
        _ => "",
    };
    match (errors, raised) {
        (Some(errors), _) if errors > 0 => verdict(
            "mtu",
            format!("{}, {errors} frames of a wrong length so far", link.mtu),
            Some("no frames of a wrong length"),
            NicState::Wrong,
            format!("{lets_through}, which has happened; {raise}"),
        ),
        (_, Some(repair)) if link.mtu < repair.mtu => verdict(
            "mtu",
            link.mtu.to_string(),
            Some(&format!("at least {}", repair.mtu)),
            NicState::Wrong,
            format!("{lets_through}, since another program has lowered the MTU; {raise}"),
        ),
        _ if link.mtu < ETHERNET_MTU && purpose == Purpose::Mirror => verdict(
            "mtu",
            link.mtu.to_string(),
            Some("at least 1500"),
            NicState::Wrong,
            format!("{lets_through}; {raise}"),
        ),
        (_, Some(repair)) if link.mtu == repair.mtu => verdict(
            "mtu",
            format!("{}{tunnels}{caveat}", repair.before),
            Some(&repair.mtu.to_string()),
            NicState::Repaired,
            format!("{lets_through}, since trawl-captured has raised the MTU until detach; {raise}"),
        ),
        _ => verdict(
            "mtu",
            format!("{}{tunnels}{caveat}", link.mtu),
            None,
            NicState::Good,
            format!("{lets_through}; {raise}"),
        ),
    }
}

pub(super) fn promiscuity(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    let wanted = (purpose == Purpose::Mirror).then_some("on while it is captured");
    let count = match &facts.link {
        Err(why) => return unknown("promiscuity", wanted, why),
        Ok(link) => link.promiscuity,
    };
    let Some(count) = count else {
        return unknown("promiscuity", wanted, "not reported by this kernel");
    };
    let alone = format!(
        "only frames for this node's own address are let through, and a program other than trawl-captured has the interface open; end that program, or run: ip link set {} promisc on",
        facts.name
    );
    let (state, consequence) = match (count, purpose, facts.is_open()) {
        (1.., ..) => (NicState::Good, "frames for all stations are let through"),
        (0, Purpose::Node, _) => (
            NicState::Good,
            "only frames for this node are let through, unless a capture asks for promiscuous mode",
        ),
        (0, Purpose::Mirror, Some(true)) => (NicState::Wrong, &*alone),
        (0, Purpose::Mirror, None) => (
            NicState::Unknown,
            "only frames for this node's own address are let through now, which is wrong while the interface is attached; this kernel does not report whether it is",
        ),
        (0, Purpose::Mirror, Some(false)) => (
            NicState::Good,
            "trawl-captured turns it on while the interface is attached; until then only frames for this node's own address are let through",
        ),
    };
    let found = if count > 0 { "on" } else { "off" };
    verdict("promiscuity", found.into(), wanted, state, consequence)
}

pub(super) fn link(facts: &NicFacts) -> NicVerdict {
    let link = match &facts.link {
        Err(why) => return unknown("link", Some("up"), why),
        Ok(link) => link,
    };
    let (found, consequence) = match (link.is_up(), link.has_carrier()) {
        (true, true) => ("up", "frames can arrive".to_owned()),
        (true, false) => (
            "no carrier",
            "nothing arrives; check the cable and the port at its other end".to_owned(),
        ),
        (false, _) => (
            "down",
            format!("nothing arrives; run: ip link set {} up", facts.name),
        ),
    };
    verdict(
        "link",
        found.into(),
        Some("up"),
        good_if(link.is_up() && link.has_carrier()),
        consequence,
    )
}

pub(super) fn speed(facts: &NicFacts) -> NicVerdict {
    match facts.speed {
        Some(bits) => verdict(
            "speed",
            format!("{} Mbit/s", bits / 1_000_000),
            None,
            NicState::Good,
            "more than this cannot arrive; a mirror of a faster port, or of both directions of one as fast, loses packets at the switch",
        ),
        None => unknown("speed", None, "not reported by the driver, or the link is down"),
    }
}

pub(super) fn clock(facts: &NicFacts) -> NicVerdict {
    /// `SOF_TIMESTAMPING_RX_HARDWARE`.
    const RX_HARDWARE: u32 = 1 << 2;
    /// `HWTSTAMP_FILTER_ALL`, as a bit.
    const ALL_PACKETS: u32 = 1 << 1;
    match &facts.stamping {
        Err(why) => unknown("clock", None, why),
        Ok(s) => {
            let hardware = s.abilities & RX_HARDWARE != 0;
            let found = match (s.clock, hardware, s.filters & ALL_PACKETS != 0) {
                (Some(n), true, true) => format!("kernel; the NIC could stamp all packets by /dev/ptp{n}"),
                (Some(n), true, false) => format!("kernel; the NIC stamps only PTP packets, by /dev/ptp{n}"),
                _ => "kernel; no stamps by the NIC".into(),
            };
            verdict(
                "clock",
                found,
                None,
                NicState::Good,
                "packets are stamped by the kernel's clock when it takes them from the NIC, which is some microseconds after they were on the wire; stamps by the NIC are not used",
            )
        }
    }
}

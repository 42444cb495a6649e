//! Driver, receive queues and rings.

use trawl_control::{NicState, NicVerdict};

use super::{good_if, unknown, verdict};
use crate::nic::Purpose;
use crate::nic::facts::{HASH_KEY, NicFacts, RepairAttempt};
use crate::sys::netlink::netdev::QueueFacts;

/// The largest MTU whose frames fit into a page together with the headroom of XDP. Longer frames need several
/// buffers.
const ONE_BUFFER_MTU: u32 = 3498;
/// Descriptors that hold a burst of some milliseconds.
const RING: u32 = 1024;

const SYMMETRIC: &str = "both directions of a connection come to the same queue";
const ASYMMETRIC: &str = "both directions of a connection may come to different queues, whose packets are ordered by their stamps alone";

pub(super) fn driver(facts: &NicFacts) -> NicVerdict {
    match &facts.driver {
        Err(why) => unknown("driver", None, why),
        Ok(d) => {
            let mut found = d.name.clone();
            for (word, value) in [("firmware", &d.firmware), ("bus", &d.bus)] {
                if !value.is_empty() && value != "N/A" {
                    found.push_str(&format!(", {word} {value}"));
                }
            }
            verdict(
                "driver",
                found,
                None,
                NicState::Good,
                "the driver decides which of the other items can be changed",
            )
        }
    }
}

pub(super) fn queues(facts: &NicFacts) -> NicVerdict {
    let wanted = facts.cpus.map(|cpus| format!("at most {cpus}, as many as CPUs"));
    match (facts.queues(), facts.cpus) {
        (Err(why), _) => unknown("queues", wanted.as_deref(), &why),
        (Ok((now, max)), cpus) => {
            let found = max.map_or_else(|| now.to_string(), |max| format!("{now} of {max}"));
            let enough = cpus.is_none_or(|cpus| now <= cpus);
            let consequence = if enough {
                "each receive queue is served by a thread of its own".into()
            } else {
                let cpus = cpus.unwrap_or(1);
                format!(
                    "there are more receive queues than CPUs, so that their threads share CPUs and a burst on one delays another; while it is not attached, run: ethtool -L {} {} {cpus}",
                    facts.name,
                    facts.queue_kind()
                )
            };
            verdict("queues", found, wanted.as_deref(), good_if(enough), consequence)
        }
    }
}

pub(super) fn sockets(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    let wanted = "one per receive queue, or none while it is not captured";
    if purpose == Purpose::Node || facts.uses_af_packet {
        return verdict(
            "sockets",
            "not by AF_XDP".into(),
            None,
            NicState::Good,
            "AF_PACKET receives from all queues at once",
        );
    }
    match &facts.queues {
        Err(why) => unknown("sockets", Some(wanted), why),
        Ok(q) if q.queues == 0 => unknown(
            "sockets",
            Some(wanted),
            "an interface that is down has no queues in use",
        ),
        Ok(QueueFacts { sockets: None, .. }) => unknown(
            "sockets",
            Some(wanted),
            "kernels before 6.15 do not report which queues have an AF_XDP socket",
        ),
        Ok(QueueFacts {
            queues,
            sockets: Some(sockets),
        }) => {
            let found = format!("{sockets} of {queues} queues");
            let consequence = match sockets {
                0 => "no AF_XDP socket is open on it now; captured opens one per receive queue",
                n if n == queues => "every receive queue is captured",
                _ => {
                    "frames that come to a queue without a socket are not captured; attach it again, and see whether another program holds the other queues"
                }
            };
            let good = *sockets == 0 || sockets == queues;
            verdict("sockets", found, Some(wanted), good_if(good), consequence)
        }
    }
}

pub(super) fn rss(facts: &NicFacts, attempts: &[RepairAttempt]) -> NicVerdict {
    let wanted = Some("symmetric, when there are several queues");
    let attempt = attempts.iter().find(|a| a.feature == HASH_KEY);
    let (found, state, consequence) = match (facts.queues(), facts.is_symmetric()) {
        (Err(why), _) => return unknown("rss", wanted, &why),
        (Ok((0 | 1, _)), _) => (
            "one queue",
            NicState::Good,
            "all packets come in the order of the wire".to_owned(),
        ),
        (_, Err(why)) => return unknown("rss", wanted, &format!("{why}; {ASYMMETRIC}")),
        (_, Ok(true)) if attempt.is_some_and(|a| a.failure.is_none()) => (
            "not symmetric",
            NicState::Repaired,
            format!("{SYMMETRIC}, since captured has set a symmetric hash key until detach"),
        ),
        (_, Ok(true)) => ("symmetric", NicState::Good, SYMMETRIC.to_owned()),
        (_, Ok(false)) => {
            let failure = attempt.and_then(|a| a.failure.as_ref());
            let failure = failure.map(|why| format!("; setting a symmetric hash key failed ({why})"));
            let consequence = format!(
                "{ASYMMETRIC}{failure}; run: ethtool -X {name} xfrm symmetric-xor, or use one queue: ethtool -L {name} {word} 1",
                failure = failure.unwrap_or_default(),
                name = facts.name,
                word = facts.queue_kind()
            );
            ("not symmetric", NicState::Wrong, consequence)
        }
    };
    verdict("rss", found.into(), wanted, state, consequence)
}

pub(super) fn ring(facts: &NicFacts) -> NicVerdict {
    let ring = match &facts.ring {
        Err(why) => return unknown("ring", None, why),
        Ok(ring) => ring,
    };
    let wanted = ring.max.min(RING);
    let good = ring.now >= wanted;
    let consequence = if good {
        "the NIC's receive rings hold a burst".to_owned()
    } else {
        format!(
            "a burst that outruns the receive ring is lost in the NIC; larger rings are not set by captured since that resets the link; run: ethtool -G {} rx {wanted}",
            facts.name
        )
    };
    let wanted = format!("at least {wanted}");
    verdict(
        "ring",
        format!("{} of {}", ring.now, ring.max),
        Some(&wanted),
        good_if(good),
        consequence,
    )
}

pub(super) fn pause(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    let wanted = (purpose == Purpose::Mirror).then_some("off");
    let (found, state, consequence) = match (&facts.pause, purpose) {
        (Err(why), _) => return unknown("pause", wanted, why),
        (Ok(false), _) => (
            "off",
            NicState::Good,
            "frames that the NIC cannot take are lost here, where they are counted".to_owned(),
        ),
        (Ok(true), Purpose::Mirror) => (
            "on",
            NicState::Wrong,
            format!(
                "when its ring is full, the NIC makes the switch wait, which then loses frames that nothing here counts; not changed by captured since that resets the link; run: ethtool -A {} autoneg off rx off tx off",
                facts.name
            ),
        ),
        (Ok(true), Purpose::Node) => (
            "on",
            NicState::Good,
            "when its ring is full, the NIC makes the switch wait, as is usual for the traffic of a node"
                .to_owned(),
        ),
    };
    verdict("pause", found.into(), wanted, state, consequence)
}

pub(super) fn xdp(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    if purpose == Purpose::Node {
        return node_xdp(facts);
    }
    let wanted = Some("basic, redirect, xsk-zerocopy");
    match &facts.xdp {
        Err(why) => unknown("xdp", wanted, why),
        Ok(x) => {
            let words = xdp_words(x.features);
            let has = |word| words.contains(&word);
            let mut found = if words.is_empty() {
                "none".to_owned()
            } else {
                words.join(", ")
            };
            if let Some(segments) = x.segments.filter(|s| *s > 1) {
                found.push_str(&format!(", {segments} buffers per frame"));
            }
            let long = facts.link.as_ref().is_ok_and(|l| l.mtu > ONE_BUFFER_MTU);
            let (state, consequence) = match () {
                () if !has("basic") || !has("redirect") => (
                    NicState::Wrong,
                    "the driver has no XDP of its own; frames come in generic mode, which is slower and after the kernel has copied them",
                ),
                () if long && !has("rx-sg") => (
                    NicState::Wrong,
                    "the driver refuses XDP with this MTU, since it takes no frames of several buffers; frames come in generic mode, which is slower",
                ),
                () if !has("xsk-zerocopy") => (
                    NicState::Good,
                    "the driver runs XDP, and the kernel copies each frame once; there is no zero-copy",
                ),
                () => (
                    NicState::Good,
                    "the driver can put frames straight into captured's memory",
                ),
            };
            verdict("xdp", found, wanted, state, consequence)
        }
    }
}

/// AF_PACKET sees only the frames that an XDP program passes on.
fn node_xdp(facts: &NicFacts) -> NicVerdict {
    let wanted = Some("no program");
    match facts.link.as_ref().map(|link| link.xdp_program) {
        Err(why) => unknown("xdp", wanted, why),
        Ok(None) => verdict(
            "xdp",
            "no program".into(),
            wanted,
            NicState::Good,
            "AF_PACKET receives every frame",
        ),
        Ok(Some(id)) => verdict(
            "xdp",
            format!("program {id} of another process"),
            wanted,
            NicState::Wrong,
            format!(
                "the frames that an XDP program of another process drops or redirects are not captured; find its owner with: bpftool prog show id {id}"
            ),
        ),
    }
}

fn xdp_words(features: u64) -> Vec<&'static str> {
    let words = [
        "basic",
        "redirect",
        "ndo-xmit",
        "xsk-zerocopy",
        "hw-offload",
        "rx-sg",
        "ndo-xmit-sg",
    ];
    let set = |number: &usize| features >> number & 1 != 0;
    (0..words.len()).filter(set).map(|n| words[n]).collect()
}

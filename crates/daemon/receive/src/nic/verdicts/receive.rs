//! Driver, receive queues, pause frames and XDP.

use trawl_control::{CaptureMode, NicState, NicVerdict};

use super::{good_if, unknown, verdict};
use crate::nic::Purpose;
use crate::nic::facts::{HASH_KEY, NicFacts, QueueCount, RepairAttempt, key_text};
use crate::sys::netlink::netdev::QueueFacts;

/// Drivers that refuse `autoneg off` in `ethtool -A`. Others, such as igb, keep pause frames on without it.
const ALWAYS_NEGOTIATE_PAUSE: [&str; 2] = ["i40e", "ice"];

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
        (Ok(QueueCount { in_use: now, max }), cpus) => {
            let found = max.map_or_else(|| now.to_string(), |max| format!("{now} of {max}"));
            let enough = cpus.is_none_or(|cpus| now <= cpus);
            let consequence = if enough {
                "there is a CPU for each receive queue".into()
            } else {
                let cpus = cpus.unwrap_or(1);
                format!(
                    "there are more receive queues than CPUs, so that they share threads and a burst on one delays another; while it is not attached, run: ethtool -L {} {} {cpus}",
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
    if purpose == Purpose::Node || facts.expected_mode() == CaptureMode::AfPacket {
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
                0 => "no AF_XDP socket is open on it now; trawl-captured opens one per receive queue",
                n if n == queues => "every receive queue is captured",
                _ => {
                    "frames that come to a queue without a socket are not captured; attach it again, and see whether another program uses the other queues"
                }
            };
            let good = *sockets == 0 || sockets == queues;
            verdict("sockets", found, Some(wanted), good_if(good), consequence)
        }
    }
}

pub(super) fn rss(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let wanted = Some("symmetric, when there are several queues");
    let attempt = attempts.iter().find(|a| a.feature == HASH_KEY);
    let (found, state, consequence) = match (facts.queues(), facts.is_symmetric()) {
        (Err(why), _) => return unknown("rss", wanted, &why),
        (Ok(QueueCount { in_use: 0 | 1, .. }), _) => (
            "one queue",
            NicState::Good,
            "all packets come in the order of the wire".to_owned(),
        ),
        (_, Err(why)) => return unknown("rss", wanted, &format!("{why}; {ASYMMETRIC}")),
        (_, Ok(true)) if attempt.is_some_and(|a| a.failure.is_none()) => (
            "not symmetric",
            NicState::Repaired,
            format!("{SYMMETRIC}, since trawl-captured has set a symmetric hash key until detach"),
        ),
        (_, Ok(true)) => ("symmetric", NicState::Good, SYMMETRIC.to_owned()),
        (_, Ok(false)) => {
            let consequence = format!("{ASYMMETRIC}; {}", symmetry_advice(facts, purpose, attempt));
            ("not symmetric", NicState::Wrong, consequence)
        }
    };
    verdict("rss", found.into(), wanted, state, consequence)
}

/// Every driver that has a symmetric transformation also takes a key, so none is advised. Fewer queues work with any driver.
fn symmetry_advice(facts: &NicFacts, purpose: Purpose, attempt: Option<&RepairAttempt>) -> String {
    let name = &facts.name;
    let one_queue = format!("use one queue: ethtool -L {name} {} 1", facts.queue_kind());
    if let Some(why) = attempt.and_then(|a| a.failure.as_ref()) {
        return format!("setting a symmetric hash key failed ({why}); {one_queue}");
    }
    let Some(key) = facts.symmetric_key() else {
        return format!("no hash key of this driver changes that; {one_queue}");
    };
    if purpose == Purpose::Mirror && attempt.is_none() {
        return format!(
            "trawl-captured sets a symmetric hash key when it attaches the interface; if the driver refuses it, {one_queue}"
        );
    }
    format!("run: ethtool -X {name} hkey {}, or {one_queue}", key_text(&key))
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
                "when its ring is full, the NIC makes the switch wait, which then loses frames that nothing here counts; trawl-captured does not change this, because that resets the link; run: ethtool -A {} {}rx off tx off",
                facts.name,
                if ALWAYS_NEGOTIATE_PAUSE.contains(&facts.driver_name()) {
                    ""
                } else {
                    "autoneg off "
                }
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
    if facts.expected_mode() == CaptureMode::AfPacket {
        let obstacle = facts.xdp_support().obstacle(CaptureMode::Generic);
        let consequence = obstacle.unwrap_or("AF_PACKET needs no XDP of the driver");
        return verdict(
            "xdp",
            "not used; it is read by AF_PACKET".into(),
            None,
            NicState::Good,
            consequence,
        );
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
            let long = facts.xdp_support().multi_buffer;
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
                () if long => {
                    found.push_str("; zero-copy is not used with this MTU");
                    (
                        NicState::Good,
                        "the kernel copies each frame once, because some kernels corrupt frames of several buffers in zero-copy mode",
                    )
                }
                () => (
                    NicState::Good,
                    "the driver can put frames straight into the memory of trawl-captured",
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

//! Offloads that change frames before they are captured.

use trawl_control::{CaptureMode, NicState, NicVerdict};

use super::{unknown, verdict};
use crate::nic::Purpose;
use crate::nic::facts::{NicFacts, RepairAttempt};
use crate::sys::ethtool::{Feature, VLAN_STRIPPING};

/// An offload that must be off.
struct Offload {
    item: &'static str,
    features: &'static [&'static str],
    harm: &'static str,
    harmless: &'static str,
}

impl Offload {
    fn judge(&self, facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
        let found: Result<Vec<_>, _> = self.features.iter().map(|f| facts.feature(f)).collect();
        let found: Vec<&Feature> = match found {
            Err(why) => return unknown(self.item, Some("off"), &why),
            Ok(found) => found.into_iter().flatten().collect(),
        };
        if found.is_empty() {
            return unknown(self.item, Some("off"), "not supported by this kernel");
        }
        let on: Vec<&Feature> = found.iter().filter(|f| f.on).copied().collect();
        if on.is_empty() {
            return self.off(&found, attempts);
        }
        let names = on.iter().map(|f| f.name.as_str()).collect::<Vec<_>>().join(", ");
        let consequence = format!("{}; {}", self.harm, why_on(facts, &on, purpose, attempts));
        verdict(
            self.item,
            format!("on ({names})"),
            Some("off"),
            NicState::Wrong,
            consequence,
        )
    }

    fn off(&self, found: &[&Feature], attempts: &[RepairAttempt]) -> NicVerdict {
        let ours = |f: &&&Feature| {
            attempts
                .iter()
                .any(|a| a.feature == f.name && a.failure.is_none())
        };
        let repaired: Vec<&str> = found.iter().filter(ours).map(|f| f.name.as_str()).collect();
        if repaired.is_empty() {
            return verdict(
                self.item,
                "off".into(),
                Some("off"),
                NicState::Good,
                self.harmless,
            );
        }
        let consequence = format!(
            "{}, since trawl-captured has turned off {} until detach",
            self.harmless,
            repaired.join(" and ")
        );
        verdict(
            self.item,
            "on".into(),
            Some("off"),
            NicState::Repaired,
            consequence,
        )
    }
}

/// Explains why the features are still on, and what to do.
fn why_on(facts: &NicFacts, on: &[&Feature], purpose: Purpose, attempts: &[RepairAttempt]) -> String {
    let changeable: Vec<&str> = on.iter().filter(|f| !f.fixed).map(|f| f.name.as_str()).collect();
    if changeable.is_empty() {
        return "the driver does not allow turning it off".into();
    }
    let command = format!("ethtool -K {} {} off", facts.name, changeable.join(" off "));
    let tried: Vec<&RepairAttempt> = attempts
        .iter()
        .filter(|a| changeable.contains(&a.feature.as_str()))
        .collect();
    match (tried.iter().find_map(|a| a.failure.as_ref()), purpose) {
        (Some(why), _) => format!("turning it off failed ({why}); run: {command}"),
        (None, _) if !tried.is_empty() => {
            format!("trawl-captured turned it off, and another program turned it on again; run: {command}")
        }
        (None, Purpose::Node) => format!(
            "trawl-captured does not change interfaces that carry the node's own traffic; to change it, run: {command}"
        ),
        (None, Purpose::Mirror) => {
            format!(
                "trawl-captured turns it off when it attaches the interface; to do it now, run: {command}"
            )
        }
    }
}

pub(super) fn gro(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let offload = Offload {
        item: "gro",
        features: &["rx-gro", "rx-gro-hw"],
        harm: "GRO merges packets before they are seen, so captured packets are longer and fewer than those on the wire",
        harmless: "packets are not merged by GRO",
    };
    offload.judge(facts, purpose, attempts)
}

pub(super) fn lro(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let offload = Offload {
        item: "lro",
        features: &["rx-lro"],
        harm: "LRO merges packets in the NIC, so captured packets are longer and fewer than those on the wire, and AF_XDP is refused by many drivers",
        harmless: "packets are not merged by the NIC",
    };
    offload.judge(facts, purpose, attempts)
}

pub(super) fn rx_vlan(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let features = &VLAN_STRIPPING;
    if purpose == Purpose::Node || facts.expected_mode() == CaptureMode::AfPacket {
        let on = |f: &&str| facts.feature(f).map(|f| f.is_some_and(|f| f.on));
        let found: Result<Vec<bool>, _> = features.iter().map(on).collect();
        return match found {
            Err(why) => unknown("rxVlan", None, &why),
            Ok(on) => {
                let found = match (on.contains(&true), purpose) {
                    (true, Purpose::Mirror) => "on, so it is read by AF_PACKET, which keeps the tags",
                    (true, Purpose::Node) => "on",
                    (false, _) => "off",
                };
                verdict(
                    "rxVlan",
                    found.into(),
                    None,
                    NicState::Good,
                    "AF_PACKET hands over the tags that the NIC takes out, and they are put back",
                )
            }
        };
    }
    let offload = Offload {
        item: "rxVlan",
        features,
        harm: "VLAN tags are taken out of the frames before AF_XDP sees them, so captured packets have none",
        harmless: "the interface is set to leave VLAN tags in the frames",
    };
    let mut judged = offload.judge(facts, purpose, attempts);
    if judged.state == NicState::Wrong && facts.mode.is_some() {
        judged.consequence += "; `--backend af-packet` keeps the tags";
    }
    match &facts.link {
        Ok(link) if link.kind.is_some() && matches!(judged.state, NicState::Good | NicState::Repaired) => {
            sender_vlan(facts, judged)
        }
        _ => judged,
    }
}

/// On a virtual link the sending end decides whether a tag is in the frame or beside it, where AF_XDP does not see it.
fn sender_vlan(facts: &NicFacts, judged: NicVerdict) -> NicVerdict {
    const INSERT: [&str; 2] = ["tx-vlan-hw-insert", "tx-vlan-stag-hw-insert"];
    let command = |name: &str| format!("ethtool -K {name} {} off {} off", INSERT[0], INSERT[1]);
    if let Some(peer) = &facts.peer {
        let on = |f: &&Feature| f.on && INSERT.contains(&f.name.as_str());
        let on: Vec<&str> = peer.features.iter().filter(on).map(|f| f.name.as_str()).collect();
        if on.is_empty() {
            return judged;
        }
        return verdict(
            "rxVlan",
            format!("on ({} of {})", on.join(", "), peer.name),
            Some("off"),
            NicState::Wrong,
            format!(
                "the sending end passes the VLAN tags that its kernel adds as metadata, outside the frames, so those captured packets have none; run: {}",
                command(&peer.name)
            ),
        );
    }
    if let Some(tagged @ 1..) = facts.tagged_frames {
        return NicVerdict {
            consequence: format!("{}; frames that arrived with a tag: {tagged}", judged.consequence),
            ..judged
        };
    }
    let evidence = match facts.tagged_frames {
        Some(_) => "no frame with a VLAN tag has arrived yet",
        None => "only the status of an attached interface shows whether tags arrive",
    };
    NicVerdict {
        state: NicState::Unknown,
        consequence: format!(
            "{evidence}; the sending end may pass tags as metadata, outside the frames, so that captured packets have none; to prevent it, run there: {}",
            command("INTERFACE")
        ),
        ..judged
    }
}

pub(super) fn vlan_filter(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> NicVerdict {
    let offload = Offload {
        item: "vlanFilter",
        features: &["rx-vlan-filter", "rx-vlan-stag-filter"],
        harm: "the NIC drops frames of VLANs that this host does not use, so they are not captured",
        harmless: "frames of all VLANs are let through",
    };
    let mut judged = offload.judge(facts, purpose, attempts);
    let promiscuity = facts.link.as_ref().ok().and_then(|l| l.promiscuity);
    let passes = match (promiscuity, purpose) {
        (Some(1..), _) => Some("the filter is on, and promiscuous mode lets frames of all VLANs through"),
        (Some(0), Purpose::Mirror) if facts.is_open() == Some(false) => Some(
            "the filter is on, and promiscuous mode, which trawl-captured turns on while the interface is attached, lets frames of all VLANs through",
        ),
        _ => None,
    };
    if let Some(passes) = passes.filter(|_| judged.state == NicState::Wrong) {
        judged.state = NicState::Good;
        judged.wanted = Some("off, or promiscuous".into());
        judged.consequence = passes.into();
    } else if judged.state == NicState::Wrong && purpose == Purpose::Node {
        judged.state = NicState::Good;
        judged.wanted = None;
        judged.consequence = "frames of the VLANs that this node uses are let through; those of others are seen in promiscuous mode only".into();
    }
    judged
}

/// Segmentation offload of sent frames, which only AF_PACKET captures.
pub(super) fn segmentation(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    if purpose == Purpose::Mirror {
        return verdict(
            "segmentation",
            "nothing is sent".into(),
            None,
            NicState::Good,
            "a mirror interface only receives",
        );
    }
    let offload = Offload {
        item: "segmentation",
        features: &[
            "tx-tcp-segmentation",
            "tx-tcp6-segmentation",
            "tx-generic-segmentation",
            "tx-udp-segmentation",
        ],
        harm: "what the node sends is captured before the NIC cuts it up, so captured packets are longer and fewer than those on the wire",
        harmless: "what the node sends is captured as it goes out",
    };
    offload.judge(facts, purpose, &[])
}

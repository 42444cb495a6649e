//! Derives the verdicts from the settings that were read, without access to the kernel: one function per item.

mod link;
mod offload;
mod receive;
mod ring;

use trawl_control::{NicState, NicVerdict};

use super::Purpose;
use super::facts::{NicFacts, RepairAttempt};

pub(super) fn all(facts: &NicFacts, purpose: Purpose, attempts: &[RepairAttempt]) -> Vec<NicVerdict> {
    vec![
        receive::driver(facts),
        receive::queues(facts),
        receive::sockets(facts, purpose),
        receive::rss(facts, purpose, attempts),
        offload::gro(facts, purpose, attempts),
        offload::lro(facts, purpose, attempts),
        offload::rx_vlan(facts, purpose, attempts),
        offload::vlan_filter(facts, purpose, attempts),
        offload::segmentation(facts, purpose),
        link::mtu(facts, purpose),
        link::promiscuity(facts, purpose),
        link::link(facts),
        link::speed(facts),
        ring::ring(facts, purpose),
        receive::pause(facts, purpose),
        link::clock(facts),
        receive::xdp(facts, purpose),
    ]
}

fn verdict(
    item: &str,
    found: String,
    wanted: Option<&str>,
    state: NicState,
    consequence: impl Into<String>,
) -> NicVerdict {
    NicVerdict {
        item: item.into(),
        found: Some(found),
        wanted: wanted.map(Into::into),
        state,
        consequence: consequence.into(),
    }
}

fn unknown(item: &str, wanted: Option<&str>, why: &str) -> NicVerdict {
    NicVerdict {
        item: item.into(),
        found: None,
        wanted: wanted.map(Into::into),
        state: NicState::Unknown,
        consequence: format!("could not be read: {why}"),
    }
}

fn good_if(good: bool) -> NicState {
    if good { NicState::Good } else { NicState::Wrong }
}

#[cfg(test)]
mod tests;

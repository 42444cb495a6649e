//! The receive rings of the NIC: large enough for a burst, and in zero-copy mode no larger than captured can fill.

use trawl_control::{CaptureMode, NicState, NicVerdict};

use super::{unknown, verdict};
use crate::nic::Purpose;
use crate::nic::facts::NicFacts;
use crate::sys::ethtool::RingSize;

/// Descriptors that hold a burst of some milliseconds.
const RING: u32 = 1024;
/// Queues that are advised when there are too many to fill their rings.
const FEW_QUEUES: u32 = 8;

pub(super) fn ring(facts: &NicFacts, purpose: Purpose) -> NicVerdict {
    let ring = match &facts.ring {
        Err(why) => return unknown("ring", None, why),
        Ok(ring) => *ring,
    };
    let least = ring.max.min(RING);
    let (mut found, mut wanted) = (
        format!("{} of {}", ring.now, ring.max),
        format!("at least {least}"),
    );
    let is_zero_copy = purpose == Purpose::Mirror && facts.expected_mode() == CaptureMode::ZeroCopy;
    let queues = facts.queues().map_or(1, |queues| queues.in_use.max(1));
    let fillable = if is_zero_copy {
        fillable(facts, queues)
    } else {
        u32::MAX
    };
    let filled = filled(facts).filter(|_| is_zero_copy).unwrap_or(fillable);
    let (state, consequence) = if ring.now > filled {
        found += &format!(", with buffers for {filled}");
        wanted += ", and no more than trawl-captured has buffers for";
        let remedy = if ring.now <= fillable {
            "there was too little memory for more buffers; raise the memory limit or reduce `--history`, and attach it again".into()
        } else {
            commands(facts, ring, fillable)
        };
        let harm =
            "in zero-copy mode the receive rings stay partly empty, so that a burst is lost in the NIC";
        (NicState::Wrong, format!("{harm}; {remedy}"))
    } else if ring.now < least {
        let harm = "a burst that outruns the receive ring is lost in the NIC; trawl-captured does not enlarge the rings, because that resets the link";
        (
            NicState::Wrong,
            format!("{harm}; {}", commands(facts, ring, fillable)),
        )
    } else {
        (
            NicState::Good,
            "the NIC's receive rings are large enough for a burst".into(),
        )
    };
    verdict("ring", found, Some(&wanted), state, consequence)
}

/// The largest ring that captured can fill on so many queues, given enough memory.
fn fillable(facts: &NicFacts, queues: u32) -> u32 {
    facts.layout(queues).map_or(u32::MAX, |layout| {
        layout.for_nic_ring(u32::MAX, queues, |_| true).largest_nic_ring()
    })
}

/// The largest ring that the buffers of the open queues fill.
fn filled(facts: &NicFacts) -> Option<u32> {
    let layout = facts.layout(1)?;
    let buffers = facts.queue_buffer_bytes? as usize / layout.bytes;
    Some(layout.with_buffers(buffers).largest_nic_ring())
}

/// The commands after which the ring is good. `fillable_now` holds for the present number of queues.
fn commands(facts: &NicFacts, ring: RingSize, fillable_now: u32) -> String {
    let (name, least) = (&facts.name, ring.max.min(RING));
    let resize = |fillable: u32| {
        let size = ring.now.max(least).min(fillable);
        (size != ring.now).then(|| format!("ethtool -G {name} rx {size}"))
    };
    if fillable_now >= least {
        return format!("run: {}", resize(fillable_now).unwrap_or_default());
    }
    let fewer = format!("ethtool -L {name} {} {FEW_QUEUES}", facts.queue_kind());
    let both = Vec::from_iter(
        [Some(fewer), resize(fillable(facts, FEW_QUEUES))]
            .into_iter()
            .flatten(),
    );
    format!("while it is not attached, run: {}", both.join(" && "))
}

//! Takes mirrored frames out of TZSP, for analyzers, which do not decode it.
//!
//! Any host can send TZSP. If the analyzer never saw a carrier, a host could hide its connections that way. If it saw all of
//! them, it would inspect every byte twice and raise alerts twice. So it gets one carrier a minute for each pair of hosts.

mod reassembly;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::IpAddr;

use crate::Fragment;
use crate::decode::tzsp::{self, Content};
use crate::decode::{Packets, is_tzsp_port};
use crate::view::{FrameStart, IP4, IP6, UDP, be16};
pub use reassembly::Reassembly;

const CARRIER_INTERVAL_NS: u64 = 60_000_000_000;
const MAX_SENDERS: usize = 1024;

/// A frame that was taken out of TZSP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MirroredFrame<'a> {
    pub bytes: &'a [u8],
    /// More than the length of `bytes` when the carrier was cut.
    pub wire_length: u32,
}

/// What an analyzer gets for one received frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unwrapped<'a> {
    /// Whether it gets the received frame itself.
    pub keeps_original: bool,
    pub mirrored: Option<MirroredFrame<'a>>,
}

impl Unwrapped<'_> {
    const UNCHANGED: Self = Self {
        keeps_original: true,
        mirrored: None,
    };
}

/// Unwraps the frames of one link, in their order. Its memory is bounded.
#[derive(Debug, Default)]
pub struct TzspUnwrapper {
    /// When the last carrier was kept, by source and destination.
    senders: HashMap<[IpAddr; 2], u64>,
    reassembly: Reassembly,
    undecodable: u64,
}

impl TzspUnwrapper {
    /// Whether [`Self::push`] may change a frame. Other frames need not be pushed.
    #[must_use]
    #[inline(always)]
    pub fn may_change(frame: &[u8]) -> bool {
        let Some(start) = FrameStart::of(frame) else {
            return false;
        };
        let has_port = |ip6| be16(frame, start.transport(ip6) + 2).is_some_and(is_tzsp_port);
        match start.payload {
            IP4 => start.protocol(false) == UDP && (start.is_fragment() || has_port(false)),
            IP6 => start.is_extended() || (start.protocol(true) == UDP && has_port(true)),
            _ => false,
        }
    }

    /// Takes the next frame. A fragmented datagram gives its mirrored frame with the fragment that completes it.
    pub fn push<'a>(&'a mut self, frame: &'a [u8], stamp_ns: u64) -> Unwrapped<'a> {
        self.unwrap_frame(frame, stamp_ns).unwrap_or(Unwrapped::UNCHANGED)
    }

    fn unwrap_frame<'a>(&'a mut self, frame: &'a [u8], stamp_ns: u64) -> Option<Unwrapped<'a>> {
        if !Self::may_change(frame) {
            return None;
        }
        let packet = Packets::of(frame)
            .next()
            .filter(|packet| packet.protocol() == Some(UDP))?;
        let (hosts, fragment) = (packet.addresses()?, Fragment::of(&packet));
        if fragment.is_some_and(|fragment| !fragment.is_first) {
            self.senders.get(&hosts)?;
            return self.reassembly.add(&packet, None, stamp_ns);
        }
        let place = match tzsp::content(frame)? {
            Content::Frame(place) => place,
            Content::Control => return None,
            Content::Truncated | Content::Undecodable => {
                self.undecodable += 1;
                return None;
            }
        };
        let keeps_original = self.keeps_carrier(hosts, stamp_ns);
        // A fragment that snaplen has cut cannot be reassembled, so it is treated as a cut carrier.
        if fragment.is_some() && packet.stated_end()? <= frame.len() {
            return self.reassembly.add(
                &packet,
                Some(reassembly::Head {
                    place,
                    keeps_original,
                }),
                stamp_ns,
            );
        }
        let mirrored = MirroredFrame {
            bytes: &frame[place.start..place.end.min(frame.len())],
            wire_length: place.len() as u32,
        };
        Some(Unwrapped {
            keeps_original,
            mirrored: Some(mirrored),
        })
    }

    fn keeps_carrier(&mut self, hosts: [IpAddr; 2], stamp_ns: u64) -> bool {
        let is_due = self
            .senders
            .get(&hosts)
            .is_none_or(|last| last.abs_diff(stamp_ns) >= CARRIER_INTERVAL_NS);
        if is_due {
            if self.senders.len() == MAX_SENDERS {
                self.senders.clear();
            }
            self.senders.insert(hosts, stamp_ns);
        }
        is_due
    }

    /// Returns how many datagrams have given no frame since the last call, because they were damaged or still lack a
    /// fragment that is overdue at `now_ns`.
    pub fn take_errors(&mut self, now_ns: u64) -> u64 {
        std::mem::take(&mut self.undecodable) + self.reassembly.take_incomplete(now_ns)
    }
}

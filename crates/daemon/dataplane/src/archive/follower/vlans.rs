//! Tells the frames of a flow from those with the same addresses and ports in other VLANs.
//!
//! An alert has the tags of one packet. Other tags can mean another network, or a routed copy. But a mirror that copies
//! what a router receives has each direction of a flow in another VLAN, and both belong to it.

use trawl_filter::decode::{Packets, is_in_other_vlan};

/// The directions in which frames were seen with the tags of the alert, and with others.
#[derive(Debug, Default)]
pub(super) struct VlanDirections {
    own: [bool; 2],
    other: [bool; 2],
}

impl VlanDirections {
    pub fn observe(&mut self, frame: &[u8], ids: &[u16]) {
        if !ids.is_empty() {
            let seen = if is_in_other_vlan(frame, ids, None) {
                &mut self.other
            } else {
                &mut self.own
            };
            seen[direction(frame)] = true;
        }
    }

    /// A frame with other tags belongs to the flow while the tags only follow the direction.
    pub fn belongs(&self, frame: &[u8], ids: &[u16]) -> bool {
        !is_in_other_vlan(frame, ids, None) || {
            let direction = direction(frame);
            !self.own[direction] && !self.other[1 - direction]
        }
    }
}

/// 0 or 1.
fn direction(frame: &[u8]) -> usize {
    let is_descending = Packets::of(frame).next().and_then(|packet| {
        let ([source, destination], [from, to]) = (packet.addresses()?, packet.ports().unwrap_or_default());
        Some((source, from) > (destination, to))
    });
    (is_descending == Some(true)).into()
}

//! Counts the frames in which no IP packet is found.

use std::collections::BTreeMap;

use trawl_filter::decode::{LLC, undecoded_ether_type};

/// Most links have a few frames of some vendor's protocol.
const UNDECODED_PERCENT: u64 = 10;

/// Unicast frames, by the EtherType that may hide their IP packet.
#[derive(Debug, Default)]
pub struct UnknownEtherTypes(BTreeMap<u16, u64>);

impl UnknownEtherTypes {
    pub fn add(&mut self, frame: &[u8]) {
        if let Some(ether_type) = undecoded_ether_type(frame) {
            *self.0.entry(ether_type).or_default() += 1;
        }
    }

    /// `all` is the number of packets in the file.
    #[must_use]
    pub fn warning(&self, all: u64) -> Option<String> {
        let cause = match *self.0.iter().max_by_key(|(_, packets)| **packets)?.0 {
            LLC => "an LLC header instead of an EtherType, as when Wi-Fi is labelled as Ethernet".into(),
            other => format!("EtherType {other:#06x}"),
        };
        let packets: u64 = self.0.values().sum();
        (packets * 100 >= all * UNDECODED_PERCENT).then(|| {
            format!("{packets} of {all} packets cannot be decoded, so they belong to no flow and match no rule; most have {cause}")
        })
    }
}

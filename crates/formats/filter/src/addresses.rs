//! The IP addresses that tests of hosts and networks name.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use crate::decode::Packets;
use crate::syntax_tree::{Test, TestKind, number};

/// A set of IP addresses, as sorted ranges that do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct AddressSet(Box<[RangeInclusive<IpAddr>]>);

impl AddressSet {
    pub fn new(ranges: impl Iterator<Item = RangeInclusive<IpAddr>>) -> Self {
        let mut ranges = Vec::from_iter(ranges);
        ranges.sort_unstable_by_key(|range| *range.start());
        ranges.dedup_by(|next, kept| {
            let overlaps = next.start() <= kept.end();
            if overlaps {
                *kept = *kept.start()..=*kept.end().max(next.end());
            }
            overlaps
        });
        Self(ranges.into())
    }

    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<IpAddr>> {
        self.0.iter().cloned()
    }

    /// Whether the outermost packet is from or to one of the addresses.
    pub fn has_outer_address(&self, frame: &[u8]) -> bool {
        let addresses = || Packets::of(frame).next()?.addresses();
        let contains = |address: &IpAddr| {
            let at = self.0.partition_point(|range| range.end() < address);
            self.0.get(at).is_some_and(|range| range.contains(address))
        };
        !self.0.is_empty() && addresses().iter().flatten().any(contains)
    }
}

/// The lowest and the highest address that a test of a host or a network accepts.
pub(crate) fn address_range(test: &Test<'_>) -> Option<RangeInclusive<IpAddr>> {
    let TestKind::Value(qualifiers, value) = &test.kind else {
        return None;
    };
    if !matches!(qualifiers.kind, None | Some("host" | "net")) {
        return None;
    }
    let (address, written_bits) = left_aligned(value.first()?.text)?;
    let behind = |bits| u128::MAX.checked_shr(bits).unwrap_or(0);
    let host_bits = match &value[1..] {
        [slash, length] if slash.text == "/" => behind(number(length.text)?),
        [_, mask] => !left_aligned(mask.text)?.0,
        _ => behind(written_bits),
    };
    let to_address = |bits: u128| match written_bits {
        128 => IpAddr::from(Ipv6Addr::from(bits)),
        _ => IpAddr::from(Ipv4Addr::from((bits >> 96) as u32)),
    };
    Some(to_address(address)..=to_address(address | host_bits))
}

/// The bits of an address, and how many are written: `net 10.1` has 16.
fn left_aligned(text: &str) -> Option<(u128, u32)> {
    if let Ok(address) = text.parse::<Ipv6Addr>() {
        return Some((address.into(), 128));
    }
    text.split('.').try_fold((0, 0), |(bits, count), octet| {
        let octet = u8::try_from(number(octet)?).ok().filter(|_| count < 32)?;
        Some((bits | u128::from(octet) << (120 - count), count + 8))
    })
}

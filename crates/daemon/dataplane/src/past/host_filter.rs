//! Rejects most frames of other hosts, several times faster than naming their flows.

use std::net::IpAddr;

use trawl_filter::Conversation;

const BITS: u32 = 17;

pub(crate) struct HostFilter(Vec<u64>);

impl HostFilter {
    pub fn of(hosts: impl Iterator<Item = IpAddr>) -> Self {
        let mut words = vec![0; (1 << BITS) / 64];
        for place in hosts.filter_map(place) {
            words[place / 64] |= 1 << (place % 64);
        }
        Self(words)
    }

    /// `false` is certain.
    #[inline]
    pub fn may_match(&self, frame: &[u8]) -> bool {
        let has = |host| place(host).is_none_or(|place| self.0[place / 64] >> (place % 64) & 1 != 0);
        Conversation::plain_addresses(frame).is_none_or(|hosts| hosts.into_iter().any(has))
    }
}

#[inline]
fn place(host: IpAddr) -> Option<usize> {
    match host.to_canonical() {
        IpAddr::V4(host) => Some((host.to_bits().wrapping_mul(0x9e37_79b1) >> (32 - BITS)) as usize),
        IpAddr::V6(_) => None,
    }
}

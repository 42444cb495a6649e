//! Rejects most frames of other hosts, several times faster than naming their flows or applying filters.

use std::cell::RefCell;
use std::net::IpAddr;

use trawl_filter::{Conversation, Filter, IndexKey};

const BITS: u32 = 17;

/// The default accepts every frame.
#[derive(Default)]
pub(crate) struct HostFilter(Vec<u64>);

impl HostFilter {
    pub fn of(hosts: impl Iterator<Item = IpAddr>) -> Self {
        let mut words = vec![0; (1 << BITS) / 64];
        for place in hosts.filter_map(place) {
            words[place / 64] |= 1 << (place % 64);
        }
        Self(words)
    }

    /// Accepts all that any of these filters keeps. It rejects a frame only if each of them needs a host.
    pub fn of_filters<'a>(mut filters: impl Iterator<Item = &'a Filter>) -> Self {
        let hosts = RefCell::new(Vec::new());
        // A condition that fails for lack of these hosts fails for every frame without them.
        let has = |key: IndexKey| {
            let IndexKey::Address(host) = key else { return true };
            hosts.borrow_mut().push(host);
            false
        };
        let needs_hosts = filters.all(|filter| !filter.key_condition().is_satisfied_by(&has));
        match needs_hosts {
            true => Self::of(hosts.take().into_iter()),
            false => Self::default(),
        }
    }

    /// `false` is certain.
    #[inline]
    pub fn may_match(&self, frame: &[u8]) -> bool {
        let has = |host| place(host).is_none_or(|place| self.0[place / 64] >> (place % 64) & 1 != 0);
        self.0.is_empty()
            || Conversation::plain_addresses(frame).is_none_or(|hosts| hosts.into_iter().any(has))
    }
}

#[inline]
fn place(host: IpAddr) -> Option<usize> {
    match host.to_canonical() {
        IpAddr::V4(host) => Some((host.to_bits().wrapping_mul(0x9e37_79b1) >> (32 - BITS)) as usize),
        IpAddr::V6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::wait::blocking;
    use trawl_traffic::conversation::{Connection, Side, ethernet};

    use super::*;

    #[test]
    fn it_rejects_only_what_no_filter_keeps() {
        let frames = Vec::from_iter((0..64).flat_map(|number| {
            let mut flow = Connection::new(number * 50_000);
            [
                flow.send(Side::Client, &[1; 40]),
                flow.datagram(Side::Server, &[1; 40]),
            ]
            .map(|(_, packet)| ethernet(&packet))
        }));
        let [client, server] = Conversation::plain_addresses(&frames[0]).unwrap();
        for (texts, rejects) in [
            (vec![format!("host {client} and host {server}")], true),
            (
                vec![format!("tcp and (host 192.0.2.9 or src host {client})")],
                true,
            ),
            (vec!["host 192.0.2.9".into(), format!("dst host {client}")], true),
            (vec!["host 192.0.2.9".into(), "udp".into()], false),
            (vec!["host 192.0.2.9 or tcp".into()], false),
            (vec![format!("not host {client}")], false),
            (vec![String::new()], false),
        ] {
            let filters = Vec::from_iter(texts.iter().map(|text| {
                blocking::until("it compiles", || trawl_filter::compile(text), Result::is_ok).unwrap()
            }));
            let hosts = HostFilter::of_filters(filters.iter());
            let rejected = frames.iter().filter(|frame| !hosts.may_match(frame));
            for frame in rejected.clone() {
                assert!(
                    !filters
                        .iter()
                        .any(|filter| filter.matches(frame, frame.len() as u32))
                );
            }
            assert_eq!(rejected.count() > 0, rejects, "{texts:?}");
        }
    }
}

//! Keys by which frames are indexed, and the keys that a frame must have for a filter to match it.

use std::net::IpAddr;

use crate::Conversation;
use crate::decode::{Packets, ip_address};
use crate::flow::PROTOCOLS;
use crate::syntax_tree::{Expression, Test, TestKind};
use crate::view::{ARP, IP4, IP6, be16};

const IP6_FRAGMENT: u8 = 44;

/// A value in the headers of a frame, or of a packet inside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IndexKey {
    Address(IpAddr),
    Port(u16),
    Protocol(u8),
    /// A fragment, which tests of ports and protocols may match without their key.
    Fragment,
}

impl IndexKey {
    /// Visits the keys of a frame.
    #[inline]
    pub fn visit(frame: &[u8], mut each: impl FnMut(Self)) {
        let plain = Conversation::of_plain(frame).and_then(|plain| Some((plain.ip_addresses()?, plain)));
        let Some(([source, destination], plain)) = plain else {
            return Self::visit_any(frame, each);
        };
        each(Self::Address(source));
        each(Self::Address(destination));
        each(Self::Port(plain.ports[0]));
        each(Self::Port(plain.ports[1]));
        each(Self::Protocol(plain.protocol));
    }

    pub(crate) fn visit_any(frame: &[u8], mut each: impl FnMut(Self)) {
        for packet in Packets::of(frame) {
            // libpcap reads each field by itself, also of a header that is cut off or has a wrong version.
            let bytes = packet.network();
            let places = match packet.ethertype() {
                IP4 => [12..16, 16..20],
                IP6 => [8..24, 24..40],
                other if ARP.contains(&other) => [14..18, 24..28],
                _ => continue,
            };
            let addresses = places.map(|place| bytes.get(place).and_then(ip_address));
            addresses
                .into_iter()
                .flatten()
                .map(Self::Address)
                .for_each(&mut each);
            if let Some(header) = packet.header_with_ports() {
                let ports = [be16(header, 0), be16(header, 2)];
                ports.into_iter().flatten().map(Self::Port).for_each(&mut each);
            }
            packet.protocol().map(Self::Protocol).map(&mut each);
            // libpcap looks behind a fragment header by itself, also where the other headers cannot be walked.
            let has_fragment_header = packet.ethertype() == IP6 && bytes.get(6) == Some(&IP6_FRAGMENT);
            if packet.layers.later_fragment || has_fragment_header {
                each(Self::Fragment);
            }
        }
    }
}

/// What the keys of every frame that a filter matches satisfy. Frames that satisfy it need not match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum KeyCondition {
    #[default]
    Always,
    Has(IndexKey),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
}

impl KeyCondition {
    pub(crate) fn of(tree: &Expression<'_>) -> Self {
        // These move the offsets of later tests, also for frames that lack their header.
        let moves_offsets = |(test, _): &(&Test<'_>, _)| matches!(test.kind, TestKind::Encapsulation(..));
        if tree.tests().iter().any(moves_offsets) {
            return Self::Always;
        }
        Self::of_node(tree)
    }

    fn of_node(node: &Expression<'_>) -> Self {
        match node {
            Expression::And(a, b) => Self::And(Box::new([Self::of_node(a), Self::of_node(b)])),
            Expression::Or(a, b) => Self::Or(Box::new([Self::of_node(a), Self::of_node(b)])),
            Expression::Not(_) => Self::Always,
            Expression::Test(test) => Self::of_test(test).unwrap_or_default(),
        }
    }

    fn of_test(test: &Test<'_>) -> Option<Self> {
        let or_fragment = |key| Self::Or(Box::new([Self::Has(key), Self::Has(IndexKey::Fragment)]));
        let (qualifiers, value) = match &test.kind {
            TestKind::Protocol(name) => return protocol(name).map(or_fragment),
            TestKind::Value(qualifiers, value) if value.len() == 1 => (qualifiers, value[0].text),
            _ => return None,
        };
        match (qualifiers.kind, qualifiers.protocol) {
            (None | Some("host"), None | Some("ip" | "ip6" | "arp" | "rarp")) => {
                Some(Self::Has(IndexKey::Address(value.parse().ok()?)))
            }
            // With a leading zero libpcap reads another base.
            (Some("port"), _) if !value.starts_with('0') => {
                Some(or_fragment(IndexKey::Port(value.parse().ok()?)))
            }
            _ => None,
        }
    }

    /// Whether frames with these keys may satisfy it.
    pub fn is_satisfied_by(&self, has: &impl Fn(IndexKey) -> bool) -> bool {
        match self {
            Self::Always => true,
            Self::Has(key) => has(*key),
            Self::And(both) => both.iter().all(|part| part.is_satisfied_by(has)),
            Self::Or(both) => both.iter().any(|part| part.is_satisfied_by(has)),
        }
    }
}

fn protocol(name: &str) -> Option<IndexKey> {
    let (number, _) = PROTOCOLS.iter().find(|(_, known)| *known == name)?;
    Some(IndexKey::Protocol(*number))
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;

    use super::*;
    use crate::test_support::{Shape, address4, address6, gre, matrix, shapes};
    use crate::{Filter, Options, compile_with};

    fn compile(text: &str, literal: bool) -> Filter {
        let options = Options {
            tunnels: !literal,
            literal,
            tunnel_port: None,
        };
        compile_with(text, &options).unwrap().filter
    }

    static FILTERS: LazyLock<Vec<(String, Filter)>> = LazyLock::new(|| {
        let (a, b, six) = (address4(1), address4(2), address6(1));
        let (source, destination) = Shape::tcp().ports;
        let texts = [
            format!("host {a}"),
            format!("src {a} or {b}"),
            format!("ip6 dst host {six} or arp host {b}"),
            format!("host {a} and host {b} and tcp port {source} and port {destination}"),
            format!("dst port {destination} and not host {a}"),
            format!("vlan or host {a}"),
            format!("ether[12] != 1 and udp port {destination}"),
            format!("ip6[6] != 1 and (tcp or port {source})"),
            "tcp".into(),
            "udp or icmp or icmp6 or sctp".into(),
            "not not port 53".into(),
        ];
        let both = texts
            .iter()
            .flat_map(|text| [true, false].map(|literal| (text.clone(), compile(text, literal))));
        both.collect()
    });

    fn may_match(filter: &Filter, frame: &[u8]) -> bool {
        let mut keys = Vec::new();
        IndexKey::visit(frame, |key| keys.push(key));
        filter.key_condition().is_satisfied_by(&|key| keys.contains(&key))
    }

    fn assert_not_missed(frame: &[u8]) {
        for (text, filter) in FILTERS.iter() {
            let is_missed = filter.matches(frame, frame.len() as u32) && !may_match(filter, frame);
            assert!(!is_missed, "{text}: {frame:02x?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn index_never_hides_a_matching_frame(
            outer in shapes(), inner in shapes(), length in 0usize..160, (at, byte) in (12usize..90, any::<u8>()),
        ) {
            let ethertype = if inner.ip6 { IP6 } else { 0x0800 };
            let frames = [
                inner.frame(),
                outer.with_gre(gre(0, 0x6558), &inner.frame()),
                outer.with_gre(gre(0, 0x88be), &inner.frame()),
                outer.with_gre(gre(0, ethertype), &inner.packet()),
            ];
            for mut frame in frames {
                assert_not_missed(&frame);
                assert_not_missed(&frame[..length.min(frame.len())]);
                frame.get_mut(at).into_iter().for_each(|old| *old = byte);
                assert_not_missed(&frame);
            }
        }
    }

    #[test]
    fn index_hides_no_frame_of_the_matrix() {
        matrix().iter().for_each(|frame| assert_not_missed(frame));
    }

    #[test]
    fn index_excludes_other_hosts_ports_and_protocols() {
        let frame = Shape::tcp().frame();
        for text in [
            "host 203.0.113.9",
            "tcp port 7",
            "udp",
            "tcp and (port 7 or port 9)",
        ] {
            assert!(!may_match(&compile(text, false), &frame), "{text}");
        }
    }
}

//! Analysis of a syntax tree: the headers that the filter tests itself and therefore must not be skipped, and warnings.

use std::net::IpAddr;

use crate::addresses::{AddressSet, address_range};
use crate::decode::is_tzsp_port;
use crate::expansion::{Layer, LeftOut, Warning};
use crate::lexer::Token;
use crate::program::SkippedLayers;
use crate::syntax_tree::{Expression, FieldRange, HeaderField, Polarity, Qualifiers, Test, TestKind, number};
use crate::view::is_extension;

const TAG_TYPES: [u32; 3] = [0x8100, 0x88a8, 0x9100];
const GRE: u32 = 47;
/// Protocols of IPv4 and IPv6 whose header bytes libpcap finds behind IPv4 only.
const INDEXED_IN_IP4_ONLY: [&str; 3] = ["tcp", "udp", "sctp"];

/// The layers that are skipped for a filter, and those that are not, with the reason.
pub(crate) fn skipped_layers(tree: &Expression<'_>, tunnels: bool) -> (SkippedLayers, Vec<LeftOut>) {
    let mut left_out: Vec<LeftOut> = Vec::new();
    for (test, _) in tree.tests() {
        for (layer, reason) in tested_layers(test) {
            let wanted = layer != Layer::Tunnels || tunnels;
            if wanted && left_out.iter().all(|known| known.layer != layer) {
                left_out.push(LeftOut {
                    layer,
                    reason: reason.into(),
                });
            }
        }
    }
    let is_free = |layer| left_out.iter().all(|out| out.layer != layer);
    let skipped = SkippedLayers {
        tags: is_free(Layer::VlanTags),
        extensions: is_free(Layer::Ip6ExtensionHeaders),
        erspan: is_free(Layer::Erspan),
        tunnels: tunnels && is_free(Layer::Tunnels),
    };
    (skipped, left_out)
}

/// The layers that a test needs unchanged, with the reason.
pub(crate) fn tested_layers(test: &Test<'_>) -> Vec<(Layer, &'static str)> {
    use Layer::{Ip6ExtensionHeaders, Tunnels, VlanTags};
    match &test.kind {
        TestKind::Encapsulation(token, _) => match *token {
            "vlan" => vec![(VlanTags, "the filter tests vlan itself")],
            "mpls" => vec![(
                VlanTags,
                "the filter tests mpls, which counts from the outermost header",
            )],
            "geneve" => {
                let reason = "the filter looks into geneve itself";
                vec![
                    (VlanTags, reason),
                    (Ip6ExtensionHeaders, reason),
                    (Tunnels, reason),
                ]
            }
            _ => vec![(
                VlanTags,
                "the filter tests PPPoE, which counts from the outermost header",
            )],
        },
        TestKind::Protocol("ah") => {
            vec![(Ip6ExtensionHeaders, "the filter tests ah, which is such a header")]
        }
        TestKind::Value(qualifiers, value) => tests_header_number(qualifiers, value).into_iter().collect(),
        TestKind::Relation(_, fields) => fields.iter().flat_map(|field| layers_under(*field)).collect(),
        _ => Vec::new(),
    }
}

/// `ether proto 0x8100`, `ip6 proto 44`, `ip proto 47` and `udp port 37008`.
fn tests_header_number(qualifiers: &Qualifiers<'_>, value: &[Token<'_>]) -> Option<(Layer, &'static str)> {
    let number = value.first().and_then(|token| number(token.text))?;
    match (qualifiers.kind?, qualifiers.protocol) {
        ("proto", Some("ether" | "link")) if TAG_TYPES.contains(&number) => {
            Some((Layer::VlanTags, "the filter tests the type of a tag itself"))
        }
        ("proto", None | Some("ip6")) if u8::try_from(number).is_ok_and(is_extension) => Some((
            Layer::Ip6ExtensionHeaders,
            "the filter tests the protocol number of such a header itself",
        )),
        ("proto", None | Some("ip" | "ip6")) if number == GRE => {
            Some((Layer::Erspan, "the filter tests GRE itself, which carries it"))
        }
        ("port", None | Some("udp")) if u16::try_from(number).is_ok_and(is_tzsp_port) => {
            Some((Layer::Erspan, "the filter tests a port of TZSP itself"))
        }
        _ => None,
    }
}

/// The layers whose removal would change or move the bytes of a field.
fn layers_under(field: HeaderField<'_>) -> Vec<(Layer, &'static str)> {
    let end = |range: FieldRange| range.offset.saturating_add(range.size);
    let covers = |byte: u32, range: FieldRange| range.offset <= byte && byte < end(range);
    let mut found = Vec::new();
    match field.protocol {
        "ether" | "link" => {
            if field.range.is_none_or(|range| end(range) > 12) {
                found.push((
                    Layer::VlanTags,
                    "the filter reads bytes at or behind the EtherType by their offset",
                ));
            }
            if field
                .range
                .is_none_or(|range| end(range) > 54 || covers(20, range))
            {
                found.push((
                    Layer::Ip6ExtensionHeaders,
                    "the filter reads bytes behind the Ethernet header by their offset",
                ));
            }
        }
        "ip6"
            if field
                .range
                .is_none_or(|range| end(range) > 40 || covers(6, range)) =>
        {
            found.push((
                Layer::Ip6ExtensionHeaders,
                "the filter reads the next header or bytes behind the IPv6 header by their offset",
            ));
        }
        _ => {}
    }
    found
}

/// Finds what is legal but probably not meant.
pub(crate) fn warnings(tree: &Expression<'_>) -> Vec<Warning> {
    let mut order = EncapsulationOrder {
        encapsulations: Vec::new(),
        warnings: Vec::new(),
    };
    order.walk(tree, &[]);
    for (test, _) in tree.tests() {
        let TestKind::Relation(_, fields) = &test.kind else {
            continue;
        };
        let of_ip4 = |field: &HeaderField<'_>| {
            INDEXED_IN_IP4_ONLY
                .into_iter()
                .find(|known| *known == field.protocol)
        };
        if let Some(protocol) = fields.iter().find_map(of_ip4) {
            let warning = Warning::HeaderBytesOfIp4(protocol);
            if !order.warnings.contains(&warning) {
                order.warnings.push(warning);
            }
        }
    }
    if has_only_mapped_address(tree) {
        order.warnings.push(Warning::MappedAddress);
    }
    order.warnings
}

fn address(test: &Test<'_>) -> Option<IpAddr> {
    match &test.kind {
        TestKind::Value(_, value) => value.first()?.text.parse().ok(),
        _ => None,
    }
}

/// The hosts and networks in the tests that are not negated.
pub(crate) fn wanted_addresses(tests: &[(&Test<'_>, Polarity)]) -> AddressSet {
    let wanted = tests
        .iter()
        .filter(|(_, polarity)| *polarity == Polarity::Positive);
    AddressSet::new(wanted.filter_map(|(test, _)| address_range(test)))
}

/// Whether the filter names an IPv4 address in its IPv6 form, and not in its own.
fn has_only_mapped_address(tree: &Expression<'_>) -> bool {
    let addresses: Vec<_> = tree
        .tests()
        .into_iter()
        .filter_map(|(test, _)| address(test))
        .collect();
    addresses
        .iter()
        .any(|address| !addresses.contains(&address.to_canonical()))
}

/// Finds tests after `vlan` that also have to match untagged frames: libpcap reads every later test behind the tag.
struct EncapsulationOrder {
    encapsulations: Vec<&'static str>,
    warnings: Vec<Warning>,
}

impl EncapsulationOrder {
    /// `guards` are the encapsulations that are present wherever `node` is evaluated; returns those that are present
    /// when it matches.
    fn walk(&mut self, node: &Expression<'_>, guards: &[usize]) -> Vec<usize> {
        match node {
            Expression::And(a, b) => {
                let mut present = self.walk(a, guards);
                let both = [guards, &present].concat();
                present.extend(self.walk(b, &both));
                present
            }
            Expression::Or(a, b) => {
                self.walk(a, guards);
                self.walk(b, guards);
                Vec::new()
            }
            Expression::Not(inner) => {
                self.walk(inner, guards);
                Vec::new()
            }
            Expression::Test(test) => self.test(test, guards),
        }
    }

    fn test(&mut self, test: &Test<'_>, guards: &[usize]) -> Vec<usize> {
        if is_moved(test) {
            for (_, token) in self
                .encapsulations
                .iter()
                .enumerate()
                .filter(|(i, _)| !guards.contains(i))
            {
                let warning = match *token {
                    "vlan" => Warning::MissesUntagged,
                    token => Warning::MissesUnencapsulated(token),
                };
                if !self.warnings.contains(&warning) {
                    self.warnings.push(warning);
                }
            }
        }
        let token = match test.kind {
            TestKind::Encapsulation("vlan", _) => "vlan",
            TestKind::Encapsulation("mpls", _) => "mpls",
            TestKind::Encapsulation("pppoes", _) => "pppoes",
            TestKind::Encapsulation("geneve", _) => "geneve",
            _ => return Vec::new(),
        };
        self.encapsulations.push(token);
        vec![self.encapsulations.len() - 1]
    }
}

/// Whether an encapsulation before a test moves its offsets.
fn is_moved(test: &Test<'_>) -> bool {
    match &test.kind {
        TestKind::Value(qualifiers, _) => {
            !matches!(qualifiers.protocol, Some("ether" | "link")) || qualifiers.kind == Some("proto")
        }
        TestKind::Cast(protocol, _) => !matches!(protocol, None | Some("ether" | "link")),
        TestKind::Length(..) => false,
        TestKind::Relation(_, fields) => fields.iter().any(|f| !matches!(f.protocol, "ether" | "link")),
        TestKind::Protocol(_) | TestKind::Encapsulation(..) => true,
    }
}

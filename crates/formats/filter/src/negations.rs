//! What `not` means for a frame with several packets.
//!
//! A frame matches if one of its packets does. By that alone, `not host A` would keep A's tunnels for their inner packets, and
//! `not port 22` would keep tunnelled SSH for its outer packet. So a negated test also refuses the whole frame, unless that
//! would help a host to hide. Any host can make up an inner packet, so only the ports of inner packets count, which a
//! sender chooses anyway, and the protocol that goes with a port. A filter that asks for an address keeps every frame in
//! which a packet matches.

use crate::FilterError;
use crate::compile::program;
use crate::decode::Packets;
use crate::libpcap::{self, ALWAYS, NEVER};
use crate::program::{Program, SkippedLayers};
use crate::syntax_tree::{Expression, Polarity, Test, TestKind};
use crate::view::Layers;

/// Programs that accept a packet if the filter refuses it for a negated test. They are inverted because a program accepts no
/// packet that ends before a field that it reads, and a cut inner packet must not hide its frame.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Negations {
    outermost: Program,
    /// Has only the tests of ports, and those that narrow them.
    inner: Option<Program>,
}

impl Negations {
    /// `None` if no negated test refuses a whole frame.
    pub fn of(tree: &Expression<'_>, skipped: SkippedLayers) -> Result<Option<Self>, FilterError> {
        let tests = tree.tests();
        let has = |wanted, is_kind: &dyn Fn(&Test<'_>) -> bool| {
            (tests.iter()).any(|(test, polarity)| *polarity == wanted && is_kind(test))
        };
        let copy = |is_kind: &dyn Fn(&Test<'_>) -> bool| {
            let text = tree.text_with(|test, polarity| only_negated(test, polarity, is_kind(test)));
            // Few frames get here, so the code is not worth the proof that optimized code needs.
            let compile = || program(libpcap::generate(&format!("not ({text})"), false)?, None, skipped);
            has(Polarity::Negative, is_kind).then(compile).transpose()
        };
        if has(Polarity::Positive, &is_of_address) {
            return Ok(None);
        }
        let joined = tests_joined_with_ports(tree, Polarity::Positive);
        let inner = copy(&|test| {
            test.ports_of().is_some() || (identifies_no_sender(test) && joined.contains(&test.position))
        })?;
        Ok(copy(&|_| true)?.map(|outermost| Self { outermost, inner }))
    }

    /// Whether a frame is refused although one of its packets matches.
    #[inline(never)]
    pub fn refuses(&self, frame: &[u8], wire_length: u32, tunnel_port: Option<u16>) -> bool {
        let Some(outer) = Layers::of(frame).filter(|outer| !outer.later_fragment) else {
            return false;
        };
        let packets = Packets::of(frame).with_tunnel_port(tunnel_port).enumerate();
        let mut hidden = packets.filter(|(_, packet)| packet.layers.payload != outer.payload);
        self.outermost.accepts_outer(frame, &outer, wire_length)
            || hidden.any(|(depth, packet)| {
                let program = match depth {
                    0 => Some(&self.outermost),
                    _ => self.inner.as_ref(),
                };
                let both = program.zip(packet.link).filter(|_| !packet.layers.later_fragment);
                both.is_some_and(|(program, link)| program.accepts_bare(&packet, link, wire_length))
            })
    }
}

/// The text of a test if it is negated and counts. Otherwise a constant that refuses nothing.
fn only_negated(test: &Test<'_>, polarity: Polarity, counts: bool) -> String {
    // Such a test must stay, because it moves the offsets of later ones.
    let is_encapsulation = matches!(test.kind, TestKind::Encapsulation(..));
    match polarity {
        Polarity::Negative if counts => test.text(),
        Polarity::Negative if is_encapsulation => format!("({} and {NEVER})", test.text()),
        Polarity::Negative => format!("({NEVER})"),
        Polarity::Positive if is_encapsulation => format!("({} or {ALWAYS})", test.text()),
        Polarity::Positive => format!("({ALWAYS})"),
    }
}

/// The positions of the tests that refuse a packet together with a port, as in `not (tcp and port 104)`.
fn tests_joined_with_ports(node: &Expression<'_>, polarity: Polarity) -> Vec<usize> {
    match (node, polarity) {
        (Expression::Test(_), _) => Vec::new(),
        (Expression::Not(inner), _) => tests_joined_with_ports(inner, polarity.flipped()),
        (Expression::And(a, b), Polarity::Positive) | (Expression::Or(a, b), Polarity::Negative) => [
            tests_joined_with_ports(a, polarity),
            tests_joined_with_ports(b, polarity),
        ]
        .concat(),
        _ => {
            let tests = node.tests();
            let has_negated_port =
                (tests.iter()).any(|(test, own)| *own != polarity && test.ports_of().is_some());
            Vec::from_iter(
                tests
                    .iter()
                    .filter(|_| has_negated_port)
                    .map(|(test, _)| test.position),
            )
        }
    }
}

/// Whether it tests a protocol, a length or the bytes of a transport header, none of which tells who sent a packet.
fn identifies_no_sender(test: &Test<'_>) -> bool {
    match &test.kind {
        TestKind::Protocol(_) | TestKind::Length(..) => true,
        TestKind::Value(qualifiers, _) => qualifiers.kind == Some("proto"),
        TestKind::Relation(_, fields) => {
            (fields.iter()).all(|field| matches!(field.protocol, "tcp" | "udp" | "sctp"))
        }
        TestKind::Cast(..) | TestKind::Encapsulation(..) => false,
    }
}

/// Whether it tests a host or a network.
fn is_of_address(test: &Test<'_>) -> bool {
    matches!(&test.kind, TestKind::Value(qualifiers, _) if matches!(qualifiers.kind, None | Some("host" | "net")))
}

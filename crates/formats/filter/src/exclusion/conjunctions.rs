//! Finds an `and` that stands for "and also", as in `port 104 and port 2575`: no packet to or from a service has all its parts.

use std::net::IpAddr;

use crate::addresses::address_range;
use crate::analysis::tested_layers;
use crate::libpcap::{self, ALWAYS, NEVER};
use crate::syntax_tree::{Expression, Polarity, Test, TestKind, number};
use crate::{Layer, lexer, parser};

/// Linux takes the ports of clients from here upwards, and other systems from higher ones.
const FIRST_CLIENT_PORT: u32 = 32768;
/// Stands for the one service port of a packet. No other test reads so far.
const SERVICE_PORT: &str = "ether[200000:2]";

/// The filter with `or` in the place of each such `and`, which matches all that the text does. `None` without any.
pub(super) fn with_alternatives(text: &str) -> Option<String> {
    let tree = parser::parse(&lexer::tokenize_any_length(text).ok()?).ok()?;
    let rewritten = replace_impossible_ands(&tree).text();
    (rewritten != tree.text()).then_some(rewritten)
}

fn replace_impossible_ands<'a>(node: &Expression<'a>) -> Expression<'a> {
    let of = |node| Box::new(replace_impossible_ands(node));
    match node {
        Expression::And(..) if !can_match(node) => {
            let operands = conjuncts(node).into_iter().map(replace_impossible_ands);
            join_as_alternatives(operands.collect()).unwrap_or_else(|| node.clone())
        }
        Expression::And(a, b) => Expression::And(of(a), of(b)),
        Expression::Or(a, b) => Expression::Or(of(a), of(b)),
        // Under `not`, an `or` would exclude less.
        Expression::Not(_) | Expression::Test(_) => node.clone(),
    }
}

fn conjuncts<'n, 'a>(node: &'n Expression<'a>) -> Vec<&'n Expression<'a>> {
    match node {
        Expression::And(a, b) => [conjuncts(a), conjuncts(b)].concat(),
        _ => vec![node],
    }
}

/// Joins the operands of one category with `or`, or all operands if that is not enough. Exceptions stay unless they leave nothing.
fn join_as_alternatives(operands: Vec<Expression<'_>>) -> Option<Expression<'_>> {
    let and = |a, b| Expression::And(Box::new(a), Box::new(b));
    let or = |a, b| Expression::Or(Box::new(a), Box::new(b));
    let (exceptions, named): (Vec<_>, Vec<_>) =
        (operands.into_iter()).partition(|operand| matches!(operand, Expression::Not(_)));
    let mut groups: Vec<Expression<'_>> = Vec::new();
    for operand in named.iter().cloned() {
        match groups
            .iter_mut()
            .find(|group| first_test_category(group) == first_test_category(&operand))
        {
            Some(group) => *group = or(group.clone(), operand),
            None => groups.push(operand),
        }
    }
    let candidates = [
        named.iter().cloned().reduce(and),
        groups.into_iter().reduce(and),
        named.into_iter().reduce(or),
    ];
    let named = candidates.into_iter().flatten().find(can_match)?;
    let with_exceptions = exceptions.into_iter().fold(named.clone(), and);
    Some(if can_match(&with_exceptions) {
        with_exceptions
    } else {
        named
    })
}

/// What the first test of an operand is about.
fn first_test_category(operand: &Expression<'_>) -> &'static str {
    match operand.tests()[0].0.kind {
        TestKind::Value(qualifiers, _) => match qualifiers.kind {
            Some("port" | "portrange") => "port",
            Some("proto") => "protocol",
            _ => "address",
        },
        TestKind::Protocol(_) => "protocol",
        TestKind::Encapsulation(..) => "encapsulation",
        _ => "other",
    }
}

/// Whether a packet with at most one service port may match. `false` is certain.
fn can_match(node: &Expression<'_>) -> bool {
    let text = node.text_with(|test, polarity| {
        // Tags can be in any layer, and must not move the other tests.
        let reads_tags = tested_layers(test)
            .iter()
            .any(|(layer, _)| *layer == Layer::VlanTags);
        let text = match polarity {
            Polarity::Positive if reads_tags => Some(ALWAYS.into()),
            Polarity::Negative if reads_tags => Some(NEVER.into()),
            Polarity::Positive => as_service(test).or_else(|| as_comparisons(test)),
            Polarity::Negative => as_comparisons(test),
        };
        format!("({})", text.unwrap_or_else(|| test.text()))
    });
    !libpcap::rejects_all(&text)
}

/// A test of service ports without a direction, which also demands that the packet's service is among them.
fn as_service(test: &Test<'_>) -> Option<String> {
    let (TestKind::Value(qualifiers, value), Some(_)) = (&test.kind, test.ports_of()) else {
        return None;
    };
    let ports = String::from_iter(value.iter().map(|token| token.text));
    let (first, last) = ports.split_once('-').unwrap_or((&ports, &ports));
    let (first, last) = (number(first)?, number(last)?);
    let (low, high) = (first.min(last), first.max(last));
    (high < FIRST_CLIENT_PORT && !matches!(qualifiers.direction, Some("src" | "dst"))).then(|| {
        format!(
            "{} and {SERVICE_PORT} >= {low} and {SERVICE_PORT} <= {high}",
            test.text()
        )
    })
}

/// A plain `net` as comparisons, because the proof cannot relate addresses under different masks.
fn as_comparisons(test: &Test<'_>) -> Option<String> {
    let TestKind::Value(qualifiers, value) = &test.kind else {
        return None;
    };
    let is_plain = qualifiers.kind == Some("net")
        && qualifiers.protocol.or(qualifiers.direction).is_none()
        && value.iter().all(|token| token.text != "mask");
    let (low, high) = address_range(test).filter(|_| is_plain)?.into_inner();
    let fields: &[_] = match low {
        IpAddr::V4(_) => &[
            ("ip", 12),
            ("ip", 16),
            ("arp", 14),
            ("arp", 24),
            ("rarp", 14),
            ("rarp", 24),
        ],
        IpAddr::V6(_) => &[("ip6", 8), ("ip6", 24)],
    };
    let words = |address| match address {
        IpAddr::V4(address) => vec![address.to_bits()],
        IpAddr::V6(address) => Vec::from([96, 64, 32, 0].map(|shift| (address.to_bits() >> shift) as u32)),
    };
    let alternatives = fields.iter().map(|(protocol, start)| {
        let bounds = words(low).into_iter().zip(words(high)).enumerate();
        let comparisons = bounds.map(|(i, (low, high))| {
            let field = format!("{protocol}[{}:4]", start + 4 * i);
            format!("{field} >= {low} and {field} <= {high}")
        });
        format!("({})", Vec::from_iter(comparisons).join(" and "))
    });
    Some(Vec::from_iter(alternatives).join(" or "))
}

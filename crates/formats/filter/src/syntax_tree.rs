//! Syntax tree of a filter, and its normalized text: every test with all of its qualifiers.

use crate::lexer::{Token, TokenKind};
use crate::libpcap::NEVER;

/// A filter or a part of it.
#[derive(Clone, Debug)]
pub(crate) enum Expression<'a> {
    And(Box<Self>, Box<Self>),
    Or(Box<Self>, Box<Self>),
    Not(Box<Self>),
    Test(Test<'a>),
}

/// One test, and where it begins.
#[derive(Clone, Debug)]
pub(crate) struct Test<'a> {
    pub(crate) position: usize,
    pub(crate) kind: TestKind<'a>,
}

/// The keywords before a value, inherited by the values that follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Qualifiers<'a> {
    pub(crate) protocol: Option<&'a str>,
    /// `src`, `dst` or both of them.
    pub(crate) direction: Option<&'static str>,
    /// `host`, `net`, `port`, `portrange` or `proto`.
    pub(crate) kind: Option<&'a str>,
}

/// Kind of a test, with its operands.
#[derive(Clone, Debug)]
pub(crate) enum TestKind<'a> {
    /// `tcp dst port 443`: a value with its qualifiers.
    Value(Qualifiers<'a>, Vec<Token<'a>>),
    /// `tcp`.
    Protocol(&'a str),
    /// `ether broadcast`.
    Cast(Option<&'a str>, &'a str),
    /// `less 64`.
    Length(&'a str, &'a str),
    /// `vlan 100`, `mpls` and the like: the tests after it apply to what is behind that header.
    Encapsulation(&'a str, Option<&'a str>),
    /// `tcp[13] & 2 != 0`, with the fields that it loads.
    Relation(Vec<Token<'a>>, Vec<HeaderField<'a>>),
}

/// The bytes of a header that a filter reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldRange {
    pub offset: u32,
    pub size: u32,
}

/// `ether[12:2]` in a comparison.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeaderField<'a> {
    pub(crate) protocol: &'a str,
    /// `None` unless offset and size are plain numbers.
    pub(crate) range: Option<FieldRange>,
}

/// Whether a test stands under an even number of negations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Polarity {
    Positive,
    Negative,
}

impl<'a> Expression<'a> {
    /// Every test in the order of the text, with its polarity.
    pub(crate) fn tests(&self) -> Vec<(&Test<'a>, Polarity)> {
        let mut found = Vec::new();
        self.collect(Polarity::Positive, &mut found);
        found
    }

    fn collect<'n>(&'n self, polarity: Polarity, found: &mut Vec<(&'n Test<'a>, Polarity)>) {
        match self {
            Self::And(a, b) | Self::Or(a, b) => {
                a.collect(polarity, found);
                b.collect(polarity, found);
            }
            Self::Not(inner) => inner.collect(polarity.flipped(), found),
            Self::Test(test) => found.push((test, polarity)),
        }
    }

    /// The text with every test written out and brackets wherever the order matters.
    pub(crate) fn text(&self) -> String {
        self.write(Polarity::Positive, &|test, _| test.text())
    }

    /// The text with another one in the place of each test.
    pub(crate) fn text_with(&self, test: impl Fn(&Test<'a>, Polarity) -> String) -> String {
        self.write(Polarity::Positive, &test)
    }

    /// The opposite, with `not` only before single tests.
    pub(crate) fn complement(&self) -> Self {
        let of = |node: &Self| Box::new(node.complement());
        match self {
            Self::And(a, b) => Self::Or(of(a), of(b)),
            Self::Or(a, b) => Self::And(of(a), of(b)),
            Self::Not(inner) => (**inner).clone(),
            Self::Test(_) => Self::Not(Box::new(self.clone())),
        }
    }

    /// The text that is compiled for later fragments.
    pub(crate) fn text_for_later_fragments(&self) -> String {
        self.write(Polarity::Positive, &Test::text_for_later_fragments)
    }

    fn write(&self, polarity: Polarity, test: &impl Fn(&Test<'a>, Polarity) -> String) -> String {
        let side = |node: &Self, bare: bool| {
            let text = node.write(polarity, test);
            if bare || matches!(node, Self::Not(_) | Self::Test(_)) {
                text
            } else {
                format!("({text})")
            }
        };
        match self {
            Self::And(a, b) => {
                let bare = matches!(**a, Self::And(..));
                format!("{} and {}", side(a, bare), side(b, false))
            }
            Self::Or(a, b) => {
                let bare = matches!(**a, Self::Or(..));
                format!("{} or {}", side(a, bare), side(b, false))
            }
            Self::Not(inner) => {
                let text = inner.write(polarity.flipped(), test);
                match **inner {
                    Self::Test(Test {
                        kind: TestKind::Relation(..),
                        ..
                    })
                    | Self::And(..)
                    | Self::Or(..) => format!("not ({text})"),
                    _ => format!("not {text}"),
                }
            }
            Self::Test(found) => test(found, polarity),
        }
    }
}

impl Polarity {
    pub(crate) fn flipped(self) -> Self {
        match self {
            Self::Positive => Self::Negative,
            Self::Negative => Self::Positive,
        }
    }
}

impl Test<'_> {
    /// The test in full.
    pub(crate) fn text(&self) -> String {
        match &self.kind {
            TestKind::Value(qualifiers, value) => {
                let kind = qualifiers.kind.or(usual_kind(value));
                let tokens = [qualifiers.protocol, qualifiers.direction, kind]
                    .into_iter()
                    .flatten();
                tokens
                    .chain([join_for_display(value).as_str()])
                    .collect::<Vec<_>>()
                    .join(" ")
            }
            TestKind::Protocol(protocol) => (*protocol).into(),
            TestKind::Cast(protocol, token) | TestKind::Encapsulation(token, protocol)
                if protocol.is_none() =>
            {
                (*token).into()
            }
            TestKind::Cast(protocol, token) => format!("{} {token}", protocol.unwrap_or_default()),
            TestKind::Encapsulation(token, number) => format!("{token} {}", number.unwrap_or_default()),
            TestKind::Length(token, number) => format!("{token} {number}"),
            TestKind::Relation(tokens, _) => join_for_display(tokens),
        }
    }

    /// The transports whose ports are tested.
    pub(crate) fn ports_of(&self) -> Option<&'static str> {
        let TestKind::Value(qualifiers, _) = &self.kind else {
            return None;
        };
        matches!(qualifiers.kind, Some("port" | "portrange")).then_some(match qualifiers.protocol {
            Some("tcp") => "tcp",
            Some("udp") => "udp",
            Some("sctp") => "sctp",
            _ => "(tcp or udp or sctp)",
        })
    }

    /// Advice when libpcap accepts the value but reads it as something else than was probably meant.
    pub(crate) fn misuse(&self) -> Option<&'static str> {
        const PROTOCOL: &str = "the number is too large; protocols end at 255, EtherTypes at 65535";
        let TestKind::Value(qualifiers, value) = &self.kind else {
            return None;
        };
        let number = value.first().and_then(|token| number(token.text))?;
        let (limit, advice) = match (qualifiers.kind, qualifiers.protocol) {
            (None | Some("host"), _) => {
                return Some(
                    "a host needs a whole address, such as 192.0.2.1 or 2001:db8::1; for a port write port before it",
                );
            }
            // libpcap takes 443 for 1.187.0.0/16: how wide the network is would depend on the number.
            (Some("net"), _) => (
                0xff,
                "a network that is a single number is its first octet, at most 255; write it in full, such as net \
                 10.0.0.0/8",
            ),
            (Some("proto"), Some("ether" | "link")) => (0xffff, PROTOCOL),
            (Some("proto"), _) => (0xff, PROTOCOL),
            _ => return None,
        };
        (number > limit).then_some(advice)
    }

    /// Whether the test reads an ICMPv6 header, which later fragments do not have.
    fn reads_icmp6(&self) -> bool {
        matches!(&self.kind, TestKind::Relation(_, fields) if fields.iter().any(|f| f.protocol == "icmp6"))
    }

    /// Whether later fragments need another test.
    pub(crate) fn differs_for_later_fragments(&self) -> bool {
        self.ports_of().is_some() || self.reads_icmp6()
    }

    pub(crate) fn text_for_later_fragments(&self, polarity: Polarity) -> String {
        match (self.ports_of(), polarity) {
            (Some(transports), Polarity::Positive) => transports.into(),
            (Some(_), Polarity::Negative) => NEVER.into(),
            (None, _) if self.reads_icmp6() => NEVER.into(),
            (None, _) => self.text(),
        }
    }
}

/// The qualifier that libpcap assumes for an address without one.
fn usual_kind(value: &[Token<'_>]) -> Option<&'static str> {
    match value {
        [
            Token {
                kind: TokenKind::Address,
                ..
            },
        ] => Some("host"),
        _ => None,
    }
}

/// Joins tokens with the spaces that people write.
fn join_for_display(tokens: &[Token<'_>]) -> String {
    let mut text = String::new();
    let mut before = "";
    for token in tokens {
        let tight =
            matches!(before, "" | "[" | "(" | ":" | "/") || matches!(token.text, "[" | "]" | ")" | ":" | "/");
        // In a relation `/` divides, in a network it does not.
        let divides = tokens.len() > 3 && (token.text == "/" || before == "/");
        if !tight || (divides && !text.is_empty()) {
            text.push(' ');
        }
        text.push_str(token.text);
        before = token.text;
    }
    text
}

/// Parses a decimal or hexadecimal number.
pub(crate) fn number(token: &str) -> Option<u32> {
    match token.strip_prefix("0x") {
        Some(hex) => u32::from_str_radix(hex, 16).ok(),
        None => token.parse().ok(),
    }
}

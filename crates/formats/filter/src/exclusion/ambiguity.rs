//! Filters that are valid, but as an exclusion would record traffic that they name.

use std::collections::BTreeSet;
use std::fmt;

use super::Exclusion;
use super::conjunctions::with_alternatives;
use crate::libpcap::ALWAYS;
use crate::syntax_tree::{Expression, Polarity, Test, TestKind};
use crate::{lexer, parser};

/// What stands between the cause and the suggested filter in a message.
const SUGGESTION: &str = "; to leave out ";

/// What is wrong with such a filter. `Display` has the filter that was probably meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ambiguity {
    /// The end of a sentence about the filter.
    pub(super) cause: &'static str,
    meant: String,
    /// Whether the user may have meant to record only what the filter names.
    is_inverted: bool,
    /// Matches all that any reading does.
    pub(super) widened: String,
}

impl Ambiguity {
    /// `None` for a text that is clear, or is no filter.
    #[must_use]
    pub fn of(text: &str) -> Option<Self> {
        let text = Exclusion::on_one_line(text);
        let tokens = lexer::tokenize(&text).ok()?;
        let (written, regrouped) = (parser::parse(&tokens).ok()?, parser::parse_mixed(&tokens));
        let read = regrouped.as_ref().unwrap_or(&written);
        let is_inverted = matches_unnamed(read);
        let named = if is_inverted {
            read.complement()
        } else {
            read.clone()
        };
        let both_directions = in_both_directions(&named);
        let alternatives = with_alternatives(&both_directions);
        let cause = if is_inverted {
            "matches all traffic except what it names"
        } else if regrouped.is_some() {
            "mixes and with or without brackets"
        } else if !is_symmetric(read) {
            "treats the two directions of a flow differently"
        } else if alternatives.is_some() {
            "has an and that demands two services, or that no packet can match"
        } else {
            return None;
        };
        let meant = alternatives.unwrap_or(both_directions);
        let widened = match is_inverted {
            true => ALWAYS.into(),
            false if regrouped.is_some() => format!("({meant}) or ({})", in_both_directions(&written)),
            false => meant.clone(),
        };
        Some(Self {
            cause,
            meant,
            is_inverted,
            widened,
        })
    }

    /// A message without the filter that an ambiguity suggests in it.
    #[must_use]
    pub fn without_suggestion(message: &str) -> &str {
        message.split_once(SUGGESTION).map_or(message, |(cause, _)| cause)
    }
}

impl fmt::Display for Ambiguity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cause, meant, .. } = self;
        write!(
            f,
            "the filter {cause}{SUGGESTION}the named traffic, write `{meant}`"
        )?;
        if self.is_inverted {
            write!(f, "; to record only that, write `(ip or ip6) and not ({meant})`")?;
        }
        Ok(())
    }
}

/// Whether a packet matches for which no test holds.
fn matches_unnamed(node: &Expression<'_>) -> bool {
    match node {
        Expression::And(a, b) => matches_unnamed(a) && matches_unnamed(b),
        Expression::Or(a, b) => matches_unnamed(a) || matches_unnamed(b),
        Expression::Not(inner) => !matches_unnamed(inner),
        Expression::Test(_) => false,
    }
}

fn is_symmetric(tree: &Expression<'_>) -> bool {
    sorted_text(tree, Test::text) == sorted_text(tree, reversed)
}

/// A text that does not depend on the order of operands.
fn sorted_text<'a>(node: &Expression<'a>, text: fn(&Test<'a>) -> String) -> String {
    let operator = match node {
        Expression::And(..) => " and ",
        Expression::Or(..) => " or ",
        Expression::Not(inner) => return format!("not {}", sorted_text(inner, text)),
        Expression::Test(test) => return text(test),
    };
    let (mut pending, mut operands) = (vec![node], BTreeSet::new());
    while let Some(next) = pending.pop() {
        match (next, node) {
            (Expression::And(a, b), Expression::And(..)) | (Expression::Or(a, b), Expression::Or(..)) => {
                pending.extend([&**a, &**b]);
            }
            _ => drop(operands.insert(sorted_text(next, text))),
        }
    }
    format!("({})", Vec::from_iter(operands).join(operator))
}

/// A filter that also matches the replies to what this one matches.
fn in_both_directions(tree: &Expression<'_>) -> String {
    if is_symmetric(tree) {
        return tree.text();
    }
    // Under `not`, a test without its direction would match less.
    let can_drop_direction = |(test, polarity): (&Test<'_>, Polarity)| {
        reversed(test) == test.text()
            || (polarity == Polarity::Positive && matches!(test.kind, TestKind::Value(..)))
    };
    match tree.tests().into_iter().all(can_drop_direction) {
        true => tree.text_with(|test, _| with_direction(test, |_| None)),
        false => format!(
            "({}) or ({})",
            tree.text(),
            tree.text_with(|test, _| reversed(test))
        ),
    }
}

/// The text of a test, with a change to its `src` or `dst`.
fn with_direction(test: &Test<'_>, change: fn(&str) -> Option<&'static str>) -> String {
    let mut test = test.clone();
    if let TestKind::Value(qualifiers, _) = &mut test.kind
        && let Some(direction @ ("src" | "dst")) = qualifiers.direction
    {
        qualifiers.direction = change(direction);
    }
    test.text()
}

/// The same test for the replies.
fn reversed(test: &Test<'_>) -> String {
    let text = with_direction(test, |direction| {
        Some(if direction == "src" { "dst" } else { "src" })
    });
    let TestKind::Relation(..) = test.kind else {
        return text;
    };
    // Each `[` follows a protocol, and begins an offset.
    let parts = Vec::from_iter(text.split('['));
    let offsets = parts.windows(2).map(|pair| {
        let protocol = pair[0].rsplit(|c: char| !c.is_ascii_alphanumeric()).next();
        let (offset, rest) = pair[1].split_at(pair[1].find([':', ']']).unwrap_or(0));
        match (protocol, offset.parse::<u32>()) {
            (Some("ip"), Ok(at @ 12..16)) => format!("[{}{rest}", at + 4),
            (Some("ip"), Ok(at @ 16..20)) => format!("[{}{rest}", at - 4),
            (Some("ip6"), Ok(at @ 8..24)) => format!("[{}{rest}", at + 16),
            (Some("ip6"), Ok(at @ 24..40)) => format!("[{}{rest}", at - 16),
            _ => format!("[{}", pair[1]),
        }
    });
    parts[0].to_owned() + &String::from_iter(offsets)
}

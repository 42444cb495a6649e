//! The rule of an alert, and its transaction as Suricata decoded it.

use std::ops::Range;

use maud::{Markup, html};
use trawl_transcript::Matched;

use crate::html::capitalized;

pub fn content(
    Matched {
        rule,
        fields,
        remarks,
    }: &Matched,
) -> Markup {
    html! {
        section.card.matched {
            h2 { "What matched" }
            @if let Some(rule) = rule { pre.rule-text { (rule) } }
            @if !fields.is_empty() {
                dl.long tabindex="0" aria-label="Transaction" {
                    @for field in fields {
                        dt { (field.name) }
                        dd { (with_contents(&field.value, 0..field.value.len(), &field.contents, |content| html! { mark { (content) } })) }
                    }
                }
            }
            @for remark in remarks { small { (capitalized(remark)) "." } }
        }
    }
}

/// A part of `text`, with `mark` around each of the `contents`, which are in order.
pub fn with_contents(
    text: &str,
    part: Range<usize>,
    contents: &[Range<usize>],
    mark: impl Fn(&str) -> Markup,
) -> Markup {
    let (mut at, mut pieces) = (part.start, Vec::new());
    for content in contents {
        let (start, end) = (content.start.clamp(at, part.end), content.end.clamp(at, part.end));
        pieces.push(html! { (&text[at..start]) (mark(&text[start..end])) });
        at = end;
    }
    html! { @for piece in pieces { (piece) } (&text[at..part.end]) }
}

//! The problems of a tap or a policy on a page.

use maud::{Markup, html};
use trawl_client::Platform;
use trawl_coverage::{Problem, Severity, worst};

use crate::html::{self, Level};

/// The color of a part that has these problems.
pub fn level<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Level {
    match worst(problems) {
        None | Some(Severity::Accepted) => Level::Good,
        Some(Severity::Warning | Severity::Degraded) => Level::Warn,
        Some(Severity::Blind) => Level::Bad,
    }
}

/// One notice for each kind and subject, however many nodes have it.
pub fn notices(problems: &[Problem], platform: Platform) -> Markup {
    let mut problems = Vec::from_iter(problems);
    problems.sort_by_key(|problem| (problem.rank(), &problem.subject));
    html! {
        div {
            @for same in problems.chunk_by(|a, b| (a.kind, &a.subject) == (b.kind, &b.subject)) {
                @let first = same[0];
                (html::notice(level([first]), &format!("{}:", first.severity()), html! {
                    (first) @if same.len() > 1 { " (and " (same.len() - 1) " more)" }
                    small { (html::capitalized(&platform.advice(first))) "." }
                }))
            }
        }
    }
}

//! The problems of a tap or a policy on a page.

use std::collections::BTreeSet;

use maud::{Markup, html};
use trawl_client::Platform;
use trawl_coverage::{Problem, Severity, worst};

use crate::html::{self, Level};

/// Further nodes whose problems of one kind are shown at once.
const MAX_NODES: usize = 4;

/// The color of a part that has these problems.
pub fn level<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Level {
    match worst(problems) {
        None | Some(Severity::Accepted) => Level::Good,
        Some(Severity::Warning | Severity::Degraded) => Level::Warn,
        Some(Severity::Blind) => Level::Bad,
    }
}

/// One notice for each kind and subject, which shows every problem. Only the same problem of many nodes is folded.
pub fn notices(problems: &[Problem], platform: Platform) -> Markup {
    let mut problems = Vec::from_iter(problems);
    problems.sort_by_key(|problem| (problem.rank(), &problem.subject));
    html! {
        div {
            @for same in problems.chunk_by(|a, b| (a.kind, &a.subject) == (b.kind, &b.subject)) {
                @let first = same[0];
                @let (shown, folded) = split_by_node(&same[1..]);
                (html::notice(level([first]), &format!("{}:", first.severity()), html! {
                    (first)
                    @for problem in shown { br; (problem) }
                    @if !folded.is_empty() {
                        details { summary { (first.kind) " on further nodes" } ul { @for problem in folded { li { (problem) } } } }
                    }
                    small { (html::capitalized(&platform.advice(first))) "." }
                }))
            }
        }
    }
}

/// Separates the problems of the first [`MAX_NODES`] nodes, and those without a node, from the others.
fn split_by_node<'a>(problems: &[&'a Problem]) -> (Vec<&'a Problem>, Vec<&'a Problem>) {
    let nodes = BTreeSet::from_iter(problems.iter().filter_map(|problem| problem.node.as_ref()));
    let first_folded = nodes.into_iter().nth(MAX_NODES);
    let is_shown = |problem: &&Problem| {
        problem
            .node
            .as_ref()
            .zip(first_folded)
            .is_none_or(|(own, limit)| own < limit)
    };
    problems.iter().copied().partition(is_shown)
}

#[cfg(test)]
mod tests {
    use trawl_coverage::Kind;

    use super::*;

    #[test]
    fn no_warning_hides_behind_another_of_its_kind() {
        let all = Vec::from_iter(
            (0..30).map(|number| Problem::new(Kind::PolicySuspect, format!("cause {number}."))),
        );
        let text = notices(&all, Platform::Cluster).0;
        assert!(
            all.iter().all(|problem| text.contains(&problem.message)) && !text.contains("<details"),
            "{text}"
        );

        let on_node = |(number, problem)| Problem {
            node: Some(format!("n{number}")),
            ..problem
        };
        let all = Vec::from_iter(all.into_iter().enumerate().map(on_node));
        let text = notices(&all, Platform::Cluster).0;
        assert!(
            all.iter().all(|problem| text.contains(&problem.message)) && text.contains("<details"),
            "{text}"
        );
    }
}

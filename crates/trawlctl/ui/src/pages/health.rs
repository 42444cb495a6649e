//! The page Health: the checks of `trawlctl doctor`.

use jiff::Timestamp;
use maud::{Markup, html};
use trawl_view::table::age;

use crate::cluster::CheckResults;
use crate::html::{self, Level, badge};
use trawl_client::Platform;
use trawl_client::doctor::Outcome;

/// The worst first.
const OUTCOMES: [(Outcome, Level, &str); 4] = [
    (Outcome::Fail, Level::Bad, "failed"),
    (Outcome::Warn, Level::Warn, "warning"),
    (Outcome::Skip, Level::Unknown, "not checked"),
    (Outcome::Ok, Level::Good, "ok"),
];

pub fn content(results: Option<&CheckResults>, platform: Platform, now: Timestamp) -> Markup {
    let Some(CheckResults { checks, ended }) = results else {
        return html::notice(Level::Unknown, "The checks are running…", html! {});
    };
    let of = |outcome| checks.iter().filter(move |check| check.outcome == outcome);
    let rows = html! {
        @for (outcome, level, word) in OUTCOMES {
            @for check in of(outcome) {
                tr {
                    th scope="row" { (check.name) }
                    td { (badge(level, word)) }
                    td.prose { (check.found) @if let Some(advice) = &check.advice { small { (advice) } } }
                }
            }
        }
    };
    let table = html! {
        p.muted { "The checks of " code { "trawlctl doctor" } " ran " (age(*ended, now)) " ago, with your permissions." @if platform.is_cluster() { " The gateway is checked at the URL that the cluster publishes." } }
        (html::table("checks", "Checks", &["Check", "Result", "What was found, and what to do"], rows))
    };
    html! {
        dl.tiles {
            @for (outcome, _, word) in OUTCOMES { div.card { dt { (html::capitalized(word)) } dd { (of(outcome).count()) } } }
        }
        (html::section("Checks", table))
    }
}

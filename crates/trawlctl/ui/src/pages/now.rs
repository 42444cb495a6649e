//! The page Now: taps, captures in progress, armed policies and mirrors.

use std::cmp::Reverse;

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::PortMirror;
use trawl_coverage::of_policy;
use trawl_view::table::age;

use super::{captures, policies, problems, tap_diagram};
use crate::capture_row::{CaptureRow, PAGE_SIZE, is_in_progress};
use crate::decisions::PolicyHistory;
use crate::html::{self, Level, badge, section};
use crate::rates::TapHistory;
use crate::watch::{Listing, Snapshot};
use trawl_client::{Platform, mirror};

pub struct Objects {
    pub platform: Platform,
    pub taps: Snapshot<TapHistory>,
    pub mirrors: Snapshot<PortMirror>,
    pub policies: Snapshot<PolicyHistory>,
    pub captures: Snapshot<CaptureRow>,
}

pub fn content(objects: &Objects, now: Timestamp) -> Markup {
    html! {
        (part("Taps", "taps", &objects.taps, |listing| taps(listing, objects, now)))
        (part("Captures in progress", "captures", &objects.captures, in_progress))
        (part("Armed policies", "policies", &objects.policies, |listing| armed(listing, objects.platform, now)))
        @if objects.platform.is_cluster() { (part("Mirrors", "mirrors", &objects.mirrors, |listing| mirrors(listing, now))) }
    }
}

fn part<T>(
    title: &str,
    what: &str,
    snapshot: &Snapshot<T>,
    show: impl FnOnce(&Listing<T>) -> Markup,
) -> Markup {
    section(
        title,
        snapshot
            .as_ref()
            .map_or_else(|why| html::placeholder(what, why), show),
    )
}

fn taps(listing: &Listing<TapHistory>, objects: &Objects, now: Timestamp) -> Markup {
    let mut taps = Vec::from_iter(&listing.items);
    taps.sort_by_cached_key(|reports| Reverse(tap_diagram::state(&reports.tap, now).0));
    let activity = tap_diagram::Activity::by_tap(&objects.captures, now);
    html! {
        @if taps.is_empty() { p { "This namespace has no taps, or does not exist. Choose another with " code { "-n" } ", or begin with a tap from " code { "deploy/samples" } "." } }
        @for reports in taps { (tap_diagram::diagram(reports, objects, &activity, now)) }
    }
}

fn in_progress(listing: &Listing<CaptureRow>) -> Markup {
    let rows = captures::newest_first(listing, |row| is_in_progress(row.phase));
    html! {
        div { (captures::incomplete(listing)) }
        @if let Some(first) = rows.chunks(PAGE_SIZE).next() { (captures::table(first)) } @else { p { "No capture is in progress." } }
        @if rows.len() > PAGE_SIZE { p { a href="captures" { "All " (html::number(rows.len())) " are on the page Captures." } } }
    }
}

fn armed(listing: &Listing<PolicyHistory>, platform: Platform, now: Timestamp) -> Markup {
    let armed = Vec::from_iter(
        listing
            .items
            .iter()
            .map(|history| &history.policy)
            .filter(|policy| policy.spec.armed),
    );
    if armed.is_empty() {
        return html! { p { "No policy is armed, so no event starts a capture." } };
    }
    let found = Vec::from_iter(armed.iter().copied().flat_map(of_policy));
    let rows = html! {
        @for policy in armed {
            @let last_event = policy.status.as_ref().and_then(|status| status.last_trigger_time.as_ref());
            tr id=(policies::anchor(policy)) {
                th scope="row" {
                    a href={ "policies#" (html::encode(&policies::anchor(policy))) } { (policy.name_any()) }
                    small { "on " (policy.spec.tap_ref.name) }
                }
                td { (policies::phase(policy)) }
                td { @if let Some(time) = last_event { (age(time.0, now)) " ago" } @else { "none reported" } }
                @if platform.is_cluster() { td.prose { (policies::proof(policy)) } }
            }
        }
    };
    let mut columns = vec!["Policy", "Phase", "Last matching event"];
    // One machine runs no drills.
    columns.extend(platform.is_cluster().then_some("Last proof"));
    html! { (problems::notices(&found, platform)) (html::table("policies", "Armed policies", &columns, rows)) }
}

fn mirrors(listing: &Listing<PortMirror>, now: Timestamp) -> Markup {
    if listing.items.is_empty() {
        return html! { p { "There is no PortMirror: Trawl configures no switch." } };
    }
    let rows = html! {
        @for found in &listing.items {
            @let verified = found.status.as_ref().and_then(|status| status.last_verified_time.as_ref());
            tr id={ "mirror-" (found.name_any()) } {
                th scope="row" { a href=(html::link("mirror", &found.name_any())) { (found.name_any()) } }
                td.prose { (mirror::problem(found, now).map_or_else(|| badge(Level::Good, "Active"), |problem| badge(Level::Warn, problem))) }
                td.prose { (tap_diagram::ports(found)) }
                td { @if let Some(time) = verified { (age(time.0, now)) " ago" } @else { "never" } }
            }
        }
    };
    html::table(
        "mirrors",
        "Mirrors",
        &[
            "Mirror",
            "Phase",
            "Ports, as the switch reports them",
            "Last verified",
        ],
        rows,
    )
}

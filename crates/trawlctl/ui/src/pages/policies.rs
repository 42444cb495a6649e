//! The page Policies: decisions over time, why events were not captured, and the form of the dry run.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::{CapturePolicy, PolicyPhase};
use trawl_coverage::{Kind, of_policy};
use trawl_events::details::ObservationType;
use trawl_policy::drill;

use super::missed::MissedQuery;
use super::problems;
use crate::capture_row::CaptureRow;
use crate::chart;
use crate::connection::NoData;
use crate::decisions::{self, DECISIONS, PolicyHistory};
use crate::html::{self, Level, badge, number};
use crate::search_form::{Input, SearchForm, SearchPage};
use crate::watch::Snapshot;
use trawl_client::Platform;
use trawl_client::policy::current_phase;
use trawl_client::resource::Printable;

const HOURS: usize = 24;

pub fn content(
    policies: &Snapshot<PolicyHistory>,
    captures: &Snapshot<CaptureRow>,
    platform: Platform,
    now: Timestamp,
) -> Markup {
    let form = html! {
        p {
            "Shows which recorded events would start a capture, and why the others would not. Open Suricata's "
            code { "eve.json" }
            @if platform.is_cluster() { ", a tap's observations, or the output of " code { "hubble observe -o jsonpb" } }
            @else { ", or the output of " code { "trawlctl alerts -o json" } }
            ". The file stays on this machine, and nothing is captured."
        }
        form method="post" action="dry-run" enctype="multipart/form-data" {
            label for="events" { "File of events" }
            input #events type="file" name="events" required;
            button.primary { "Run" }
        }
    };
    html! {
        div {
            @match policies {
                Err(why) => (html::placeholder("policies", why)),
                Ok(listing) if listing.items.is_empty() => p { "There are no policies. Begin with one from " code { "deploy/samples" } "." },
                Ok(listing) => @for history in &listing.items { (card(history, captures, platform, now)) },
            }
        }
        @if !matches!(policies, Err(NoData::Denied(_))) { (html::section("Dry run", form)) }
    }
}

/// The ID of a policy's part of the page.
pub fn anchor(policy: &CapturePolicy) -> String {
    format!("policy-{}", policy.name_any())
}

pub fn phase(policy: &CapturePolicy) -> Markup {
    let level = problems::level(&of_policy(policy));
    match current_phase(policy) {
        None => badge(Level::Unknown, "No current status"),
        Some(PolicyPhase::Armed) if level != Level::Good => badge(level, "Armed, but needs attention"),
        Some(phase @ PolicyPhase::Disarmed) => badge(Level::Info, phase.as_str()),
        Some(phase) => badge(level, phase.as_str()),
    }
}

pub fn proof(policy: &CapturePolicy) -> Markup {
    let level = match drill::last_result(policy) {
        Some(result) if result.problem.is_some() => Level::Bad,
        // A drill passes whatever the trigger selects.
        _ if drill::is_proved(policy)
            && of_policy(policy)
                .iter()
                .all(|problem| problem.kind != Kind::PolicySuspect) =>
        {
            Level::Good
        }
        _ => Level::Unknown,
    };
    badge(level, drill::describe(policy))
}

fn card(
    history: &PolicyHistory,
    captures: &Snapshot<CaptureRow>,
    platform: Platform,
    now: Timestamp,
) -> Markup {
    let policy = &history.policy;
    html! {
        section.card id=(anchor(policy)) {
            h2 { (policy.name_any()) " " (phase(policy)) }
            p { (policy.spec.trigger.type_) " on " a href=(html::link("tap", &policy.spec.tap_ref.name)) { (policy.spec.tap_ref.name) } @if platform.is_cluster() { " · " (proof(policy)) } }
            (problems::notices(&of_policy(policy), platform))
            div { (decision_table(history, platform, now)) }
            h3 { "Captures in the last " (HOURS) " hours" }
            div { (capture_chart(policy, captures, platform, now)) }
            details { summary { "Spec and status of " (policy.name_any()) } (html::description(&policy.describe(platform, now))) }
        }
    }
}

fn decision_table(history: &PolicyHistory, platform: Platform, now: Timestamp) -> Markup {
    let Some(totals) = decisions::counters(&history.policy) else {
        return html::notice(
            Level::Unknown,
            "No decisions are reported.",
            html! { @if platform.is_cluster() { "Check that trawl-worker runs." } @else { "Check that the sensor runs." } },
        );
    };
    let rows = html! {
        @for (index, (name, outcome, meaning)) in DECISIONS.into_iter().enumerate() {
            @let series = history.series(index, now);
            @let watched = || series.iter().flatten().copied();
            @let sum = watched().fold(0, u64::saturating_add);
            tr {
                th.prose scope="row" { (name) small { (meaning) } }
                td {
                    @if totals[index] == 0 { "0" } @else {
                        a href=(events_link(&history.policy, outcome)) aria-label={ (name) ": " (number(totals[index])) } { (number(totals[index])) }
                    }
                }
                td { (chart::bars(&series, &format!("{name}: {sum} in the {} minutes that were watched", watched().count()))) }
                td { (number(sum)) }
            }
        }
    };
    html! {
        (html::table("counts", "Decisions", &["Decision", "Total", "Per minute, last hour", "Sum of the bars"], rows))
        small { "Trawl keeps only totals. Shaded minutes have no data, because trawlctl ui was not running or not connected." }
    }
}

/// The page that lists what a policy has counted under an outcome.
fn events_link(policy: &CapturePolicy, outcome: &str) -> String {
    let (name, tap) = (policy.name_any(), &policy.spec.tap_ref.name);
    match outcome {
        "Created" | "Duplicate" => format!("captures?q={}", html::encode(&name)),
        "NotMatched" if policy.spec.trigger.suricata_alert.is_some() => {
            SearchForm::new(SearchPage::Alerts).with(Input::Tap, tap).link()
        }
        "NotMatched" => SearchForm::new(SearchPage::Records)
            .with(Input::Type, ObservationType::ClusterFlow.as_str())
            .link(),
        _ => MissedQuery::of_policy(&name, outcome).link(),
    }
}

fn capture_chart(
    policy: &CapturePolicy,
    captures: &Snapshot<CaptureRow>,
    platform: Platform,
    now: Timestamp,
) -> Markup {
    let listing = match captures {
        Ok(listing) if listing.total_while_loading.is_none() => listing,
        Ok(_) => return html::placeholder("captures", &NoData::Loading),
        Err(why) => return html::placeholder("captures", why),
    };
    let is_own = |row: &CaptureRow| {
        !row.is_drill && row.policy.as_ref().map(|policy| &policy.uid) == policy.metadata.uid.as_ref()
    };
    let mut hours = [0; HOURS];
    for row in listing.items.iter().filter(|row| is_own(row)) {
        let ago = usize::try_from(now.duration_since(row.created).as_hours()).unwrap_or(0);
        if let Some(count) = hours.iter_mut().nth_back(ago) {
            *count += 1;
        }
    }
    let sum: u64 = hours.iter().sum();
    html! {
        (chart::bars(&hours.map(Some), &format!("{} in {HOURS} hours", html::counted(sum, "capture"))))
        small {
            "One bar an hour, the newest on the right: " (sum) " in all, without " @if platform.is_cluster() { "drills and " } "deleted ones. "
            a href={ "captures?q=" (html::encode(&policy.name_any())) } { "List the captures of " (policy.name_any()) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::CacheEntry;

    #[test]
    fn each_limit_warns_above_the_details() {
        for policy in trawl_testbed::reports::limited_policies() {
            assert!(phase(&policy).0.contains("warn"));
            let now = Timestamp::UNIX_EPOCH;
            let page = card(
                &PolicyHistory::new(policy, None, now),
                &Err(NoData::Loading),
                Platform::Cluster,
                now,
            )
            .0;
            let (visible, _) = page.split_once("<details").unwrap();
            assert!(visible.contains("&lt;limit&gt; is reached"), "{visible}");
        }
    }
}

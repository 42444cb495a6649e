//! The page of one record: what it says, its flow, the records that belong to it, and the decision of the policies.

use std::borrow::Cow;

use jiff::{SignedDuration, Timestamp};
use maud::{Markup, html};
use serde_json::json;
use trawl_events::Observation;
use trawl_events::details::{Details, ObservationType, Signature, Tls};
use trawl_events::observation::SourceKind;
use trawl_search::answer::{Context, Decision, Join};
use trawl_text::shift;

use super::{nothing_stored, observation, references};
use crate::html::{self, Level, badge, notice, section};
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::search::decisions::{outcome_reason, unlisted};
use trawl_client::search::describe::visible;
use trawl_client::search::fields::rule_caveat;
use trawl_client::search::files;
use trawl_client::search::packets::PacketJudge;

const HALF_DAY: SignedDuration = SignedDuration::from_hours(12);

pub fn title(record: &Observation) -> String {
    let type_ = observation::type_name(record.shown_type());
    match (&*record.typed_details(), &record.flow) {
        (Details::Signature(alert), _) => format!("{type_}: {}", visible(alert.message.as_str())),
        (_, Some(flow)) => format!("{type_}: {} → {}", flow.source, flow.destination),
        _ => type_.into(),
    }
}

/// `packets` is the content of that section, and `timeline` is the section about the minutes around the record.
pub fn content(
    context: &Context,
    packets: Markup,
    timeline: &Markup,
    judge: &PacketJudge<'_>,
    form: &SearchForm,
) -> Markup {
    let (record, has_sensors) = (&context.observation, judge.files.is_none());
    let period = period_with(record.event_time, judge);
    let typed = record.typed_details();
    let is_event = matches!(*typed, Details::Signature(_) | Details::ClusterFlow(_));
    html! {
        div.columns {
            @match &*typed {
                Details::Signature(alert) => (section("Rule", rule(alert, &period, form))),
                _ => (section("Details", details(record))),
            }
            (section("Flow", flow(record, &period, has_sensors)))
        }
        (section("Packets", packets))
        (timeline)
        @if record.flow.is_some() { (section("Related records", related(context, &period, has_sensors))) }
        @if is_event && has_sensors { (section("Decision of the policies", decision(context.decision.as_ref()))) }
    }
}

/// The day that links from this page search: the last one, or the one around an older record. Files are searched whole.
pub fn period_with(time: Timestamp, judge: &PacketJudge<'_>) -> SearchForm {
    let (form, end) = (SearchForm::new(SearchPage::Records), shift(time, HALF_DAY));
    match Timestamp::from_second(end.as_second()) {
        Ok(end) if end < judge.now && judge.files.is_none() => form.until(end),
        _ => form,
    }
}

fn details(record: &Observation) -> Markup {
    let list = |details: &Details| {
        let body = &json!(details)[details.observation_type().as_str()];
        html! { dl.long { (observation::fields(body, &[])) } }
    };
    let typed = record.typed_details();
    html! {
        (list(&typed))
        @if matches!(typed, Cow::Owned(_)) { details { summary { "Suricata's own fields" } (list(&record.details)) } }
    }
}

fn rule(alert: &Signature, period: &SearchForm, form: &SearchForm) -> Markup {
    const SHOWN: [&str; 11] = [
        "rule",
        "rule_truncated",
        "host",
        "path",
        "rule_id",
        "revision",
        "severity",
        "category",
        "message",
        "references",
        "metadata",
    ];
    let alerts = period.on(SearchPage::Alerts).with(Input::Rule, alert.rule_id);
    html! {
        dl.long {
            dt { "Rule" }
            dd { (alert.rule_id) @if let Some(revision) = alert.revision { ", revision " (revision) } " · " a href=(alerts.link()) { "Alerts of this rule" } }
            dd { a href=(period.on(SearchPage::Alerts).with(Input::ExcludeRule, form.get(Input::ExcludeRule)).hiding(alert.rule_id).link()) { "Hide this rule" } " in the list of alerts" }
            dt { "Severity" } dd { (observation::severity(alert.severity.get())) }
            @if !alert.category.as_str().is_empty() { dt { "Category" } dd { (alert.category.as_str()) } }
            dt { "References" }
            @for reference in alert.references.iter().flatten() { dd { (references::render(reference.as_str())) } }
            @if alert.references.as_ref().is_none_or(Vec::is_empty) { dd.muted { "none in this alert" } }
            (observation::fields(&json!(alert.metadata), &[]))
        }
        @if let Some(text) = &alert.rule { pre.rule-text { (text.as_str()) } }
        @if let Some(caveat) = rule_caveat(alert) { p.muted { (caveat) } }
        @let rest = observation::fields(&json!(alert), &SHOWN);
        @if !rest.0.is_empty() { details { summary { "Other fields of the alert" } dl.long { (rest) } } }
    }
}

fn flow(record: &Observation, period: &SearchForm, has_sensors: bool) -> Markup {
    html! {
        dl {
            dt { "Time" } dd { (observation::precise_time(record.event_time)) " UTC" }
            @if let Some(flow) = &record.flow {
                dt { "Source" } dd { (observation::endpoint(flow.source, period)) }
                dt { "Destination" } dd { (observation::endpoint(flow.destination, period)) }
                @if let Some(protocol) = &flow.protocol { dt { "Protocol" } dd { (protocol.as_str()) } }
                @for (label, pod) in [("Source pod", flow.source_pod()), ("Destination pod", flow.destination_pod())] {
                    @if let Some(pod) = pod {
                        dt { (label) }
                        dd { (observation::pod(pod, period)) @if let Some(name) = &pod.workload { " of " (name.as_str()) } }
                    }
                }
                @if let Some(vlan) = flow.vlan { dt { "VLAN" } dd { (vlan) } }
                @if let Some(id) = &flow.community_id {
                    dt { "Community ID" } dd { a href=(period.clone().with(Input::CommunityId, id.as_str()).link()) { code { (id.as_str()) } } }
                }
                @if let Some(uid) = &flow.zeek_uid { dt { "Zeek UID" } dd { code { (uid.as_str()) } } }
            }
            @if let Some(name) = trawl_search::row::host_name(&record.details).filter(|name| !name.trim().is_empty()) {
                dt { "Name" } dd { a href=(period.clone().with(Input::Name, name).link()) { (name) } }
            }
            @if let Details::Signature(Signature { path: Some(path), .. }) = &record.details { dt { "HTTP path" } dd { code { (path.as_str()) } } }
            @if let Some((label, input, value)) = indicator(&record.typed_details()) {
                dt { (label) } dd { a href=(period.clone().with(input, &value).link()) { code { (value) } } }
            }
            @let tap = record.tap.name.as_str();
            dt { "Seen by" }
            dd {
                (format!("{:?}", record.source.kind))
                @if tap == files::TAP && !has_sensors { ", in the " (record.target.node.as_str()) } @else {
                    " on " (record.target.node.as_str())
                    @if !tap.is_empty() { ", tap " @if has_sensors { a href=(html::link("tap", tap)) { (tap) } } @else { (tap) } }
                }
                @if record.duplication.is_some() { " " (badge(Level::Unknown, "suspected duplicate")) }
            }
            dt { "Record ID" } dd { code { (record.id) } }
            @if has_sensors { (crate::pages::mutes::record_actions(record)) }
        }
    }
}

/// What else the record can be searched by.
fn indicator(details: &Details) -> Option<(&'static str, Input, String)> {
    match details {
        Details::File(file) => Some(("SHA-256", Input::Hash, file.sha256.as_ref()?.as_str().into())),
        Details::Signature(Signature { ja4, .. }) | Details::Tls(Tls { ja4, .. }) => {
            Some(("JA4", Input::Ja4, ja4.as_ref()?.as_str().into()))
        }
        _ => None,
    }
}

fn join(join: Join) -> Markup {
    match join {
        Join::Exact => badge(Level::Good, "exact"),
        Join::Approximate => badge(Level::Unknown, "approximate"),
    }
}

fn related(context: &Context, period: &SearchForm, has_sensors: bool) -> Markup {
    let records = context.related.iter().map(|related| &related.observation);
    let mut records = records.chain([&context.observation]);
    let has_ended = records.any(|record| record.observation_type == ObservationType::Connection);
    let rows = html! {
        @for related in &context.related {
            @let record = &related.observation;
            tr {
                td { (observation::precise_time(record.event_time)) }
                td { (observation::kind(record)) }
                th.prose.wide scope="row" { (observation::summary(record, period)) }
                td { (observation::flow(record.flow.as_ref(), period)) }
                td { (join(related.join)) }
            }
        }
    };
    html! {
        @if has_sensors && !has_ended && context.observation.source.kind != SourceKind::Hubble {
            (notice(Level::Unknown, "The connection may not have ended yet.", html! {
                "No record of it is stored. One is written after its end, if the sensor logs connections."
            }))
        }
        @if context.truncated {
            (notice(Level::Warn, "This list was cut.", html! { "The flow has more records than these, which are the nearest in time." }))
        }
        @if context.related.is_empty() {
            (nothing_stored("other record of this flow"))
        } @else {
            (html::table("", "Related records", &["Time (UTC)", "Type", "Record", "Flow", "Match"], rows))
            small {
                "An exact match has the community ID or the Zeek UID of this connection; an approximate one agrees only in addresses and time, "
                "so it may belong to another connection."
            }
        }
    }
}

fn decision(decision: Option<&Decision>) -> Markup {
    let Some(decision) = decision else {
        let details = html! { "That does not mean that no policy matched: the decision may be on its way, or was not stored." };
        return notice(Level::Unknown, "No decision is stored.", details);
    };
    let rows = html! {
        @for outcome in &decision.outcomes {
            @let level = match outcome.outcome.as_str() {
                "Created" | "Duplicate" => Level::Good,
                "RateLimited" | "Cooldown" | "Disarmed" => Level::Warn,
                "Failed" => Level::Bad,
                _ => Level::Info,
            };
            tr {
                th scope="row" { a href={ "policies#policy-" (html::encode(outcome.policy.as_str())) } { (outcome.policy.as_str()) } }
                td { (badge(level, outcome.outcome.as_str())) }
                td.prose.wide { (outcome_reason(outcome).unwrap_or_default()) }
                td { @if let Some(name) = &outcome.capture { a href=(html::link("capture", name.as_str())) { (name.as_str()) } } @else { span.muted { "none" } } }
            }
        }
    };
    html! {
        @if decision.outcomes.iter().all(|outcome| outcome.outcome.as_str() == "NotMatched") { p { "No policy matched." } }
        @if !decision.outcomes.is_empty() {
            (html::table("", "Decisions", &["Policy", "Outcome", "Why", "Capture"], rows))
        }
        small {
            "Decided at " (html::time(decision.decided_at)) "."
            @if let Some(rest) = unlisted(decision) { " " (html::capitalized(&rest)) "." }
        }
    }
}

//! The diagram of a tap: switch ports, sensor, analyzers and captures, with rate and loss on each edge.

use std::cmp::Reverse;
use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::names::PORT_MIRROR_ANNOTATION;
use trawl_api::{
    AnalyzerName, CapturePolicy, JobPhase, NetworkTap, PolicyPhase, PortMirror, TapPhase, TapType,
    TargetStatus,
};
use trawl_coverage::{Area, Kind, Problem, of_node, of_tap};
use trawl_view::table::{age, si};

use super::now::Objects;
use super::{missed, mutes, problems};
use crate::capture_row::{CaptureRow, is_in_progress};
use crate::connection::NoData;
use crate::decisions::PolicyHistory;
use crate::html::{self, Level, badge, number};
use crate::rates::{self, Interval, Loss, TapHistory};
use crate::watch::Snapshot;
use trawl_client::policy::current_phase;
use trawl_client::roles::Permission;
use trawl_client::{mirror, tap};

/// Nodes that are drawn of one tap, the worst first.
const MAX_NODES: usize = 4;

/// What the captures of one tap show.
#[derive(Default)]
pub struct Activity<'a> {
    last_hour: usize,
    failed_last_hour: usize,
    in_progress: usize,
    /// The newest capture that says what the switch lost.
    measured: Option<&'a CaptureRow>,
}

/// By the name of the tap; or why that is not known, in a few words.
type Activities<'a> = Result<HashMap<&'a str, Activity<'a>>, String>;

impl<'a> Activity<'a> {
    pub fn by_tap(captures: &'a Snapshot<CaptureRow>, now: Timestamp) -> Activities<'a> {
        let listing = captures.as_ref().map_err(short_reason)?;
        if listing.total_while_loading.is_some() {
            return Err(short_reason(&NoData::Loading));
        }
        let mut all = HashMap::<_, Self>::new();
        for row in &listing.items {
            let activity = all.entry(row.tap.as_str()).or_default();
            let is_recent = now.duration_since(row.created) < SignedDuration::from_hours(1);
            activity.last_hour += usize::from(is_recent);
            activity.failed_last_hour += usize::from(is_recent && row.phase == Some(JobPhase::Failed));
            activity.in_progress += usize::from(is_in_progress(row.phase));
            // An export or a transcript is of older traffic.
            let is_of_its_time = !row.summary.is_from_archive && row.summary.record.is_none();
            if row.mirror.is_some()
                && is_of_its_time
                && activity.measured.is_none_or(|known| known.created < row.created)
            {
                activity.measured = Some(row);
            }
        }
        Ok(all)
    }
}

fn short_reason(why: &NoData) -> String {
    match why {
        NoData::Loading => "loading".into(),
        NoData::Denied(message) => Permission::missing_in(message)
            .and_then(|missing| missing.role())
            .map_or("denied".into(), |role| format!("needs the role {role}")),
        NoData::Failed(_) => "unavailable".into(),
    }
}

/// The phase, unless the problems of the tap say more.
pub fn state(tap: &NetworkTap, now: Timestamp) -> (Level, &'static str) {
    let status = tap
        .status
        .as_ref()
        .filter(|status| status.observed_generation == tap.metadata.generation);
    let Some(phase) = status.and_then(|status| status.phase) else {
        return (Level::Unknown, "No current status");
    };
    match (problems::level(&of_tap(tap, now)), phase) {
        (Level::Bad, TapPhase::Active | TapPhase::Degraded) => (Level::Bad, "Blind"),
        (Level::Warn, TapPhase::Active) => (Level::Warn, "Active, but needs attention"),
        (level, _) => (level, phase.as_str()),
    }
}

pub fn diagram(
    reports: &TapHistory,
    objects: &Objects,
    activities: &Activities<'_>,
    now: Timestamp,
) -> Markup {
    let (tap, name, idle) = (&reports.tap, reports.tap.name_any(), Activity::default());
    let activity = activities
        .as_ref()
        .map(|all| all.get(name.as_str()).unwrap_or(&idle))
        .map_err(String::as_str);
    let (level, phase) = state(tap, now);
    let mut lanes = Vec::from_iter(reports.intervals().map(|interval| lane(interval, now)));
    lanes.sort_by_key(|(level, _)| Reverse(*level));
    let page = html::link("tap", &name);
    html! {
        div.tap id={ "tap-" (name) } {
            h3 { a href=(page) { (name) } " " (badge(level, phase)) }
            (problems::notices(&of_tap(tap, now), objects.platform))
            div { (mutes::reminder(std::slice::from_ref(tap), now)) }
            div.path {
                (source(tap, objects, activity, now))
                div {
                    @if lanes.is_empty() { (html::notice(Level::Unknown, if objects.platform.is_cluster() { "No node has reported." } else { "The sensor has not reported." }, html! { "Rates and losses are unknown." })) }
                    @for (_, lane) in lanes.iter().take(MAX_NODES) { (lane) }
                    @if lanes.len() > MAX_NODES { p { a href=(page) { (lanes.len() - MAX_NODES) " more nodes of " (name) } ", none worse than these" } }
                }
                (captures(&name, objects, activity))
            }
        }
    }
}

fn source(
    tap: &NetworkTap,
    objects: &Objects,
    activity: Result<&Activity<'_>, &str>,
    now: Timestamp,
) -> Markup {
    let Some(name) = tap.annotations().get(PORT_MIRROR_ANNOTATION) else {
        let is_cluster = objects.platform.is_cluster();
        return match tap.spec.type_ {
            TapType::NodeInterface if is_cluster => {
                diagram_box(Level::Info, "Traffic of the nodes", html! {})
            }
            TapType::NodeInterface => diagram_box(Level::Info, "Traffic of this machine", html! {}),
            TapType::MirrorInterface => diagram_box(
                Level::Unknown,
                "Switch",
                html! { small { @if is_cluster { "The tap names no PortMirror: ports and loss are unknown." } @else { "Its ports and loss are unknown." } } },
            ),
        };
    };
    let mirrors = objects.mirrors.as_ref().map_err(short_reason);
    let found = mirrors.and_then(|all| {
        all.items
            .iter()
            .find(|found| found.name_any() == *name)
            .ok_or("not found".into())
    });
    let (level, ports) = match found {
        Ok(found) => {
            let is_active = mirror::problem(found, now).is_none();
            let ports = html! { a href=(html::link("mirror", name)) { (name) } span { (ports(found)) } @if !is_active { (badge(Level::Warn, "not verified")) } };
            (if is_active { Level::Good } else { Level::Warn }, ports)
        }
        Err(why) => (
            Level::Unknown,
            html! { small { "PortMirror " (name) ": " (why) } },
        ),
    };
    let measured = activity.and_then(|activity| activity.measured.ok_or("measured only during captures"));
    let loss = match measured {
        Ok(row) => {
            let (level, words) = match row.mirror.as_ref().map(|condition| condition.status.as_str()) {
                Some("True") => (Level::Good, "lost none"),
                Some("False") => (Level::Bad, "lost frames"),
                _ => (Level::Unknown, "loss not measured"),
            };
            html! { (badge(level, words)) small { "in " a href=(html::link("capture", &row.name)) { "a capture " (age(row.created, now)) " ago" } } }
        }
        Err(why) => html! { small { "Loss: " (why) } },
    };
    diagram_box(level, "Switch", html! { (ports) (loss) })
}

/// The ports that the switch says it mirrors.
pub fn ports(mirror: &PortMirror) -> String {
    let status = mirror
        .status
        .as_ref()
        .filter(|status| !status.observed_sources.is_empty());
    status.map_or("no ports reported".into(), |status| {
        format!(
            "{} → {}",
            status.observed_sources.join(", "),
            status.observed_target.as_deref().unwrap_or("no target")
        )
    })
}

/// One node with its analyzers, and the worst state among them.
fn lane(interval: Interval<'_>, now: Timestamp) -> (Level, Markup) {
    let (target, found) = (interval.latest, of_node(interval.latest, now));
    let is_stale = found.iter().any(|problem| problem.kind == Kind::NoReport);
    let link = problems::level(found.iter().filter(|problem| problem.kind.area() == Area::Link));
    let own = Vec::from_iter(
        found
            .iter()
            .filter(|problem| problem.kind.area() != Area::Analyzer),
    );
    let rate = html! {
        (rate(interval, |target| Some(target.packets_observed)))
        @if let Some(bytes) = interval.rate(|target| target.bytes_observed) { small { (si(bytes * 8.0, "bit")) "/s" } }
    };
    let arrival = measured_edge(
        link,
        rate,
        interval.loss(|target| [target.kernel_drops]),
        is_stale,
    );
    let sensor = html! {
        span { (target.node_name) ", " (tap::reported_interfaces(target)) }
        small {
            "Reported " (age(target.heartbeat_time.0, now)) " ago"
            @if let Some(seconds) = interval.seconds().filter(|_| !is_stale) { "; rates over " (seconds) "s" }
        }
        @if let Some(reach) = tap::history(target).filter(|_| !is_stale) { small { "History: " (reach) } }
        @if let Some(reach) = tap::flow_history(target).filter(|_| !is_stale) { small { "Flow starts: " (reach) } }
        @if let Some(archive) = target.archive.as_ref().filter(|_| !is_stale) { small { "Archive: " (tap::archive::reach(archive, now)) } }
        @if let Some(disk) = target.disk_history.as_ref().filter(|disk| disk.lost_packets > 0) { small { "On disk: " (tap::disk_history(disk)) } }
        @for problem in &own { (badge(problems::level([*problem]), problem.kind.as_str())) }
    };
    let markup = html! {
        div.lane {
            (arrival)
            (diagram_box(problems::level(own), "Sensor", sensor))
            div {
                @if target.analyzers.is_empty() { (html::notice(Level::Unknown, "No analyzer has reported.", html! {})) }
                @for analyzer in &target.analyzers { (branch(interval, analyzer.name, &found, link, is_stale)) }
            }
        }
    };
    (problems::level(&found), markup)
}

fn branch(
    interval: Interval<'_>,
    name: AnalyzerName,
    found: &[Problem],
    link: Level,
    is_stale: bool,
) -> Markup {
    let losses = |target: &TargetStatus| {
        rates::analyzer(target, name).map_or([None; 3], |found| {
            [found.feed_drops, found.kernel_drops, found.packets_missed]
        })
    };
    let rate = rate(interval, |target| rates::analyzer(target, name)?.packets);
    let (level, health) = match found.iter().find(|problem| problem.is_of_analyzer(name)) {
        Some(problem) => (problems::level([problem]), problem.severity().as_str()),
        None if is_stale => (Level::Unknown, "unknown"),
        None => (Level::Good, "healthy"),
    };
    let edge = measured_edge(level.max(link), rate, interval.loss(losses), is_stale);
    html! { div.branch { (edge) (diagram_box(level, name.as_str(), badge(level, health))) } }
}

fn rate(interval: Interval<'_>, packets: impl Fn(&TargetStatus) -> Option<i64>) -> Markup {
    html! {
        @match (packets(interval.latest), interval.rate(&packets)) {
            (None, _) => span.muted { "rate not measured" },
            (_, None) => span.muted { "rate after the next report" },
            (_, Some(rate)) if rate > 0.0 && rate < 1.0 => strong { "below 1 packet/s" },
            (_, Some(rate)) => strong { (si(rate, "packets")) "/s" },
        }
    }
}

/// The arrow has the color of the problems. The badge below it only states the counters.
fn measured_edge(level: Level, rate: Markup, loss: Option<Loss>, is_stale: bool) -> Markup {
    if is_stale {
        return edge(
            Level::Unknown,
            html! { "rate and loss unknown" },
            badge(Level::Warn, "the report is stale"),
        );
    }
    let Some(Loss {
        total,
        recent,
        is_partial,
    }) = loss
    else {
        return edge(
            level.max(Level::Unknown),
            rate,
            badge(Level::Unknown, "loss not measured"),
        );
    };
    let counted = match (recent, total) {
        (Some(1..), _) => Level::Warn,
        (_, 1..) => Level::Info,
        _ if is_partial => Level::Unknown,
        _ => Level::Good,
    };
    let loss = html! {
        (badge(counted, html! { "lost " (number(total)) @if is_partial { " where measured" } }))
        @if let Some(recent) = recent.filter(|_| total > 0) { small { (number(recent)) " of them in this interval" } }
    };
    edge(level, rate, loss)
}

/// The last edge, whose loss is the events that matched a policy and got no capture, and the last box.
fn captures(tap: &str, objects: &Objects, activity: Result<&Activity<'_>, &str>) -> Markup {
    let (level, loss) = missed_events(tap, &objects.policies)
        .unwrap_or_else(|why| (Level::Unknown, html! { "missed events: " (why) }));
    html! {
        @match activity {
            Ok(activity) => {
                (edge(level, html! { strong { (activity.last_hour) " in the last hour" } }, badge(level, loss)))
                (diagram_box(Level::Info, "Captures", html! {
                    a href={ "captures?q=" (html::encode(tap)) } { (activity.in_progress) " in progress" }
                    @if activity.failed_last_hour > 0 { (badge(Level::Bad, html! { (activity.failed_last_hour) " failed in the last hour" })) }
                }))
            }
            Err(why) => {
                (edge(level, html! { span.muted { "rate unknown" } }, badge(level, loss)))
                (diagram_box(Level::Unknown, "Captures", html! { small { (why) } }))
            }
        }
    }
}

fn missed_events(tap: &str, policies: &Snapshot<PolicyHistory>) -> Result<(Level, Markup), String> {
    let all = policies
        .as_ref()
        .map_err(short_reason)?
        .items
        .iter()
        .map(|history| &history.policy);
    let armed = Vec::from_iter(all.filter(|policy| policy.spec.armed && policy.spec.tap_ref.name == tap));
    let decisions = Option::<Vec<_>>::from_iter(armed.iter().map(|policy| policy.status.as_ref()?.decisions));
    let counts = decisions
        .ok_or("not reported")?
        .into_iter()
        .map(|counts| counts.rate_limited.saturating_add(counts.failed));
    let missed = counts.reduce(i64::saturating_add).ok_or("no armed policy")?;
    // A policy without its source of events counts none of them.
    let is_counting = |policy: &&CapturePolicy| {
        matches!(
            current_phase(policy),
            Some(PolicyPhase::Armed | PolicyPhase::RateLimited)
        )
    };
    if !armed.iter().all(is_counting) {
        return Err("unknown, a policy is not ready".into());
    }
    let words = format!("{} missed in all", html::counted(missed, "event"));
    Ok(match missed {
        0 => (Level::Good, html! { (words) }),
        _ => (
            Level::Warn,
            html! { a href=(missed::MissedQuery::of_tap(tap).link()) { (words) } },
        ),
    })
}

fn diagram_box(level: Level, title: &str, details: Markup) -> Markup {
    html! { div.box.(level) { strong { (title) } (details) } }
}

/// An arrow with the rate above it and the loss below.
fn edge(level: Level, rate: Markup, loss: Markup) -> Markup {
    html! {
        div.edge.(level) {
            div { (rate) }
            svg aria-hidden="true" height="12" { line x2="100%" y1="6" y2="6" {} svg x="100%" { path d="M-7 1 0 6-7 11" {} } }
            div { (loss) }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_testbed::reports::ago;

    use super::*;
    use crate::watch::{CacheEntry, Listing};

    #[test]
    fn export_says_nothing_of_what_the_switch_loses_now() {
        for is_export in [false, true] {
            let mut job = trawl_fixtures::cases::sample("capturejob-manual");
            job["spec"]["fromArchive"] = is_export.into();
            job["status"] = json!({"conditions": [{"type": "MirrorComplete", "status": "True", "reason": "Complete",
                "message": "", "lastTransitionTime": ago(0)}]});
            let row = CaptureRow::new(serde_json::from_value(job).unwrap(), None, ago(0));
            let captures = Ok(Listing {
                items: vec![row.into()],
                total_while_loading: None,
            });
            let activities = Activity::by_tap(&captures, ago(0)).unwrap();
            assert_eq!(activities.values().next().unwrap().measured.is_none(), is_export);
        }
    }
}

//! Says what an answer may lack, so that an empty one is not read as "nothing happened".
//!
//! The engine knows how far back it reaches, which losses were counted and when sensors were blind. Only the status of the
//! taps knows what has not reached the engine yet, or never will.

mod analyzers;
mod pods;
mod sensors;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{ArchiveProblem, Context, Coverage, Gap};
use trawl_search::filter::selects;
use trawl_search::join::{self, JOIN_WINDOW};
use trawl_search::request::{InvalidRequest, invalid};
use trawl_text::shift;

use super::describe::visible;
use super::files::Files;
use crate::Platform;
use analyzers::{alerts_only, missing_analyzer, missing_indicator};
pub use sensors::{blind_periods, describe, is_total};

/// A tap that began this soon after the engine's oldest observation gets no warning of its own.
const SAME_START: SignedDuration = SignedDuration::from_mins(10);
/// Most warnings about gaps, and about sensors.
const MAX_OF_A_KIND: usize = 5;
const HIDDEN_URLS: &str =
    "a URL needs its exact host, case and escapes, and HTTPS hides its URLs; search for the name of the host";

/// A search, and what is known about its answer.
pub struct SearchOutcome<'a> {
    pub platform: Platform,
    pub filter: &'a Filter,
    pub coverage: &'a Coverage,
    /// `None` if the taps cannot be listed.
    pub taps: Option<&'a [NetworkTap]>,
    /// Whether nothing was found.
    pub is_empty: bool,
    pub now: Timestamp,
}

/// The reasons why the answer may be incomplete.
pub fn warnings(outcome: &SearchOutcome<'_>) -> Vec<String> {
    let coverage = outcome.coverage;
    let mut warnings = Vec::from_iter(retention(outcome));
    warnings.extend(limited(coverage.gaps.iter().map(gap).collect(), "losses"));
    let problems = coverage.archives.iter().flat_map(|archives| &archives.problems);
    warnings.extend(limited(
        problems.map(archive_problem).collect(),
        "problems of archives",
    ));
    warnings.extend(unreadable(coverage));
    match outcome.taps {
        Some(taps) => warnings.extend(of_taps(outcome, taps)),
        None => {
            warnings.push("the taps cannot be listed, so it is unknown whether every sensor delivers".into());
        }
    }
    warnings.extend(pods::warnings(outcome));
    warnings.extend(crate::tap::mute::status::search_warning(outcome));
    warnings.extend(sensors::warnings(outcome));
    warnings.iter().map(|warning| visible(warning)).collect()
}

/// The same for an answer that may be from files, which have no taps and no retention.
pub fn warnings_of(files: Option<&Files>, outcome: &SearchOutcome<'_>) -> Vec<String> {
    let Some(files) = files else {
        return warnings(outcome);
    };
    let (filter, report) = (outcome.filter, &files.report);
    let mut warnings = files.warnings();
    warnings.extend(unreadable(outcome.coverage));
    if let Some(span) = report.span.as_ref().filter(|_| outcome.is_empty) {
        let is_outside = filter.since.is_some_and(|since| since > *span.end())
            || filter.until.is_some_and(|until| until <= *span.start());
        warnings
            .extend(is_outside.then(|| format!("the period is outside the file: {}", files.description())));
        if filter.urls.iter().any(|url| !url.is_https) {
            warnings.push(HIDDEN_URLS.into());
        }
    }
    warnings
}

pub fn describe_damage(damage: &str) -> String {
    format!("{damage}; not all of its records were searched")
}

fn unreadable(coverage: &Coverage) -> Vec<String> {
    let count = coverage.unreadable;
    let rows =
        (count > 0).then(|| format!("{count} matching rows are not valid observations, and are left out"));
    let files = coverage
        .damage
        .iter()
        .map(|damage| describe_damage(damage.as_str()));
    limited(files.collect(), "damaged files")
        .into_iter()
        .chain(rows)
        .collect()
}

/// The sensor and the period in which the records related to an observation are.
pub fn scope_of(context: &Context) -> Filter {
    let record = &context.observation;
    let lifetime = join::lifetime(record);
    Filter {
        since: Some(lifetime.first),
        until: Some(shift(lifetime.last, JOIN_WINDOW)),
        taps: record.tap.name.as_str().parse().into_iter().collect(),
        nodes: record.target.node.as_str().parse().into_iter().collect(),
        ..Filter::default()
    }
}

fn retention(outcome: &SearchOutcome<'_>) -> Option<String> {
    let archives = outcome.coverage.archives.as_ref();
    if archives.is_some_and(|archives| archives.without_engine) {
        return Some(
            "no search engine is available, so only alerts and drops with an archived flow are known".into(),
        );
    }
    let Some(oldest) = outcome.coverage.stored_since else {
        return Some("there are no observations at all".into());
    };
    let earlier = match archives {
        Some(_) if !outcome.platform.is_cluster() => {
            "of earlier times, only alerts with an archived flow are known"
        }
        Some(_) => "of earlier times, only alerts and drops with an archived flow are known",
        None => "nothing is known about earlier times",
    };
    asks_about_times_before(outcome, oldest)
        .then(|| format!("the oldest stored observation is from {oldest:.0}; {earlier}"))
}

/// Whether a search covers times before this one. Without a start, it does only if it has found nothing.
fn asks_about_times_before(outcome: &SearchOutcome<'_>, time: Timestamp) -> bool {
    outcome
        .filter
        .since
        .map_or(outcome.is_empty, |since| since < time)
}

/// Warns of the searched taps that began within the period, and later than the engine.
fn new_tap_warnings(outcome: &SearchOutcome<'_>, taps: &[&NetworkTap]) -> Vec<String> {
    let Coverage {
        stored_since,
        taps_stored_since,
        ..
    } = outcome.coverage;
    let late = taps
        .iter()
        .filter(|_| !taps_stored_since.is_empty())
        .filter_map(|tap| {
            let (name, created) = (tap.name_any(), tap.creation_timestamp()?.0);
            // A restored tap is younger than its observations.
            let began = taps_stored_since
                .get(&name)
                .map_or(created, |oldest| created.min(*oldest));
            (asks_about_times_before(outcome, began) && began > shift((*stored_since)?, SAME_START))
                .then(|| format!("tap {name} saw nothing before {began:.0}, when it was created"))
        });
    limited(late.collect(), "new taps")
}

fn archive_problem(ArchiveProblem { tap, node, message }: &ArchiveProblem) -> String {
    let place = match tap.as_str() {
        "" => "the archives".into(),
        tap => format!("the archive of tap {tap} on {}", node.as_str()),
    };
    format!("alerts in {place} may be missing: {}", message.as_str())
}

/// Refuses a search of taps that neither exist nor have stored a record. `taps` is `None` if they cannot be listed.
pub fn check_taps(
    filter: &Filter,
    coverage: &Coverage,
    taps: Option<&[NetworkTap]>,
) -> Result<(), InvalidRequest> {
    let Some(taps) = taps.filter(|_| !filter.taps.is_empty()) else {
        return Ok(());
    };
    let known: BTreeSet<String> = taps
        .iter()
        .map(ResourceExt::name_any)
        .chain(coverage.taps_stored_since.keys().cloned())
        .collect();
    match known.is_empty() || known.iter().any(|name| selects(&filter.taps, name)) {
        true => Ok(()),
        false => Err(invalid(
            "tap",
            visible(&format!(
                "no tap has this name; there are {}",
                Vec::from_iter(known).join(", ")
            )),
        )),
    }
}

fn gap(gap: &Gap) -> String {
    let origin = match gap.tap.as_str() {
        "" => "the worker (drops and decisions)".into(),
        tap => format!("tap {tap} on {}", gap.node.as_str()),
    };
    let count = match gap.count {
        0 => "an unknown number of".into(),
        count => count.to_string(),
    };
    format!(
        "{count} observations of {origin} between {:.0} and {:.0} were lost: {}",
        gap.from,
        gap.to,
        gap.cause.as_str()
    )
}

fn limited(mut warnings: Vec<String>, what: &str) -> Vec<String> {
    if warnings.len() > MAX_OF_A_KIND {
        let more = warnings.drain(MAX_OF_A_KIND - 1..).count();
        warnings.push(format!(
            "there are {more} more {what}; narrow the search to see them"
        ));
    }
    warnings
}

fn targets(tap: &NetworkTap) -> impl Iterator<Item = &TargetStatus> {
    tap.status.iter().flat_map(|status| &status.targets)
}

fn of_taps(outcome: &SearchOutcome<'_>, all: &[NetworkTap]) -> Vec<String> {
    let filter = outcome.filter;
    // Drops come from the worker, and need no tap.
    if filter.types == [ObservationType::ClusterFlow] && filter.taps.is_empty() {
        let absent =
            (outcome.platform == Platform::Machine).then(|| "only a cluster has records of this type".into());
        return Vec::from_iter(absent);
    }
    if all.is_empty() {
        return vec!["there is no tap in this namespace, so no traffic is observed".into()];
    }
    let taps = Vec::from_iter(all.iter().filter(|tap| selects(&filter.taps, &tap.name_any())));
    let unknown_taps = filter
        .taps
        .iter()
        .filter(|name| !all.iter().any(|tap| tap.name_any() == name.as_str()));
    let mut warnings =
        Vec::from_iter(unknown_taps.map(|name| {
            format!("there is no tap \"{name}\": the name is wrong, or the tap no longer exists")
        }));
    for node in &filter.nodes {
        if !taps
            .iter()
            .flat_map(|tap| targets(tap))
            .any(|target| target.node_name == node.as_str())
        {
            warnings.push(match outcome.platform {
                Platform::Cluster => format!("no searched tap has a sensor on the node \"{node}\""),
                Platform::Machine => format!("no running sensor has the host name \"{node}\""),
            });
        }
    }
    warnings.extend(new_tap_warnings(outcome, &taps));
    warnings.extend(limited(
        taps.iter().filter_map(|tap| alerts_only(outcome, tap)).collect(),
        "taps with only alerts",
    ));
    let unlisted = taps
        .iter()
        .filter_map(|tap| analyzers::missing_logs(outcome, tap));
    warnings.extend(limited(unlisted.collect(), "taps with own outputs"));
    warnings.extend(missing_analyzer(outcome, &taps));
    warnings.extend(missing_indicator(outcome, &taps).map(String::from));
    warnings
}

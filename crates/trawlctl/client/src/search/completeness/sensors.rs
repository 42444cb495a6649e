//! Displays the present problems of sensors together with their stored periods, and each only once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::NetworkTap;
use trawl_coverage::{Area, Kind, Problem, Severity, is_timeout_of_daemon};
use trawl_search::Filter;
use trawl_search::answer::{BlindPeriod, Gap};
use trawl_search::filter::selects;
use trawl_search::join::JOIN_WINDOW;
use trawl_text::shift;

use super::analyzers::suricata_writes;
use super::{SearchOutcome, limited, targets};
use crate::Platform;

/// The start of a present problem whose status states none.
const UNKNOWN_START: Timestamp = Timestamp::MIN;
/// More periods of one problem are summed up in one warning.
const MAX_SEPARATE: usize = 2;

pub(super) fn warnings(outcome: &SearchOutcome<'_>) -> Vec<String> {
    let mut groups: BTreeMap<_, Vec<BlindPeriod>> = BTreeMap::new();
    let periods = merged_periods(outcome);
    for period in &periods {
        groups
            .entry((period.problem(), period.ongoing))
            .or_default()
            .push(period.clone());
    }
    let mut groups = Vec::from_iter(groups.values().flat_map(|group| {
        group.chunks(if group.len() > MAX_SEPARATE {
            group.len()
        } else {
            1
        })
    }));
    // The list is cut, and a restart of some seconds must not displace a night of blindness.
    groups.sort_by_key(|group| {
        let seconds: i64 = group
            .iter()
            .map(|period| period.to.as_second() - period.from.as_second())
            .sum();
        Reverse((Kind::from_wire(group[0].kind.as_str()).severity(), seconds))
    });
    let (present, ended): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group[0].ongoing);
    let mut warnings = limited(present.into_iter().map(describe).collect(), "problems of sensors");
    warnings.extend(of_ended(&ended));
    if outcome.coverage.blind_periods_truncated {
        warnings.push(
            "sensors missed traffic in more periods than are listed; search a shorter time, or one tap"
                .into(),
        );
    }
    let deliveries = outcome
        .taps
        .into_iter()
        .flatten()
        .flat_map(|tap| of_delivery(outcome, tap));
    warnings.extend(limited(deliveries.collect(), "problems of delivery"));
    warnings
}

/// Beyond a few problems that have ended, one line describes the worst and names the kinds of the others.
fn of_ended(groups: &[&[BlindPeriod]]) -> Vec<String> {
    match groups {
        [worst, others @ ..] if groups.len() > MAX_SEPARATE => {
            let kinds = BTreeSet::from_iter(others.iter().map(|group| group[0].kind.as_str()));
            let kinds = Vec::from_iter(kinds).join(", ");
            vec![format!(
                "{}; {} more problems of sensors have ended ({kinds}); narrow the search to see them",
                describe(worst),
                others.len()
            )]
        }
        _ => groups.iter().copied().map(describe).collect(),
    }
}

/// The periods for a timeline. A sensor that is off has not stored its period yet, so the status adds it.
pub fn blind_periods(outcome: &SearchOutcome<'_>) -> Vec<BlindPeriod> {
    let mut periods = merged_periods(outcome);
    periods.retain(|period| period.from != UNKNOWN_START);
    periods
}

/// Whether all traffic of the period is known to be missing.
pub fn is_total(period: &BlindPeriod) -> bool {
    let kind = Kind::from_wire(period.kind.as_str());
    // A sensor that cannot reach the API server may still watch.
    // So may a daemon that answers too late.
    let is_unknown =
        kind == Kind::NoReport && period.ongoing || is_timeout_of_daemon(kind, period.message.as_str());
    kind.severity() == Severity::Blind && !period.intermittent && !is_unknown
}

/// One sentence for periods of the same problem, the oldest first.
pub fn describe(periods: &[BlindPeriod]) -> String {
    let (Some(first), Some(last)) = (periods.first(), periods.last()) else {
        return String::new();
    };
    let analyzer = last
        .analyzer
        .as_ref()
        .map(|name| format!("{} of ", name.as_str()));
    let effect = match (periods.iter().all(is_total), last.ongoing) {
        (true, true) => "has seen nothing",
        (true, false) => "saw nothing",
        (false, _) => "may have missed traffic",
    };
    let time = match periods.len() {
        _ if first.from == UNKNOWN_START => "for an unknown time".into(),
        _ if last.ongoing => format!("since {:.0}", first.from),
        1 => format!("from {:.0} to {:.0}", first.from, last.to),
        count => format!("in {count} periods between {:.0} and {:.0}", first.from, last.to),
    };
    // A message says what happens, and then what to do about it now.
    let message = last.message.as_str();
    let cause = message
        .split_once("; ")
        .filter(|_| !last.ongoing)
        .map_or(message, |(cause, _)| cause);
    format!(
        "{}{} {effect} {time} ({}{}): {}",
        analyzer.unwrap_or_default(),
        place(last.tap.as_str(), last.node.as_str()),
        last.kind.as_str(),
        if last.intermittent { ", intermittent" } else { "" },
        cause
    )
}

fn place(tap: &str, node: &str) -> String {
    match node {
        "" => format!("tap {tap}"),
        node => format!("tap {tap} on {node}"),
    }
}

/// The stored periods and the present problems that concern the search, the oldest first.
fn merged_periods(outcome: &SearchOutcome<'_>) -> Vec<BlindPeriod> {
    let mut periods = outcome.coverage.blind_periods.clone();
    for tap in outcome.taps.into_iter().flatten() {
        for problem in problems(outcome, tap).filter(Problem::hides_traffic) {
            let mut present = ongoing_period(tap, &problem, outcome.now);
            let is_same = |stored: &mut BlindPeriod| {
                stored.problem() == present.problem()
                    && (stored.ongoing || problem.since.is_some_and(|since| since < stored.to))
            };
            let same = Vec::from_iter(periods.extract_if(.., is_same));
            present.intermittent = same.iter().any(|stored| stored.intermittent);
            present.from = same
                .iter()
                .map(|stored| stored.from)
                .chain(problem.since)
                .min()
                .unwrap_or(UNKNOWN_START);
            periods.push(present);
        }
    }
    periods.retain(|period| period.concerns(outcome.filter));
    periods.sort_by_key(|period| period.from);
    periods.retain(|period| !is_of_unused_suricata(outcome, period));
    periods
}

/// Whether only Suricata was blind, on a tap where it writes none of the searched types. The gateway cannot know that.
fn is_of_unused_suricata(outcome: &SearchOutcome<'_>, period: &BlindPeriod) -> bool {
    let [tap, _, _, analyzer] = period.problem();
    let tap = outcome
        .taps
        .into_iter()
        .flatten()
        .find(|listed| listed.name_any() == tap);
    let Some(tap) = tap.filter(|_| analyzer == "Suricata" && !outcome.filter.types.is_empty()) else {
        return false;
    };
    let mut written = outcome.filter.clone();
    written.types.retain(|type_| suricata_writes(tap, *type_));
    written.types.is_empty() || !written.depends_on(Some(analyzer))
}

fn ongoing_period(tap: &NetworkTap, problem: &Problem, now: Timestamp) -> BlindPeriod {
    BlindPeriod {
        tap: tap.name_any().into(),
        node: problem.node.as_deref().unwrap_or_default().into(),
        kind: problem.kind.as_str().into(),
        analyzer: problem.subject.as_deref().map(Into::into),
        message: problem.message.as_str().into(),
        to: now,
        ongoing: true,
        ..BlindPeriod::default()
    }
}

/// A tap that lacks some nodes does not concern a search of nodes that report.
fn problems(outcome: &SearchOutcome<'_>, tap: &NetworkTap) -> impl Iterator<Item = Problem> {
    let nodes = &outcome.filter.nodes;
    let all_report = !nodes.is_empty()
        && nodes
            .iter()
            .all(|node| targets(tap).any(|target| target.node_name == node.as_str()));
    trawl_coverage::of_tap(tap, outcome.now)
        .into_iter()
        .filter(move |problem| !(all_report && problem.kind == Kind::TapNotReady))
}

fn of_delivery(outcome: &SearchOutcome<'_>, tap: &NetworkTap) -> Vec<String> {
    let (
        Filter {
            taps, nodes, since, ..
        },
        name,
    ) = (outcome.filter, tap.name_any());
    let has_engine = outcome
        .coverage
        .archives
        .as_ref()
        .is_none_or(|archives| !archives.without_engine);
    let is_searched = has_engine && selects(taps, &name) && outcome.filter.depends_on(None);
    let mut warnings = Vec::new();
    for target in targets(tap).filter(|target| is_searched && selects(nodes, &target.node_name)) {
        let place = place(&name, &target.node_name);
        // The model cannot tell this from an installation without an engine.
        if target.search.is_none() && !trawl_coverage::is_stale(target, outcome.now) {
            warnings.push(match outcome.platform {
                Platform::Machine => format!("{place}: the sensor stores no records"),
                Platform::Cluster => format!("{place}: the sensor does not deliver to the search engine"),
            });
        }
        // The gap is stored only when the engine is back.
        let has_gap = |gap: &Gap| gap.tap.as_str() == name && gap.node.as_str() == target.node_name;
        let last_loss = target
            .search
            .as_ref()
            .and_then(|search| search.last_loss_time.as_ref());
        let omits_loss =
            last_loss.is_some_and(|loss| Some(loss.0) < *since) || outcome.coverage.gaps.iter().any(has_gap);
        for Problem {
            kind,
            message,
            since: began,
            ..
        } in trawl_coverage::of_node(target, outcome.now)
        {
            // The record of a connection is written after its end.
            let is_later = began
                .zip(outcome.filter.until)
                .is_some_and(|(began, until)| began > shift(until, JOIN_WINDOW));
            if kind.area() == Area::Search && !is_later && !(kind == Kind::ObservationsLost && omits_loss) {
                warnings.push(format!("{place} ({kind}): {message}"));
            }
        }
    }
    warnings
}

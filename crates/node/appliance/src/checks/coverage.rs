//! Puts each problem of [`trawl_coverage`] on its line of the status.

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use trawl_api::conditions::find;
use trawl_api::{CapturePolicy, ConditionType, NetworkTap, Reason};
use trawl_control::AttachmentStatus;
use trawl_coverage::{Area, DEFAULT_MAX_SILENCE, Kind, LinkMonitor, Problem, of_policy, of_tap, storage};

use super::check::{Check, Finding, Level};
use super::{ARCHIVE, COVERAGE, DETECTION, LIMITS, SEARCH, TAPS};
use crate::facts::Facts;
use crate::installation::{POLICY, TAP};

/// By the UID of a tap and its maximum silence. They outlast a restart of captured, which ends all attachments.
#[derive(Default)]
pub struct LinkMonitors(HashMap<(String, Duration), LinkMonitor>);

impl LinkMonitors {
    fn observe(&mut self, attachment: &AttachmentStatus, now: Timestamp) -> Vec<Problem> {
        let silence = attachment
            .max_silence_ms
            .map_or(DEFAULT_MAX_SILENCE, Duration::from_millis);
        let monitor = self.0.entry((attachment.tap.uid.clone(), silence));
        let mut problems = monitor
            .or_insert_with(|| LinkMonitor::new(silence))
            .observe(Ok(attachment), now);
        for problem in &mut problems {
            // `status` observes only once, and must not date an old problem to this moment.
            problem.since.take_if(|since| *since == now);
        }
        problems
    }
}

pub(super) fn add_all(checks: &mut Vec<Check>, facts: &Facts, monitors: &mut LinkMonitors) {
    if let Ok(attachments) = &facts.attachments {
        monitors
            .0
            .retain(|(uid, _), _| attachments.iter().any(|attachment| attachment.tap.uid == *uid));
    }
    for attachment in facts.attachments.iter().flatten() {
        let problems = monitors
            .observe(attachment, facts.now)
            .into_iter()
            .chain(storage::of_history(
                attachment.disk_problem(),
                attachment.gave_way(),
            ));
        // The status of the tap has the same warnings, and only it knows whether broadcasts raise alerts or are accepted.
        let is_certain = |problem: &Problem| {
            problem.degrades() && !matches!(problem.kind, Kind::BroadcastsOnly | Kind::PartlyUndecodable)
        };
        for problem in problems.filter(|problem| is_certain(problem) || facts.objects.is_err()) {
            add(checks, TAPS, finding("tap", &attachment.tap.name, problem));
        }
    }
    if let Ok(objects) = &facts.objects {
        let taps = parse(checks, "tap", &objects.taps, TAP);
        let policies = parse(checks, "policy", &objects.policies, POLICY);
        add_objects(checks, &taps, &policies, facts.now);
    }
}

/// An object that a later version has written must not hide the others.
fn parse<T: DeserializeOwned>(
    checks: &mut Vec<Check>,
    noun: &str,
    objects: &[Value],
    starter: &str,
) -> Vec<T> {
    let mut parsed = Vec::new();
    for object in objects {
        match T::deserialize(object) {
            Ok(object) => parsed.push(object),
            Err(error) => {
                let name = object["metadata"]["name"].as_str().unwrap_or_default();
                let problem = Problem::new(Kind::Unknown, format!("cannot be read: {error}"));
                let line = line_of(checks, &problem, name == starter);
                add(checks, line, finding(noun, name, problem));
            }
        }
    }
    parsed
}

pub fn add_objects(checks: &mut Vec<Check>, taps: &[NetworkTap], policies: &[CapturePolicy], now: Timestamp) {
    let mut silent_taps = Vec::new();
    for tap in taps {
        let name = tap.metadata.name.as_deref().unwrap_or_default();
        for problem in of_tap(tap, now) {
            if is_of_mirror(problem.kind) {
                silent_taps.push(name);
            }
            let line = line_of(checks, &problem, name == TAP);
            let mut finding = finding("tap", name, problem);
            // The engine is a part of this machine, so it fails its check when it stores nothing.
            if finding.problem.kind == Kind::SearchDelayed && has_delivery_error(tap) {
                (finding.level, finding.fails_trial) = (Level::Problem, true);
            }
            add(checks, line, finding);
        }
    }
    for policy in policies {
        add_policy(checks, policy, silent_taps.contains(&&*policy.spec.tap_ref.name));
    }
}

fn add_policy(checks: &mut Vec<Check>, policy: &CapturePolicy, has_mirror_problem: bool) {
    let name = policy.metadata.name.as_deref().unwrap_or_default();
    let is_current = policy
        .status
        .as_ref()
        .is_some_and(|status| status.observed_generation == policy.metadata.generation);
    let ready = find(policy.conditions(), ConditionType::Ready).filter(|_| is_current);
    let reason = ready.and_then(|ready| Reason::from_wire(&ready.reason));
    for problem in of_policy(policy) {
        let mut line = line_of(checks, &problem, name == POLICY);
        let mut finding = finding(
            "policy",
            name,
            Problem {
                subject: None,
                ..problem
            },
        );
        match reason.filter(|_| finding.problem.kind == Kind::PolicyFailing) {
            // `Ready` has a reason of the archive only if the policy has no other fault.
            Some(
                Reason::ArchiveFailing
                | Reason::ArchiveKeyMissing
                | Reason::FlowsMissed
                | Reason::ArchiveUnknown,
            ) => {
                (line, finding.level, finding.fails_trial) = (ARCHIVE, Level::Warning, false);
            }
            Some(Reason::SourceDisconnected) if has_mirror_problem => finding.fails_trial = false,
            _ => {}
        }
        add(checks, line, finding);
    }
}

fn has_delivery_error(tap: &NetworkTap) -> bool {
    let mut targets = tap.status.iter().flat_map(|status| &status.targets);
    targets.any(|target| {
        target
            .search
            .as_ref()
            .is_some_and(|search| search.problem.is_some())
    })
}

/// Whether the cause is what the mirror sends, which no rollback changes.
fn is_of_mirror(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Silent | Kind::BroadcastsOnly | Kind::Undecodable | Kind::PartlyUndecodable
    )
}

fn finding(noun: &str, name: &str, problem: Problem) -> Finding {
    Finding {
        object: format!("{noun} {name}"),
        level: if problem.degrades() {
            Level::Problem
        } else if problem.accepted {
            Level::Ok
        } else {
            Level::Warning
        },
        // The baseline has its own test for silence. A failed drill may be older than the version.
        fails_trial: problem.degrades() && !is_of_mirror(problem.kind) && problem.kind != Kind::DrillFailed,
        problem,
    }
}

fn line_of(checks: &[Check], problem: &Problem, is_starter: bool) -> &'static str {
    match (problem.kind, problem.kind.area()) {
        (Kind::LimitReached, _) => LIMITS,
        (_, Area::Archive) => ARCHIVE,
        (_, Area::Search) => SEARCH,
        _ if is_starter && problem.degrades() && checks.iter().any(|check| check.name == DETECTION) => {
            DETECTION
        }
        _ => COVERAGE,
    }
}

fn add(checks: &mut Vec<Check>, name: &'static str, finding: Finding) {
    match checks.iter_mut().find(|check| check.name == name) {
        Some(check) => check.findings.push(finding),
        None => checks.push(Check {
            is_advisory: [LIMITS, ARCHIVE].contains(&name),
            findings: vec![finding],
            ..Check::new(name, Ok(String::new()))
        }),
    }
}

#[cfg(test)]
mod tests;

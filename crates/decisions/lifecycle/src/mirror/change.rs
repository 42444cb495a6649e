//! What the ledger and the status say before and after a change of a device.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use trawl_api::{ManagedMirror, MirrorChange, MirrorDirection, PortMirrorSpec, Reason, clean, limits};
use trawl_text::short_digest;

use super::plan::{self, Write};
use super::{MirrorFacts, Problem, Step, Switch, owns_device, status};

/// An audit record, which is published as an Event too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRecord {
    pub change: MirrorChange,
    /// Counts the changes of one PortMirror.
    pub number: i64,
    pub stage: Stage,
    pub reason: Reason,
    pub message: String,
}

/// How far a change has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Intent,
    /// The read-back failed. The outcome follows the next successful read.
    Unverified,
    Succeeded,
    Failed,
}

/// Whether exactly the ports of `spec` are managed.
pub(super) fn is_managed(managed: &ManagedMirror, spec: &PortMirrorSpec) -> bool {
    BTreeSet::from_iter(&managed.sources) == BTreeSet::from_iter(&spec.sources)
        && managed.targets == [spec.target.as_str()]
}

pub(super) fn intent(f: &MirrorFacts, change: MirrorChange, switch: &Switch, now: Timestamp) -> Step {
    let (spec, mut managed) = (&f.mirror.spec, f.managed());
    let writes = Vec::from_iter(writes(f, change, switch).iter().map(Write::to_string));
    let replaces_foreign_mirror = match owns_device(&f.mirror) {
        true => status::was_applied(f),
        false => switch.sources().next().is_some() && !writes.is_empty(),
    };
    if !owns_device(&f.mirror) {
        managed.previous = clean(&switch.to_string(), limits::MAX_PREVIOUS_MIRROR);
    }
    if change == MirrorChange::Configure {
        managed.sources = union(&managed.sources, &spec.sources);
        managed.targets = union(&managed.targets, std::slice::from_ref(&spec.target));
        managed.pending_digest = Some(spec_digest(spec));
    }
    managed.changes += 1;
    managed.pending_change = Some(change);
    let writes = if writes.is_empty() {
        "none".into()
    } else {
        writes.join(", ")
    };
    let record = ChangeRecord {
        change,
        number: managed.changes,
        stage: Stage::Intent,
        reason: if replaces_foreign_mirror {
            Reason::MirrorDrifted
        } else {
            Reason::Accepted
        },
        message: format!("{} mirrors {switch}; writes: {writes}", device_name(f)),
    };
    Step::Change(record, status::derive(f, managed, None, now))
}

/// The read-back decides: a write that failed may have been applied, and one that succeeded may not.
pub(super) fn outcome(f: &MirrorFacts, change: MirrorChange, switch: &Switch, now: Timestamp) -> Step {
    let (spec, mut managed) = (&f.mirror.spec, f.managed());
    managed.pending_change = None;
    let earlier_spec = managed
        .pending_digest
        .take()
        .filter(|digest| *digest != spec_digest(spec));
    let is_done = match (&earlier_spec, change) {
        (Some(digest), _) => {
            let sources = switch.sources().map(|(port, direction)| (&*port.name, direction));
            *digest == mirror_digest(sources, switch.effective_target())
        }
        (None, MirrorChange::Configure) => {
            writes(f, change, switch).is_empty() && switch.check_ports(spec).is_ok()
        }
        (None, MirrorChange::Revert) => writes(f, change, switch).is_empty(),
    };
    let error = f
        .attempt
        .as_ref()
        .and_then(|attempt| attempt.error.clone())
        .filter(|_| !is_done);
    let (reason, result) = match (&f.attempt, &error) {
        _ if is_done && change == MirrorChange::Configure => {
            if earlier_spec.is_none() {
                (managed.sources, managed.targets) = (spec.sources.clone(), vec![spec.target.clone()]);
            }
            (Reason::MirrorConfigured, "configured")
        }
        _ if is_done => {
            (managed.sources, managed.targets) = Default::default();
            match switch.sources().next() {
                Some(_) => (
                    Reason::MirrorDrifted,
                    "reverted, except for what this PortMirror did not set",
                ),
                None => (Reason::Accepted, "reverted"),
            }
        }
        (Some(attempt), Some(error)) => {
            // Nothing new is to be reverted after a refusal. A write that timed out can still be applied.
            if error.reason == Reason::DeviceRefused && attempt.switch_before == *switch {
                managed.sources.clone_from(&attempt.managed_before.sources);
                managed.targets.clone_from(&attempt.managed_before.targets);
            }
            (error.reason, error.message.as_str())
        }
        (Some(_), None) => (
            Reason::MirrorDrifted,
            "all writes were accepted, but not all are in effect",
        ),
        (None, _) => (Reason::MirrorDrifted, "the change was interrupted"),
    };
    let record = ChangeRecord {
        change,
        number: managed.changes,
        stage: if is_done { Stage::Succeeded } else { Stage::Failed },
        reason,
        message: format!("{result}; {} now mirrors {switch}", device_name(f)),
    };
    Step::RecordOutcome(record, status::derive(f, managed, error, now))
}

pub(super) fn unverified(f: &MirrorFacts, change: MirrorChange, problem: &Problem, now: Timestamp) -> Step {
    let record = ChangeRecord {
        change,
        number: f.managed().changes,
        stage: Stage::Unverified,
        reason: problem.reason,
        message: format!(
            "what {} now mirrors is unknown: {}",
            device_name(f),
            problem.message
        ),
    };
    Step::RecordOutcome(record, status::derive(f, f.managed(), Some(problem.clone()), now))
}

fn writes(f: &MirrorFacts, change: MirrorChange, switch: &Switch) -> Vec<Write> {
    match change {
        MirrorChange::Configure => plan::configure(switch, &f.mirror.spec),
        MirrorChange::Revert => plan::revert(switch, &f.managed()),
    }
}

fn spec_digest(spec: &PortMirrorSpec) -> String {
    mirror_digest(
        spec.sources.iter().map(|name| (&**name, spec.direction)),
        Some(&spec.target),
    )
}

fn mirror_digest<'a>(
    sources: impl Iterator<Item = (&'a str, MirrorDirection)>,
    target: Option<&str>,
) -> String {
    let sources = BTreeSet::from_iter(sources.map(|(name, direction)| format!("{name} {direction}\n")));
    short_digest(String::from_iter(sources) + target.unwrap_or_default())
}

fn union(a: &[String], b: &[String]) -> Vec<String> {
    BTreeSet::from_iter(a.iter().chain(b).cloned())
        .into_iter()
        .collect()
}

/// Finds the device for a reader of the ledger, after the Secret is gone.
fn device_name(f: &MirrorFacts) -> String {
    let identity = f.identified().cloned().unwrap_or_default();
    let serial_number = identity.serial_number.as_deref().unwrap_or("no serial number");
    format!(
        "{} ({}, {serial_number})",
        f.mirror.spec.device_ref.name, identity.model
    )
}

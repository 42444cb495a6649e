//! The next step of a reconciliation.

use k8s_openapi::jiff::Timestamp;
use trawl_api::names::PORT_MIRROR_FINALIZER;
use trawl_api::{MirrorChange, PortMirrorStatus, Reason};

use super::{ChangeRecord, MirrorFacts, Problem, Switch, change, contention, owns_device, plan, status};

/// What to do next. The last two end the reconciliation.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    ReadSecret,
    AddFinalizer,
    Identify,
    Observe,
    /// Commit the intent, store the status, and only then write to the device.
    Change(ChangeRecord, PortMirrorStatus),
    /// Commit the outcome, then store the status.
    RecordOutcome(ChangeRecord, PortMirrorStatus),
    Report(PortMirrorStatus),
    RemoveFinalizer,
}

/// The next step. A reconciliation makes one change at most.
pub fn decide(f: &MirrorFacts, now: Timestamp) -> Step {
    next_step(f, now)
        .unwrap_or_else(|problem| Step::Report(status::derive(f, f.managed(), Some(problem), now)))
}

fn next_step(f: &MirrorFacts, now: Timestamp) -> Result<Step, Problem> {
    let winner = contention::winner(f);
    if f.is_deleting() && (!owns_device(&f.mirror) || winner.is_some()) {
        return Ok(Step::RemoveFinalizer);
    }
    let Some(address) = &f.address_digest else {
        return Ok(Step::ReadSecret);
    };
    if let Some(name) = winner.and_then(|winner| winner.metadata.name.as_ref()) {
        let message = format!(
            "the PortMirror {name} uses this device, which supports only one mirror; add the ports to that \
             PortMirror, or delete it"
        );
        return Err(Problem::new(Reason::DeviceConflict, message));
    }
    if !f.is_deleting() {
        if !f
            .mirror
            .metadata
            .finalizers
            .iter()
            .flatten()
            .any(|name| name == PORT_MIRROR_FINALIZER)
        {
            return Ok(Step::AddFinalizer);
        }
        if let Some(problem) = f.mirror.spec.validate().first() {
            return Err(Problem::new(Reason::InvalidSpec, problem.to_string()));
        }
    }
    address.clone()?;
    let Some(identity) = &f.identity else {
        return Ok(Step::Identify);
    };
    identity.clone()?;
    contention::check_same_device(f)?;
    if let Some(error) = &f.ledger_error {
        return Err(Problem::new(
            Reason::AuditUnavailable,
            format!("{error}; no further write is sent without a record"),
        ));
    }
    let is_unrecorded = f.attempt.as_ref().is_some_and(|attempt| !attempt.is_recorded);
    match (&f.switch, f.managed().pending_change) {
        (None, _) => Ok(Step::Observe),
        (Some(Err(problem)), Some(pending)) if is_unrecorded => {
            Ok(change::unverified(f, pending, problem, now))
        }
        (Some(Err(problem)), _) => Err(problem.clone()),
        (Some(Ok(switch)), Some(pending)) => Ok(change::outcome(f, pending, switch, now)),
        (Some(Ok(switch)), None) => compare(f, switch, now),
    }
}

fn compare(f: &MirrorFacts, switch: &Switch, now: Timestamp) -> Result<Step, Problem> {
    let (spec, managed) = (&f.mirror.spec, f.managed());
    let needed = if f.is_deleting() {
        Some(MirrorChange::Revert)
    } else {
        switch.check_ports(spec)?;
        // A mirror that is there already is adopted by a change without writes.
        let is_done = change::is_managed(&managed, spec) && plan::configure(switch, spec).is_empty();
        (!is_done).then_some(MirrorChange::Configure)
    };
    Ok(match (needed, &f.attempt) {
        (Some(needed), None) => change::intent(f, needed, switch, now),
        (Some(_), Some(attempt)) => Step::Report(status::derive(f, managed, attempt.error.clone(), now)),
        (None, _) => Step::Report(status::derive(f, managed, None, now)),
    })
}

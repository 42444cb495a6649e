//! Whether the flows of a policy are being archived, and which have left the archive early.

use std::time::Duration;

use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ConditionStatus, ObservedCondition, find};
use trawl_api::{
    ConditionType, FlowArchiveCause, FlowArchiveLoss, FlowArchiveLossCause, Reason, StoreUse, TargetStatus,
    TriggerType,
};
use trawl_coverage::storage::describe_loss;

use crate::status::PolicyFacts;

/// How long the sensors may take to learn of a policy and to report their archives.
const REPORT_GRACE: Duration = Duration::from_secs(60);

/// The condition `FlowsArchived` of a policy that archives flows.
pub(super) fn condition(f: &PolicyFacts<'_>) -> Option<ObservedCondition> {
    f.policy.spec.archives_flows().then(|| {
        let (status, reason, message) = observe(f);
        ObservedCondition::new(ConditionType::FlowsArchived, status, reason, message)
    })
}

/// Whether the condition makes its policy Degraded.
pub(super) fn degrades(f: &PolicyFacts<'_>, condition: &ObservedCondition) -> bool {
    match condition.reason {
        Reason::ArchiveFailing | Reason::ArchiveKeyMissing => true,
        Reason::FlowsMissed => !f.policy.spec.creates_jobs(),
        Reason::ArchiveUnknown => find(f.policy.conditions(), condition.type_).is_some_and(|stored| {
            stored.status == Unknown.as_str() && stored.last_transition_time.0 <= f.now - REPORT_GRACE
        }),
        _ => false,
    }
}

fn observe(f: &PolicyFacts<'_>) -> (ConditionStatus, Reason, String) {
    if !f.policy.spec.armed {
        return (False, Reason::Disarmed, "the policy is not armed".into());
    }
    let uid = f
        .tap
        .and_then(|tap| tap.metadata.uid.as_deref())
        .unwrap_or_default();
    let targets = f
        .tap
        .and_then(|tap| tap.status.as_ref())
        .map_or(&[][..], |status| &status.targets);
    let archives = || {
        targets
            .iter()
            .filter_map(|target| Some((&target.node_name, target.archive.as_ref()?)))
    };
    let problem = |is_wanted: fn(FlowArchiveCause) -> bool| {
        archives().find_map(|(node, archive)| {
            let problem = archive.problem.as_ref()?;
            is_wanted(archive.cause()?).then(|| format!("the archive on node {node}: {problem}"))
        })
    };
    if let Some(message) = problem(|cause| cause == FlowArchiveCause::KeyMissing) {
        return (False, Reason::ArchiveKeyMissing, message);
    }
    let off = archives()
        .find(|(_, archive)| archive.limit_bytes == Some(0))
        .map(|(node, _)| format!("the archive on node {node}: --archive-size is 0"));
    let is_required = f.policy.spec.archive_use() == StoreUse::Required;
    let failure = problem(|cause| cause != FlowArchiveCause::HistoryMiss);
    if let Some(message) = failure.or(off.clone().filter(|_| is_required)) {
        return (False, Reason::ArchiveFailing, message);
    }
    let is_silent = |target: &&TargetStatus| {
        target
            .archive
            .as_ref()
            .is_none_or(|archive| archive.events.is_none())
            || !f.sources.is_polling(uid, &target.node_name)
    };
    if let Some(TargetStatus { node_name, .. }) = targets.iter().find(is_silent) {
        let message =
            format!("node {node_name} does not report its archive; its sensor may be starting or stopped");
        return (Unknown, Reason::ArchiveUnknown, message);
    }
    if targets.is_empty() {
        return (
            Unknown,
            Reason::ArchiveUnknown,
            "no node of the tap reports its archive".into(),
        );
    }
    let is_on_drops = f.policy.spec.trigger.type_ == TriggerType::HubbleDrop;
    let undelivered = f.sources.unarchived(uid).filter(|_| is_on_drops);
    if let Some(message) = undelivered.or_else(|| problem(|cause| cause == FlowArchiveCause::HistoryMiss)) {
        return (False, Reason::FlowsMissed, message);
    }
    let mut losses = Vec::from_iter(archives().flat_map(|(node, archive)| {
        archive
            .losses
            .iter()
            .filter(|loss| may_concern(f, loss))
            .map(move |loss| (node, loss))
    }));
    losses.sort_by_key(|(_, loss)| loss.until.0);
    let oldest = archives()
        .filter_map(|(_, archive)| archive.oldest_event_time.as_ref())
        .min();
    let mut parts = vec![oldest.map_or_else(
        || "the archive has no flow of the tap".into(),
        |time| format!("the oldest archived event of the tap is from {:.0}", time.0),
    )];
    parts.extend(
        losses
            .iter()
            .rev()
            .take(2)
            .map(|(node, loss)| format!("{} on node {node}", describe_loss(loss))),
    );
    parts.extend((losses.len() > 2).then(|| "the NetworkTap lists further losses".into()));
    parts.extend(
        is_on_drops.then(|| "drops at egress or within a node pass no tap, and are not archived".into()),
    );
    let is_damaged = losses
        .iter()
        .any(|(_, loss)| loss.cause != FlowArchiveLossCause::Evicted);
    match off {
        _ if is_damaged => (True, Reason::FlowsLost, parts.join("; ")),
        Some(message) => (False, Reason::ArchiveOff, message),
        None => (True, Reason::FlowsArchived, parts.join("; ")),
    }
}

/// Whether the policy may have archived these flows, and would still keep them.
fn may_concern(f: &PolicyFacts<'_>, loss: &FlowArchiveLoss) -> bool {
    let is_own = |rule| match &f.policy.spec.trigger.suricata_alert {
        Some(alerts) => rule != 0 && (alerts.rule_ids.is_empty() || alerts.rule_ids.contains(&rule)),
        None => rule == 0,
    };
    let age = Duration::try_from(f.now.duration_since(loss.until.0)).unwrap_or_default();
    loss.rule_id.is_none_or(is_own) && age < f.policy.spec.effective_retention()
}

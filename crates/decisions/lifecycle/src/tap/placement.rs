//! Where a tap is placed: refuses one that is invalid, matches no node, or whose interface another tap holds.

use trawl_api::TapType;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_api::validation::summary;

use super::conditions::{accepted, away_from_store, targets_resolved};
use super::facts::{CompetingTap, TapDecision, TapFacts, WorkloadAction};
use super::status::error;

/// The decision for a tap that gets no workload; `None` when it can be placed.
pub(super) fn refuse(f: &TapFacts<'_>) -> Option<TapDecision> {
    if !f.namespace_ok {
        let message = "this object is outside the installation's namespace; create it there";
        let refused = not_accepted(Reason::WrongNamespace, message);
        return Some(error(f, vec![refused], WorkloadAction::Leave));
    }
    let problems = f.spec.validate();
    if !problems.is_empty() {
        let refused = not_accepted(Reason::InvalidSpec, summary(&problems));
        return Some(error(f, vec![refused], WorkloadAction::Remove));
    }
    let targets = f.targets();
    let observed = if let Some(unresolved) = unresolved(f, &targets) {
        vec![accepted(), unresolved]
    } else {
        vec![interface_conflict(f, &targets)?, targets_resolved(f, &targets)]
    };
    Some(error(f, observed, WorkloadAction::Remove))
}

fn not_accepted(reason: Reason, message: impl Into<String>) -> ObservedCondition {
    ObservedCondition::new(ConditionType::Accepted, ConditionStatus::False, reason, message)
}

fn unresolved(f: &TapFacts<'_>, targets: &[String]) -> Option<ObservedCondition> {
    // A tap on the nodes' own interfaces still runs on the node of the store.
    let is_refused = targets.is_empty() || f.spec.type_ == TapType::MirrorInterface;
    if let Some(refused) = away_from_store(f).filter(|_| is_refused) {
        return Some(refused);
    }
    let (reason, message) = if f.nodes.is_empty() {
        let message = "the node selector matches no node".to_owned();
        (Reason::NoEligibleTargets, message)
    } else if targets.is_empty() {
        let names: Vec<_> = f.nodes.iter().map(|n| n.name.as_str()).collect();
        let names = names.join(", ");
        let message = format!("matched nodes lack the label trawl.cloud/sensor=true: {names}");
        (Reason::NoEligibleTargets, message)
    } else if f.spec.type_ == TapType::MirrorInterface && targets.len() > 1 {
        let (count, names) = (targets.len(), targets.join(", "));
        let message = format!("a mirror tap needs exactly one node, the selector matches {count}: {names}");
        (Reason::AmbiguousTargets, message)
    } else {
        return None;
    };
    let (type_, status) = (ConditionType::TargetsResolved, ConditionStatus::False);
    Some(ObservedCondition::new(type_, status, reason, message))
}

/// Only one tap can read a mirror interface; several can read a node's own interface.
fn interface_conflict(f: &TapFacts<'_>, targets: &[String]) -> Option<ObservedCondition> {
    if f.spec.type_ != TapType::MirrorInterface {
        return None;
    }
    let older = |t: &&CompetingTap| t.nodes == targets && f.claim.yields_to(&t.claim);
    let (holder, interface) = f.spec.source()?.interfaces().find_map(|name| {
        let uses_it = |t: &&CompetingTap| t.interfaces.iter().any(|used| used == name);
        Some((f.competing.iter().filter(older).find(uses_it)?, name))
    })?;
    let (name, node) = (&holder.claim.name, targets.first()?);
    let message = format!("NetworkTap {name} is older and already uses {interface} on {node}");
    Some(not_accepted(Reason::InterfaceConflict, message))
}

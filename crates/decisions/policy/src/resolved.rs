//! A policy as decisions need it: validated, with its template parsed and its tap resolved.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::Template;
use trawl_api::conditions::is_true;
use trawl_api::validation::summary;
use trawl_api::{
    CapturePolicy, CapturePolicySpec, ConditionType, ImmutablePolicyReference, NetworkTap, Reason, TapPhase,
    Threshold,
};
use trawl_events::category::known_category;
use trawl_events::details::Signature;
use trawl_events::drop_reason;
use trawl_events::event::{Event, EventKind};
use trawl_events::observation::Flow;

use super::{Failure, Mismatch, drill, filter};

/// Why a policy cannot start captures, for a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub reason: Reason,
    pub message: String,
}

impl Problem {
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}

/// A tap that can be captured from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedTap {
    pub uid: String,
    /// The nodes whose sensors have reported.
    pub nodes: Arc<[String]>,
    /// Interfaces that are known to carry other traffic. None in a cluster, where Suricata reads only the feed of its tap.
    pub other_interfaces: Arc<BTreeSet<String>>,
}

impl ResolvedTap {
    /// A tap on one node, where no NetworkTap is read.
    pub fn on_node(uid: &str, node: &str) -> Self {
        Self {
            uid: uid.into(),
            nodes: [node.into()].into(),
            other_interfaces: Arc::default(),
        }
    }

    /// Resolves the tap that was `found` under `name`.
    ///
    /// # Errors
    /// There is none, or it does not work.
    pub fn resolve(name: &str, found: Option<&NetworkTap>) -> Result<Self, Problem> {
        let problem = |reason, what| Err(Problem::new(reason, format!("NetworkTap {name} {what}")));
        let Some(tap) = found else {
            return problem(
                Reason::TapNotFound,
                "does not exist; create it, or correct spec.tapRef",
            );
        };
        if tap.metadata.deletion_timestamp.is_some() {
            return problem(Reason::TapNotActive, "is being deleted");
        }
        let working = tap.status.as_ref().filter(|status| {
            matches!(status.phase, Some(TapPhase::Active | TapPhase::Degraded))
                && is_true(
                    &status.conditions,
                    ConditionType::Accepted,
                    tap.metadata.generation.unwrap_or(0),
                )
        });
        let Some(status) = working else {
            return problem(
                Reason::TapNotActive,
                "is neither Active nor Degraded; see its conditions",
            );
        };
        Ok(Self {
            uid: tap.metadata.uid.clone().unwrap_or_default(),
            nodes: status
                .targets
                .iter()
                .map(|target| target.node_name.clone())
                .collect(),
            other_interfaces: Arc::default(),
        })
    }
}

#[derive(Clone, Debug)]
pub struct Policy {
    pub reference: ImmutablePolicyReference,
    /// Categories and drop reasons are spelled as events have them.
    pub spec: CapturePolicySpec,
    pub tap: Result<ResolvedTap, Problem>,
    /// The name of the tap in its alerts. Outside a cluster that is not `tapRef`.
    pub(super) source_tap: String,
    pub(super) template: Template,
    pub(super) is_deleting: bool,
    /// Id of the drill that waits for its event.
    drill: Option<String>,
}

impl Policy {
    /// A policy from a file has its name as UID.
    ///
    /// # Errors
    /// The spec is invalid.
    pub fn new(object: &CapturePolicy, tap: Result<ResolvedTap, Problem>) -> Result<Self, Problem> {
        let (metadata, mut spec) = (&object.metadata, object.spec.clone());
        let problems = spec.validate();
        if !problems.is_empty() {
            return Err(Problem::new(Reason::InvalidSpec, summary(&problems)));
        }
        let template = Template::parse(
            spec.capture.filter_template.as_deref().unwrap_or_default(),
            spec.trigger.type_,
        )
        .map_err(|error| {
            Problem::new(
                Reason::InvalidSpec,
                format!("spec.capture.filterTemplate: {error}"),
            )
        })?;
        for category in spec
            .trigger
            .suricata_alert
            .iter_mut()
            .flat_map(|alerts| &mut alerts.categories)
        {
            if let Some(known) = known_category(category) {
                *category = known.description.into();
            }
        }
        for reason in spec
            .trigger
            .hubble_drop
            .iter_mut()
            .flat_map(|drops| &mut drops.reasons)
        {
            if let Some(number) = drop_reason::number(reason) {
                *reason = drop_reason::name(number).as_str().into();
            }
        }
        let name = metadata.name.clone().unwrap_or_default();
        Ok(Self {
            reference: ImmutablePolicyReference {
                uid: metadata
                    .uid
                    .clone()
                    .unwrap_or_else(|| name.chars().take(trawl_api::limits::MAX_UID).collect()),
                name,
                generation: metadata.generation.unwrap_or(1),
            },
            source_tap: spec.tap_ref.name.clone(),
            spec,
            tap,
            template,
            is_deleting: metadata.deletion_timestamp.is_some(),
            drill: drill::pending(object),
        })
    }

    pub fn threshold(&self) -> Option<&Threshold> {
        self.spec.trigger.hubble_drop.as_ref()?.threshold.as_ref()
    }

    pub(super) fn applies_to(&self, event: &Event) -> bool {
        let trigger = &self.spec.trigger;
        let is_source = match &event.kind {
            EventKind::Alert { tap, .. } => {
                trigger.suricata_alert.is_some() && tap.name.as_str() == self.source_tap
            }
            EventKind::Drop(_) => trigger.hubble_drop.is_some(),
        };
        let is_addressed = event
            .drill
            .as_ref()
            .is_none_or(|id| self.drill.as_deref() == Some(id.as_str()));
        is_source && is_addressed && !self.is_deleting
    }

    /// The first list of the trigger that lacks the value of an event that the policy applies to.
    pub(super) fn mismatch(&self, event: &Event) -> Option<Mismatch> {
        fn lacks<T: PartialEq<V>, V: ?Sized>(name: &'static str, list: &[T], value: &V) -> Option<Mismatch> {
            (!list.is_empty() && list.iter().all(|item| item != value)).then_some(Mismatch::NotListed(name))
        }
        match &event.kind {
            EventKind::Alert { signature, .. } => {
                let wanted = self.spec.trigger.suricata_alert.as_ref()?;
                lacks(
                    "severities",
                    &wanted.severities,
                    &i32::from(signature.severity.level()),
                )
                .or_else(|| lacks("ruleIDs", &wanted.rule_ids, &signature.rule_id))
                .or_else(|| lacks("categories", &wanted.categories, signature.category.as_str()))
            }
            EventKind::Drop(packet) => {
                let wanted = self.spec.trigger.hubble_drop.as_ref()?;
                let namespace = packet.source.namespace.as_ref().map_or("", |name| name.as_str());
                lacks("reasons", &wanted.reasons, packet.reason.as_str())
                    .or_else(|| lacks("sourceNamespaces", &wanted.source_namespaces, namespace))
            }
        }
    }

    /// The filter for a flow and its alert, as text and compiled.
    ///
    /// # Errors
    /// The event lacks a value, or its values contradict the template.
    pub fn render(&self, flow: &Flow, alert: Option<&Signature>) -> Result<filter::RenderedFilter, Failure> {
        filter::render(&self.template, flow, alert)
    }
}

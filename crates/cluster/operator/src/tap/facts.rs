//! The facts that follow from what was read for one NetworkTap.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};
use trawl_api::{InterfaceSource, NetworkTap, TapType, TargetStatus};
use trawl_config::pods::{self, Analyzer, SensorProblemKind};
use trawl_lifecycle::claim::Claim;
use trawl_lifecycle::tap::{CompetingTap, NodeMatch, PodFact, Problem, ProblemKind, SensorNote, TapFacts};

use super::gather::ObservedTap;
use super::pod::{INIT, SENSOR};
use super::revision::Revision;
use crate::context::Context;
use crate::pod::{SENSOR_KEY, waiting_reason_of};

impl ObservedTap {
    /// The facts for a decision at `now`.
    pub fn facts<'a>(&'a self, ctx: &'a Context, now: Timestamp) -> TapFacts<'a> {
        let meta = &self.tap.metadata;
        let nodes = self
            .tap
            .spec
            .source()
            .map(|s| self.matching(s))
            .unwrap_or_default();
        let pods = self.pods(&nodes);
        let clock_skew =
            |report: &TargetStatus| (report.node_name.clone(), ctx.sensor_clock_skew(&self.uid, report));
        TapFacts {
            generation: meta.generation.unwrap_or(0),
            claim: claim(&self.tap, now),
            namespace_ok: meta.namespace.as_deref() == Some(&ctx.config.namespace),
            deleting: meta.deletion_timestamp.is_some(),
            spec: &self.tap.spec,
            status: &self.status,
            nodes,
            store_node: ctx.store_node.as_deref(),
            competing: self.competing(now),
            workload: self.workload.clone(),
            notes: self.notes(&pods),
            pods,
            clock_skews: self.status.targets.iter().map(clock_skew).collect(),
            now,
            timing: ctx.timing,
        }
    }

    /// The nodes that a selector matches. An invalid selector matches none.
    fn matching(&self, source: &InterfaceSource) -> Vec<NodeMatch> {
        let Ok(selector) = Selector::try_from(source.node_selector.clone()) else {
            return Vec::new();
        };
        self.nodes
            .iter()
            .filter(|n| n.metadata.deletion_timestamp.is_none() && selector.matches(n.labels()))
            .map(|n| NodeMatch {
                name: n.name_any(),
                sensor: n.labels().get(SENSOR_KEY).is_some_and(|v| v == "true"),
                ready: self.ready_nodes.contains(&n.name_any()),
            })
            .collect()
    }

    fn competing(&self, now: Timestamp) -> Vec<CompetingTap> {
        self.taps
            .iter()
            .filter(|t| t.uid().as_deref() != Some(&self.uid))
            .filter(|t| t.spec.type_ == TapType::MirrorInterface && t.metadata.deletion_timestamp.is_none())
            .filter_map(|t| {
                let source = t.spec.source()?;
                let mut nodes: Vec<String> = self
                    .matching(source)
                    .into_iter()
                    .filter(|n| n.sensor)
                    .map(|n| n.name)
                    .collect();
                nodes.sort();
                Some(CompetingTap {
                    claim: claim(t, now),
                    interfaces: source.interfaces().map(Into::into).collect(),
                    nodes,
                })
            })
            .collect()
    }

    /// The newest pod of each node. An unscheduled pod counts for the node if there is only one.
    fn pods(&self, nodes: &[NodeMatch]) -> BTreeMap<String, PodFact> {
        let mut pods: Vec<&Pod> = self
            .pods
            .iter()
            .filter(|p| p.metadata.deletion_timestamp.is_none())
            .collect();
        pods.sort_by_key(|p| p.creation_timestamp());
        let sensors: Vec<_> = nodes.iter().filter(|node| node.sensor).collect();
        let only = match sensors[..] {
            [node] => Some(node.name.as_str()),
            _ => None,
        };
        pods.into_iter()
            .filter_map(|pod| {
                let node = pod.spec.as_ref().and_then(|s| s.node_name.as_deref()).or(only)?;
                Some((node.to_owned(), self.pod(pod)))
            })
            .collect()
    }

    /// Readiness is that of the sensor alone: captures must not depend on the container of an analyzer.
    fn pod(&self, pod: &Pod) -> PodFact {
        let mut containers = pod
            .status
            .iter()
            .flat_map(|s| s.container_statuses.iter().flatten());
        let waiting = |name: &str| {
            let reason = waiting_reason_of(pod, |container| container == name)?;
            Some((
                name.to_owned(),
                format!(
                    "check analyzers.{name}.image in trawl.yaml and the memory limit; container {reason}"
                ),
            ))
        };
        PodFact {
            name: pod.name_any(),
            ready: containers.any(|c| c.name == SENSOR && c.ready),
            outdated: Revision::of(pod.annotations()).as_ref() != Some(&self.revision),
            waiting_reason: waiting_reason_of(pod, |name| [INIT, SENSOR].contains(&name)),
            waiting_analyzers: Analyzer::ALL.iter().filter_map(|a| waiting(a.as_str())).collect(),
        }
    }

    /// The notes of these pods. Invalid ones are ignored.
    fn notes(&self, pods: &BTreeMap<String, PodFact>) -> BTreeMap<String, SensorNote> {
        self.notes
            .iter()
            .flat_map(|notes| notes.data.iter().flatten())
            .filter_map(|(node, text)| {
                let pod = pods.get(node)?;
                let note = serde_json::from_str::<pods::SensorNote>(text)
                    .ok()
                    .filter(|note| note.pod == pod.name)?;
                let problem = note.problem.map(|p| Problem {
                    kind: match p.kind {
                        SensorProblemKind::InterfaceMissing => ProblemKind::InterfaceMissing,
                        SensorProblemKind::Unreachable => ProblemKind::Unreachable,
                        SensorProblemKind::Other => ProblemKind::Other,
                    },
                    message: p.message,
                });
                Some((
                    node.clone(),
                    SensorNote {
                        pod: note.pod,
                        mode: note.mode,
                        refusals: note.refusals,
                        nic: note.nic,
                        erspan: note.erspan,
                        problem,
                    },
                ))
            })
            .collect()
    }
}

fn claim(tap: &NetworkTap, now: Timestamp) -> Claim {
    Claim {
        name: tap.name_any(),
        uid: tap.uid().unwrap_or_default(),
        created_at: tap.metadata.creation_timestamp.as_ref().map_or(now, |t| t.0),
    }
}

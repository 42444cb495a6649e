//! The worker's metrics. Gauges about policies exist only at the leader.

use std::sync::Arc;

use jiff::Timestamp;
use trawl_api::{CapturePolicy, CapturePolicyStatus, PolicyPhase, TriggerType};
use trawl_events::event::{Event, EventKind};
use trawl_events::gap::GapCause;
use trawl_policy::sources::{Source, Sources};
use trawl_policy::{Outcome, Policy, drill};
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::collector::Collector;
use trawl_serve::metrics::encoding::{DescriptorEncoder, NoLabelSet};
use trawl_serve::metrics::metrics::MetricType;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;
use trawl_serve::metrics::metrics::histogram::{Histogram, exponential_buckets};
use trawl_serve::metrics::registry::Metric;

use crate::{Refusal, Search};

type Labelled<M, const LABELS: usize = 1> = Family<[(&'static str, &'static str); LABELS], M>;

pub struct WorkerMetrics {
    batches: Labelled<Counter>,
    pub rejected_alerts: Counter,
    pub unarchived_drops: Counter,
    events: Labelled<Counter>,
    decisions: Labelled<Counter, 2>,
    lag: Labelled<Histogram>,
    gaps: Labelled<Counter, 2>,
    drills: Labelled<Counter>,
    leader: Gauge,
    connected: Labelled<Gauge>,
    policies: Labelled<Gauge>,
    unproved: Labelled<Gauge>,
    oldest_proof: Labelled<Gauge>,
}

impl Collector for Search {
    fn encode(&self, mut encoder: DescriptorEncoder) -> std::fmt::Result {
        let state = self.outbox.state();
        for (name, help, value) in [
            (
                "worker_search_stored",
                "Drops and decisions on the disk of the search engine",
                state.stored,
            ),
            (
                "worker_search_lost",
                "Drops and decisions that no search will find",
                state.lost,
            ),
        ] {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            metric.encode_counter::<NoLabelSet, _, f64>(&value, None)?;
        }
        for (name, help, value) in [
            (
                "worker_search_waiting",
                "Drops and decisions that wait for the engine",
                state.waiting,
            ),
            (
                "worker_search_spool_bytes",
                "Disk space of the drops and decisions that wait for the search engine",
                state.spool_bytes,
            ),
            (
                "worker_search_failing",
                "Whether delivery to the search engine fails",
                state.problem.is_some().into(),
            ),
        ] {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            metric.encode_gauge(&(value as f64))?;
        }
        Ok(())
    }
}

fn source(trigger: TriggerType) -> (&'static str, &'static str) {
    ("source", trigger.as_str())
}

impl WorkerMetrics {
    pub fn register(metrics: &Metrics) -> Self {
        fn add<M: Metric + Clone + Default>(metrics: &Metrics, name: &str, help: &str) -> M {
            let metric = M::default();
            metrics.registry().register(name, help, metric.clone());
            metric
        }
        let new = Self {
            batches: add(metrics, "worker_batches", "Requests with alerts"),
            rejected_alerts: add(
                metrics,
                "worker_rejected_alerts",
                "Lines from sensors that are not valid alerts",
            ),
            unarchived_drops: add(
                metrics,
                "worker_unarchived_drops",
                "Orders to archive the flow of a drop that no sensor has taken",
            ),
            events: add(metrics, "trigger_events", "Events that were decided"),
            decisions: add(
                metrics,
                "trigger_decisions",
                "Outcomes, one for each event and policy",
            ),
            lag: Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.0625, 4.0, 8))),
            gaps: add(
                metrics,
                "trigger_gaps",
                "Times in which events may have been missed",
            ),
            drills: add(metrics, "policy_drills", "Drills that have ended"),
            leader: add(metrics, "worker_leader", "Whether this replica leads"),
            connected: add(
                metrics,
                "trigger_connected",
                "Sensors, and nodes of Hubble, whose events arrive",
            ),
            policies: add(metrics, "policies", "CapturePolicies"),
            unproved: add(
                metrics,
                "policies_unproved",
                "Armed policies without a drill of their current spec, or whose last one failed",
            ),
            oldest_proof: add(
                metrics,
                "policy_oldest_proof_timestamp_seconds",
                "Time of the last passed drill of the armed policy that has gone longest without one",
            ),
        };
        metrics.registry().register(
            "trigger_lag_seconds",
            "Time from an event to its decisions and jobs",
            new.lag.clone(),
        );
        for result in ["acknowledged"].into_iter().chain(Refusal::LABELS) {
            new.batches.get_or_create(&[("result", result)]).inc_by(0);
        }
        for result in ["passed", "failed"] {
            new.drills.get_or_create(&[("result", result)]).inc_by(0);
        }
        for source in TriggerType::ALL.iter().copied().map(source) {
            drop((
                new.events.get_or_create(&[source]),
                new.lag.get_or_create(&[source]),
            ));
            Outcome::NAMES
                .iter()
                .for_each(|name| drop(new.decisions.get_or_create(&[source, ("outcome", name)])));
            GapCause::ALL
                .iter()
                .for_each(|cause| drop(new.gaps.get_or_create(&[source, ("cause", cause.as_str())])));
        }
        new
    }

    pub fn count_batch(&self, refusal: Option<&Refusal>) {
        self.batches
            .get_or_create(&[("result", refusal.map_or("acknowledged", Refusal::label))])
            .inc();
    }

    pub fn count_event(
        &self,
        event: &Event,
        outcomes: &[(Arc<Policy>, Outcome)],
        not_matched: usize,
        now: Timestamp,
    ) {
        let source = source(match event.kind {
            EventKind::Alert { .. } => TriggerType::SuricataAlert,
            EventKind::Drop(_) => TriggerType::HubbleDrop,
        });
        self.events.get_or_create(&[source]).inc();
        self.lag
            .get_or_create(&[source])
            .observe(now.duration_since(event.time).as_secs_f64().max(0.0));
        for (name, count) in outcomes
            .iter()
            .map(|(_, outcome)| (outcome.name(), 1))
            .chain([("NotMatched", not_matched as u64)])
        {
            self.decisions
                .get_or_create(&[source, ("outcome", name)])
                .inc_by(count);
        }
    }

    pub fn count_gap(&self, of: &Source, cause: GapCause) {
        let source = source(match of {
            Source::Sensors(_) => TriggerType::SuricataAlert,
            Source::Hubble => TriggerType::HubbleDrop,
        });
        self.gaps
            .get_or_create(&[source, ("cause", cause.as_str())])
            .inc();
    }

    pub fn count_drill(&self, has_passed: bool) {
        self.drills
            .get_or_create(&[("result", if has_passed { "passed" } else { "failed" })])
            .inc();
    }

    pub fn set_leading(&self, leads: bool) {
        self.leader.set(leads.into());
        [
            &self.connected,
            &self.policies,
            &self.unproved,
            &self.oldest_proof,
        ]
        .into_iter()
        .for_each(Family::clear);
    }

    pub fn set_gauges(&self, sources: &Sources, statuses: &[(Arc<CapturePolicy>, CapturePolicyStatus)]) {
        for phase in PolicyPhase::ALL {
            let count = statuses
                .iter()
                .filter(|(_, status)| status.phase == Some(*phase))
                .count();
            self.policies
                .get_or_create(&[("phase", phase.as_str())])
                .set(count as i64);
        }
        let nodes = sources.hubble.iter().flatten().count();
        for (trigger, connected) in [
            (TriggerType::SuricataAlert, sources.sensors()),
            (TriggerType::HubbleDrop, nodes),
        ] {
            let label = [source(trigger)];
            self.connected.get_or_create(&label).set(connected as i64);
            let armed = statuses
                .iter()
                .filter(|(policy, _)| policy.spec.armed && policy.spec.trigger.type_ == trigger);
            let unproved = armed.clone().filter(|(policy, _)| !drill::is_proved(policy));
            self.unproved.get_or_create(&label).set(unproved.count() as i64);
            if let Some(oldest) = armed
                .filter_map(|(policy, _)| Some(drill::last_result(policy)?.last_proof?.at))
                .min()
            {
                self.oldest_proof.get_or_create(&label).set(oldest.as_second());
            } else {
                self.oldest_proof.remove(&label);
            }
        }
    }
}

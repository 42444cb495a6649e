//! Runs a row about a policy: one event meets one fault, and becomes exactly one capture or a reported gap.

pub mod table;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use tokio::time::sleep;
use trawl_api::{DropPoint, PolicyPhase};
use trawl_testbed::command::{KUBECTL, shell};
use trawl_testbed::hubble::TestHubble;
use trawl_testbed::interpose::{Action, Side, Verdict};
use trawl_testbed::node;
use trawl_testbed::objects::wait_until;
use trawl_testbed::policy::{TestPolicy, begins_before, completed_file};
use trawl_testbed::tap::{TRUE_WITHIN, TestTap};
use trawl_testbed::traffic::{Sender, frame};

use crate::installation::Installation;
use crate::points::{ALL_OF_LEDGER, Exchange, POLICY_JOB, POLICY_STATUS, Point};
use crate::report::Outcome;
use crate::table::{Component, MANY};
use table::{PolicyFault, PolicyRow};

/// Source port of the flow, and the numbers of the frames before its event.
const FLOW: u16 = 1;
const BEFORE: std::ops::Range<u64> = 0..20;

pub async fn run(installation: &Installation, index: usize, row: &'static PolicyRow) -> Outcome {
    let (begun, mut outcome) = (Instant::now(), Outcome::new(row.name, "Policy".into()));
    match run_steps(installation, index, row).await {
        Ok(proof) => (outcome.end, outcome.proof) = ("Completed".into(), proof),
        Err(error) => outcome.violations.push(format!("{error:#}")),
    }
    outcome.seconds = begun.elapsed().as_secs_f64();
    outcome
}

async fn run_steps(installation: &Installation, index: usize, row: &PolicyRow) -> Result<String> {
    // A new pod connects through the proxy, shows no earlier gap, and is restarted without backoff.
    let name = format!("p{index}");
    let (tap, _) = tokio::try_join!(TestTap::start(&installation.cluster, &name), restart_worker())?;
    let policy = TestPolicy::short(&tap, row.trigger, "1s").await?;
    let scene = Scene {
        installation,
        policy: &policy,
        hubble: TestHubble::from_env()?,
    };
    let proof = scene.inject(row.fault).await?;

    // Events of one source are decided in order: by the capture of another flow, a second job would exist.
    policy.wait_armed().await?;
    policy.trigger(FLOW, 100).await?;
    // Within the window of the first capture, the other flow would join it.
    sleep(Duration::from_millis(1500)).await;
    policy.trigger(FLOW + 1, 101).await?;
    let jobs = policy.wait_jobs(2).await?;
    let last_flow = jobs[1]
        .spec
        .trigger
        .as_ref()
        .and_then(|trigger| trigger.flow.as_ref()?.source_port);
    ensure!(
        last_flow == Some((FLOW + 1).into()),
        "the flow was captured twice"
    );
    begins_before(
        &completed_file(&jobs[0])?,
        if row.loses_event() { 100..100 } else { BEFORE },
    )
    .await?;
    policy
        .wait("two captures, both ended", |s| {
            (s.phase, s.total_captures, s.active_captures) == (Some(PolicyPhase::Armed), Some(2), Some(0))
        })
        .await?;
    Ok(proof)
}

async fn scale_worker(replicas: u8) -> Result<()> {
    let wait = match replicas {
        0 => "wait --for=delete pod -l app.kubernetes.io/name=trawl-worker",
        _ => "rollout status deployment/trawl-worker",
    };
    shell(&format!(
        "{KUBECTL} scale deployment/trawl-worker --replicas {replicas}; {KUBECTL} {wait} --timeout=60s"
    ))
    .await
    .map(drop)
}

async fn restart_worker() -> Result<()> {
    scale_worker(0).await?;
    scale_worker(1).await
}

struct Scene<'a> {
    installation: &'a Installation,
    policy: &'a TestPolicy<'a>,
    hubble: TestHubble,
}

impl Scene<'_> {
    async fn trigger(&self) -> Result<()> {
        self.policy.trigger_after(FLOW, BEFORE).await
    }

    fn worker(&self) -> Result<u32> {
        Ok(self
            .installation
            .pods("trawl-worker", "")
            .pop()
            .context("no worker")?
            .pid)
    }

    async fn shows(&self, reason: &str, words: &str) -> Result<String> {
        let began = Instant::now();
        let phase = self
            .policy
            .wait_condition(reason, words)
            .await?
            .phase
            .context("no phase")?;
        Ok(format!(
            "{phase}, {reason} after {} s: {words}",
            began.elapsed().as_secs()
        ))
    }

    /// Causes the event, and returns once an exchange has met `action`.
    async fn trigger_into(
        &self,
        exchange: &Exchange,
        action: Action,
        limit: u64,
    ) -> Result<crate::installation::ActiveRule> {
        let active = self.installation.add_rule(exchange, "", "", action, limit)?;
        self.trigger().await?;
        active.rule.reached(TRUE_WITHIN).await?;
        Ok(active)
    }

    /// Causes fault and event, and ends the fault. Returns what shows that it happened.
    async fn inject(&self, fault: PolicyFault) -> Result<String> {
        match fault {
            PolicyFault::WorkerKilled(Point(exchange, side)) => {
                let _stalled = self.trigger_into(&exchange, Action::Stall(side), MANY).await?;
                node::signal(self.worker()?, "KILL")?;
                Ok("killed while its request was stalled".into())
            }
            PolicyFault::AnswerLost => {
                self.trigger_into(&POLICY_JOB, Action::Stall(Side::After), 1)
                    .await?;
                Ok("the connection was closed before the answer".into())
            }
            PolicyFault::CreationFails => {
                let _failing = self
                    .trigger_into(&POLICY_JOB, Action::Refuse(403), u64::MAX)
                    .await?;
                self.shows("DependencyUnavailable", "events are waiting").await
            }
            PolicyFault::CreationDenied => {
                self.trigger_into(&POLICY_JOB, Action::Refuse(422), 1).await?;
                self.shows("Accepted", "was not captured: cannot create the job")
                    .await
            }
            PolicyFault::FlushRefused => {
                let refusing = self
                    .trigger_into(&POLICY_STATUS, Action::Refuse(500), u64::MAX)
                    .await?;
                let hits = async || Ok(refusing.rule.hits());
                wait_until("a refused retry", TRUE_WITHIN, hits, |hits| *hits > 1).await?;
                Ok("status writes were refused".into())
            }
            PolicyFault::LedgerRefuses => {
                let _refusing = self
                    .trigger_into(&ALL_OF_LEDGER, Action::Refuse(403), u64::MAX)
                    .await?;
                let proof = self.shows("AuditUnavailable", "events are waiting").await?;
                ensure!(self.policy.jobs().await?.is_empty(), "a job without a record");
                Ok(proof)
            }
            PolicyFault::ApiServerKilled => {
                node::signal(self.installation.processes(Component::ApiServer, "")?[0], "KILL")?;
                let triggered = self.trigger().await;
                sleep(Duration::from_secs(30)).await;
                self.installation
                    .repair(Component::ApiServer)
                    .await
                    .and(triggered)?;
                Ok("unavailable for longer than the Lease".into())
            }
            PolicyFault::ThreeRestarts => self.three_restarts().await,
            PolicyFault::Race => self.race().await,
            PolicyFault::HistoryRecycled => self.recycle_history().await,
            PolicyFault::WorkerSilent => self.silence().await,
            PolicyFault::SpoolFull => {
                let partial = self
                    .policy
                    .tap
                    .volume(&format!("state/trawl-tap-{}/alerts/partial", self.policy.tap.uid))?;
                // The write that fails removes the link.
                std::os::unix::fs::symlink("/dev/full", partial)?;
                self.trigger().await?;
                self.shows("SourceDisconnected", "did not reach the worker")
                    .await?;
                self.shows("SourceGap", "lost 1 alerts").await
            }
            PolicyFault::RelayKilled | PolicyFault::RingOverwritten | PolicyFault::AgentKilled => {
                self.break_hubble(fault).await
            }
        }
    }

    async fn three_restarts(&self) -> Result<String> {
        self.trigger().await?;
        self.policy.wait_jobs(1).await?;
        for restart in 1..=3 {
            scale_worker(0).await?;
            self.policy.trigger(FLOW, 50).await?;
            scale_worker(1).await?;
            self.policy
                .wait("one more repeat", |s| {
                    s.decisions.is_some_and(|d| d.cooldown == restart)
                })
                .await?;
        }
        Ok("each event was counted once".into())
    }

    /// The request of a frozen leader reaches the API server together with that of its successor.
    async fn race(&self) -> Result<String> {
        let leader = self.worker()?;
        scale_worker(2).await?;
        let stalled = self
            .trigger_into(&POLICY_JOB, Action::Stall(Side::Before), 2)
            .await?;
        node::signal(leader, "STOP")?;
        let both = wait_until(
            "the second request",
            TRUE_WITHIN,
            async || Ok(stalled.rule.hits()),
            |hits| *hits == 2,
        )
        .await;
        stalled.remove(Verdict::Go);
        node::signal(leader, "CONT").and(both)?;
        Ok("two workers requested the job".into())
    }

    /// Only the reservation that the sensor has placed by itself can save the packets.
    async fn recycle_history(&self) -> Result<String> {
        scale_worker(0).await?;
        self.trigger().await?;
        let (tap, triggered) = (self.policy.tap, Instant::now());
        wait_until(
            "a reservation",
            TRUE_WITHIN,
            async || tap.metric("hold_bytes").await,
            |bytes| *bytes > 0.0,
        )
        .await?;
        // Large, so that few fill the history. Not IP, so that they cost the analyzers little.
        let (mut sender, mut other) = (Sender::open(&tap.peer())?, frame(0, 0, 1500));
        other[12] = 0x88;
        let flood = async || {
            (0..5000).for_each(|_| drop(sender.send(&other)));
            tap.metric("history_seconds").await
        };
        wait_until("a recycled history", TRUE_WITHIN, flood, |seconds| {
            *seconds + 1.0 < triggered.elapsed().as_secs_f64()
        })
        .await?;
        scale_worker(1).await?;
        Ok("the history began after the alert".into())
    }

    async fn silence(&self) -> Result<String> {
        let before = self.policy.wait_armed().await?;
        scale_worker(0).await?;
        self.trigger().await?;
        let proof = self.shows("WorkerStale", "has not reported since").await?;
        let mut after = self
            .policy
            .wait("Degraded", |s| s.phase == Some(PolicyPhase::Degraded))
            .await?;
        ensure!(
            after
                .conditions
                .iter()
                .filter(|c| !before.conditions.contains(c))
                .count()
                == 2,
            "{after:?}"
        );
        (after.phase, after.conditions) = (before.phase, before.conditions.clone());
        ensure!(after == before, "the witness changed more: {after:?}");
        scale_worker(1).await?;
        Ok(proof)
    }

    async fn break_hubble(&self, fault: PolicyFault) -> Result<String> {
        wait_for_watermark().await?;
        self.hubble.run("kill relay").await?;
        self.shows("SourceDisconnected", "Hubble Relay").await?;
        self.trigger().await?;
        let words = match fault {
            PolicyFault::AgentKilled => self
                .hubble
                .run("kill peer")
                .await
                .map(|_| "its agent has restarted")?,
            PolicyFault::RingOverwritten => self
                .hubble
                .overwrite_ring()
                .await
                .map(|()| "Hubble has overwritten them")?,
            _ => self
                .hubble
                .deny(FLOW, 1, DropPoint::Ingress)
                .await
                .map(|()| "was interrupted")?,
        };
        self.hubble.run("up").await?;
        self.shows("SourceGap", words).await
    }
}

/// Waits until the worker has stored a Hubble cursor that is later than now.
async fn wait_for_watermark() -> Result<()> {
    let now = Timestamp::now();
    let script = format!(r"{KUBECTL} get configmap trawl-hubble-cursor -o 'jsonpath={{.data.cursor\.json}}'");
    let newest = async || {
        let cursor: serde_json::Value = serde_json::from_str(&shell(&script).await?)?;
        let nodes = cursor["nodes"].as_object().context("no nodes")?.values();
        Ok(nodes
            .filter_map(|node| node["watermark"].as_str()?.parse::<Timestamp>().ok())
            .max())
    };
    wait_until("a watermark", TRUE_WITHIN, newest, |newest| *newest > Some(now))
        .await
        .map(drop)
}

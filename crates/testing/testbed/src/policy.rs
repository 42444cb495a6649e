//! The sample policies on a test tap, their events, and the proof of what their captures hold.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::Value;
use trawl_api::names::POLICY_UID_LABEL;
use trawl_api::{
    CaptureJob, CapturePolicy, CapturePolicyStatus, DropPoint, JobPhase, PolicyPhase, TriggerType,
};

use crate::capture_files;
use crate::cluster::var;
use crate::command::shell;
use crate::hubble::{DENIED_PORT, TestHubble};
use crate::objects::{self, NAMESPACE, wait_until};
use crate::tap::{ALERT_PORT, TRUE_WITHIN, TestTap};
use crate::traffic::{Sender, frame};

/// A port that neither rule nor network policy minds.
pub const QUIET_PORT: u16 = 7001;

/// A numbered frame of the flow with this source port.
pub fn frame_from(source_port: u16, number: u64, port: u16) -> Vec<u8> {
    let mut frame = frame(number, port, 100);
    frame[34..36].copy_from_slice(&source_port.to_be_bytes());
    frame
}

pub struct TestPolicy<'a> {
    pub tap: &'a TestTap<'a>,
    pub name: String,
    uid: String,
    trigger: TriggerType,
}

impl<'a> TestPolicy<'a> {
    /// Creates the sample of a trigger and waits until it is Armed. `change` gets the spec.
    pub async fn sample(
        tap: &'a TestTap<'a>,
        trigger: TriggerType,
        change: impl FnOnce(&mut Value),
    ) -> Result<Self> {
        let mut policy: Value = serde_saphyr::from_str(match trigger {
            TriggerType::SuricataAlert => {
                include_str!("../../../../deploy/samples/capturepolicy-suricata.yaml")
            }
            TriggerType::HubbleDrop => include_str!("../../../../deploy/samples/capturepolicy-hubble.yaml"),
        })?;
        if let Some(severities) = policy.pointer_mut("/spec/trigger/suricataAlert/severities") {
            // The rules of the tests have both.
            *severities = serde_json::json!([1, 2]);
        }
        change(&mut policy["spec"]);
        // Tests on different taps run side by side.
        policy["metadata"]["name"] = format!("{}-{trigger:?}", tap.name).to_lowercase().into();
        let api = Api::<CapturePolicy>::namespaced(tap.cluster.client.clone(), NAMESPACE);
        let policy = api
            .create(&Default::default(), &serde_json::from_value(policy)?)
            .await?;
        let new = Self {
            tap,
            name: policy.name_any(),
            uid: policy.uid().context("no UID")?,
            trigger,
        };
        new.wait_armed().await?;
        Ok(new)
    }

    /// The sample on `tap`, without threshold, with many and short captures.
    pub async fn short(tap: &'a TestTap<'a>, trigger: TriggerType, duration: &str) -> Result<Self> {
        let change = |spec: &mut Value| {
            spec["tapRef"]["name"] = tap.name.as_str().into();
            spec["capture"]["duration"] = duration.into();
            spec["rateLimit"] = serde_json::json!({"maxCapturesPerHour": 100, "cooldown": "10m"});
            spec.pointer_mut("/trigger/hubbleDrop/threshold").map(Value::take);
        };
        Self::sample(tap, trigger, change).await
    }

    pub fn api(&self) -> Api<CapturePolicy> {
        Api::namespaced(self.tap.cluster.client.clone(), NAMESPACE)
    }

    /// Waits for a status of the current generation.
    pub async fn wait(
        &self,
        what: &str,
        done: impl Fn(&CapturePolicyStatus) -> bool,
    ) -> Result<CapturePolicyStatus> {
        let read = async || {
            let policy = self.api().get(&self.name).await?;
            policy
                .status
                .filter(|status| status.observed_generation == policy.metadata.generation)
                .context("no status")
        };
        wait_until(what, TRUE_WITHIN, read, done).await
    }

    pub async fn wait_armed(&self) -> Result<CapturePolicyStatus> {
        self.wait("Armed", |status| status.phase == Some(PolicyPhase::Armed))
            .await
    }

    /// Waits for a condition with this reason and these words.
    pub async fn wait_condition(&self, reason: &str, words: &str) -> Result<CapturePolicyStatus> {
        self.wait(&format!("{reason}: {words}"), |status| {
            status
                .conditions
                .iter()
                .any(|c| c.reason == reason && c.message.contains(words))
        })
        .await
    }

    /// Sends one frame that Suricata alerts on, or that Hubble reports as denied.
    pub async fn trigger(&self, source_port: u16, number: u64) -> Result<()> {
        let send = |port| Sender::open(&self.tap.peer())?.send(&frame_from(source_port, number, port));
        if self.trigger == TriggerType::SuricataAlert {
            return send(ALERT_PORT);
        }
        send(DENIED_PORT)?;
        TestHubble::from_env()?
            .deny(source_port, 1, DropPoint::Ingress)
            .await
    }

    /// Sends frames that cause no event, and then one with the next number that does.
    pub async fn trigger_after(&self, source_port: u16, before: Range<u64>) -> Result<()> {
        self.tap.send(before.clone(), QUIET_PORT).await?;
        self.trigger(source_port, before.end).await
    }

    /// Selects the policy's jobs.
    pub fn selector(&self) -> String {
        format!("{POLICY_UID_LABEL}={}", self.uid)
    }

    /// In the order of their events.
    pub async fn jobs(&self) -> Result<Vec<CaptureJob>> {
        let mut jobs = objects::jobs(&self.tap.cluster.client)
            .list(&ListParams::default().labels(&self.selector()))
            .await?
            .items;
        jobs.sort_by_key(|job| job.spec.trigger.as_ref().map(|trigger| trigger.event_time.0));
        Ok(jobs)
    }

    /// Waits until there are exactly `count` jobs, and all of them have ended.
    pub async fn wait_jobs(&self, count: usize) -> Result<Vec<CaptureJob>> {
        let have_ended =
            |jobs: &Vec<CaptureJob>| jobs.len() == count && jobs.iter().all(objects::is_terminal);
        wait_until(
            &format!("{count} jobs"),
            TRUE_WITHIN + Duration::from_secs(30),
            async || self.jobs().await,
            have_ended,
        )
        .await
    }
}

impl Drop for TestPolicy<'_> {
    fn drop(&mut self) {
        let delete = format!("\"$TRAWL_KUBECTL\" -n {NAMESPACE} delete");
        let script = format!(
            "{delete} capturepolicy {}; {delete} capturejobs --wait=false -l {}",
            self.name,
            self.selector()
        );
        let _ = std::process::Command::new("sh").args(["-c", &script]).output();
    }
}

/// The file of a job that must be Completed, on this machine's disk.
pub fn completed_file(job: &CaptureJob) -> Result<PathBuf> {
    ensure!(
        objects::phase(job) == Some(JobPhase::Completed),
        "{:?}",
        job.status
    );
    let key = trawl_artifact::keys::capture_key(NAMESPACE, &job.uid().context("no UID")?);
    Ok(Path::new(&var("TRAWL_STORE_ROOT")?).join(key))
}

/// The packet that Wireshark shows with a comment.
pub struct TriggerPacket {
    /// From 0.
    pub position: usize,
    pub comment: String,
}

/// Finds the packet with a comment.
pub async fn trigger_packet(file: &Path) -> Result<TriggerPacket> {
    let shown = shell(&format!(
        "tshark -n -c 5000 -r {} -Y frame.comment -T fields -e frame.number -e frame.comment",
        file.display()
    ))
    .await?;
    let (number, comment) = shown.trim().split_once('\t').context("no packet has a comment")?;
    Ok(TriggerPacket {
        position: number.parse::<usize>()? - 1,
        comment: comment.into(),
    })
}

/// Fails unless the commented packet has the number `before.end`, and follows those of `before`. Returns all numbers.
pub async fn begins_before(file: &Path, before: Range<u64>) -> Result<Vec<u64>> {
    let numbers = capture_files::numbers(file)?.numbers;
    let position = trigger_packet(file).await?.position;
    let expected: Vec<_> = (before.start..=before.end).collect();
    ensure!(
        numbers[..=position].ends_with(&expected),
        "{:?}",
        &numbers[..=position]
    );
    Ok(numbers)
}

//! Reads the frame counters of a device while a tap names its PortMirror.
//!
//! A capture can begin in the past, so samples are taken all the time. They are published only when a capture begins or
//! ends, which spares etcd a write every few seconds.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use trawl_api::names::{MIRROR_COUNTERS, MIRROR_FIELD_MANAGER, PORT_MIRROR_ANNOTATION};
use trawl_api::{PortMirrorSpec, Reason};
use trawl_kube::apply::apply;
use trawl_lifecycle::mirror::counters::Series;
use trawl_lifecycle::mirror::{Identity, Problem, plan};
use trawl_routeros::Driver;

use crate::Term;
use crate::reconcile::Reconciliation;

/// After a capture has begun or ended, this many samples are taken at a short interval, and published.
const BURST_SAMPLES: u8 = 3;
/// Samples of one PortMirror, and of all together: a ConfigMap holds 1 MiB, and a sample takes up to 130 bytes.
const MAX_SAMPLES: usize = 600;
const MAX_TOTAL_SAMPLES: usize = 6000;

pub struct Sampler<'a> {
    term: &'a Term,
    name: &'a str,
    /// While the PortMirror is Active.
    device: Option<Device>,
    series: Series,
    /// Number of the last change of the device.
    changes: Option<i64>,
    last_sample: Instant,
    burst_left: u8,
}

struct Device {
    driver: Box<dyn Driver>,
    identity: Identity,
    spec: PortMirrorSpec,
}

impl<'a> Sampler<'a> {
    pub fn new(term: &'a Term, name: &'a str) -> Self {
        let mut series = Series::default();
        series.interrupt("trawl-mirror was started after it began");
        Self {
            term,
            name,
            device: None,
            series,
            changes: None,
            last_sample: Instant::now(),
            burst_left: 0,
        }
    }

    /// Continues with the connection of a reconciliation.
    pub fn reconciled(&mut self, done: Reconciliation<'_>) {
        let (reason, facts) = (done.reason(), done.facts);
        let changes = facts.managed().changes;
        let is_changed = self
            .changes
            .replace(changes)
            .is_some_and(|before| before != changes)
            || facts.attempt.is_some();
        let is_active = reason == Reason::MirrorConfigured;
        if !is_active {
            self.series
                .interrupt(format!("the PortMirror was not Active ({reason})"));
        } else if is_changed {
            self.series.interrupt("the device was configured after it began");
        }
        let connected = done.driver.zip(facts.identified().cloned()).filter(|_| is_active);
        self.device = connected.map(|(driver, identity)| Device {
            driver,
            identity,
            spec: facts.mirror.spec,
        });
    }

    /// Returns when the device fails or has drifted. Can be cancelled at any time.
    pub async fn run_until_drift(&mut self, capture: &Notify) {
        let timing = self.term.settings.timing;
        loop {
            let interval = if self.burst_left > 0 {
                timing.burst_interval
            } else {
                timing.sample_interval
            };
            tokio::select! {
                biased;
                () = capture.notified() => self.burst_left = BURST_SAMPLES,
                () = sleep_until(self.last_sample + interval) => {
                    self.last_sample = Instant::now();
                    if let Err(problem) = self.sample().await {
                        tracing::info!(portmirror = self.name, %problem, "no sample of the counters; reconciling");
                        self.burst_left = self.burst_left.saturating_sub(1);
                        return;
                    }
                    if self.burst_left > 0 {
                        self.publish().await;
                        self.burst_left -= 1;
                    }
                }
            }
        }
    }

    async fn sample(&mut self) -> Result<(), Problem> {
        let measured = self.measured_mirrors();
        let Some(Device {
            driver,
            identity,
            spec,
        }) = &mut self.device
        else {
            return Ok(());
        };
        if !measured.contains(self.name) {
            self.series.interrupt("no tap named the PortMirror");
            return Ok(());
        }
        // Frames that are missing for another reason must not pass for oversubscription.
        if self.burst_left > 0 {
            let switch = driver.observe(identity).await?;
            let Some(target) = switch
                .port(&spec.target)
                .filter(|_| plan::is_configured(&switch, spec))
            else {
                self.series.interrupt("the device had drifted");
                return Err(Problem::new(
                    Reason::MirrorDrifted,
                    format!("the device mirrors {switch}"),
                ));
            };
            self.series.is_target_bridged = target.bridge.is_some();
            if target.is_link_down {
                self.series.interrupt("the target port had no link");
                return Ok(());
            }
        }
        let start = Timestamp::now();
        let ports = match driver.counters().await {
            // A reconciliation would not help.
            Err(problem) if problem.reason == Reason::DeviceRefused => Default::default(),
            ports => ports?,
        };
        self.series.push(
            spec,
            &ports,
            start..Timestamp::now(),
            MAX_SAMPLES.min(MAX_TOTAL_SAMPLES / measured.len()),
        );
        Ok(())
    }

    fn measured_mirrors(&self) -> BTreeSet<String> {
        self.term
            .taps
            .state()
            .iter()
            .filter_map(|tap| tap.annotations().get(PORT_MIRROR_ANNOTATION).cloned())
            .collect()
    }

    async fn publish(&self) {
        let (mut data, measured) = (self.term.published.lock().await, self.measured_mirrors());
        data.insert(self.name.into(), json!(self.series).to_string());
        data.retain(|name, _| measured.contains(name));
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": MIRROR_COUNTERS}, "data": *data});
        if let Err(error) =
            apply::<ConfigMap>(&self.term.api(), MIRROR_FIELD_MANAGER, MIRROR_COUNTERS, &map).await
        {
            tracing::warn!(portmirror = self.name, %error, "cannot publish the counters");
        }
    }

    /// Leaves these counters out of the next publication.
    pub async fn unpublish(self) {
        self.term.published.lock().await.remove(self.name);
    }
}

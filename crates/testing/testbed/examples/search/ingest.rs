//! Fills an engine, and measures what that costs.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_search::row;
use trawl_search_engine::Sender;
use trawl_search_engine::outbox::{Outbox, Timing};
use trawl_testbed::gateway::TestEngine;
use trawl_testbed::gateway::search::client_of;

use crate::office::{Office, SENSORS};

const CHUNK: usize = 1000;
const PAUSE: Duration = Duration::from_millis(20);

/// An engine with the outboxes of some sensors, which have their default timers.
pub struct Senders {
    pub engine: TestEngine,
    pub outboxes: Vec<Arc<Outbox>>,
    _running: DropGuard,
    _directory: tempfile::TempDir,
}

/// What some observations took.
pub struct Cost {
    pub observations: u64,
    pub engine_cpu: Duration,
    /// Making rows, spooling, compressing, sending and checking them.
    pub sender_cpu: Duration,
    pub disk_bytes: u64,
    pub engine_peak_mib: u64,
    pub alert_count: u64,
    /// The first alert of each chunk that has one.
    pub sample_alerts: Vec<Observation>,
}

fn cpu(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}

impl Senders {
    pub fn start() -> Result<Self> {
        let (directory, stop) = (tempfile::tempdir()?, CancellationToken::new());
        // As in a pod with this memory limit. The engine would otherwise size its caches by the machine.
        let engine = TestEngine::with_flags(&["-memory.allowedBytes=600MiB"]);
        let client = Arc::new(client_of(&engine.process.url()));
        let outbox = |number| {
            let tap = serde_json::json!({"namespace": "trawl-system", "name": format!("tap-{number}"), "uid": format!("uid-{number}")});
            let sender = Sender::Sensor {
                tap: serde_json::from_value(tap)?,
                node: format!("sensor-{number}"),
            };
            let outbox = Outbox::open(&directory.path().join(format!("spool-{number}")), 256 << 20);
            tokio::spawn(outbox.clone().run(
                client.clone().destination(sender),
                Timing::default(),
                stop.clone(),
            ));
            Ok(outbox)
        };
        Ok(Self {
            outboxes: (0..SENSORS).map(outbox).collect::<Result<_>>()?,
            engine,
            _running: stop.drop_guard(),
            _directory: directory,
        })
    }

    /// Through the outboxes, as fast as the engine takes them.
    pub async fn deliver(&self, total: usize) -> Result<Cost> {
        let (mut turn, mut rows) = (self.outboxes.iter().cycle(), Vec::new());
        let send = async |chunk: &[Observation]| {
            let outbox = turn.next().context("no outbox")?;
            rows.clear();
            chunk
                .iter()
                .for_each(|observation| row::write_sensor_observation(observation, &mut rows));
            outbox.add(&rows);
            while outbox.state().waiting > 20 * CHUNK as u64 {
                sleep(PAUSE).await;
            }
            Ok(())
        };
        let confirm = async |count| loop {
            let states = Vec::from_iter(self.outboxes.iter().map(|outbox| outbox.state()));
            ensure!(
                states.iter().all(|state| state.lost == 0),
                "observations were lost: {states:?}"
            );
            if states.iter().map(|state| state.stored).sum::<u64>() == count {
                return Ok(());
            }
            sleep(10 * PAUSE).await;
        };
        self.measure(total, send, confirm).await
    }

    /// As a log shipper sends the standard output of a sensor: the same JSON in gzip, without a spool or a check.
    pub async fn ship(&self, total: usize) -> Result<Cost> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).build()?;
        let url = format!(
            "{}/insert/jsonline?_time_field=event_time&_msg_field=observation_type&_stream_fields=tap.name",
            self.engine.process.url()
        );
        let send = async |chunk: &[Observation]| {
            let (mut lines, mut gzip) = (
                Vec::new(),
                flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()),
            );
            chunk
                .iter()
                .for_each(|observation| observation.write_line(&mut lines));
            gzip.write_all(&lines)?;
            let request = http
                .post(&url)
                .header("content-encoding", "gzip")
                .header("content-type", "application/stream+json");
            request.body(gzip.finish()?).send().await?.error_for_status()?;
            Ok(())
        };
        self.measure(total, send, async |_| Ok(())).await
    }

    /// Includes the merges that the engine does afterwards, and not the making up of observations.
    async fn measure(
        &self,
        total: usize,
        mut send: impl AsyncFnMut(&[Observation]) -> Result<()>,
        confirm: impl AsyncFnOnce(u64) -> Result<()>,
    ) -> Result<Cost> {
        let (mut office, mut sample_alerts) = (Office::new(total, Timestamp::now()), Vec::new());
        let (mut observations, mut alert_count) = (0, 0);
        let (began, mut making_up) = (cpu(ClockId::ProcessCPUTime), Duration::ZERO);
        let mut chunk = Vec::new();
        while observations < total {
            let before = cpu(ClockId::ThreadCPUTime);
            chunk.clear();
            while chunk.len() < CHUNK {
                office.connection(&mut chunk);
            }
            let new_alerts = chunk
                .iter()
                .filter(|one| one.observation_type == ObservationType::Signature);
            sample_alerts.extend(new_alerts.clone().next().cloned());
            alert_count += new_alerts.count() as u64;
            making_up += cpu(ClockId::ThreadCPUTime) - before;
            send(&chunk).await?;
            observations += chunk.len();
        }
        confirm(observations as u64).await?;
        let sender_cpu = cpu(ClockId::ProcessCPUTime) - began - making_up;
        while self.metric(r#"vl_storage_rows{type="storage/inmemory"}"#)? + self.metric("vl_active_merges")?
            > 0.0
            || self.metric("vl_storage_rows")? < observations as f64
        {
            sleep(Duration::from_secs(1)).await;
        }
        Ok(Cost {
            observations: observations as u64,
            engine_cpu: Duration::from_secs_f64(self.metric("process_cpu_seconds_total")?),
            sender_cpu,
            disk_bytes: self.metric("vl_data_size_bytes")? as u64,
            engine_peak_mib: self.metric("process_resident_memory_peak_bytes")? as u64 >> 20,
            alert_count,
            sample_alerts,
        })
    }

    /// The sum of the engine's series that begin with `name`.
    fn metric(&self, name: &str) -> Result<f64> {
        let text = self
            .engine
            .process
            .request("GET", "/metrics")
            .context("no metrics")?;
        let values = text.lines().filter(|line| line.starts_with(name));
        let values = values.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        values
            .reduce(|a, b| a + b)
            .with_context(|| format!("the engine has no metric {name}"))
    }
}

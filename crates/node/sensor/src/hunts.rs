//! Connects the hunter to the worker's orders, and to the destinations of alerts.

use std::sync::Arc;

use futures::stream::{FuturesUnordered, StreamExt};
use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use trawl_analyzer::logs::Output;
use trawl_analyzer::managed::hunt::SecondSuricata;
use trawl_analyzer::managed::state::state_directory;
use trawl_analyzer::managed::{self, AnalyzerReport};
use trawl_analyzer::mutes::is_muted;
use trawl_api::{Mute, Suppressions};
use trawl_config::pods::AnalyzerSpec;
use trawl_events::{AlertPayload, Observation};
use trawl_search::hunt::{FETCH_PATH, HuntReport, REPORT_INTERVAL, REPORT_PATH, RuleHunt, SILENCE_LIMIT};
use trawl_tap::Archiver;
use trawl_tap::hunt::{Delivered, Hunter, Hunts};
use trawl_worker_client::WorkerClient;

use crate::context::Sensor;
use crate::destinations::Destinations;
use crate::health::identity;

pub fn hunter(
    sensor: &Sensor,
    suricata: &AnalyzerSpec,
    (archiver, destinations): (Archiver, Destinations),
    analyzer: watch::Sender<AnalyzerReport>,
    mutes: watch::Receiver<Option<Vec<Mute>>>,
) -> Hunter {
    let output = Mutex::new(Output::new(std::io::stdout(), Box::new(destinations)));
    let deliver = move |hits: &[Observation]| {
        let mut output = output.lock();
        for mut hit in hits.iter().cloned() {
            output.sink.enrich(&mut hit);
            output.write(&hit, AlertPayload::default());
        }
        if let Err(error) = output.flush() {
            tracing::warn!(%error, "cannot write the hits of a hunt to standard output");
        }
    };
    Hunter {
        daemon: sensor.captured.clone(),
        tap: identity(&sensor.spec),
        origin: managed::origin(&sensor.spec, &sensor.node, suricata.name),
        suricata: SecondSuricata::new(suricata, &sensor.volumes),
        archiver,
        analyzer,
        state_directory: state_directory(&sensor.spec, &sensor.volumes),
        test_rules: None,
        is_muted: Arc::new(move |hit| {
            let in_force = Suppressions::of(mutes.borrow().as_deref().unwrap_or_default(), Timestamp::now());
            is_muted(&in_force, hit)
        }),
        deliver: Box::new(deliver),
        delivered: Delivered::default(),
    }
}

/// Takes the IDs of the worker's orders.
pub async fn serve(sensor: &Sensor, hunts: &Hunts, mut ordered: mpsc::Receiver<String>) {
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(id) = ordered.recv() => running.push(serve_one(sensor, hunts, id)),
            Some(()) = running.next() => {}
            else => return,
        }
    }
}

/// Runs a hunt for as long as the worker wants it.
async fn serve_one(sensor: &Sensor, hunts: &Hunts, id: String) {
    let mut worker = WorkerClient::new(&sensor.volumes.worker());
    let mut running = match worker
        .post::<RuleHunt>(FETCH_PATH, json!(id).to_string().as_bytes())
        .await
    {
        Ok(hunt) => hunts.start(hunt),
        Err(error) => return tracing::warn!(error = %error.root_cause(), "cannot fetch the rules of a hunt"),
    };
    let mut answered_at = Instant::now();
    while answered_at.elapsed() < SILENCE_LIMIT {
        let (id, report) = (id.clone(), running.report(REPORT_INTERVAL).await);
        let (has_ended, body) = (report.has_ended, json!(HuntReport { id, report }).to_string());
        match worker.post::<bool>(REPORT_PATH, body.as_bytes()).await {
            Ok(is_wanted) if has_ended || !is_wanted => return,
            Ok(_) => answered_at = Instant::now(),
            Err(_) => sleep(REPORT_INTERVAL).await,
        }
    }
    tracing::warn!("a hunt is cancelled, because the worker does not take its reports");
}

//! Writes the reports of the sensors of large taps, with one request for all that wait for the same tap.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use kube::ResourceExt;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use trawl_api::names::WORKER_FIELD_MANAGER;
use trawl_api::{NetworkTap, TargetStatus};
use trawl_events::observation::Tap;
use trawl_kube::apply::is_invalid;
use trawl_kube::targets;
use trawl_lifecycle::tap::relay::{Report, Stored};

use crate::leader::Term;

const CONCURRENT_TAPS: usize = 2;
/// Time for the reports of one tap, so that it cannot delay the others.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The reports that wait to be written, by the UID of their tap.
#[derive(Default)]
pub struct Reports(Mutex<HashMap<String, Batch>>);

struct Batch {
    tap_name: String,
    since: Instant,
    is_urgent: bool,
    /// The newest report of each node.
    reports: BTreeMap<String, Waiting>,
}

struct Waiting {
    target: TargetStatus,
    stored: oneshot::Sender<Stored>,
}

impl Reports {
    /// Queues a report. The receiver fails if it is not written.
    pub fn add(&self, tap: &Tap, Report { target, urgent }: Report) -> oneshot::Receiver<Stored> {
        let (stored, receiver) = oneshot::channel();
        let mut batches = self.0.lock();
        let batch = batches.entry(tap.uid.as_str().into()).or_insert_with(|| Batch {
            tap_name: tap.name.as_str().into(),
            since: Instant::now(),
            is_urgent: false,
            reports: BTreeMap::new(),
        });
        batch.is_urgent |= urgent;
        batch
            .reports
            .insert(target.node_name.clone(), Waiting { target, stored });
        receiver
    }

    /// The UIDs of the taps whose reports are due, those that have waited longest first.
    fn due(&self, delay: Duration) -> Vec<String> {
        let batches = self.0.lock();
        let mut due = Vec::from_iter(
            batches
                .iter()
                .filter(|(_, b)| b.is_urgent || b.since.elapsed() >= delay),
        );
        due.sort_by_key(|(_, batch)| batch.since);
        due.into_iter().map(|(uid, _)| uid.clone()).collect()
    }
}

/// Never returns.
pub async fn run(term: &Term) {
    let (reports, timing) = (&term.worker.reports, &term.worker.timing);
    loop {
        stream::iter(reports.due(timing.report_delay))
            .for_each_concurrent(CONCURRENT_TAPS, |uid| flush(term, uid))
            .await;
        sleep(timing.status_check).await;
    }
}

async fn flush(term: &Term, uid: String) {
    let Some(batch) = term.worker.reports.0.lock().remove(&uid) else {
        return;
    };
    let tap = batch.tap_name;
    let reports = batch.reports.into_values();
    match timeout(WRITE_TIMEOUT, write(term, &tap, &uid, reports.collect())).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(tap, %error, "cannot write the reports of the sensors"),
        Err(_) => tracing::warn!(tap, "cannot write the reports of the sensors: timed out"),
    }
}

/// Halves a batch that the API server refuses, so that an invalid report does not keep out those of other nodes.
async fn write(term: &Term, name: &str, uid: &str, reports: Vec<Waiting>) -> kube::Result<()> {
    let (api, mut parts) = (term.api::<NetworkTap>(), vec![reports]);
    while let Some(mut part) = parts.pop().filter(|part| !part.is_empty()) {
        let tap = api.get_status(name).await?;
        if tap.uid().as_deref() != Some(uid) {
            break;
        }
        // A sensor that no longer waits may have written a newer report itself.
        part.retain(|report| !report.stored.is_closed());
        if part.is_empty() {
            continue;
        }
        let reports = Vec::from_iter(part.iter().map(|report| &report.target));
        match targets::replace(&api, WORKER_FIELD_MANAGER, &tap, &reports).await {
            Ok(tap) => {
                let at = targets::written_at(&tap, WORKER_FIELD_MANAGER);
                for report in part {
                    let _ = report.stored.send(Stored { at });
                }
            }
            Err(error) if is_invalid(&error) && part.len() > 1 => {
                let half = part.split_off(part.len() / 2);
                parts.extend([part, half]);
            }
            Err(error) if is_invalid(&error) => {
                let (node, error) = (&part[0].target.node_name, trawl_api::sanitize(&error.to_string()));
                tracing::warn!(
                    tap = name,
                    node,
                    error,
                    "the API server refused the report of a sensor"
                );
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

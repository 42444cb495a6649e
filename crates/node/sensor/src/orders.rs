//! Asks the worker for orders, and carries them out.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use trawl_policy::orders::{DrillReport, NumberedOrder, Order, PATH, Poll};
use trawl_policy::sources::SHOWN_FOR;
use trawl_worker_client::WorkerClient;

use crate::alerts::AlertState;
use crate::context::Sensor;
use crate::drill;
use crate::reservations::Reservations;
use crate::states::States;

/// Runs until it is dropped.
pub async fn run(sensor: &Sensor, reservations: &Reservations, states: &States) {
    let mut worker = WorkerClient::new(&sensor.volumes.worker());
    let (mut poll, mut drills, mut last_error) = (Poll::default(), FuturesUnordered::new(), None);
    poll.joins = Some(Vec::new());
    poll.archive_after = Some(0);
    let retry = sensor.timing.worker_retry;
    loop {
        poll.lost_alerts = recent_losses(&states.alerts.borrow());
        let body = serde_json::json!(poll).to_string();
        let answer = tokio::select! {
            answer = worker.post::<Vec<NumberedOrder>>(PATH, body.as_bytes()) => answer,
            // The next request carries it at once.
            Some(report) = drills.next() => {
                poll.drills.push(report);
                continue;
            }
        };
        let error = answer.as_ref().err().map(|error| error.root_cause().to_string());
        if error.is_some() && error != last_error {
            tracing::warn!(
                error,
                "cannot ask the worker for orders; retrying every {} s",
                retry.as_secs_f64()
            );
        }
        last_error = error;
        let Ok(orders) = answer else {
            tokio::time::sleep(retry).await;
            continue;
        };
        poll.drills.clear();
        let joins = poll.joins.insert(Vec::new());
        for (number, order) in orders {
            match order {
                Order::Archive(_) => poll.archive_after = Some(number),
                _ => poll.after = number,
            }
            match order {
                Order::Archive(request) => states.archiver.add_request(*request),
                Order::Reserve(job) => reservations.add_job(job),
                Order::Join(request) => joins.push((number, reservations.join(request).await)),
                Order::Drill { id, policy } => drills.push(async move {
                    let sample = drill::run(sensor, &id, &policy)
                        .await
                        .map_err(|error| format!("{error:#}"));
                    DrillReport { id, sample }
                }),
            }
        }
    }
}

fn recent_losses(alerts: &AlertState) -> u64 {
    let is_recent = alerts
        .last_loss
        .as_ref()
        .is_some_and(|loss| loss.at.elapsed() < SHOWN_FOR);
    if is_recent { alerts.lost } else { 0 }
}

//! Asks the worker for orders, and carries them out.

use futures::StreamExt;
use futures::future::join3;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use trawl_events::observation::{Tap, Target};
use trawl_policy::orders::{DrillReport, NumberedOrder, Order, PATH, Poll};
use trawl_policy::sources::SHOWN_FOR;
use trawl_search::archives::{ANSWER_PATH, ArchiveAnswer, ArchiveQuery};
use trawl_tap::ArchiveSearch;
use trawl_tap::hunt::Hunts;
use trawl_worker_client::WorkerClient;

use crate::alerts::AlertState;
use crate::context::Sensor;
use crate::drill;
use crate::reservations::Reservations;
use crate::states::States;

/// Searches that run at a time, and that wait. The worker reports further ones as unanswered.
const MAX_SEARCHES: usize = 4;

/// With the number of its order.
type Search = (u64, Box<ArchiveQuery>);

/// Runs until it is dropped.
pub async fn run(sensor: &Sensor, reservations: &Reservations, states: &States, hunts: &Hunts) {
    let (ordered, hunt_ids) = mpsc::channel(MAX_SEARCHES);
    let (searches, waiting) = mpsc::channel(MAX_SEARCHES);
    join3(
        crate::hunts::serve(sensor, hunts, hunt_ids),
        take_orders(sensor, reservations, states, searches, ordered),
        answer_searches(sensor, waiting),
    )
    .await;
}

async fn answer_searches(sensor: &Sensor, mut waiting: mpsc::Receiver<Search>) {
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(search) = waiting.recv(), if running.len() < MAX_SEARCHES => running.push(answer_search(sensor, search)),
            Some(()) = running.next() => {}
            else => return,
        }
    }
}

async fn answer_search(sensor: &Sensor, (order, query): Search) {
    let own = &sensor.spec.tap;
    let tap = Tap {
        namespace: own.namespace.as_str().into(),
        name: own.name.as_str().into(),
        uid: own.uid.as_str().into(),
    };
    let target = Target {
        node: sensor.node.as_str().into(),
        interface: sensor.spec.interface.as_str().into(),
    };
    let records = ArchiveSearch::new(&sensor.captured, tap, target, &query)
        .run()
        .await;
    let body = serde_json::json!(ArchiveAnswer { order, records }).to_string();
    let mut worker = WorkerClient::new(&sensor.volumes.worker());
    if let Err(error) = worker.post::<()>(ANSWER_PATH, body.as_bytes()).await {
        tracing::warn!(error = %error.root_cause(), "cannot answer a search of the archive");
    }
}

async fn take_orders(
    sensor: &Sensor,
    reservations: &Reservations,
    states: &States,
    searches: mpsc::Sender<Search>,
    hunts: mpsc::Sender<String>,
) {
    let mut worker = WorkerClient::new(&sensor.volumes.worker());
    let (mut poll, mut drills, mut last_error) = (Poll::default(), FuturesUnordered::new(), None);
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
        poll.joins.clear();
        for (number, order) in orders {
            match order {
                Order::Archive(_) => poll.archive_after = number,
                _ => poll.after = number,
            }
            match order {
                Order::Archive(request) => states.archiver.add_request(*request),
                Order::SearchArchive(query) => drop(searches.try_send((number, query))),
                Order::Hunt(id) => drop(hunts.try_send(id)),
                Order::Reserve(job) => reservations.add_job(job),
                Order::Join(request) => poll.joins.push((number, reservations.join(request).await)),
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

//! Starts the tasks of the sensor, and stops them in an order that loses no record.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, join4, try_join, try_join_all};
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use trawl_analyzer::managed::state::state_directory;
use trawl_analyzer::managed::tasks::{on_thread, then_cancel};
use trawl_config::pods::Analyzer;
use trawl_search_engine::outbox::Outbox;
use trawl_tap::Archiver;
use trawl_tap::hunt::Hunts;

use crate::alerts::AlertQueue;
use crate::analyzer::{self, AnalyzerReport};
pub use crate::context::{READY, Sensor};
use crate::destinations::{Destinations, record_outcomes};
use crate::heartbeat::Heartbeat;
use crate::interface::{Interface, InterfaceState};
use crate::reservations::Reservations;
use crate::search::ThroughWorker;
use crate::states::States;
use crate::{blind_periods, orders, policies, search};

impl Sensor {
    /// Runs until `stop` resolves.
    ///
    /// # Errors
    /// The state directory or standard output cannot be used.
    pub async fn run(self, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
        let state = state_directory(&self.spec, &self.volumes);
        let _lock = lock(&state).await?;
        let alerts = Arc::new(AlertQueue::open(&state.join("alerts"), self.spec.spool_bytes)?);
        let outbox = Outbox::open(&state.join("observations"), self.search_spool_bytes);
        let interface = watch::Sender::new(InterfaceState::default());
        let reports: Vec<_> = self
            .spec
            .analyzers
            .iter()
            .map(|a| watch::Sender::new(AnalyzerReport::new(a.name)))
            .collect();
        let (archiver, archive) = Archiver::new(
            self.captured.clone(),
            &self.spec.tap,
            record_outcomes(outbox.clone()),
        );
        let states = States {
            pods: Default::default(),
            accepted: self.spec.accepted_problems.clone(),
            archiver,
            interface: interface.subscribe(),
            analyzers: reports.iter().map(watch::Sender::subscribe).collect(),
            alerts: alerts.subscribe(),
            outbox: Some(outbox.clone()),
        };
        let heartbeat = Heartbeat::new(&self, states.clone());
        let (send_previous, reported) = oneshot::channel();
        let [(to_interface, previous), (to_periods, last_report)] = [(); 2].map(|()| oneshot::channel());

        let [stopping, analyzers_stopped, ended] = [(); 3].map(|()| CancellationToken::new());
        let (reservations, place_reservations) = Reservations::new(&self);
        let (hunts, waiting) = Hunts::new(&self.spec.tap.name, &self.node);
        let flows_on_disk = watch::Sender::default();
        let for_policies = Box::pin(join4(
            policies::follow(
                &self,
                Some(state.join("policies.json")),
                &reservations,
                &states.archiver,
                &flows_on_disk,
            ),
            place_reservations,
            orders::run(&self, &reservations, &states, &hunts),
            search::share_disk(&self.captured, &outbox),
        ));
        let destinations = Destinations::new(
            alerts.clone(),
            outbox.clone(),
            states.archiver.clone(),
            reservations.clone(),
            states.pods.clone(),
        );
        let analyzers = self.spec.analyzers.iter().zip(reports);
        let mut waiting = Some(waiting);
        let analyzers = analyzers.map(|(spec, report)| {
            let hunts = waiting.take_if(|_| spec.name == Analyzer::Suricata);
            analyzer::run(
                &self,
                spec,
                &states,
                destinations.clone(),
                (report, hunts),
                &stopping,
            )
        });
        let analyzers: Vec<_> = analyzers.collect();
        drop(waiting);
        let record = Box::pin(blind_periods::run(
            blind_periods::checkpoint_file(&state, &self.spec.tap),
            outbox.clone(),
            blind_periods::sampler(states.clone()),
            last_report,
            stopping.clone(),
        ));
        // The archive needs the interface for the last alerts, and the outbox for their outcomes.
        let analyze = async {
            try_join(try_join_all(analyzers), on_thread(async move || record.await)).await?;
            states.archiver.drain(self.timing.drain_timeout).await;
            anyhow::Ok(())
        };
        let stop_archiving = analyzers_stopped.clone();
        let (queue, worker, stop_pushing) =
            (alerts.clone(), self.volumes.worker(), analyzers_stopped.clone());
        let timing = self.timing;
        let deliver = outbox.clone().run(
            ThroughWorker::new(&worker),
            timing.search,
            analyzers_stopped.clone(),
        );
        tokio::try_join!(
            then_cancel(stop, &stopping),
            async { then_cancel(analyze, &analyzers_stopped).await? },
            on_thread(async move || {
                stop_archiving.run_until_cancelled(archive).await;
            }),
            async { Ok(analyzers_stopped.run_until_cancelled(for_policies).await) },
            async {
                Ok(analyzers_stopped
                    .run_until_cancelled(states.pods.follow(&self))
                    .await)
            },
            on_thread(async move || queue.push_to_worker(&worker, timing, &stop_pushing).await),
            // The last report says what is left in the spool.
            async {
                let attached = Interface::new(
                    &self,
                    interface,
                    previous,
                    flows_on_disk.subscribe(),
                    states.analyzers.clone(),
                )
                .run(&analyzers_stopped);
                then_cancel(join(attached, on_thread(async move || deliver.await)), &ended)
                    .await?
                    .1
            },
            async {
                join(
                    heartbeat.run(send_previous, &ended),
                    forward(reported, [to_interface, to_periods]),
                )
                .await;
                Ok(())
            },
        )?;
        Ok(())
    }
}

/// Passes one value on to two tasks.
async fn forward<T: Clone>(from: oneshot::Receiver<T>, to: [oneshot::Sender<T>; 2]) {
    let Ok(value) = from.await else { return };
    for sender in to {
        let _ = sender.send(value.clone());
    }
}

/// Waits for the sensor of a terminating pod that uses the same directory of the node.
async fn lock(directory: &Path) -> std::io::Result<File> {
    fs::create_dir_all(directory)?;
    let file = File::open(directory)?;
    while matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        tracing::info!("waiting for the previous sensor of this tap to exit");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(file)
}

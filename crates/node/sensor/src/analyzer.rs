//! Runs an analyzer, and tells it about the interface and the settings of the tap.

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
pub use trawl_analyzer::managed::AnalyzerReport;
use trawl_analyzer::managed::tasks::on_thread;
use trawl_analyzer::managed::{self, Context, Link};
use trawl_config::pods::AnalyzerSpec;
use trawl_tap::hunt::Waiting;

use crate::context::Sensor;
use crate::destinations::Destinations;
use crate::health::identity;
use crate::interface::InterfaceState;
use crate::states::States;
use crate::{hunts, site};

/// Runs until `stop`, and until the last records are read.
pub async fn run(
    sensor: &Sensor,
    spec: &AnalyzerSpec,
    states: &States,
    destinations: Destinations,
    (report, waiting): (watch::Sender<AnalyzerReport>, Option<Waiting>),
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let (link, site) = (watch::Sender::default(), watch::Sender::default());
    let mutes = watch::Sender::default();
    let context = Context {
        spec: sensor.spec.clone(),
        tap: identity(&sensor.spec),
        volumes: sensor.volumes.clone(),
        node: sensor.node.clone(),
        captured: sensor.captured.clone(),
        timing: sensor.timing.analyzer,
        link: link.subscribe(),
        alerts: states.alerts.clone(),
        mutes: mutes.subscribe(),
    };
    let for_hits = (states.archiver.clone(), destinations.clone());
    let hunter = hunts::hunter(sensor, spec, for_hits, report.clone(), mutes.subscribe());
    let (stop_hunting, has_image) = (stop.child_token(), spec.settings.image.is_some());
    let _stop_hunting = stop_hunting.clone().drop_guard();
    let hunt = async {
        if let Some(waiting) = waiting.filter(|_| has_image) {
            // A thread of its own, because the spools of its hits wait for the disk.
            let ended = on_thread(async move || {
                stop_hunting.run_until_cancelled(hunter.run(waiting)).await;
            });
            if let Err(error) = ended.await {
                tracing::error!(%error, "the hunter has failed; no hunt runs until the pod restarts");
            }
        }
    };
    let inputs = futures::future::join3(
        hunt,
        follow_link(states.interface.clone(), &link),
        site::follow(sensor, spec.name, &site, &mutes),
    );
    tokio::select! {
        ran = Box::pin(managed::run(&context, spec, site.subscribe(), Box::new(destinations), report, stop)) => ran,
        _ = inputs, if has_image => unreachable!("the site is followed for ever"),
    }
}

async fn follow_link(mut interface: watch::Receiver<InterfaceState>, link: &watch::Sender<Link>) {
    interface.mark_changed();
    while interface.changed().await.is_ok() {
        let state = interface.borrow_and_update();
        link.send_replace(Link {
            attachment: state.attachment.clone(),
            packets: state.totals.packets,
            polled_at: state.polled_at,
        });
    }
}

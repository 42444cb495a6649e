//! Runs an analyzer, and tells it about the interface and the settings of the tap.

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
pub use trawl_analyzer::managed::AnalyzerReport;
use trawl_analyzer::managed::{self, Context, Link};
use trawl_config::pods::AnalyzerSpec;

use crate::context::Sensor;
use crate::destinations::Destinations;
use crate::health::identity;
use crate::interface::InterfaceState;
use crate::site;
use crate::states::States;

/// Runs until `stop`, and until the last records are read.
pub async fn run(
    sensor: &Sensor,
    spec: &AnalyzerSpec,
    states: &States,
    destinations: Destinations,
    report: watch::Sender<AnalyzerReport>,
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
    let inputs = futures::future::join(
        follow_link(states.interface.clone(), &link),
        site::follow(sensor, spec.name, &site, &mutes),
    );
    tokio::select! {
        ran = Box::pin(managed::run(&context, spec, site.subscribe(), Box::new(destinations), report, stop)) => ran,
        _ = inputs, if spec.settings.image.is_some() => unreachable!("the site is followed for ever"),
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

//! The tasks of one analyzer.

pub mod content;
mod control;
mod feed;
mod feed_choice;
mod home_networks;
pub mod image_check;
mod input_names;
mod monitor;
mod note;
mod program;
mod rule_check;
pub mod site;
mod suricata;
mod zeek;

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerName, AnalyzerState, AnalyzerStatus};
use trawl_config::pods::{Analyzer, AnalyzerSpec};
use trawl_config::volumes::mounted_workers;
use trawl_events::observation::{Source, SourceKind, Tap, Target};
use trawl_events::{Counters, Origin, Retained};

use crate::alerts::AlertQueue;
use crate::init::state_directory;
use crate::logs::{LogReader, LogState, StatisticsTotals};
use crate::reservations::Reservations;
use crate::sensor::{Sensor, States, on_thread, then_cancel};
use content::ContentState;
use control::Control;
use program::Program;

/// The state of an analyzer, for the status and the metrics.
#[derive(Clone, Debug)]
pub struct AnalyzerReport {
    pub status: AnalyzerStatus,
    pub records: Counters,
    pub statistics: StatisticsTotals,
    pub restarts: u64,
    pub log_volume_usage: Option<f64>,
}

impl AnalyzerReport {
    /// Creates the report of an analyzer that is starting.
    pub fn new(analyzer: Analyzer) -> Self {
        let mut status = AnalyzerStatus::unknown(match analyzer {
            Analyzer::Suricata => AnalyzerName::Suricata,
            Analyzer::Zeek => AnalyzerName::Zeek,
        });
        (status.state, status.reason) = (Some(AnalyzerState::Starting), Some("starting".into()));
        Self {
            status,
            records: Counters::default(),
            statistics: StatisticsTotals::default(),
            restarts: 0,
            log_volume_usage: None,
        }
    }

    fn fail(&mut self, reason: String) {
        let status = &mut self.status;
        (status.healthy, status.state, status.reason) = (false, Some(AnalyzerState::Failed), Some(reason));
    }
}

/// Runs an analyzer until `stop`. Then terminates it, and reads its last records.
pub async fn run(
    sensor: &Sensor,
    spec: &AnalyzerSpec,
    states: &States,
    alerts: Arc<AlertQueue>,
    reservations: Reservations,
    report: watch::Sender<AnalyzerReport>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let name = spec.name;
    if spec.settings.image.is_none() {
        report.send_modify(|report| {
            report.fail(format!(
                "no image is configured; set analyzers.{name}.image in trawl.yaml"
            ));
        });
        stop.cancelled().await;
        return Ok(());
    }
    let (publish_content, content) = watch::channel(ContentState::default());
    let (publish_logs, logs) = watch::channel(LogState::default());
    let (publish_site, site) = watch::channel(None);
    let terminated = CancellationToken::new();

    let (pod, analyzer, volumes, stopping) = (
        sensor.spec.clone(),
        spec.clone(),
        sensor.volumes.clone(),
        stop.clone(),
    );
    let timing = sensor.timing;
    let refresh = on_thread(async move || {
        stopping
            .run_until_cancelled(content::run(
                &pod,
                &analyzer,
                &volumes,
                timing,
                site,
                &publish_content,
            ))
            .await;
    });

    let cursors = state_directory(&sensor.spec, &sensor.volumes).join(format!("{name}-cursors.json"));
    let mut reader = LogReader::new(
        name,
        sensor.volumes.logs(name),
        cursors,
        origin(sensor, name),
        std::io::stdout(),
        alerts,
    )
    .with_outbox(states.outbox.clone())
    .retaining(Retained {
        logs: spec.extra_logs.clone(),
        sensitive: spec.include_sensitive_fields,
    })
    .with_policies(states.archiver.clone(), reservations);
    for number in spec.further_workers() {
        reader.add_worker(
            sensor.volumes.worker_logs(name, number),
            mounted_workers().join(number.to_string()),
        );
    }
    let (versions, complete) = (content.clone(), terminated.clone());
    let read = tokio::task::spawn_blocking(move || {
        reader.run(|| versions.borrow().version.clone(), &publish_logs, &complete)
    });

    let control = Control::new(sensor, Program::new(spec, &sensor.volumes), states, content, logs);
    tokio::try_join!(
        refresh,
        async {
            Ok(stop
                .run_until_cancelled(site::follow(sensor, name, &publish_site))
                .await)
        },
        then_cancel(control.run(&report, stop), &terminated),
        async { Ok(read.await??) }
    )?;
    Ok(())
}

fn origin(sensor: &Sensor, analyzer: Analyzer) -> Origin {
    let tap = sensor.spec.tap.clone();
    let kind = match analyzer {
        Analyzer::Suricata => SourceKind::Suricata,
        Analyzer::Zeek => SourceKind::Zeek,
    };
    Origin {
        source: Source { kind, version: None },
        tap: Tap {
            namespace: tap.namespace.into(),
            name: tap.name.into(),
            uid: tap.uid.into(),
        },
        target: Target {
            node: sensor.node.as_str().into(),
            interface: sensor.spec.interface.as_str().into(),
        },
    }
}

//! The tasks of one analyzer that Trawl starts and configures.

pub mod content;
mod context;
mod control;
mod feed;
mod feed_choice;
pub mod hunt;
pub mod image_check;
mod input_names;
mod monitor;
mod program;
mod report;
mod rule_check;
pub mod site;
pub mod state;
mod suricata;
pub mod tasks;
mod timing;
mod wording;
mod zeek;

use std::path::Path;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_config::pods::{Analyzer, AnalyzerSpec, SensorSpec};
use trawl_config::volumes::mounted_workers;
use trawl_events::observation::{Source, SourceKind, Tap, Target};
use trawl_events::{Origin, Retained};

use crate::logs::{LogReader, LogState, Mutes, Sink};
use crate::note::Note;
use content::ContentState;
pub use context::{AlertState, Context, Link};
use control::Control;
pub use feed::name as feed_name;
use program::Program;
pub use report::{AnalyzerReport, LoadedContent};
use site::SiteLayer;
use state::state_directory;
use tasks::{on_thread, then_cancel};
pub use timing::Timing;
use trawl_coverage::Platform;

/// Runs an analyzer until `stop`. Then terminates it, and reads its last records.
///
/// # Errors
/// Standard output cannot be written.
pub async fn run(
    context: &Context,
    spec: &AnalyzerSpec,
    site: watch::Receiver<SiteLayer>,
    sink: Box<dyn Sink>,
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
    let content = watch::Sender::new(ContentState::default());
    let (publish_logs, logs) = watch::channel(LogState::default());
    let terminated = CancellationToken::new();
    // Ends the thread of the reader when this future is dropped.
    let _terminated = terminated.drop_guard_ref();

    let state = state_directory(&context.spec, &context.volumes);
    let cursors = state.join(format!("{name}-cursors.json"));
    let mut reader = LogReader::new(
        name,
        context.volumes.logs(name),
        cursors,
        origin(&context.spec, &context.node, name),
        std::io::stdout(),
        sink,
    )
    .retaining(Retained {
        logs: spec.extra_logs.clone(),
        sensitive: spec.include_sensitive_fields,
    });
    if spec.logs_protocols {
        reader = reader.adding_protocols();
    }
    if name == Analyzer::Suricata {
        let note = Note::open(state.join(format!("{name}-mutes.txt")));
        reader.set_mutes(Mutes::new(context.mutes.clone(), note));
    }
    for number in spec.further_workers() {
        reader.add_worker(
            context.volumes.worker_logs(name, number),
            mounted_workers().join(number.to_string()),
        );
    }
    let (versions, complete) = (content.subscribe(), terminated.clone());
    let read = tokio::task::spawn_blocking(move || {
        reader.run(|| versions.borrow().version.clone(), &publish_logs, &complete)
    });

    let program = Program::new(spec, &context.volumes);
    // These futures are large, and a build without optimization copies them on the stack at each level.
    let controlled = Box::pin(control(context, program, site, content, logs, report, stop));
    tokio::try_join!(async { then_cancel(controlled, &terminated).await? }, async {
        Ok(read.await??)
    })?;
    Ok(())
}

/// Like [`run`], without a cluster. The caller reads and rotates the logs, and publishes their state in `logs`. The supervisor
/// sees the volumes at the same paths as the caller, and runs its commands in `scratch`.
///
/// # Errors
/// The refresh of the content panics.
pub async fn run_on_one_machine(
    context: &Context,
    spec: &AnalyzerSpec,
    scratch: &Path,
    site: watch::Receiver<SiteLayer>,
    logs: watch::Receiver<LogState>,
    report: watch::Sender<AnalyzerReport>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let mut program = Program::new(spec, &context.volumes);
    program.library = context.volumes.programs().join(trawl_feed::LIBRARY);
    (program.scratch, program.platform) = (scratch.into(), Platform::Machine);
    control(
        context,
        program,
        site,
        watch::Sender::default(),
        logs,
        report,
        stop,
    )
    .await
}

/// Refreshes the content and keeps the analyzer running, until `stop`.
async fn control(
    context: &Context,
    program: Program,
    site: watch::Receiver<SiteLayer>,
    content: watch::Sender<ContentState>,
    logs: watch::Receiver<LogState>,
    report: watch::Sender<AnalyzerReport>,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let control = Control::new(context, program.clone(), content.subscribe(), logs);
    let (pod, volumes, timing) = (context.spec.clone(), context.volumes.clone(), context.timing);
    let stopping = stop.clone();
    let refresh = on_thread(async move || {
        let refresh = content::run(&pod, program, &volumes, timing, site, &content);
        stopping.run_until_cancelled(refresh).await;
    });
    tokio::try_join!(refresh, async {
        Box::pin(control.run(&report, stop)).await;
        Ok(())
    })?;
    Ok(())
}

/// What the observations of an analyzer of this sensor have in common.
pub fn origin(sensor: &SensorSpec, node: &str, analyzer: Analyzer) -> Origin {
    let tap = sensor.tap.clone();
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
            node: node.into(),
            interface: sensor.interface.as_str().into(),
        },
    }
}

//! The tasks of one analyzer that Trawl starts and configures.

pub mod content;
mod context;
mod control;
mod feed;
mod feed_choice;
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
mod zeek;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use trawl_config::pods::{Analyzer, AnalyzerSpec};
use trawl_config::volumes::mounted_workers;
use trawl_events::observation::{Source, SourceKind, Tap, Target};
use trawl_events::{Origin, Retained};

use crate::logs::{LogReader, LogState, Mutes, Sink};
use crate::note::Note;
use content::ContentState;
pub use context::{AlertState, Context, Link};
use control::Control;
use program::Program;
pub use report::AnalyzerReport;
use site::SiteLayer;
use state::state_directory;
use tasks::{on_thread, then_cancel};
pub use timing::Timing;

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
    let (publish_content, content) = watch::channel(ContentState::default());
    let (publish_logs, logs) = watch::channel(LogState::default());
    let terminated = CancellationToken::new();
    // Ends the thread of the reader when this future is dropped.
    let _terminated = terminated.drop_guard_ref();

    let (pod, analyzer, volumes, stopping) = (
        context.spec.clone(),
        spec.clone(),
        context.volumes.clone(),
        stop.clone(),
    );
    let timing = context.timing;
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

    let state = state_directory(&context.spec, &context.volumes);
    let cursors = state.join(format!("{name}-cursors.json"));
    let mut reader = LogReader::new(
        name,
        context.volumes.logs(name),
        cursors,
        origin(context, name),
        std::io::stdout(),
        sink,
    )
    .retaining(Retained {
        logs: spec.extra_logs.clone(),
        sensitive: spec.include_sensitive_fields,
    });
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
    let (versions, complete) = (content.clone(), terminated.clone());
    let read = tokio::task::spawn_blocking(move || {
        reader.run(|| versions.borrow().version.clone(), &publish_logs, &complete)
    });

    let control = Control::new(context, Program::new(spec, &context.volumes), content, logs);
    tokio::try_join!(
        refresh,
        then_cancel(control.run(&report, stop), &terminated),
        async { Ok(read.await??) }
    )?;
    Ok(())
}

fn origin(context: &Context, analyzer: Analyzer) -> Origin {
    let tap = context.spec.tap.clone();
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
            node: context.node.as_str().into(),
            interface: context.spec.interface.as_str().into(),
        },
    }
}

//! Records from an interface that is opened for the recording.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use tokio::sync::oneshot;
use tokio::time::interval;
use trawl_control::{ChecksumAlgorithm, Ended, StopReason};
use trawl_dataplane::{CaptureSpec, RunningCapture};
use trawl_filter::Compiled;

use super::report::{self, ProgressLine};
use super::trigger::Signals;
use super::{Outcome, Prepared, missing_part};
use crate::APPLICATION;
use crate::attachment::interfaces::Interfaces;
use crate::attachment::{Action, Attachment};
use crate::cli::RecordArgs;
use crate::commands::own_interface;
use crate::output::message;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn record(prepared: Prepared) -> anyhow::Result<(RecordArgs, Outcome)> {
    let Prepared {
        args,
        interfaces,
        file,
        compiled,
        ..
    } = prepared;
    let mut signals = Signals::new()?;
    let mut attachment = own_interface::open(interfaces, &args.ring, args.sharing).await?;
    report::print_notes(&attachment.status());
    let trigger_ns = supervise_until(&mut attachment, signals.wait_for_trigger(&args, args.pre)).await?;
    if let Some(reason) = attachment.unavailable_reason() {
        bail!("{reason}; nothing was recorded");
    }
    let spec = capture_spec(&args, &attachment.interfaces, compiled, trigger_ns);
    let pre_requested_ns = spec.pre_trigger_ns;
    let (sender, ended) = oneshot::channel();
    let on_end = Box::new(move |ended| drop(sender.send(ended)));
    let running = attachment.capture(spec, file, on_end)?;
    message!(
        "recording {} ({}) into {}; Ctrl-C ends it early",
        attachment.interfaces,
        attachment.engine.mode().as_str(),
        args.output.display()
    );
    let mut ended = follow(&attachment, &running, ended, &mut signals).await?;
    attachment.poll_links();
    ended.notes = attachment.notes(&running);
    let (opened_at_ns, missing) = (attachment.opened_at_ns, missing_part(&attachment.status()));
    tokio::task::spawn_blocking(move || attachment.close("the recording is over")).await?;
    let outcome = Outcome {
        ended,
        trigger_ns,
        pre_requested_ns,
        pre_covered_ns: trigger_ns.saturating_sub(running.covered_from_ns),
        missing,
        advice: if running.covered_from_ns <= opened_at_ns {
            "start the recording earlier"
        } else if args.ring.history_time.is_some_and(|time| time < args.pre) {
            "give it more time: --history-time"
        } else {
            "give it more memory: --history"
        },
    };
    Ok((args, outcome))
}

/// Waits for the trigger. An interface that changes meanwhile is reopened, and its history begins anew.
async fn supervise_until<T>(attachment: &mut Arc<Attachment>, trigger: impl Future<Output = T>) -> T {
    let (mut trigger, mut checks) = (pin!(trigger), interval(CHECK_INTERVAL));
    loop {
        tokio::select! {
            triggered = &mut trigger => return triggered,
            _ = checks.tick() => own_interface::supervise(attachment).await,
        }
    }
}

fn capture_spec(
    args: &RecordArgs,
    interfaces: &Interfaces,
    compiled: Compiled,
    trigger_ns: u64,
) -> CaptureSpec {
    CaptureSpec {
        filter: compiled.filter,
        filter_text: args.filter.clone().unwrap_or_default(),
        duration_ns: args.duration.as_nanos().try_into().unwrap_or(u64::MAX),
        max_size: args.max_size,
        snaplen: args.snaplen,
        drop_duplicates: args.drop_duplicates,
        comments: vec![],
        checksum: ChecksumAlgorithm::Crc32,
        interface: interfaces.to_string(),
        application: APPLICATION.into(),
        speed: interfaces.speed(),
        trigger_ns: Some(trigger_ns),
        pre_trigger_ns: args.pre.as_nanos() as u64,
        event: None,
        flow_starts: false,
    }
}

async fn follow(
    attachment: &Attachment,
    running: &RunningCapture,
    mut ended: oneshot::Receiver<Ended>,
    signals: &mut Signals,
) -> anyhow::Result<Ended> {
    let mut progress = ProgressLine::new().await;
    let mut checks = interval(CHECK_INTERVAL);
    let mut cancelled = false;
    let mut stop = pin!(signals.wait_for_stop());
    loop {
        tokio::select! {
            result = &mut ended => {
                progress.finish();
                return result.context("the writer ended unexpectedly");
            }
            () = &mut stop, if !cancelled => {
                cancelled = true;
                attachment.engine.cancel(running.id, StopReason::Cancelled, None);
            }
            _ = checks.tick() => {
                if let Action::Reopen(reason) | Action::Release(reason) = attachment.check() {
                    tokio::task::block_in_place(|| attachment.close(&reason));
                }
            }
            () = progress.tick() => {
                let written = running.written();
                progress.print_written(written.packets, written.bytes);
            }
        }
    }
}

//! Records through the daemon, which has the interface and its history open.

use std::time::Duration;

use anyhow::{Context, bail};
use trawl_control::{AttachmentStatus, Client, Ended, HistoryStatus, Replies, Reply, Source, Started};

use super::report::ProgressLine;
use super::trigger::Signals;
use super::{Outcome, Prepared, missing_part, request};
use crate::attachment::interfaces::label;
use crate::cli::RecordArgs;
use crate::output::message;

pub(super) async fn record(
    prepared: Prepared,
    client: &Client,
    attachment: &AttachmentStatus,
) -> anyhow::Result<(RecordArgs, Outcome)> {
    let Prepared { args, file, .. } = prepared;
    let mut capture = request(&args, attachment.tap.clone());
    let mut signals = Signals::new()?;
    print_attachment(&args, attachment);
    let trigger_ns = signals.wait_for_trigger(&args, Duration::ZERO).await?;
    // Without a time, the capture begins when the daemon has stopped cutting its flows.
    capture.trigger_ns = Some(trigger_ns).filter(|_| args.wait || !args.pre.is_zero());
    let (mut replies, cancel) = client.capture(capture, &file).await?;
    let started = receive_started(&mut replies).await?;
    let mut progress = ProgressLine::new().await;
    let mut written = (0, 0);
    let mut cancelled = false;
    let ended = loop {
        tokio::select! {
            reply = replies.next() => match reply.with_context(|| incomplete(&args))? {
                Some(Reply::Progress(p)) => written = (p.packets, p.bytes),
                Some(Reply::Ended(ended)) => break ended,
                _ => bail!("the daemon ended the recording without a summary"),
            },
            () = signals.wait_for_stop(), if !cancelled => {
                cancelled = true;
                cancel.cancel()?;
            }
            () = progress.tick() => progress.print_written(written.0, written.1),
        }
    };
    progress.finish();
    let mut outcome = outcome(ended, &started, attachment, trigger_ns);
    if !attachment.interfaces.is_empty()
        && let Ok(status) = client.status().await
    {
        let own = status
            .attachments
            .iter()
            .find(|other| other.tap == attachment.tap);
        outcome.missing = own.and_then(missing_part).or(outcome.missing);
    }
    Ok((args, outcome))
}

fn incomplete(args: &RecordArgs) -> String {
    format!(
        "{} ends early, with what was written until then",
        args.output.display()
    )
}

fn outcome(ended: Ended, started: &Started, attachment: &AttachmentStatus, trigger_ns: u64) -> Outcome {
    Outcome {
        ended,
        trigger_ns,
        pre_requested_ns: trigger_ns.saturating_sub(started.requested_from_ns),
        pre_covered_ns: trigger_ns.saturating_sub(started.covered_from_ns),
        missing: missing_part(attachment),
        advice: if attachment.disk_history.is_some() {
            "`trawl-captured history list` shows the times that the disk covers"
        } else if started.covered_from_ns <= attachment.attached_at_ns {
            "the daemon attached the interface only then"
        } else {
            let reach_ms = started.started_at_ns.saturating_sub(started.covered_from_ns) / 1_000_000;
            advice_on_memory(attachment.history, reach_ms)
        },
    }
}

/// What would have made the history in memory reach further back.
fn advice_on_memory(history: Option<HistoryStatus>, reach_ms: u64) -> &'static str {
    match history {
        Some(history) if history.max_age_ms.is_some_and(|age_ms| reach_ms >= age_ms) => {
            "raise `--history-time` of `attach`, or else of `serve`"
        }
        Some(history) if !history.is_full => {
            "the history is not full; the daemon begins it anew when it reopens the interface, as after a change of the MTU"
        }
        _ => {
            "give it more memory with `--history` of `attach` or `serve`, or keep a history on disk with `serve --disk-history`"
        }
    }
}

fn print_attachment(args: &RecordArgs, attachment: &AttachmentStatus) {
    message!(
        "the daemon has {} attached ({}, tap {}) and records into {}; Ctrl-C ends it early",
        label(attachment),
        attachment.mode.as_str(),
        attachment.tap.name,
        args.output.display()
    );
    if let Some(note) = args.ring.ignored_note() {
        message!("{note}");
    }
    if args.sharing.exclusive && matches!(attachment.source, Source::NodeInterface(_)) {
        message!("note: ignoring --exclusive: the daemon shares the interface with the machine");
    }
    if let Some(problem) = &attachment.problem {
        message!("note: {problem}");
    }
    if let Some(problem) = attachment
        .disk_history
        .as_ref()
        .and_then(|disk| disk.problem.as_ref())
    {
        message!("note: history on disk: {problem}");
    }
}

async fn receive_started(replies: &mut Replies) -> anyhow::Result<Started> {
    loop {
        match replies.next().await? {
            Some(Reply::FilterAccepted) => {}
            Some(Reply::Started(started)) => return Ok(started),
            _ => bail!("the daemon did not start the recording"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_memory_is_advised_only_for_a_full_history() {
        let advice = |is_full, reach_ms| {
            let history = HistoryStatus {
                is_full,
                max_age_ms: Some(60_000),
                ..HistoryStatus::default()
            };
            advice_on_memory(Some(history), reach_ms)
        };
        assert!(advice(true, 500).contains("more memory"));
        assert!(advice(true, 60_000).contains("--history-time"));
        assert!(advice(false, 500).contains("reopens the interface"));
    }
}

//! The progress line of a recording and its summary.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use tokio::time::{Interval, interval};
use trawl_control::{AttachmentStatus, Ended, Omission, OmissionCause, StopReason};
use trawl_text::counted;

use super::Outcome;
use crate::cli::RecordArgs;
use crate::commands::gaps::gap_lines;
use crate::output::{self, message};
use crate::quantity::{format_bytes, format_seconds};

/// Prints why faster modes were refused, and what keeps packets from arriving as they should.
pub(crate) fn print_notes(status: &AttachmentStatus) {
    for refusal in &status.mode_refusals {
        message!("note: {refusal}");
    }
    if let Some(problem) = &status.problem {
        let missing = if status.is_partial() {
            "a part of the traffic is missing"
        } else {
            "no frames arrive"
        };
        message!("note: {problem}; {missing} until then");
    }
    if let Some(problem) = status
        .disk_history
        .as_ref()
        .and_then(|disk| disk.problem.as_ref())
    {
        message!("note: history on disk: {problem}");
    }
    if let Some(filter) = &status.never_record {
        message!("note: a tap on this interface never records {filter}");
    }
    for verdict in status.nic.iter().filter(|v| v.needs_attention()) {
        message!("note: {}", verdict.consequence);
    }
}

/// Redrawn every second on a terminal; a new line every five seconds otherwise.
pub(crate) struct ProgressLine {
    terminal: bool,
    began: Instant,
    ticks: Interval,
}

impl ProgressLine {
    pub async fn new() -> Self {
        let terminal = stderr().is_terminal();
        let mut ticks = interval(Duration::from_secs(if terminal { 1 } else { 5 }));
        // The first tick comes at once.
        ticks.tick().await;
        Self {
            terminal,
            began: Instant::now(),
            ticks,
        }
    }

    /// Waits until the line is to be printed again.
    pub async fn tick(&mut self) {
        self.ticks.tick().await;
    }

    pub fn print_written(&self, packets: u64, bytes: u64) {
        self.print(&format!(
            "{:>5.0} s  {}  {}",
            self.began.elapsed().as_secs_f64(),
            counted(packets, "packet"),
            format_bytes(bytes)
        ));
    }

    pub fn print(&self, line: &str) {
        if self.terminal {
            output::redraw_line(line);
        } else {
            output::message_line(line);
        }
    }

    /// Ends a redrawn line, so that the next output begins below it.
    pub fn finish(&self) {
        if self.terminal {
            output::message_line("");
        }
    }
}

/// Prints the summary to standard output.
pub(super) fn print(args: &RecordArgs, outcome: &Outcome, sha256: &anyhow::Result<String>) {
    let ended = &outcome.ended;
    let reason = stop_reason(ended);
    let mut text = format!(
        "{}: {}, {}\nended because {reason}\n",
        args.output.display(),
        counted(ended.packets, "packet"),
        format_bytes(ended.bytes)
    );
    if outcome.pre_requested_ns > 0 {
        text += &pre_trigger_line(outcome);
    }
    let full_before = ended
        .last_packet_ns
        .filter(|_| ended.stop_reason == StopReason::Size);
    if let Some(before_ns @ 1..) = full_before.map(|last_ns| outcome.trigger_ns.saturating_sub(last_ns)) {
        text += &format!(
            "ENDS {} BEFORE the trigger; raise --max-size, or add a --filter\n",
            format_seconds(before_ns)
        );
    }
    if let Some(problem) = &outcome.missing {
        text += &format!("A PART OF THE TRAFFIC IS MISSING: {problem}\n");
    }
    text.extend(ended.notes.omissions.iter().map(omission_line));
    let sha256 = match sha256 {
        Ok(hash) => hash.clone(),
        Err(e) => format!("not known: {e:#}"),
    };
    text += &format!("{}sha256 {sha256}\n", balance_lines(ended));
    let _ = output::print(text.as_bytes());
}

fn omission_line(omission: &Omission) -> String {
    let time = format_seconds(omission.until_ns.saturating_sub(omission.from_ns));
    let what = match (omission.cause, &omission.interface) {
        (OmissionCause::Shunted, _) => "THE OVERLOADED SENSOR DROPPED THE BULK OF FAST FLOWS".into(),
        (OmissionCause::OnlyFlowStarts, _) => {
            "THE HISTORY HAD ONLY THE STARTS OF FLOWS AND SLOW FLOWS".into()
        }
        (OmissionCause::BulkCut, _) => "THE KERNEL DROPPED THE BULK OF FLOWS THAT EVERY FEED CUTS,".into(),
        (OmissionCause::GaveWay, _) => "UNANSWERED FLOWS OR THE LOUDEST HOSTS GAVE WAY".into(),
        (OmissionCause::NotRecorded, _) => "NOTHING WAS RECORDED".into(),
        (_, Some(interface)) => format!("{interface} WAS DOWN OR SILENT"),
        (_, None) => "PACKETS MAY BE MISSING".into(),
    };
    format!("{what} for up to {time} of the window\n")
}

/// Why a file ended, as the end of a sentence.
pub(crate) fn stop_reason(ended: &Ended) -> &str {
    match ended.stop_reason {
        StopReason::Duration => "the duration is over",
        StopReason::Size => "the next packet would exceed --max-size; it counts as lost by the writer",
        StopReason::Cancelled => "it was interrupted; the file is complete up to then",
        StopReason::Error => ended.message.as_deref().unwrap_or("of an error"),
    }
}

/// The lines that account for every packet.
pub(crate) fn balance_lines(ended: &Ended) -> String {
    let disk = ended.disk.as_ref().map(|disk| {
        format!(
            "{disk}; read {}\n{}",
            format_bytes(disk.read_bytes),
            gap_lines(&disk.gaps)
        )
    });
    format!("{}\n{}", ended.balance, disk.unwrap_or_default())
}

fn pre_trigger_line(outcome: &Outcome) -> String {
    let requested = format_seconds(outcome.pre_requested_ns);
    let covered = format_seconds(outcome.pre_covered_ns);
    if outcome.pre_covered_ns >= outcome.pre_requested_ns {
        format!("begins {covered} before the trigger, as requested\n")
    } else {
        format!(
            "begins {covered} before the trigger, not {requested}: the history does not reach further back; {}\n",
            outcome.advice
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shunt_is_not_called_a_silent_link() {
        for (cause, interface, start) in [
            (OmissionCause::Shunted, None, "THE OVERLOADED SENSOR"),
            (OmissionCause::LinkDown, Some("mir0"), "mir0 WAS DOWN"),
        ] {
            let line = omission_line(&Omission {
                cause,
                interface: interface.map(Into::into),
                from_ns: 0,
                until_ns: 2_000_000_000,
                packets: None,
            });
            assert!(line.starts_with(start) && line.contains("2.0 s"), "{line}");
        }
    }
}

//! Judges what the steps have measured.

use std::fmt;

use serde::Serialize;
use trawl_control::LossBalance;

use super::rate_search::LosslessRate;
use super::tally::Tally;

/// The result of the self-test, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Verdict {
    Passed,
    /// Nothing wrong was found, and the counters are not proved right.
    Inconclusive,
    Failed,
}

impl Verdict {
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Failed => 1,
            Self::Inconclusive => 3,
        }
    }
}

/// What a step does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum StepKind {
    /// Sends nothing, to find other senders on the link.
    Listen,
    /// Sends every size, never faster than the frames arrive.
    Sizes,
    Rate,
    /// Sends while the receive threads are paused.
    RingOverload,
    /// Sends while the NIC's interrupts are delayed.
    NicOverload,
}

impl fmt::Display for StepKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Listen => "listen",
            Self::Sizes => "sizes",
            Self::Rate => "rate",
            Self::RingOverload => "ring overload",
            Self::NicOverload => "NIC overload",
        })
    }
}

/// What one step sent, and what became of it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Step {
    pub kind: StepKind,
    /// The size of its largest frame.
    pub frame_bytes: usize,
    pub planned: u64,
    pub sent: u64,
    pub packets_per_second: u64,
    pub file: Tally,
    /// What the capture says about itself.
    pub balance: LossBalance,
}

impl Step {
    /// Frames that were sent and are not in the file.
    pub fn missing(&self) -> u64 {
        self.sent.saturating_sub(self.file.intact + self.file.corrupted)
    }

    pub fn counted_as_lost(&self) -> u64 {
        self.lost_before_receiving() + self.balance.lost_history + self.balance.lost_writer
    }

    fn lost_before_receiving(&self) -> u64 {
        self.balance.lost_ring.unwrap_or(0) + self.balance.lost_nic.unwrap_or(0)
    }

    fn is_measured(&self) -> bool {
        self.balance.lost_ring.is_some() && self.balance.lost_nic.is_some()
    }

    pub fn has_lost_in_nic(&self) -> bool {
        self.balance.lost_nic.is_some_and(|lost| lost > 0)
    }
}

/// All that the steps have measured.
#[derive(Clone, Debug, Default)]
pub(super) struct Measurements {
    pub steps: Vec<Step>,
    pub rates: Vec<LosslessRate>,
    /// Why the remaining steps did not run.
    pub stopped: Option<String>,
    /// Why the step that overloads the NIC did not run.
    pub nic_overload_skipped: Option<String>,
}

/// A reason for a verdict. With [`Verdict::Passed`] it is a note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub result: Verdict,
    pub message: String,
}

/// The findings, the worst first.
pub(super) fn judge(measured: &Measurements) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (number, step) in (1..).zip(&measured.steps) {
        findings.extend(judge_step(step).into_iter().map(|finding| Finding {
            message: format!("step {number} ({}): {}", step.kind, finding.message),
            ..finding
        }));
    }
    findings.extend(judge_coverage(measured));
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.result));
    findings
}

pub(super) fn overall(findings: &[Finding]) -> Verdict {
    findings
        .iter()
        .map(|finding| finding.result)
        .max()
        .unwrap_or(Verdict::Passed)
}

fn finding(result: Verdict, message: impl Into<String>) -> Finding {
    let message = message.into();
    Finding { result, message }
}

fn judge_step(step: &Step) -> Vec<Finding> {
    let (file, mut failures) = (&step.file, Vec::new());
    if let Some(first) = &file.first_corruption {
        failures.push(format!(
            "{} frames were corrupted; first, {first}",
            file.corrupted
        ));
    }
    if file.duplicates > 0 {
        failures.push(format!("{} frames were written twice", file.duplicates));
    }
    if file.packets() != step.balance.written {
        let (found, claimed) = (file.packets(), step.balance.written);
        failures.push(format!(
            "the file has {found} packets, but the capture reports {claimed}"
        ));
    }
    if let Some(first) = file
        .first_missing
        .as_ref()
        .filter(|_| step.kind == StepKind::Sizes)
    {
        failures.push(format!(
            "frames within the MTU do not arrive even at a low rate; the first has {first}"
        ));
    }
    let failures = failures
        .into_iter()
        .map(|message| finding(Verdict::Failed, message));
    failures.chain(judge_balance(step)).collect()
}

fn judge_balance(step: &Step) -> Option<Finding> {
    let (missing, counted) = (step.missing(), step.counted_as_lost());
    let (result, cause) = if missing > counted && step.is_measured() {
        (Verdict::Failed, "the others vanished uncounted")
    } else if missing > counted {
        (
            Verdict::Inconclusive,
            "the others were lost where nothing is measured",
        )
    } else if missing < counted && step.file.foreign + step.file.lldp > 0 {
        (
            Verdict::Inconclusive,
            "frames of another sender may explain the difference",
        )
    } else if missing < counted {
        (Verdict::Failed, "the counters report more than was lost")
    } else {
        return None;
    };
    let message = format!(
        "{missing} of {} frames are missing and {counted} are counted as lost; {cause}",
        step.sent
    );
    Some(finding(result, message))
}

/// What the steps have left unproved.
fn judge_coverage(measured: &Measurements) -> Vec<Finding> {
    let (steps, mut findings) = (&measured.steps, Vec::new());
    let mut inconclusive = |message: &str| findings.push(finding(Verdict::Inconclusive, message));
    let is_measured = steps.iter().all(Step::is_measured);
    if !is_measured {
        inconclusive(
            "losses in the NIC or the ring are not measured, so a capture cannot prove that it is complete",
        );
    }
    if steps
        .iter()
        .any(|step| step.kind == StepKind::Sizes && step.sent < step.planned)
    {
        inconclusive("not all sizes were sent, because frames stopped arriving");
    }
    let is_overload = |step: &&Step| matches!(step.kind, StepKind::RingOverload | StepKind::NicOverload);
    if let Some(reason) = &measured.stopped {
        inconclusive(&format!("the test ended early: {reason}"));
    } else if steps.iter().filter(is_overload).all(|step| step.missing() == 0) {
        inconclusive(
            "the overload lost nothing, so the loss counters are untested; the link makes the sender wait, as pause \
             frames and some virtual NICs do",
        );
    } else if is_measured && !steps.iter().any(Step::has_lost_in_nic) {
        let why = measured.nic_overload_skipped.as_deref();
        let why = why.unwrap_or("it counted no loss while its interrupts were delayed");
        let message = format!("the NIC's own loss counters are untested: {why}");
        findings.push(finding(Verdict::Passed, message));
    }
    findings
}

#[cfg(test)]
mod tests;

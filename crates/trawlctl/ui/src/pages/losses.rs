//! What was lost of a capture at each stage between the switch and the file.

use maud::{Markup, html};
use trawl_api::{CaptureJob, ConditionType, conditions};
use trawl_artifact::annex::MirrorLoss;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::shortfall::{Class, Shape, Shortfalls};
use trawl_view::View;

use crate::html::{self, Level, badge, number};

/// The sum of the sensor's stages; never a plain zero while something is unknown.
pub fn total(manifest: Option<&Manifest>) -> Markup {
    let Some((manifest, lost)) = manifest.and_then(|manifest| Some((manifest, manifest.lost()?))) else {
        return badge(Level::Unknown, "not known");
    };
    let is_measured = manifest
        .loss_balance
        .is_some_and(|balance| balance.lost_ring.and(balance.lost_nic).is_some());
    match lost {
        _ if has_uncounted(manifest) => partly_counted(lost),
        0 if !is_measured => badge(Level::Unknown, "0 where measured"),
        _ if !is_measured => badge(Level::Bad, html! { "at least " (number(lost)) }),
        _ => count(Some(lost)),
    }
}

/// `manifest` is the file's manifest, if the file matches it.
pub fn content(view: &View, manifest: Option<&Manifest>, job: Option<&CaptureJob>) -> Markup {
    if manifest.is_none() && view.manifest().is_some() {
        return html! { p { "Not known: the file differs from its manifest." } };
    }
    let switch = switch_loss(view, job);
    let Some((manifest, balance)) = manifest.and_then(|manifest| Some((manifest, manifest.loss_balance?)))
    else {
        return html! { (html::fields(&view.loss_fields())) @if view.annex().is_none() { p { "Switch: " (switch.lost) " " (switch.meaning) } } };
    };
    let row = |stage, lost, words: &str| html! { tr { th scope="row" { (stage) } td { (lost) } td.prose.muted { (words) } } };
    let history = Vec::from_iter(
        ["overwritten or unreadable before the capture read them".into()]
            .into_iter()
            .chain(gaps(manifest).sentences()),
    );
    let lost_history = match manifest.lost_in_history() {
        Some(lost) if has_uncounted(manifest) => partly_counted(lost),
        lost => count(lost),
    };
    let rows = html! {
        (row("Switch", switch.lost, &switch.meaning))
        (row("NIC", count(balance.lost_nic), "of all traffic, before the filter"))
        (row("Receive ring", count(balance.lost_ring), "of all traffic, before the filter"))
        (row("History", lost_history, &history.join("; ")))
        (row("Writing", count(manifest.lost_writing()), "matched, and did not reach the file"))
    };
    html! {
        (html::table("counts", "Loss by stage", &["Stage", "Packets lost", "Meaning"], rows))
        p.muted {
            "Of " (html::counted(balance.seen, "packet")) ", the filter left out " (number(balance.filtered)) " and matched " (number(balance.matched)) "; "
            @if let Some(duplicates) = balance.duplicates { (number(duplicates)) @if duplicates == 1 { " was a duplicate; " } @else { " were duplicates; " } }
            (number(balance.written)) @if balance.written == 1 { " was" } @else { " were" } " written."
        }
    }
}

/// What is missing within the file besides the counted losses of the stages.
fn gaps(manifest: &Manifest) -> Shortfalls {
    manifest.shortfalls().of_flow().filter(|found| {
        let is_loss = matches!(found.class(), Class::PacketsLost | Class::HistoryTooShort);
        is_loss && found.period.is_some() && found.shape() != Shape::Start
    })
}

/// What the history cut on purpose is counted, and is no loss.
fn has_uncounted(manifest: &Manifest) -> bool {
    gaps(manifest).iter().any(|found| found.shape() != Shape::Counted)
}

/// The loss of a stage whose counter does not cover all that is missing.
fn partly_counted(lost: u64) -> Markup {
    match lost {
        0 => badge(Level::Warn, "not counted"),
        _ => badge(Level::Warn, html! { "at least " (number(lost)) }),
    }
}

fn count(lost: Option<u64>) -> Markup {
    match lost {
        None => badge(Level::Unknown, "not measured"),
        Some(0) => badge(Level::Good, "0"),
        Some(lost) => badge(Level::Bad, number(lost)),
    }
}

/// What the switch lost.
struct SwitchLoss {
    lost: Markup,
    meaning: String,
}

/// Reads the annex, or else the condition `MirrorComplete` of the job.
fn switch_loss(view: &View, job: Option<&CaptureJob>) -> SwitchLoss {
    if let Some(annex) = view.annex() {
        let lost = match &annex.mirror_loss {
            MirrorLoss::Complete(_) => Some(0),
            MirrorLoss::Oversubscribed(counts) => Some(counts.missing()),
            MirrorLoss::NotMeasured { .. } => None,
        };
        return SwitchLoss {
            lost: count(lost),
            meaning: format!("{}; not signed", annex.mirror_loss),
        };
    }
    let condition =
        job.and_then(|job| conditions::find(&job.status.as_ref()?.conditions, ConditionType::MirrorComplete));
    let Some(condition) = condition else {
        return SwitchLoss {
            lost: badge(Level::Unknown, "not known"),
            meaning: "no annex with the counters of the switch was read".into(),
        };
    };
    let lost = match condition.status.as_str() {
        "True" => count(Some(0)),
        "False" => badge(Level::Bad, "some"),
        _ => count(None),
    };
    SwitchLoss {
        lost,
        meaning: format!(
            "{}; from the status of the capture, because no annex was read",
            condition.message
        ),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use trawl_artifact::manifest::{CutOff, DiskPart, Gap};
    use trawl_fixtures::capture::{manifest, pcapng};

    use super::*;

    #[test]
    fn loss_without_a_count_is_not_shown_as_zero() {
        let mut manifest = manifest("ns", "x", "uid", &pcapng(1));
        let (from, until): (Timestamp, _) = (manifest.covered_from, manifest.covered_until());
        let quarter = until.duration_since(from) / 4;
        let gaps = vec![Gap {
            from: from + quarter,
            until: until - quarter,
        }];
        manifest.disk = Some(DiskPart {
            until,
            packets: 0,
            lost: 0,
            cut_off: None,
            encrypted: None,
            gaps,
        });
        assert_eq!(total(Some(&manifest)).0, badge(Level::Warn, "not counted").0);
    }

    #[test]
    fn packets_cut_on_purpose_are_no_loss() {
        for lost in [0, 2] {
            let mut manifest = manifest("ns", "x", "uid", &pcapng(1));
            let balance = manifest.loss_balance.as_mut().unwrap();
            (balance.lost_history, balance.lost_nic) = (lost + 9, Some(0));
            manifest.disk = Some(DiskPart {
                until: manifest.covered_until(),
                packets: 0,
                lost,
                cut_off: Some(CutOff {
                    flow_bytes: 4096,
                    packets: 4,
                }),
                encrypted: Some(5),
                gaps: vec![],
            });
            assert_eq!(total(Some(&manifest)).0, count(Some(lost)).0);
        }
    }
}

//! Decides for each capture whether its CaptureJob is restored, and with which legal hold and retention.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use trawl_api::{GoDuration, LegalHold, clean, limits};
use trawl_lifecycle::retention::deadline;

use super::history::{CaptureHistory, History, longer};
use crate::backup::file::Backup;
use crate::backup::object::{Kind, Object, ObjectId};

/// Kubernetes rounds its times down to whole seconds.
const TIME_RESOLUTION: SignedDuration = SignedDuration::from_secs(1);

/// The captures in the store by UID, or why one cannot be adopted.
pub type StoreListing = BTreeMap<String, Result<StoredCapture, String>>;

pub struct StoredCapture {
    /// The job that the manifest describes.
    pub job: Object,
    pub ended_at: Timestamp,
}

pub struct Sources<'a> {
    pub backups: &'a [Backup],
    pub history: &'a History,
    pub stored: Option<&'a StoreListing>,
    pub hold_until: Option<Timestamp>,
    pub now: Timestamp,
}

#[derive(Debug)]
pub enum Step {
    Create(Box<Object>),
    /// The job was restored before, and lacks this hold if there is one.
    Check(Option<LegalHold>),
    /// The job has no capture, or no longer has one.
    NoCapture,
    RetentionOver,
    HoldUnknown,
    Problem(String),
}

/// The newest known state of a job.
#[derive(Clone, Copy)]
struct SavedJob<'a> {
    job: &'a Object,
    saved_at: Timestamp,
    /// Whether the job cannot have changed afterwards.
    is_final: bool,
}

/// The step for each capture. Held captures come first, so that they get a name that two captures have had.
pub fn plan<'a>(sources: &Sources<'a>, live: impl Iterator<Item = &'a Object>) -> Vec<(ObjectId, Step)> {
    let live: BTreeMap<_, _> = live.filter_map(|job| Some((job.capture_uid()?, job))).collect();
    let saved = saved_jobs(sources);
    let is_ledger_current = is_ledger_current(sources, &live);
    let others = sources
        .stored
        .into_iter()
        .flat_map(BTreeMap::keys)
        .chain(sources.history.captures.keys());
    let uids: BTreeSet<_> = saved.keys().copied().chain(others.map(String::as_str)).collect();
    let steps = uids.into_iter().filter_map(|uid| {
        let (saved, history) = (saved.get(uid).copied(), sources.history.captures.get(uid));
        let name = saved
            .map(|saved| saved.job.name())
            .or(history.map(|history| &*history.name));
        let id = ObjectId::new(Kind::CaptureJob, name.unwrap_or(uid));
        if let Some(job) = live.get(uid) {
            return Some((job.id(), existing(sources, job, saved, history)?));
        }
        let step = match (sources.stored.and_then(|stored| stored.get(uid)), saved) {
            (Some(Err(problem)), _) => Step::Problem(format!("cannot be adopted: {problem}")),
            (stored, Some(saved)) => lost(
                sources,
                saved,
                history,
                stored.and_then(|stored| stored.as_ref().ok()),
                saved.is_final || (is_ledger_current && ledger_knows_hold(saved, history)),
            ),
            (_, None) => {
                let hold = history?.hold.as_ref().filter(|hold| sources.now < hold.until)?;
                let remedy = match sources.stored {
                    Some(_) => "the store does not have it",
                    None => "restoring it needs --credentials-dir or --store-dir",
                };
                Step::Problem(format!(
                    "is held until {:.0} and is in no backup; {remedy}",
                    hold.until
                ))
            }
        };
        Some((id, step))
    });
    let mut steps: Vec<_> = steps.collect();
    steps.sort_by_cached_key(|(id, step)| {
        (
            Reverse(matches!(step, Step::Create(job) if job.hold().is_some())),
            id.clone(),
        )
    });
    steps
}

/// The newest copy of each job in the backups, or else the job of its manifest.
fn saved_jobs<'a>(sources: &Sources<'a>) -> BTreeMap<&'a str, SavedJob<'a>> {
    let stored = sources.stored.into_iter().flat_map(BTreeMap::values).flatten();
    let stored = stored.map(|stored| SavedJob {
        job: &stored.job,
        saved_at: stored.ended_at,
        is_final: false,
    });
    let mut copies = Vec::new();
    for backup in sources.backups {
        let jobs = backup.items.iter().filter(|item| item.kind == Kind::CaptureJob);
        copies.extend(jobs.map(|job| SavedJob {
            job,
            saved_at: backup.created_at,
            is_final: backup.namespace_deleted,
        }));
    }
    copies.sort_by_key(|copy| (copy.job.revision(), copy.saved_at));
    let mut newest = BTreeMap::new();
    newest.extend(
        stored
            .chain(copies)
            .filter_map(|copy| Some((copy.job.capture_uid()?, copy))),
    );
    newest
}

/// A job that exists keeps its state, but gets back a hold that an earlier restore has lost.
fn existing(
    sources: &Sources<'_>,
    job: &Object,
    saved: Option<SavedJob<'_>>,
    history: Option<&CaptureHistory>,
) -> Option<Step> {
    if !job.adopts() {
        return None;
    }
    let is_lacking =
        |hold: &LegalHold| sources.now < hold.until && job.hold().is_none_or(|held| held.until < hold.until);
    let hold = match saved {
        Some(saved) => last_hold(saved, history),
        None => history?.hold.clone(),
    };
    Some(match (hold.filter(is_lacking), history) {
        (Some(hold), None) => Step::Problem(format!(
            "exists without its saved hold until {:.0}, and only the audit ledger shows whether that was lifted",
            hold.until
        )),
        (hold, _) => Step::Check(hold),
    })
}

fn lost(
    sources: &Sources<'_>,
    saved: SavedJob<'_>,
    history: Option<&CaptureHistory>,
    stored: Option<&StoredCapture>,
    is_hold_known: bool,
) -> Step {
    let mut job = saved.job.clone();
    let mut hold = last_hold(saved, history);
    if let Some((time, changed)) = history.and_then(|history| history.retention.as_ref())
        && (*time > saved.saved_at || changed.get() > retention(&job))
    {
        job.fields["spec"]["retention"] = json!(changed);
    }
    let status = &saved.job.fields["status"];
    let has_artifact = status["artifact"].is_object();
    let ended_at = stored
        .map(|stored| stored.ended_at)
        .or_else(|| status["completedAt"].as_str()?.parse().ok());
    let held_until = hold.as_ref().map(|hold| hold.until);
    let is_over = ended_at
        .and_then(|end| deadline(end, retention(&job), held_until))
        .is_some_and(|end| end <= sources.now);

    if stored.is_none() {
        let has_failed = status["phase"] == "Failed" && !has_artifact && !job.adopts();
        if has_failed || status["phase"] == "Expired" || history.is_some_and(|history| history.is_deleted) {
            return Step::NoCapture;
        }
        match sources.stored {
            Some(_) if has_artifact && !is_over => {
                return Step::Problem("is not in the store, and no record shows its deletion".into());
            }
            Some(_) => return Step::NoCapture,
            None => {}
        }
    }
    let obstacle = if !is_hold_known {
        Some((Step::HoldUnknown, "restored while its legal hold was unknown"))
    } else {
        is_over.then_some((Step::RetentionOver, "restored after its retention"))
    };
    if let Some((step, reason)) = obstacle {
        let Some(until) = sources.hold_until else {
            return step;
        };
        let earlier = hold
            .as_ref()
            .map(|hold| format!("; earlier: {}", clean(&hold.reason, 200)));
        let reason = format!("{reason}{}", earlier.unwrap_or_default());
        hold = longer(
            hold,
            Some(LegalHold {
                by: String::new(),
                reason,
                until,
            }),
        );
    }
    job.set_hold(hold.as_ref());
    Step::Create(job.into())
}

/// Only a change after the backup can shorten or lift the saved hold. A longer hold always counts, so that clocks that
/// differ lose none.
fn last_hold(saved: SavedJob<'_>, history: Option<&CaptureHistory>) -> Option<LegalHold> {
    let recorded = history.and_then(|history| history.hold.clone());
    match history {
        Some(history) if history.hold_changed_at > Some(saved.saved_at) && !history.is_unreadable => recorded,
        _ => longer(saved.job.hold(), recorded),
    }
}

/// A lost capture that is newer than the whole ledger shows that the ledger is an outdated copy.
fn is_ledger_current(sources: &Sources<'_>, live: &BTreeMap<&str, &Object>) -> bool {
    sources.stored.into_iter().flatten().all(|(uid, stored)| {
        let is_newer = stored
            .as_ref()
            .is_ok_and(|stored| Some(stored.ended_at) > sources.history.ends_at);
        !is_newer || live.contains_key(uid.as_str()) || sources.history.captures.contains_key(uid)
    })
}

/// The silence of a ledger proves something only if the ledger reaches back to the saved state. A new installation's
/// ledger is valid too, but knows no earlier hold.
fn ledger_knows_hold(saved: SavedJob<'_>, history: Option<&CaptureHistory>) -> bool {
    history.is_some_and(|history| {
        let reaches_back = history.first_record_at.duration_since(saved.saved_at) <= TIME_RESOLUTION;
        !history.is_unreadable && (reaches_back || history.hold_changed_at.is_some())
    })
}

fn retention(job: &Object) -> Duration {
    let text = job.fields["spec"]["retention"].as_str().unwrap_or_default();
    GoDuration::parse(text).map_or(limits::RETENTION.max, |retention| retention.get())
}

#[cfg(test)]
mod tests;

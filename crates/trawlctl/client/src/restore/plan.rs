//! Decides for each capture whether its CaptureJob is restored, and with which legal hold and retention.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use trawl_api::{CaptureJobStatus, FailureReason, GoDuration, LegalHold, clean, limits};
use trawl_artifact::keys::capture_key;
use trawl_lifecycle::retention::deadline;

use super::history::{CaptureHistory, History, longer};
use crate::backup::file::Backup;
use crate::backup::object::{Kind, Object, ObjectId};

/// Kubernetes rounds its times down to whole seconds.
const TIME_RESOLUTION: SignedDuration = SignedDuration::from_secs(1);
const UNKNOWN_HOLD: &str = "restored while its legal hold was unknown";
const NOT_IN_STORE: &str = "is not in the store, and no record shows its deletion";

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
    /// The job exists, and lacks this hold if there is one.
    Check(Option<LegalHold>),
    /// The job has no capture, or no longer has one.
    NoCapture,
    RetentionOver,
    HoldUnknown,
    Warning(String),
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

/// The steps for each capture. Held captures come first, so that they get a name that two captures have had.
pub fn plan<'a>(sources: &Sources<'a>, live: impl Iterator<Item = &'a Object>) -> Vec<(ObjectId, Step)> {
    let live: BTreeMap<_, _> = live.filter_map(|job| Some((job.capture_uid()?, job))).collect();
    let saved = saved_jobs(sources);
    let complete_since = ledger_complete_since(sources, &live);
    let others = sources
        .stored
        .into_iter()
        .flat_map(BTreeMap::keys)
        .chain(sources.history.captures.keys());
    let uids: BTreeSet<_> = saved
        .keys()
        .chain(live.keys())
        .copied()
        .chain(others.map(String::as_str))
        .collect();
    let mut steps = Vec::new();
    for uid in uids {
        let (saved, history) = (saved.get(uid).copied(), sources.history.captures.get(uid));
        let is_hold_known = is_hold_known(sources.history, complete_since, uid, saved);
        let job = live.get(uid).copied();
        let stored = sources
            .stored
            .and_then(|stored| stored.get(uid))
            .map(Result::as_ref)
            .transpose();
        let unverified = saved.and_then(|saved| unverified_file(sources, uid, saved, history, is_hold_known));
        let (step, remark) = match (job, stored, saved) {
            (Some(job), ..) => (
                existing(sources, job, saved, history, is_hold_known),
                lost_retention(job, history),
            ),
            (None, ..) if unverified.is_some() => (unverified, None),
            (None, Err(problem), _) => (Some(Step::Problem(format!("cannot be adopted: {problem}"))), None),
            (None, Ok(stored), Some(saved)) => (
                Some(lost(sources, saved, history, stored, is_hold_known)),
                shortened_hold(saved, history, sources.now),
            ),
            (None, Ok(_), None) => (history.and_then(|history| only_recorded(sources, history)), None),
        };
        let name = job
            .or(saved.map(|saved| saved.job))
            .map(Object::name)
            .or(history.map(|history| &*history.name));
        let id = ObjectId::new(Kind::CaptureJob, name.unwrap_or(uid));
        steps.extend(step.into_iter().chain(remark).map(|step| (id.clone(), step)));
    }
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

/// A job that exists keeps its state, but gets back a hold that an earlier restore or a snapshot of etcd has lost.
fn existing(
    sources: &Sources<'_>,
    job: &Object,
    saved: Option<SavedJob<'_>>,
    history: Option<&CaptureHistory>,
    is_hold_known: bool,
) -> Option<Step> {
    let is_lacking =
        |hold: &LegalHold| sources.now < hold.until && job.hold().is_none_or(|held| held.until < hold.until);
    let recorded = history.and_then(|history| history.hold.clone());
    if !job.adopts() {
        return recorded.filter(is_lacking).map(|hold| Step::Check(Some(hold)));
    }
    let hold = saved.map_or(recorded, |saved| last_hold(saved, history));
    let may_lack_hold = !is_hold_known
        && saved.is_none_or(|saved| saved.job.metadata.uid != job.metadata.uid)
        && job.hold().is_none_or(|held| held.until <= sources.now)
        && job.fields["status"]["phase"] != "Expired";
    Some(match (hold.filter(is_lacking), history) {
        (Some(hold), None) => Step::Problem(format!(
            "exists without its saved hold until {:.0}, and only the audit ledger shows whether that was lifted",
            hold.until
        )),
        (None, _) if may_lack_hold => match sources.hold_until {
            Some(until) => Step::Check(Some(LegalHold { by: String::new(), reason: UNKNOWN_HOLD.into(), until })),
            None => Step::Problem(
                "exists and can expire, but its legal hold is unknown; name the lost installation's audit ledger, or use --hold-until".into(),
            ),
        },
        (hold, _) => Step::Check(hold),
    })
}

/// This is only reported, because a change of the retention needs a retention administrator.
fn lost_retention(job: &Object, history: Option<&CaptureHistory>) -> Option<Step> {
    let (_, recorded) = history?.retention.as_ref()?;
    let is_lost = recorded.get() > retention(job) && job.fields["status"]["phase"] != "Expired";
    is_lost.then(|| {
        Step::Problem(format!(
            "exists with a shorter retention than the {recorded} in the audit ledger; extend it again"
        ))
    })
}

/// The ledger records that a change was allowed, and the API server may still have failed to store it.
fn shortened_hold(saved: SavedJob<'_>, history: Option<&CaptureHistory>, now: Timestamp) -> Option<Step> {
    let (until, changed_at) = (saved.job.hold()?.until, history?.hold_changed_at?);
    let is_shortened = now < until && last_hold(saved, history).is_none_or(|hold| hold.until < until);
    is_shortened.then(|| Step::Warning(format!(
        "was saved with a hold until {until:.0}, which the audit ledger shows as lifted or shortened at {changed_at:.0}"
    )))
}

/// Reports a capture that only the ledger knows, if it should still exist.
fn only_recorded(sources: &Sources<'_>, history: &CaptureHistory) -> Option<Step> {
    if let Some(hold) = history.hold.as_ref().filter(|hold| sources.now < hold.until) {
        let remedy = match sources.stored {
            Some(_) => "the store does not have it",
            None => "restoring it needs --credentials-dir or --store-dir",
        };
        return Some(Step::Problem(format!(
            "is held until {:.0} and is in no backup; {remedy}",
            hold.until
        )));
    }
    let latest_end = deadline(history.completed_at?, limits::RETENTION.max, None)?;
    let is_missing = sources.stored.is_some() && !history.is_deleted && sources.now < latest_end;
    is_missing.then(|| Step::Problem(NOT_IN_STORE.into()))
}

/// Reports the kept file of a failed capture. No job adopts it, because only a verified manifest shows which job may own,
/// and so delete, the objects of a UID.
fn unverified_file(
    sources: &Sources<'_>,
    uid: &str,
    saved: SavedJob<'_>,
    history: Option<&CaptureHistory>,
    is_hold_known: bool,
) -> Option<Step> {
    let status = serde_json::from_value(saved.job.fields["status"].clone())
        .ok()
        .filter(CaptureJobStatus::has_unverified_file)?;
    let reason = status.failure.as_ref().map(|failure| failure.reason);
    match sources.stored.and_then(|stored| stored.get(uid)) {
        // A file that only arrived late can pass the verification.
        Some(Ok(_)) if reason != Some(FailureReason::ArtifactMismatch) => return None,
        Some(_) => {}
        // A listing omits files without a manifest, so it does not show that this one is gone.
        None if status.is_past_retention(saved.saved_at)
            || history.is_some_and(|history| history.is_deleted) =>
        {
            return None;
        }
        None => {}
    }
    let hold = match last_hold(saved, history).filter(|hold| sources.now < hold.until) {
        Some(hold) => format!(
            "is under a legal hold until {:.0}: {}",
            hold.until,
            clean(&hold.reason, 200)
        ),
        None if is_hold_known => "has no legal hold".into(),
        None => "may be under a legal hold".into(),
    };
    let key = capture_key(saved.job.metadata.namespace.as_deref().unwrap_or_default(), uid);
    Some(Step::Warning(format!(
        "is not restored, because its stored file is unverified. The file {key} stays in the store until you delete it there, and {hold}"
    )))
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
    let has_artifact =
        status["artifact"].is_object() || history.is_some_and(|history| history.completed_at.is_some());
    let ended_at = stored
        .map(|stored| stored.ended_at)
        .or_else(|| status["completedAt"].as_str()?.parse().ok())
        .or_else(|| history?.completed_at);
    let held_until = hold.as_ref().map(|hold| hold.until);
    let is_over = ended_at
        .and_then(|end| deadline(end, retention(&job), held_until))
        .is_some_and(|end| end <= sources.now);
    let is_held = held_until > Some(sources.now);
    let is_deleted = history.is_some_and(|history| history.is_deleted);

    if stored.is_none() {
        let has_failed = status["phase"] == "Failed" && !has_artifact && !job.adopts();
        if has_failed || status["phase"] == "Expired" || is_deleted {
            return Step::NoCapture;
        }
        match sources.stored {
            Some(_) if is_held || (has_artifact && !is_over) => return Step::Problem(NOT_IN_STORE.into()),
            Some(_) => return Step::NoCapture,
            None => {}
        }
    } else if is_deleted && !is_held {
        return Step::Warning(
            "was deleted, and is not restored although the store has a copy; `trawlctl capture adopt` restores it".into(),
        );
    }
    let obstacle = if !is_hold_known {
        Some((Step::HoldUnknown, UNKNOWN_HOLD))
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

/// The end of the last known gap in the ledger. A lost job without any record shows that the ledger is an outdated copy,
/// even if a new installation has continued it. The gap lasts until the next record.
fn ledger_complete_since(sources: &Sources<'_>, live: &BTreeMap<&str, &Object>) -> Timestamp {
    let live: BTreeSet<_> = live
        .values()
        .filter_map(|job| job.metadata.uid.as_ref())
        .collect();
    let stored = sources
        .stored
        .into_iter()
        .flatten()
        .filter_map(|(uid, stored)| Some((uid, stored.as_ref().ok()?.ended_at)));
    let items = sources.backups.iter().flat_map(|backup| &backup.items);
    let saved = items
        .filter(|item| item.kind == Kind::CaptureJob)
        .filter_map(|job| {
            let created_by = job.revision().0?.checked_add(TIME_RESOLUTION).ok()?;
            Some((job.metadata.uid.as_ref()?, created_by))
        });
    let unrecorded = stored
        .chain(saved)
        .filter(|(uid, _)| !live.contains(uid) && !sources.history.jobs.contains(*uid));
    match unrecorded.map(|(_, time)| time).max() {
        Some(time) => sources
            .history
            .times
            .range(time..)
            .next()
            .copied()
            .unwrap_or(Timestamp::MAX),
        None => Timestamp::MIN,
    }
}

/// The silence of a ledger proves something only if the ledger reaches back to the saved state, or else to the first job
/// of the capture. A new installation's ledger is valid too, but knows no earlier hold.
fn is_hold_known(
    ledger: &History,
    complete_since: Timestamp,
    uid: &str,
    saved: Option<SavedJob<'_>>,
) -> bool {
    if saved.is_some_and(|saved| saved.is_final) {
        return true;
    }
    ledger.captures.get(uid).is_some_and(|history| {
        let begins_at = history.first_record_at.max(complete_since);
        let reaches_back = match saved {
            Some(saved) => begins_at.duration_since(saved.saved_at) <= TIME_RESOLUTION,
            None => ledger.jobs.contains(uid) && complete_since <= history.first_record_at,
        };
        !history.is_unreadable && (reaches_back || history.hold_changed_at >= Some(complete_since))
    })
}

fn retention(job: &Object) -> Duration {
    let text = job.fields["spec"]["retention"].as_str().unwrap_or_default();
    GoDuration::parse(text).map_or(limits::RETENTION.max, |retention| retention.get())
}

#[cfg(test)]
mod tests;

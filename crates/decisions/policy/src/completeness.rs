//! Whether the captures of a policy hold the packets of their events.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::conditions::ConditionStatus::{False, True, Unknown};
use trawl_api::conditions::{ObservedCondition, find};
use trawl_api::{CaptureJobStatus, ConditionType, Reason};

/// How long an incomplete capture is reported although complete ones have followed it.
pub(super) const REPORTED_FOR: Duration = Duration::from_secs(24 * 3600);

/// What a finished capture holds of its event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Completeness {
    Complete,
    /// With the likely cause.
    Incomplete(String),
}

impl Completeness {
    /// `None` while the job runs, when nothing has checked its file, and for a flow that is never recorded.
    pub fn of(status: &CaptureJobStatus) -> Option<Self> {
        let checked = find(&status.conditions, ConditionType::EventCaptured);
        match (checked, &status.failure) {
            (Some(condition), _) if condition.reason == Reason::NeverRecorded.as_str() => None,
            (Some(condition), _) if condition.status == True.as_str() => Some(Self::Complete),
            (Some(condition), _) if condition.status == False.as_str() => {
                Some(Self::Incomplete(condition.message.clone()))
            }
            (_, Some(failure)) => Some(Self::Incomplete(format!("it failed: {}", failure.reason))),
            _ => None,
        }
    }
}

/// A job whose completeness is known.
pub(super) struct CheckedJob<'a> {
    pub requested_at: Timestamp,
    pub name: &'a str,
    pub completeness: &'a Completeness,
}

/// The condition `CapturesComplete`. `captures` begins with the newest.
pub(super) fn condition<'a>(
    captures: impl Iterator<Item = CheckedJob<'a>>,
    now: Timestamp,
) -> ObservedCondition {
    // The newest one always counts: the passing of a day does not show that the cause is gone.
    let recent = captures
        .enumerate()
        .take_while(|(position, job)| *position == 0 || job.requested_at > now - REPORTED_FOR);
    let mut all = 0;
    let mut incomplete = 0;
    let mut newest = None;
    for (
        _,
        CheckedJob {
            name, completeness, ..
        },
    ) in recent
    {
        all += 1;
        if let Completeness::Incomplete(cause) = completeness {
            incomplete += 1;
            newest.get_or_insert((name, cause));
        }
    }
    let (status, reason, message) = match newest {
        Some((name, cause)) => (
            False,
            Reason::CapturesIncomplete,
            format!(
                "packets of the event are missing in {incomplete} of {all} recent captures, last in {name}: {cause}"
            ),
        ),
        None if all == 0 => (
            Unknown,
            Reason::NoCaptures,
            "no capture has been checked yet".into(),
        ),
        None => (True, Reason::CapturesComplete, String::new()),
    };
    ObservedCondition::new(ConditionType::CapturesComplete, status, reason, message)
}

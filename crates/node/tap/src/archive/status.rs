//! Judges the archive by the daemon's status and by what became of the tap's requests.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::counter;
use trawl_api::{FlowArchive, FlowArchiveCause};
use trawl_control::{ArchiveCause, ArchiveStatus};
use trawl_coverage::storage::reported_loss;
use trawl_policy::archive::HISTORY_MISS;
use trawl_policy::orders::ArchiveSettings;
use trawl_policy::sources::SHOWN_FOR;
use trawl_recorder::archive::ArchiveDelivery;

const SECOND_NS: u64 = 1_000_000_000;

/// What the sensor knows of the policies of its tap.
#[derive(Clone, Copy, Debug, Default)]
pub struct PolicyState {
    pub is_known: bool,
    pub is_unreadable: bool,
    /// What the operator sends while a policy archives flows.
    pub settings: Option<ArchiveSettings>,
    /// Alerts that could not wait until the policies were known.
    pub skipped: u64,
    pub last_skip: Option<Timestamp>,
}

/// The sensor's side of the archive.
#[derive(Clone, Debug, Default)]
pub struct ArchiveState {
    pub policies: PolicyState,
    pub delivery: ArchiveDelivery,
}

impl ArchiveState {
    /// Continues the miss that an earlier sensor has reported. The report has no time of the miss, so its own counts.
    pub fn resume(&mut self, previous: &FlowArchive, reported: Timestamp) {
        let last = match previous.cause() {
            Some(FlowArchiveCause::AlertsSkipped) => &mut self.policies.last_skip,
            Some(FlowArchiveCause::NotStored) => &mut self.delivery.last_not_stored,
            Some(FlowArchiveCause::HistoryMiss) => &mut self.delivery.last_missing,
            _ => return,
        };
        last.get_or_insert(reported);
    }

    /// The field `archive` of a sensor's report, or `None` where nothing is archived or wanted. An archive that
    /// `was_reported` stays until the daemon says that it is empty. `daemon` is `None` while the tap is not attached.
    pub fn status(
        &self,
        daemon: Option<&ArchiveStatus>,
        was_reported: bool,
        now: Timestamp,
    ) -> Option<FlowArchive> {
        let open = daemon.filter(|status| status.is_open);
        let has_flows = match open {
            Some(status) => status.events > 0 || !status.losses.is_empty(),
            None => was_reported,
        };
        let is_wanted =
            self.policies.settings.is_some() || (!self.policies.is_known && self.policies.skipped > 0);
        // The histories have the same key, and files of another key count no events.
        let lacks_key = daemon.is_some_and(|status| status.problem_cause == Some(ArchiveCause::KeyMissing));
        (is_wanted || has_flows || lacks_key).then(|| {
            let mut archive = self.judge(daemon, now);
            archive.problem = archive.problem.map(|problem| trawl_api::clean(&problem, 256));
            archive
        })
    }

    /// What the archive has, and its worst problem.
    pub fn judge(&self, daemon: Option<&ArchiveStatus>, now: Timestamp) -> FlowArchive {
        let open = daemon.filter(|status| status.is_open);
        // The limit of 0 reports an archive that is off. Whether that is a problem depends on the policy.
        let is_off = daemon.is_some_and(|status| status.is_off);
        let problem = daemon.and_then(daemon_problem).or_else(|| self.own_problem(now));
        let problem = problem.filter(|(cause, _)| !is_off || *cause == FlowArchiveCause::Unreadable);
        let (cause, problem) = problem.unzip();
        let losses = open.into_iter().flat_map(|status| &status.losses);
        FlowArchive {
            bytes: open.map(|status| counter(status.bytes)),
            limit_bytes: open
                .map(|status| counter(status.budget_bytes))
                .filter(|limit| is_off || *limit > 0),
            events: open.map(|status| counter(status.events)),
            oldest_event_time: open.and_then(|status| time(status.oldest_ns? / SECOND_NS)),
            expected_reach_seconds: open.and_then(|status| status.expected_reach_seconds.map(counter)),
            encrypted: daemon.and_then(|status| status.is_encrypted.then_some(true)),
            missed_events: counter(self.delivery.missed() + self.policies.skipped),
            losses: losses
                .map(reported_loss)
                .take(ArchiveStatus::MAX_LOSSES)
                .collect(),
            problem,
            problem_cause: cause.map(|cause| cause.as_str().into()),
        }
    }

    /// The texts have no counts or times of events, so that a storm does not change the report.
    fn own_problem(&self, now: Timestamp) -> Option<(FlowArchiveCause, String)> {
        use FlowArchiveCause::{AlertsSkipped, HistoryMiss, NotStored, Other};
        let is_recent = |at: Timestamp| now.duration_since(at).unsigned_abs() < SHOWN_FOR;
        let omitted = self
            .policies
            .settings
            .map_or(0, |settings| settings.omitted_policies);
        Some(if let Some(problem) = &self.delivery.problem {
            (Other, problem.clone())
        } else if self.policies.is_unreadable {
            (
                Other,
                "the sensor cannot read all policies; operator and sensor must have the same version".into(),
            )
        } else if omitted > 0 {
            (
                Other,
                format!(
                    "the tap has too many archiving policies, and the sensor lacks {omitted}; merge some"
                ),
            )
        } else if self.policies.last_skip.is_some_and(is_recent) {
            (
                AlertsSkipped,
                "alerts were not archived while the sensor waited for its policies from the API server"
                    .into(),
            )
        } else if self.delivery.last_not_stored.is_some_and(is_recent) {
            (
                NotStored,
                "the flow of a recent event was not stored; check the disk and the log of trawl-captured"
                    .into(),
            )
        } else if self.delivery.last_missing.is_some_and(is_recent) {
            (
                HistoryMiss,
                format!(
                    "{HISTORY_MISS}; if the sensor was stopped at that time, nothing needs repair; otherwise check the interface and the delay of the event source, or raise --history"
                ),
            )
        } else {
            return None;
        })
    }
}

fn daemon_problem(status: &ArchiveStatus) -> Option<(FlowArchiveCause, String)> {
    let problem = status.problem.clone()?;
    let cause = match status.problem_cause {
        Some(ArchiveCause::Unreadable) => FlowArchiveCause::Unreadable,
        Some(ArchiveCause::KeyMissing) => FlowArchiveCause::KeyMissing,
        Some(ArchiveCause::Other) | None => FlowArchiveCause::Other,
    };
    Some((cause, problem))
}

fn time(second: u64) -> Option<Time> {
    Timestamp::from_second(counter(second)).ok().map(Time)
}

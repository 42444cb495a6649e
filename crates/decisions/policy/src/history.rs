//! What a decision knows of the past: the jobs of all policies, and the drops that count towards thresholds.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::ops::Range;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use trawl_api::{CaptureJob, FailureReason};
use trawl_artifact::join::{Coverage, JoinRequest};
use trawl_events::event::Event;

use super::completeness::{CheckedJob, REPORTED_FOR};
use super::job_record::{JobRecord, RepeatKey};
use super::join::JoinWait;
use super::threshold::DropCounts;
use super::wanted::{WantedCapture, before};
use super::{Policy, drill};

/// No cooldown, limit or replay reaches an older job.
const MAX_RELEVANT_AGE: Duration = Duration::from_secs(2 * 3600);

/// The drops between the hosts of an event, and how many the policy needs.
pub(super) struct DropCount {
    pub count: usize,
    pub needed: usize,
}

/// For each key, names of jobs in the order of a time.
#[derive(Debug)]
struct Timelines<K>(HashMap<K, BTreeSet<(Timestamp, String)>>);

impl<K> Default for Timelines<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Clone + Eq + Hash> Timelines<K> {
    fn insert(&mut self, key: &K, time: Timestamp, name: &str) {
        self.0.entry(key.clone()).or_default().insert((time, name.into()));
    }

    fn remove(&mut self, key: &K, time: Timestamp, name: &str) {
        let timeline = self.0.get_mut(key);
        if timeline.is_some_and(|timeline| timeline.remove(&(time, name.into())) && timeline.is_empty()) {
            self.0.remove(key);
        }
    }

    /// The newest first.
    fn within<'a>(&'a self, key: &K, times: Range<Timestamp>) -> impl Iterator<Item = &'a str> + use<'a, K> {
        let bounds = (times.start, String::new())..(times.end, String::new());
        let entries = self.0.get(key).map(|timeline| timeline.range(bounds));
        entries.into_iter().flatten().rev().map(|(_, name)| name.as_str())
    }
}

#[derive(Debug, Default)]
pub struct DecisionHistory {
    jobs: HashMap<String, JobRecord>,
    /// By the times of the job's own event and of those that it names as joined.
    by_repeat: Timelines<RepeatKey>,
    /// By the time of the event.
    by_filter: Timelines<String>,
    /// By the time of the request.
    by_policy: Timelines<String>,
    /// When the capture daemon was first asked about a job.
    asked: HashMap<String, Timestamp>,
    pub join_wait: JoinWait,
    /// By the UID of the policy.
    pub(super) thresholds: HashMap<String, DropCounts>,
}

impl DecisionHistory {
    /// Adds or updates a job. Manual jobs and drills are ignored.
    pub(super) fn add_job(&mut self, job: &CaptureJob, now: Timestamp) {
        let name = job.metadata.name.clone().unwrap_or_default();
        let Some(mut record) = JobRecord::of(job, now).filter(|_| !drill::is_drill(job)) else {
            return;
        };
        record.joins = self.take_job(&name).map(|known| known.joins).unwrap_or_default();
        for (key, time) in &record.joins.named {
            self.by_repeat.insert(key, *time, &name);
        }
        self.by_repeat.insert(&record.key, record.event_time, &name);
        self.by_filter
            .insert(&record.bounds.filter, record.event_time, &name);
        self.by_policy
            .insert(&record.policy_uid, record.requested_at, &name);
        let policy_uid = record.policy_uid.clone();
        self.jobs.insert(name, record);
        self.forget_old_jobs(&policy_uid, now);
        self.forget_old_joins(now);
    }

    pub fn remove_job(&mut self, name: &str) {
        self.take_job(name);
    }

    fn take_job(&mut self, name: &str) -> Option<JobRecord> {
        let record = self.jobs.remove(name)?;
        for (key, time) in &record.joins.named {
            self.by_repeat.remove(key, *time, name);
        }
        self.by_repeat.remove(&record.key, record.event_time, name);
        self.by_filter
            .remove(&record.bounds.filter, record.event_time, name);
        self.by_policy
            .remove(&record.policy_uid, record.requested_at, name);
        Some(record)
    }

    pub(super) fn add_answer(
        &mut self,
        wanted: &WantedCapture<'_>,
        request: &JoinRequest,
        answer: Option<Coverage>,
        now: Timestamp,
    ) {
        let Some(record) = self.jobs.get_mut(&request.capture) else {
            return;
        };
        self.asked.entry(request.capture.clone()).or_insert(now);
        if record
            .joins
            .add_answer(wanted.event.id, request, answer, self.join_wait, now)
        {
            record.joins.named.push((wanted.key.clone(), wanted.event.time));
            self.by_repeat
                .insert(&wanted.key, wanted.event.time, &request.capture);
        }
    }

    /// Keeps the jobs of a policy that its status reports on, its newest, and its newest checked one.
    /// Ended jobs may stay in a cluster for years.
    fn forget_old_jobs(&mut self, policy_uid: &String, now: Timestamp) {
        let old = self
            .by_policy
            .within(policy_uid, Timestamp::MIN..now - 2 * REPORTED_FOR);
        let mut ended = Vec::from_iter(old.filter(|name| !self.jobs[*name].is_active));
        let checked = ended
            .iter()
            .copied()
            .find(|name| self.jobs[*name].completeness.is_some());
        let kept = [ended.first().copied(), checked];
        ended.retain(|name| !kept.contains(&Some(name)));
        for name in Vec::from_iter(ended.into_iter().map(String::from)) {
            self.remove_job(&name);
        }
    }

    /// Frees what was kept for joins to old jobs.
    fn forget_old_joins(&mut self, now: Timestamp) {
        for (name, _) in self.asked.extract_if(|_, since| *since < now - MAX_RELEVANT_AGE) {
            let Some(record) = self.jobs.get_mut(&name) else {
                continue;
            };
            for (key, time) in std::mem::take(&mut record.joins).named {
                self.by_repeat.remove(&key, time, &name);
            }
        }
    }

    pub fn job_names(&self) -> BTreeSet<String> {
        self.jobs.keys().cloned().collect()
    }

    /// Removes the jobs that no longer matter, where no API server reports deletions.
    pub fn remove_old_jobs(&mut self, now: Timestamp) {
        let old = self
            .jobs
            .iter()
            .filter(|(_, job)| job.requested_at < now - MAX_RELEVANT_AGE);
        for name in Vec::from_iter(old.map(|(name, _)| name.clone())) {
            self.remove_job(&name);
        }
    }

    /// The jobs that have an event of the same rule and flow less than `distance` away. By the times of events and in both
    /// directions, so that the answer is the same whenever and in whichever order they are replayed.
    pub(super) fn repeats(
        &self,
        wanted: &WantedCapture<'_>,
        distance: Duration,
    ) -> impl Iterator<Item = (&str, &JobRecord)> {
        let time = wanted.event.time;
        let times = before(time, distance - Duration::from_nanos(1))
            ..time.checked_add(distance).unwrap_or(Timestamp::MAX);
        self.by_repeat
            .within(&wanted.key, times)
            .map(|name| (name, &self.jobs[name]))
    }

    /// The jobs whose bounds include the event, each with the period that it must cover.
    pub(super) fn joinable<'a>(
        &'a self,
        wanted: &WantedCapture<'_>,
    ) -> impl Iterator<Item = (&'a str, &'a JobRecord, Range<Timestamp>)> {
        let names = wanted
            .filters()
            .flat_map(|filter| self.by_filter.within(&filter.into(), wanted.neighbourhood()));
        names.filter_map(|name| Some((name, &self.jobs[name], wanted.period_in(&self.jobs[name])?)))
    }

    /// The newest first.
    pub(super) fn jobs_of(&self, policy_uid: &str) -> impl Iterator<Item = (&str, &JobRecord)> {
        let names = self
            .by_policy
            .within(&policy_uid.into(), Timestamp::MIN..Timestamp::MAX);
        names.map(|name| (name, &self.jobs[name]))
    }

    pub(super) fn failure_of(&self, job: &str) -> Option<FailureReason> {
        self.jobs.get(job)?.failure
    }

    /// The jobs of a policy whose completeness is known, the newest first.
    pub(super) fn checked_jobs(&self, policy_uid: &str) -> impl Iterator<Item = CheckedJob<'_>> {
        self.jobs_of(policy_uid).filter_map(|(name, job)| {
            Some(CheckedJob {
                requested_at: job.requested_at,
                name,
                completeness: job.completeness.as_ref()?,
            })
        })
    }

    pub(super) fn has_jobs(&self, policy_uid: &str) -> bool {
        self.jobs_of(policy_uid).next().is_some()
    }

    pub(super) fn active_jobs(&self, policy_uid: &str) -> usize {
        self.jobs_of(policy_uid).filter(|(_, job)| job.is_active).count()
    }

    /// `None` for a policy without a threshold.
    pub(super) fn drop_count(&self, policy: &Policy, event: &Event) -> Option<DropCount> {
        let (threshold, flow) = (policy.threshold()?, event.flow.as_ref()?);
        let count = self
            .thresholds
            .get(&policy.reference.uid)
            .map_or(0, |drops| drops.count(flow, event.time, threshold));
        Some(DropCount {
            count,
            needed: threshold.count as usize,
        })
    }
}

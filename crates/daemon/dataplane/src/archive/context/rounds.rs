//! Decides when contexts are read. A pass costs nearly the same for one host as for thousands, so contexts wait for each other
//! while the flow history on disk keeps their frames safe.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::PlanKey;
use super::collector::Excerpt;
use super::plan::{Request, SubjectPlan};
use crate::archive::pace::ReadPace;
use crate::past::Past;

/// At this interval, each frame is read about twice.
const MAX_INTERVAL: Duration = Duration::from_secs(600);
/// Younger frames are never in danger, so that no context is stored in tiny parts.
const MIN_AGE_NS: u64 = 60_000_000_000;
const MAX_PASS_REQUESTS: usize = 4096;

/// How long the flow history keeps its frames.
#[derive(Clone, Copy, Debug)]
pub(super) struct Safety {
    /// All queues have come to this time.
    reached_ns: u64,
    /// Earlier frames may be gone soon.
    endangered_ns: u64,
    /// How far the disk reaches back. Zero unless it works.
    reach: Duration,
}

impl Safety {
    pub fn of(past: &Past, reached_ns: u64) -> Self {
        let on_disk = past.flow_ring.get().and_then(|ring| {
            Some((
                past.on_disk_from_ns(reached_ns)?,
                ring.endangered_until_ns(reached_ns),
            ))
        });
        let (from_ns, endangered_ns) = on_disk.unwrap_or((reached_ns, reached_ns));
        Self {
            reached_ns,
            endangered_ns: endangered_ns.min(reached_ns.saturating_sub(MIN_AGE_NS)),
            reach: Duration::from_nanos(reached_ns.saturating_sub(from_ns)),
        }
    }
}

/// A round has the passes for all that was due when it began.
#[derive(Debug)]
pub(super) struct Rounds {
    /// The subjects that the current round has not finished.
    open: BTreeSet<PlanKey>,
    /// When it began, also by the clock of the frames.
    began: Option<(Instant, u64)>,
    interval: Duration,
    pace: ReadPace,
}

impl Default for Rounds {
    fn default() -> Self {
        Self {
            open: BTreeSet::new(),
            began: None,
            interval: Duration::ZERO,
            pace: ReadPace::OF_DISK,
        }
    }
}

impl Rounds {
    pub fn next_pass(
        &mut self,
        plans: &BTreeMap<PlanKey, SubjectPlan>,
        safety: Safety,
        now: Instant,
    ) -> Vec<(PlanKey, Request)> {
        let is_in_round = self.began.is_some_and(|(at, _)| now - at < self.interval);
        let waits_for_next_round = is_in_round
            && self.open.is_empty()
            && plans
                .values()
                .all(|plan| plan.earliest_ns() >= safety.endangered_ns);
        // A pass over frames in danger may begin one interval before the pace allows another.
        if waits_for_next_round || !self.pace.allows(now + MAX_INTERVAL) {
            return Vec::new();
        }
        let mut due = Vec::from_iter(plans.iter().flat_map(|(key, plan)| {
            let requests = plan.due(safety.reached_ns, safety.endangered_ns);
            requests.into_iter().map(|request| (*key, request))
        }));
        let is_urgent = due
            .iter()
            .any(|(_, request)| request.period.start < safety.endangered_ns);
        if !is_urgent && !self.pace.allows(now) {
            return Vec::new();
        }
        match self.began {
            _ if due.is_empty() => {}
            Some((_, began_ns)) if is_in_round && !is_urgent => {
                due.retain(|(key, request)| self.open.contains(key) && request.period.end <= began_ns);
            }
            _ => {
                (self.began, self.interval) =
                    (Some((now, safety.reached_ns)), MAX_INTERVAL.min(safety.reach / 2));
            }
        }
        self.open = due.iter().map(|(key, _)| *key).collect();
        // The ring gives up its oldest frames first.
        due.sort_by_key(|(_, request)| request.period.start);
        due.truncate(MAX_PASS_REQUESTS);
        due
    }

    /// Returns the excerpts to store. What a slow disk has left unread waits for the next pass, which has less to read
    /// unless this one has finished nothing.
    pub fn finish_pass(
        &mut self,
        mut excerpts: Vec<(PlanKey, Excerpt)>,
        read_bytes: u64,
        now: Instant,
    ) -> Vec<(PlanKey, Excerpt)> {
        self.pace.count(read_bytes, now);
        if excerpts.iter().any(|(_, excerpt)| !excerpt.has_timed_out) {
            excerpts.retain(|(_, excerpt)| !excerpt.has_timed_out);
        }
        excerpts
    }
}

#[cfg(test)]
mod tests {
    use trawl_history::archive::Records;

    use super::super::Subject;
    use super::super::plan::PlannedEvent;
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const DAY: u64 = 86_400;

    fn empty_excerpt(request: Request, has_timed_out: bool) -> Excerpt {
        Excerpt {
            request,
            records: Records::default(),
            gaps: Vec::new(),
            has_timed_out,
            is_unauthenticated: false,
        }
    }

    /// A new host alerts every ten seconds for half an hour. Returns the seconds of the passes, and the greatest age of
    /// what they read after an alert. The first pass reads `first_bytes`.
    fn passes(safe_seconds: u64, first_bytes: u64) -> (Vec<u64>, u64) {
        let (mut rounds, mut plans, began) = (Rounds::default(), BTreeMap::new(), Instant::now());
        let (mut passes, mut oldest) = (Vec::new(), 0);
        for second in 0..2800 {
            let reached_ns = (DAY + second) * SECOND;
            if second < 1800 && second % 10 == 0 {
                let mut plan =
                    SubjectPlan::new(Subject::of_host([10, 0, 0, (second / 10) as u8].into()), 60, 0);
                plan.add_event(PlannedEvent::at(reached_ns));
                plans.insert(plan.key(), plan);
            }
            let safety = Safety {
                reached_ns,
                endangered_ns: reached_ns - safe_seconds * SECOND,
                reach: Duration::from_secs(DAY),
            };
            let pass = rounds.next_pass(&plans, safety, began + Duration::from_secs(second));
            if second == 0 {
                rounds.finish_pass(Vec::new(), first_bytes, began);
            }
            passes.extend((!pass.is_empty()).then_some(second));
            for (key, request) in pass {
                if request.period.start >= request.event_ns {
                    oldest = oldest.max((reached_ns - request.period.start) / SECOND);
                }
                let excerpt = empty_excerpt(request, false);
                plans.get_mut(&key).unwrap().add_excerpt(excerpt, &[]);
            }
        }
        assert!(plans.values().all(SubjectPlan::is_done));
        (passes, oldest)
    }

    #[test]
    fn first_context_is_read_at_once_and_later_ones_share_few_passes() {
        assert_eq!(passes(DAY, 0).0, Vec::from_iter((0..=2400).step_by(600)));
    }

    #[test]
    fn context_is_read_before_a_short_history_loses_it() {
        for safe_seconds in [60, 400, 700] {
            for first_bytes in [0, 6_000_000_000] {
                let oldest = passes(safe_seconds, first_bytes).1;
                assert!(oldest <= safe_seconds + 1, "{safe_seconds} {first_bytes}");
            }
        }
    }

    #[test]
    fn long_pass_delays_the_next_while_nothing_is_in_danger() {
        assert_eq!(passes(DAY, 25_600_000_000).0[..2], [0, 800]);
    }

    #[test]
    fn unread_period_is_tried_again_while_passes_finish_something() {
        let mut plan = SubjectPlan::new(Subject::of_host([10, 0, 0, 1].into()), 60, 0);
        plan.add_event(PlannedEvent::at(DAY * SECOND));
        let stored = |timeouts: [bool; 2]| {
            let requests = plan.due(2 * DAY * SECOND, 0).into_iter().zip(timeouts);
            let excerpts = requests.map(|(request, is_late)| (plan.key(), empty_excerpt(request, is_late)));
            let stored = Rounds::default().finish_pass(excerpts.collect(), 0, Instant::now());
            Vec::from_iter(stored.iter().map(|(_, excerpt)| excerpt.has_timed_out))
        };
        assert_eq!(stored([true, false]), [false]);
        assert_eq!(stored([true, true]), [true, true]);
    }
}

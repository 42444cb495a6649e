//! Logs the start of each problem, repeats it while it lasts, and logs its end.

use std::time::{Duration, Instant};

use trawl_coverage::{Kind, Platform, Problem};

const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
/// For a message that has changed in more than its numbers.
const CHANGE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Started,
    Continues,
    Ended,
}

/// The present problems, as and when each was last logged.
#[derive(Default)]
pub struct Journal(Vec<(Problem, Instant)>);

impl Journal {
    pub fn log(&mut self, problems: &[Problem], now: Instant) {
        for (stage, problem) in self.update(problems, now) {
            let (kind, subject) = (problem.kind.as_str(), problem.subject.as_deref());
            let (effect, remedy) = (
                Platform::Machine.effect(problem.kind),
                Platform::Machine.remedy(problem.kind),
            );
            match (stage, problem.kind) {
                (Stage::Ended, _) => tracing::info!(kind, subject, ?stage, "{kind} has ended"),
                (Stage::Continues, _) if problem.accepted => {}
                _ if problem.accepted => tracing::info!(kind, subject, ?stage, "accepted: {problem}"),
                // Every start has this one.
                (Stage::Started, Kind::AnalyzerStarting) => {
                    tracing::info!(kind, subject, ?stage, "{problem}");
                }
                _ => tracing::warn!(
                    kind,
                    subject,
                    ?stage,
                    problem = problem.message,
                    effect,
                    remedy,
                    "{problem}"
                ),
            }
        }
    }

    /// Returns the lines that are due.
    fn update(&mut self, problems: &[Problem], now: Instant) -> Vec<(Stage, Problem)> {
        let ended = self.0.extract_if(.., |(logged, _)| {
            !problems.iter().any(|problem| problem.is_same(logged))
        });
        let mut lines = Vec::from_iter(ended.map(|(logged, _)| (Stage::Ended, logged)));
        for problem in problems {
            match self.0.iter_mut().find(|(logged, _)| logged.is_same(problem)) {
                None => {
                    self.0.push((problem.clone(), now));
                    lines.push((Stage::Started, problem.clone()));
                }
                Some((logged, at)) if now >= *at + interval(logged, problem) => {
                    (*logged, *at) = (problem.clone(), now);
                    lines.push((Stage::Continues, problem.clone()));
                }
                Some(_) => {}
            }
        }
        lines
    }
}

fn interval(logged: &Problem, present: &Problem) -> Duration {
    let words = |problem: &Problem| problem.message.replace(char::is_numeric, "");
    if words(logged) != words(present) {
        CHANGE_INTERVAL
    } else if present.degrades() {
        REPEAT_INTERVAL
    } else {
        WARNING_INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::{Continues, Ended, Started};
    use super::*;

    fn logged(problem_at: impl Fn(u64) -> Option<Problem>) -> Vec<(u64, Stage)> {
        let (mut journal, start) = (Journal::default(), Instant::now());
        Vec::from_iter((0..1000).flat_map(|second| {
            let lines = journal.update(problem_at(second).as_slice(), start + Duration::from_secs(second));
            lines.into_iter().map(move |(stage, _)| (second, stage))
        }))
    }

    #[test]
    fn problem_is_repeated_every_minute_until_its_end() {
        let lines = logged(|second| (5..130).contains(&second).then(|| Problem::new(Kind::Silent, "")));
        assert_eq!(
            lines,
            [(5, Started), (65, Continues), (125, Continues), (130, Ended)]
        );
    }

    #[test]
    fn new_cause_is_logged_early_and_a_new_count_is_not() {
        let cause = |second| if second < 20 { "evicted" } else { "damaged" };
        let lines = logged(|second| {
            Some(Problem::new(
                Kind::FlowsLost,
                format!("{second} {}", cause(second)),
            ))
        });
        assert_eq!(lines, [(0, Started), (20, Continues), (620, Continues)]);
    }
}

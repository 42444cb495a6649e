//! Decides which rules are new, and words the outcome of their hunt. Rules are known by their fingerprints.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use trawl_search::hunt::{MAX_RULES, SensorHunt};

use crate::hunt::coverage::NOTHING_STORED;

const MAX_ATTEMPTS: u32 = 3;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct State {
    /// Absent before the first content.
    known: Option<BTreeSet<u64>>,
    /// Whether a content has had a layer of every source.
    was_complete: bool,
    /// The rules of the hunt that has begun, from where it goes on, and how often it has failed.
    running: BTreeSet<u64>,
    since: Option<Timestamp>,
    failures: u32,
    /// The rules of the next hunt.
    waiting: BTreeSet<u64>,
    /// For the status of the tap, which must quote no rule.
    pub status: Option<String>,
}

impl State {
    pub fn add_content(&mut self, rules: BTreeSet<u64>, is_complete: bool, is_on: bool, now: Timestamp) {
        let is_first = self.known.is_none() || (is_complete && !self.was_complete);
        let known = self.known.get_or_insert_default();
        let new = Vec::from_iter(rules.difference(known).copied());
        // The rules of a layer that is missing for a while are not new when it returns.
        if is_complete {
            known.clear();
        }
        known.extend(&rules);
        self.was_complete |= is_complete;
        for pending in [&mut self.running, &mut self.waiting] {
            pending.retain(|rule| is_on && known.contains(rule));
        }
        if !is_on {
            self.status = None;
        } else if !is_first && self.waiting.len() + new.len() > MAX_RULES {
            self.status = Some(format!(
                "no hunt at {now:.0}: {} new rules count as the first load of a rule set",
                new.len()
            ));
        } else if !is_first {
            self.waiting.extend(new);
        }
    }

    pub fn has_work(&self) -> bool {
        !(self.running.is_empty() && self.waiting.is_empty())
    }

    /// Returns the rules of the next run, and where it begins.
    pub fn begin(&mut self, now: Timestamp) -> (BTreeSet<u64>, Option<Timestamp>) {
        if self.running.is_empty() {
            (self.running, self.since, self.failures) = (std::mem::take(&mut self.waiting), None, 0);
        }
        self.status = Some(format!(
            "running since {now:.0}; new rules: {}",
            self.running.len()
        ));
        (self.running.clone(), self.since)
    }

    pub fn advance(&mut self, time: Timestamp) {
        self.since = self.since.max(Some(time));
    }

    /// Returns whether the hunt is to be tried again.
    pub fn end(&mut self, report: &SensorHunt, now: Timestamp) -> bool {
        let (rules, hits) = (
            self.running.len(),
            report.hits.iter().filter(|hit| !hit.is_known).count(),
        );
        let is_final = report.covered.is_some()
            || report.unloaded.len() >= rules
            || report
                .problems
                .iter()
                .all(|problem| problem.starts_with(NOTHING_STORED));
        self.failures += u32::from(!is_final);
        let is_retried = !is_final && self.failures < MAX_ATTEMPTS;
        let outcome = match (&report.covered, is_retried) {
            (Some(_), _) if report.is_complete() && report.warnings.is_empty() => "finished",
            (Some(_), _) if report.is_complete() => "finished with warnings, which are in the sensor's log,",
            (Some(_), _) => "finished with gaps, which the sensor's log names,",
            (None, true) => "failed and will be tried again, for a cause in the sensor's log,",
            (None, false) => "given up, for a cause in the sensor's log,",
        };
        let from = report.covered.as_ref().and_then(|covered| covered.from);
        let from = from.map(|from| format!("; flow history from {from:.0}"));
        self.status = Some(format!(
            "{outcome} at {now:.0}; new rules: {rules}; new hits: {hits}{}",
            from.unwrap_or_default()
        ));
        if !is_retried {
            self.running.clear();
        }
        is_retried
    }
}

#[cfg(test)]
mod tests {
    use trawl_search::hunt::Covered;

    use super::*;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    /// The rules that are hunted with after this content.
    fn hunted(state: &mut State, rules: impl IntoIterator<Item = u64>, is_complete: bool) -> Vec<u64> {
        state.add_content(rules.into_iter().collect(), is_complete, true, NOW);
        let (rules, _) = state.begin(NOW);
        let covered = Some(Covered::default());
        assert!(!state.end(
            &SensorHunt {
                covered,
                ..SensorHunt::default()
            },
            NOW
        ));
        rules.into_iter().collect()
    }

    #[test]
    fn first_load_of_a_rule_set_starts_no_hunt() {
        let mut state = State::default();
        assert_eq!(hunted(&mut state, [1], false), [0; 0]);
        assert_eq!(hunted(&mut state, [1, 2], false), [2]);
        assert_eq!(
            hunted(&mut state, [1, 2, 3], true),
            [0; 0],
            "the download has arrived"
        );
        assert_eq!(hunted(&mut state, [1, 2], false), [0; 0]);
        assert_eq!(hunted(&mut state, [1, 2, 3, 4], true), [4], "it has returned");
        state.add_content((0..20_000).collect(), true, true, NOW);
        assert!(!state.has_work() && state.status.unwrap().contains("first load"));
    }

    #[test]
    fn interrupted_hunt_goes_on_after_a_restart_and_later_rules_wait() {
        let mut state = State::default();
        hunted(&mut state, [1], true);
        state.add_content([1, 2].into(), true, true, NOW);
        state.begin(NOW);
        state.advance(Timestamp::MAX);
        let mut state: State = serde_json::from_slice(&serde_json::to_vec(&state).unwrap()).unwrap();
        state.add_content([1, 2, 3].into(), true, true, NOW);
        assert_eq!(state.begin(NOW), ([2].into(), Some(Timestamp::MAX)));
        let failed = SensorHunt::failed("tap", "node", "Suricata exited");
        assert_eq!([(); 3].map(|()| state.end(&failed, NOW)), [true, true, false]);
        assert!(state.status.as_ref().unwrap().starts_with("given up"));
        assert_eq!(state.begin(NOW), ([3].into(), None));
    }

    #[test]
    fn rules_that_came_while_it_was_off_are_not_new_later() {
        let mut state = State::default();
        hunted(&mut state, [1], true);
        state.add_content([1, 2].into(), true, false, NOW);
        assert_eq!(hunted(&mut state, [1, 2], true), [0; 0]);
    }
}

#[cfg(test)]
mod stored {
    use trawl_analyzer::replay::rules::{Rule, parse};
    use trawl_fixtures::stored::{assert_whole, document, text};

    use super::*;

    #[test]
    fn state_is_read_whole_and_knows_its_rules() {
        let released = document("0.5.0/standalone-state/.state/new-rules.json");
        let state = State::deserialize(&released).unwrap();
        assert_whole(&serde_json::json!(state), &released);
        let rules = parse(&text("0.5.0/standalone-state/suricata.rules"));
        assert_eq!(state.known, Some(rules.iter().map(Rule::fingerprint).collect()));
    }
}

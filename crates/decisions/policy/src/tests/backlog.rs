//! The order of decisions while the capture daemon is slow.

use trawl_artifact::join::Coverage;

use super::*;
use crate::backlog::{Backlog, Question, Step};

/// Each event has its number as its context.
struct Decider {
    engine: Engine,
    backlog: Backlog<u64, &'static str>,
    questions: Vec<Question<u64>>,
    decided: Vec<(u64, &'static str)>,
}

impl Decider {
    fn new() -> Self {
        let engine = engine(ON_ALERTS, json!({}));
        Self {
            engine,
            backlog: Backlog::default(),
            questions: vec![],
            decided: vec![],
        }
    }

    fn push(&mut self, number: u64, changes: Value) {
        let event = alert(number, merged(json!({"src_port": 1000 + number}), changes));
        self.backlog.push(Box::new(event), number);
    }

    /// The daemon answers the open questions, with all packets so far or not at all. Then decides what it can.
    fn run(&mut self, millis: u64, is_confirmed: bool) {
        let (now, mut ready) = (at(millis), Vec::new());
        for question in std::mem::take(&mut self.questions) {
            let answer = is_confirmed.then_some(Coverage {
                from: Timestamp::MIN,
                until: now,
                is_final: false,
            });
            self.engine.add_answer(
                &question.undecided.event,
                &question.policy,
                &question.request,
                answer,
                now,
            );
            ready.push(self.backlog.answered(question, now));
        }
        while let Some(undecided) = ready.pop().or_else(|| self.backlog.pop(now)) {
            match self.backlog.step(undecided, &mut self.engine, now) {
                Step::Selected(undecided, _) => ready.push(undecided),
                Step::Ask(question) => self.questions.push(question),
                Step::Decide(undecided, policy) => {
                    let outcome = self.engine.decide(&undecided.event, &policy, now).unwrap();
                    if let Outcome::Created(job) = &outcome {
                        self.engine.add_job(job, now);
                    }
                    self.decided.push((undecided.context, outcome.name()));
                    ready.push(undecided);
                }
                Step::Finished(_) | Step::Known(_) | Step::Waiting => {}
            }
        }
    }
}

#[test]
fn stalled_daemon_gets_one_capture_for_a_scan_and_holds_up_no_other_alert() {
    let mut decider = Decider::new();
    (0..8).for_each(|number| decider.push(number, json!({})));
    decider.backlog.push_mark("after the scan");
    (1..4).for_each(|second| decider.run(second * 1500, false));
    decider.push(100, json!({"src_ip": "10.9.9.9", "dest_ip": "10.9.9.8"}));
    decider.run(5000, false);
    assert_eq!(decider.decided, [(0, "Created"), (100, "Created")]);
    assert_eq!(decider.backlog.take_mark(), None);
    (6..20).for_each(|second| decider.run(second * 1000, true));
    assert_eq!(
        decider.decided[2..],
        Vec::from_iter((1..8).map(|number| (number, "Duplicate")))
    );
    assert_eq!(decider.backlog.take_mark(), Some("after the scan"));
}

#[test]
fn scan_that_fills_the_backlog_still_waits_for_its_one_capture() {
    let mut decider = Decider::new();
    let probe = alert(0, json!({}));
    for number in 0.. {
        if !decider.backlog.has_room() {
            break;
        }
        let mut event = Box::new(probe.clone());
        event.id += u128::from(number);
        event.flow.as_mut().unwrap().source.port = Port::new(1000 + number).ok();
        decider.backlog.push(event, number.into());
    }
    (1..3).for_each(|second| decider.run(second * 1000, false));
    assert_eq!(decider.decided, [(0, "Created")]);
}

#[test]
fn capture_that_is_never_confirmed_is_replaced_once_for_all_that_wait() {
    let mut decider = Decider::new();
    (0..8).for_each(|number| decider.push(number, json!({})));
    (1..=30).for_each(|second| decider.run(second * 1000, false));
    assert_eq!(decider.decided, [(0, "Created")]);
    (31..=45).for_each(|second| decider.run(second * 1000, false));
    assert_eq!(decider.decided, [(0, "Created"), (1, "Created")]);
}

#[test]
fn severe_alerts_of_a_backlog_are_decided_first() {
    let mut decider = Decider::new();
    for (number, severity) in (0..).zip([2, 2, 1, 2, 1]) {
        decider.push(
            number,
            json!({"dest_ip": format!("10.0.1.{number}"), "alert": {"severity": severity}}),
        );
    }
    decider.run(1000, true);
    assert_eq!(
        Vec::from_iter(decider.decided.iter().map(|(number, _)| *number)),
        [2, 4, 0, 1, 3]
    );
}

#[test]
fn alert_that_has_waited_follows_its_policy_as_it_is_then() {
    let mut decider = Decider::new();
    (0..2).for_each(|number| decider.push(number, json!({})));
    decider.run(1000, false);
    let disarmed = object(ON_ALERTS, "p", json!({"armed": false}));
    decider
        .engine
        .set_policies(Policy::new(&disarmed, Ok(ResolvedTap::on_node(TAP, NODE))));
    decider.run(2000, false);
    assert_eq!(decider.decided, [(0, "Created"), (1, "Disarmed")]);
}

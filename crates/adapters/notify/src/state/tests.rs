use std::sync::LazyLock;

use serde_json::json;
use trawl_coverage::{Kind, Problem};

use super::*;
use crate::MessageKind;
use crate::capture::tests::message;
use crate::report::SensorReport;

static CONFIG: LazyLock<Notifications> = LazyLock::new(|| {
    let receivers = ["a", "b"].map(|name| json!({"name": name, "format": "json"}));
    serde_json::from_value(json!({"blindSeconds": 0, "receivers": receivers})).unwrap()
});

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn add(state: &mut State, second: i64) {
    static LARGE: LazyLock<Message> = LazyLock::new(|| message(&"\"".repeat(512), json!({})));
    let message = Message {
        id: second.to_string(),
        time: at(second),
        ..LARGE.clone()
    };
    state.add_capture(message, &CONFIG, at(second));
}

fn ids(state: &State, receiver: &str) -> Vec<String> {
    state
        .waiting(receiver)
        .map(|message| message.id.clone())
        .collect()
}

fn check(state: &State, second: i64) -> Result<String, String> {
    State::check(Some(&serde_json::to_vec(state).unwrap()), at(second))
}

#[test]
fn restart_neither_loses_nor_repeats_captures() {
    let mut state = State::resume(None, &CONFIG, at(0));
    for second in [-1, 0, 5000] {
        add(&mut state, second);
    }
    state.record("a", Some("0"), &Ok(()), at(5000));
    let mut state = State::resume(Some(&serde_json::to_vec(&state).unwrap()), &CONFIG, at(9000));
    for second in [-1, 0, 4990, 5000, 6000] {
        add(&mut state, second);
    }
    assert_eq!(ids(&state, "a"), ["5000", "4990", "6000"]);
    assert_eq!(ids(&state, "b"), ["0", "5000", "4990", "6000"]);
}

#[test]
fn dead_receiver_loses_its_oldest_captures_visibly() {
    let mut state = State::resume(None, &CONFIG, at(0));
    let tap = TapCoverage {
        name: "t".into(),
        problems: vec![Problem::new(Kind::Silent, "")],
        nodes: Vec::new(),
        command: String::new(),
    };
    state.update_taps(&[tap], &CONFIG, at(0));
    state.record("b", None, &Err(Rejection::default()), at(0));
    for second in 0..1199 {
        add(&mut state, second);
        for id in ids(&state, "a") {
            state.record("a", Some(&id), &Ok(()), at(second));
        }
    }
    assert_eq!(state.waiting("b").next().unwrap().kind, MessageKind::SensorBlind);
    assert_eq!(ids(&state, "b")[1], "1000");
    assert_eq!(state.take_drops(), 1000);
    assert!(json!(state).to_string().len() < 700_000);
    state.record("b", None, &Ok(()), at(1200));
    state.finish_poll(at(90_000));
    assert!(
        check(&state, 90_000)
            .unwrap_err()
            .starts_with("b has missed 200 ")
    );
    state.finish_poll(at(180_000));
    assert!(check(&state, 180_000).is_ok());
}

#[test]
fn refused_message_does_not_block_the_next() {
    let mut state = State::resume(None, &CONFIG, at(0));
    add(&mut state, 1);
    add(&mut state, 2);
    for (is_final, waiting) in [(false, 2), (true, 1)] {
        state.record(
            "a",
            Some("1"),
            &Err(Rejection {
                is_final,
                ..Rejection::default()
            }),
            at(2),
        );
        assert_eq!(ids(&state, "a").len(), waiting);
    }
    assert_eq!(state.take_drops(), 1);
}

#[test]
fn manual_captures_are_not_sent_by_default() {
    let (mut state, mut manual) = (State::default(), message("", json!({})));
    manual.capture.as_mut().unwrap().policy = None;
    state.add_capture(manual, &CONFIG, at(0));
    assert_eq!((state.seen.len(), state.queue.len()), (1, 0));
}

#[test]
fn absent_stale_or_damaged_state_is_not_healthy() {
    let state = State::resume(None, &CONFIG, at(0));
    assert!(check(&state, 100).unwrap().contains("a has had no message yet"));
    assert!(check(&state, 200).unwrap_err().contains("no progress"));
    assert!(State::check(None, at(0)).is_err() && State::check(Some(b"{"), at(0)).is_err());
    let reset = State::resume(Some(b"{"), &CONFIG, at(0));
    assert!(check(&reset, 0).unwrap_err().contains("may be lost"));
}

#[test]
fn slow_receiver_pauses_the_intake_and_a_dead_one_does_not() {
    let mut state = State::resume(None, &CONFIG, at(0));
    (0..160).for_each(|second| add(&mut state, second));
    assert!(!state.is_congested(at(160)));
    state.record("a", Some("0"), &Ok(()), at(160));
    assert!(state.is_congested(at(170)) && !state.is_congested(at(230)));
}

#[test]
fn clock_that_is_set_back_is_reported_and_replays_nothing() {
    let mut state = State::resume(None, &CONFIG, at(7200));
    state.finish_poll(at(0));
    assert!(!state.is_new("old", at(3600)));
    assert!(check(&state, 0).unwrap_err().contains("clock"));
}

mod stored {
    use trawl_fixtures::stored::{assert_whole, document};

    use super::*;

    #[test]
    fn state_and_report_are_read_whole() {
        for directory in ["notifications-v1", "d7bf8c57/notifications"] {
            let [state, report] =
                ["state", "report"].map(|name| document(&format!("{directory}/{name}.json")));
            assert_whole(&json!(State::deserialize(&state).unwrap()), &state);
            assert_whole(&json!(SensorReport::deserialize(&report).unwrap()), &report);
        }
    }
}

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

fn capture(second: i64) -> Message {
    static LARGE: LazyLock<Message> = LazyLock::new(|| message(&"\"".repeat(512), json!({})));
    Message {
        id: second.to_string(),
        time: at(second),
        ..LARGE.clone()
    }
}

fn add(state: &mut State, second: i64) {
    state.add_capture(capture(second), &CONFIG, at(second));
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

/// Receiver `b` takes no message, while `a` takes each at once.
fn with_slow_receiver(captures: i64) -> State {
    let mut state = State::resume(None, &CONFIG, at(0));
    for second in 0..captures {
        add(&mut state, second);
        assert_eq!(ids(&state, "a"), [second.to_string()]);
        state.record("a", Some(&second.to_string()), &Ok(()), at(second));
    }
    state
}

/// Delivers to `b` all that a source with these captures has for it.
fn catch_up(state: &mut State, source: std::ops::Range<i64>) -> Vec<String> {
    let mut delivered = Vec::new();
    loop {
        for id in ids(state, "b") {
            state.record("b", Some(&id), &Ok(()), at(2000));
            delivered.push(id);
        }
        if !state.can_catch_up("b") {
            return delivered;
        }
        let owed = source
            .clone()
            .filter(|second| state.is_owed("b", &second.to_string(), at(*second)));
        state.catch_up(
            &CONFIG.receivers[1],
            owed.take(30).map(capture).collect(),
            at(2000),
        );
    }
}

#[test]
fn slow_receiver_holds_back_no_other_and_gets_an_outage_first() {
    let mut state = with_slow_receiver(1200);
    let tap = TapCoverage {
        name: "t".into(),
        problems: vec![Problem::new(Kind::Silent, "")],
        nodes: Vec::new(),
        command: String::new(),
        platform: trawl_coverage::Platform::Cluster,
    };
    state.update_taps(&[tap], &CONFIG, at(1200));
    assert_eq!(state.waiting("b").next().unwrap().kind, MessageKind::SensorBlind);
    let stored = serde_json::to_vec(&state).unwrap();
    assert!(stored.len() < 200_000);
    let mut state = State::resume(Some(&stored), &CONFIG, at(1300));
    assert_eq!(
        catch_up(&mut state, 0..1200)[1..],
        Vec::from_iter((0..1200).map(|second| second.to_string()))
    );
    assert_eq!(state.take_drops(), 0);
}

#[test]
fn receiver_visibly_misses_what_its_source_no_longer_has_or_is_too_old() {
    let mut state = with_slow_receiver(700);
    assert_eq!(catch_up(&mut state, 200..700).len(), 520);
    assert_eq!(state.take_drops(), 180);
    let mut state = with_slow_receiver(5);
    state.finish_poll(at(90_000));
    assert!(check(&state, 90_000).unwrap_err().starts_with("b has missed 5 "));
    state.finish_poll(at(180_000));
    assert!(check(&state, 180_000).is_ok());
}

/// Makes so many attempts for receiver `a`, which answers 400 unless it `accepts`. Returns the delivered messages.
fn deliver(state: &mut State, attempts: usize, accepts: impl Fn(&Message) -> bool) -> Vec<Message> {
    let refusal = Rejection {
        is_refusal: true,
        ..Rejection::default()
    };
    let attempt = |_| {
        let message = state.next("a")?.0.clone();
        let result = accepts(&message).then_some(()).ok_or(refusal.clone());
        state.record("a", Some(&message.id), &result, at(9));
        result.is_ok().then_some(message)
    };
    (0..attempts).filter_map(attempt).collect()
}

#[test]
fn refused_messages_are_dropped_only_when_another_is_accepted() {
    let mut state = State::resume(None, &CONFIG, at(0));
    add(&mut state, 1);
    add(&mut state, 2);
    assert_eq!(deliver(&mut state, 5, |message| message.id == "3"), []);
    assert_eq!((ids(&state, "a").len(), state.take_drops()), (2, 0));
    assert!(check(&state, 9).unwrap_err().contains("with 2 waiting"));
    add(&mut state, 3);
    assert_eq!(deliver(&mut state, 3, |message| message.id == "3").len(), 1);
    assert_eq!((ids(&state, "a").len(), state.take_drops()), (0, 2));
    assert!(check(&state, 9).unwrap_err().starts_with("a has missed 2 "));
}

#[test]
fn repaired_receiver_gets_all_that_it_refused() {
    for attempts in 1..8 {
        let mut state = State::resume(None, &CONFIG, at(0));
        (1..=3).for_each(|second| add(&mut state, second));
        deliver(&mut state, attempts, |_| false);
        assert_eq!(deliver(&mut state, 3, |_| true).len(), 3);
        assert_eq!(state.take_drops(), 0);
    }
}

#[test]
fn end_of_an_outage_never_overtakes_its_refused_start() {
    let kinds = [MessageKind::SensorNotStoring, MessageKind::SensorStoring];
    let mut state = State::resume(None, &CONFIG, at(0));
    for kind in kinds {
        let message = Message {
            id: format!("{kind:?}"),
            kind,
            blind_since: Some(at(0)),
            ..Message::test(at(1))
        };
        state.enqueue(message, ["a".into()].into(), at(1));
    }
    deliver(&mut state, 1, |_| false);
    let delivered = deliver(&mut state, 2, |_| true);
    assert_eq!(
        Vec::from_iter(delivered.iter().map(|message| message.kind)),
        kinds
    );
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
        for directory in [
            "notifications-v1",
            "d7bf8c57/notifications",
            "0.4.0/notifications",
        ] {
            let [state, report] =
                ["state", "report"].map(|name| document(&format!("{directory}/{name}.json")));
            assert_whole(&json!(State::deserialize(&state).unwrap()), &state);
            assert_whole(&json!(SensorReport::deserialize(&report).unwrap()), &report);
        }
    }

    #[test]
    fn digest_is_read_whole() {
        let digest = document("0.4.0/notifications/digest.json");
        assert_whole(&json!(AlertDigest::deserialize(&digest).unwrap()), &digest);
    }

    #[test]
    fn summary_is_read_whole_and_does_not_replace_its_queue() {
        let [queue, summary] =
            ["state", "summary"].map(|name| document(&format!("0.4.0/notifications/{name}.json")));
        assert_whole(&json!(State::deserialize(&summary).unwrap()), &summary);
        let [queue, summary] = [queue, summary].map(|state| Some(state.to_string().into_bytes()));
        assert_eq!(State::newest_stored(queue.clone(), summary), queue);
    }
}

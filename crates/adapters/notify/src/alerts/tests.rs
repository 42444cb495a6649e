use serde_json::json;
use trawl_config::notifications::Notifications;

use super::*;
use crate::{State, format};

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

fn event(id: u128, rule: u32, host: u32, severity: u8) -> Event {
    let mut alert = trawl_fixtures::observations::alert(id, at(0));
    alert["details"]["signature"]["rule_id"] = json!(rule);
    alert["details"]["signature"]["severity"] = json!(severity);
    alert["flow"]["source"]["ip"] = json!(std::net::Ipv4Addr::from_bits(0x0a00_0000 + host));
    Event::from_observation(serde_json::from_value(alert).unwrap()).unwrap()
}

fn take(digest: &mut AlertDigest) -> Vec<(MessageKind, RuleAlerts)> {
    let messages = digest.messages.drain(..);
    messages
        .map(|message| (message.kind, message.alerts.unwrap().remove(0)))
        .collect()
}

#[test]
fn new_host_is_announced_at_once_and_repeats_after_an_hour() {
    let mut digest = AlertDigest::default();
    for (id, host, severity) in [(1, 1, 1), (2, 1, 1), (3, 2, 1), (4, 3, 2), (5, 2, 1)] {
        digest.add(&event(id, 7, host, severity), at(0));
    }
    let sent = take(&mut digest);
    assert_eq!(
        Vec::from_iter(sent.iter().map(|(_, alerts)| alerts.new_host_count)),
        [2, 1]
    );
    assert_eq!(sent[1].1.hosts(), "10.0.0.2");
    digest.advance(at(3599));
    assert_eq!(take(&mut digest), []);
    digest.advance(at(3600));
    let [(kind, repeats)] = &take(&mut digest)[..] else {
        panic!()
    };
    assert_eq!(
        (*kind, repeats.count, repeats.new_host_count),
        (MessageKind::AlertSummary, 2, 0)
    );

    digest.advance(at(90_000));
    digest.add(&event(6, 7, 1, 1), at(90_000));
    assert_eq!(take(&mut digest)[0].0, MessageKind::SevereAlert);
}

#[test]
fn storm_is_summed_up_and_hides_no_other_rule() {
    let mut digest = AlertDigest::default();
    for host in 0..3000 {
        digest.add(&event(host.into(), host % 3, host, 1), at(0));
    }
    assert_eq!(take(&mut digest).len(), MAX_OF_ALL);
    digest.add(&event(9000, 99, 1, 1), at(1));
    assert_eq!(take(&mut digest)[0].1.rule_id, 99);
    digest.advance(at(60));
    assert_eq!(digest.messages.len(), 1);
    assert_eq!(digest.messages[0].summary, "2970 further severe alerts");
    let text = format::webhook(&digest.messages[0], "x")["text"].to_string();
    assert!(text.contains("10.0.11.183 and 986 more"), "{text}");
}

#[test]
fn flood_of_rules_and_hosts_is_counted_whole_and_fits_a_config_map() {
    let (mut digest, mut counted) = (AlertDigest::default(), 0);
    let mut count = |digest: &mut AlertDigest| {
        for message in digest.messages.drain(..) {
            assert!(
                format::slack(&message, "x")["text"]
                    .as_str()
                    .unwrap()
                    .chars()
                    .count()
                    < 2000
            );
            counted += message.summary.split(' ').next().unwrap().parse().unwrap_or(1);
        }
    };
    for id in 0..12_000_u32 {
        let mut event = event(id.into(), if id < 6000 { id % 150 } else { id % 500 }, 0, 1);
        let host = format!("2001:db8:ffff:ffff:ffff:ffff:ffff:{id:x}");
        event.flow.as_mut().unwrap().source.ip = host.parse::<IpAddr>().unwrap().into();
        let EventKind::Alert { signature, .. } = &mut event.kind else {
            panic!()
        };
        signature.message = "x".repeat(512).into();
        digest.add(&event, at(0));
        if id == 5999 {
            assert!(serde_json::to_vec(&digest).unwrap().len() < 600_000);
        }
        count(&mut digest);
    }
    digest.advance(at(3600));
    count(&mut digest);
    assert_eq!(counted, 12_000_u64);
}

#[test]
fn sender_takes_each_message_once_and_reports_a_silent_digest() {
    let receivers =
        json!([{"name": "a", "format": "json", "topics": ["captures"]}, {"name": "b", "format": "json"}]);
    let config: Notifications = serde_json::from_value(json!({"receivers": receivers})).unwrap();
    let mut digest = AlertDigest::default();
    digest.add(&event(1, 7, 1, 1), at(-5));
    let mut state = State::resume(None, &config, at(0));
    // The clock is set back between the two.
    for (id, second) in [(2, 9), (3, 2)] {
        digest.add(&event(id, 7, id as u32, 1), at(second));
        digest.advance(at(second));
        state.add_alerts(&digest, &config, at(second));
        state = State::resume(Some(&serde_json::to_vec(&state).unwrap()), &config, at(second));
    }
    assert_eq!(["a", "b"].map(|name| state.waiting(name).count()), [0, 2]);
    assert_eq!(state.problems(at(10)), [""; 0]);
    state.add_alerts(&digest, &config, at(500));
    state.finish_poll(at(500));
    assert!(state.summary().problems(at(500))[0].contains("severe alerts"));
}

#[test]
fn new_digest_is_sent_after_the_clock_was_set_back() {
    let receivers = json!([{"name": "a", "format": "json", "topics": ["alerts"]}]);
    let config: Notifications = serde_json::from_value(json!({"receivers": receivers})).unwrap();
    let mut state = State::resume(None, &config, at(0));
    for (id, second) in [(1, 9000), (2, 10)] {
        let mut digest = AlertDigest::default();
        digest.add(&event(id, 7, 1, 1), at(second));
        state.add_alerts(&digest, &config, at(second));
        state.add_alerts(&digest, &config, at(second + 1));
    }
    assert_eq!(state.waiting("a").count(), 2);
}

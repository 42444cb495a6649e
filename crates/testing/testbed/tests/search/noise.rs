//! A noisy rule hides no other, and can be left out.

use serde_json::json;
use trawl_fixtures::observations::{CLIENT, alert, observation};
use trawl_investigation::Follower;
use trawl_search::answer::RuleCount;
use trawl_testbed::gateway::TestEngine;

use crate::*;

fn of_rule(id: u128, rule: u32, severity: u8, message: &str) -> Value {
    let signature = json!({"rule_id": rule, "severity": severity, "category": "before", "message": message,
        "rule": r#"alert ip any any -> any any (content:"message":"after";)"#});
    observation(id, ago(600), json!({"signature": signature}))
}

fn counts(rules: &[RuleCount]) -> Vec<(u32, u64)> {
    Vec::from_iter(
        rules
            .iter()
            .map(|rule| (rule.alert().unwrap().rule_id, rule.count)),
    )
}

#[tokio::test]
async fn severe_rule_shows_behind_6000_newer_alerts() {
    let engine = TestEngine::start();
    let rare = [
        of_rule(1, 7, 1, "a"),
        of_rule(2, 7, 1, "a"),
        of_rule(3, 8, 2, "b"),
    ];
    engine.add(rare.clone()).await;
    engine
        .add((100..6100).map(|id| alert(id, ago(60))).chain(rare))
        .await;
    let client = &engine.client;

    for query in ["", "type=alert"] {
        let cut = search(client).records(&filter(query), 100).await.unwrap();
        assert_eq!(counts(&cut.unlisted_rules.unwrap().items), [(7, 2), (8, 1)]);
    }
    let all = [(7, 2), (2_019_401, 6000), (8, 1)];
    let host = search(client).host(CLIENT.parse().unwrap(), None, None).await;
    assert_eq!(counts(&host.unwrap().rules.items), all);
    let ever = search(client).alerts(&filter("since=1970-01-01T00:00:00Z")).await;
    assert_eq!(counts(&ever.unwrap().rules), all);

    let quiet = filter("exclude_rule=2019401");
    assert_eq!(found(client, &quiet).await, [1, 2, 3]);
    assert_eq!(search(client).alerts(&quiet).await.unwrap().total, 3);
    let update = Follower::new(&quiet, Some(0), ago(0))
        .poll(client, ago(0))
        .await
        .unwrap();
    assert_eq!((update.observations.len(), update.skipped), (3, 0));
}

#[tokio::test]
async fn message_is_searched_as_text_in_any_case() {
    let engine = TestEngine::start();
    let messages = [
        "ET MALWARE Cobalt Strike beacon",
        r#"say "hi" to C:\Temp\"#,
        "ÜBER .* (a|b) [x] $",
        "\") or * | stats count()",
        "",
    ];
    let mut records = Vec::from_iter((0..).zip(messages).map(|(id, text)| of_rule(id, 7, 1, text)));
    records.extend([
        observation(
            5,
            ago(5),
            json!({"notice": {"name": "n", "message": "Malware hash"}}),
        ),
        observation(
            6,
            ago(5),
            json!({"log": {"name": "n", "fields": {"message": "malware"}}}),
        ),
    ]);
    engine.add(records).await;
    let table: &[(&[&str], &[u128])] = &[
        (&["malware"], &[0, 5]),
        (&["et malware cobalt STRIKE b"], &[0]),
        (&["balt", "BEACON", "Hash"], &[0, 5]),
        (&["k"], &[0]),
        (&[r#""hi" to c:\t"#], &[1]),
        (&["\\"], &[1]),
        (&["\""], &[1, 3]),
        (&["über"], &[2]),
        (&[".*"], &[2]),
        (&["(a|b) [x] $"], &[2]),
        (&[messages[3]], &[3]),
        (&["before", "after", "message", "beacon\"", ","], &[]),
    ];
    for (parts, ids) in table {
        let (mut with, mut without) = (Filter::default(), Filter::default());
        with.messages
            .extend(parts.iter().map(|part| part.parse().unwrap()));
        without.excluded.messages.clone_from(&with.messages);
        assert_eq!(found(&engine.client, &with).await, *ids, "{parts:?}");
        let others = Vec::from_iter((0..7).filter(|id| !ids.contains(id)));
        assert_eq!(found(&engine.client, &without).await, others, "{parts:?}");
    }
}

#[tokio::test]
async fn alert_without_addresses_can_be_found_and_hidden() {
    let engine = TestEngine::start();
    let log = |id, rule: u32, message: &str| {
        let alert = json!({"signature_id": rule, "signature": message, "category": "", "severity": 3});
        let mut record = observation(
            id,
            ago(5),
            json!({"log": {"name": "alert", "fields": {"alert": alert}}}),
        );
        (record["source"]["kind"], record["flow"]) = ("Suricata".into(), Value::Null);
        record
    };
    engine.add([log(1, 7, "STP"), log(2, 77, "LLDP")]).await;
    for query in [
        "exclude_rule=7&exclude_rule=8",
        "exclude_message=stp",
        "message=lldp",
    ] {
        assert_eq!(found(&engine.client, &filter(query)).await, [2], "{query}");
    }
}

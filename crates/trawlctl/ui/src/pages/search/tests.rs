use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use trawl_fixtures::observations::{COMMUNITY_ID, alert, observation};
use trawl_policy::fingerprint;
use trawl_search::answer::{AlertSummary, Context, HostSummary};

use super::packets::Packets;
use super::*;
use crate::capture_row::CaptureRow;
use crate::connection::NoData;
use crate::search_form::SearchPage;
use crate::watch::{CacheEntry, Listing, Snapshot};
use trawl_client::search::packets::PacketJudge;

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn ago(seconds: i64) -> Timestamp {
    NOW - SignedDuration::from_secs(seconds)
}

fn coverage() -> Value {
    json!({"stored_since": ago(9999), "gaps": [], "unreadable": 0})
}

fn listing(jobs: Vec<Value>) -> Snapshot<CaptureRow> {
    let row = |job| CaptureRow::new(serde_json::from_value(job).unwrap(), None, NOW).into();
    Ok(Listing {
        items: jobs.into_iter().map(row).collect(),
        total_while_loading: None,
    })
}

/// The page of an alert, with these fields of its context.
fn alert_page(fields: Value, captures: &Snapshot<CaptureRow>) -> String {
    let mut context =
        json!({"observation": alert(1, ago(60)), "related": [], "truncated": false, "coverage": coverage()});
    for (name, value) in fields.as_object().unwrap() {
        context[name] = value.clone();
    }
    let context: Context = serde_json::from_value(context).unwrap();
    let packets = Packets {
        has_context: false,
        stored: None,
        captures,
        plan: &Err(Failure::new("the tap was deleted")),
        may_create: true,
        nonce: 7,
    };
    let judge = PacketJudge {
        index: &context.packets,
        taps: None,
        captures: None,
        files: None,
        now: NOW,
    };
    record::content(
        &context,
        packets.content(&context, NOW),
        &Markup::default(),
        &judge,
        &SearchForm::new(SearchPage::Record),
    )
    .0
}

fn decision(outcomes: Value) -> Value {
    json!({"decision": {"decided_at": NOW, "outcomes": outcomes, "not_matched": 2}})
}

fn alerts_page(coverage: Value) -> String {
    let timeline = [600, 300].map(|seconds| json!({"start": ago(seconds), "by_severity": [0, 0, 0, 0, 0]}));
    let summary = json!({"since": ago(600), "until": NOW, "total": 0, "step_seconds": 300, "timeline": timeline,
        "rules": [], "rules_truncated": false, "hosts": [], "newest": [], "coverage": coverage});
    let summary: AlertSummary = serde_json::from_value(summary).unwrap();
    let judge = PacketJudge {
        files: None,
        index: &summary.packets,
        taps: None,
        captures: None,
        now: NOW,
    };
    alerts::content(&summary, &judge, &SearchForm::new(SearchPage::Alerts)).0
}

#[test]
fn timeline_shades_the_time_that_the_engine_lacks() {
    assert!(!alerts_page(coverage()).contains("unobserved"));
    let gap = json!({"tap": "t", "node": "n", "from": ago(150), "to": ago(90), "count": 5, "cause": "full"});
    let page = alerts_page(json!({"stored_since": ago(300), "gaps": [gap], "unreadable": 0}));
    for shaded in [r#"x="0.00%" width="50.00%""#, r#"x="75.00%" width="10.00%""#] {
        assert!(
            page.contains(&format!(r#"class="unobserved" {shaded}"#)),
            "{page}"
        );
    }
    let empty_engine = alerts_page(json!({"gaps": [], "unreadable": 0}));
    assert!(empty_engine.contains(r#"class="unobserved" x="0.00%" width="100.00%""#));
}

#[test]
fn timeline_shades_blind_periods() {
    let period = |kind, from, to| {
        json!({"tap": "t", "node": "n", "kind": kind, "message": "<b>", "from": ago(from), "to": ago(to),
        "ongoing": false, "intermittent": false})
    };
    let mut coverage = coverage();
    coverage["blind_periods"] = json!([period("Silent", 9000, 450), period("PacketLoss", 300, 240)]);
    let page = alerts_page(coverage);
    for part in [
        r#"x="0.00%" width="25.00%" y="22" height="110""#,
        r#"x="50.00%" width="10.00%" y="22" height="6""#,
        "(Silent): &lt;b&gt;",
        "A sensor saw nothing",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn absent_decision_differs_from_no_match() {
    let none = listing(Vec::new());
    let (absent, no_match) = (
        alert_page(json!({}), &none),
        alert_page(decision(json!([])), &none),
    );
    assert!(absent.contains("No decision is stored.") && !absent.contains("No policy matched."));
    assert!(no_match.contains("No policy matched.") && !no_match.contains("No decision"));
}

#[test]
fn related_records_say_how_they_match_and_what_is_missing() {
    let page = |join, details, truncated| {
        let related = json!([{"join": join, "observation": observation(2, ago(61), details)}]);
        alert_page(
            json!({"related": related, "truncated": truncated}),
            &listing(Vec::new()),
        )
    };
    let (open, ended) = (
        page("approximate", json!({"tls": {}}), true),
        page("exact", json!({"connection": {}}), false),
    );
    for words in [">approximate<", "may not have ended", "This list was cut."] {
        assert!(open.contains(words) && !ended.contains(words), "{words}");
    }
    assert!(ended.contains(">exact<"));
}

#[test]
fn capture_of_a_decision_is_missing_only_if_captures_are_known() {
    let created =
        || decision(json!([{"policy": "p", "outcome": "Created", "message": "", "capture": "auto-1"}]));
    assert!(alert_page(created(), &listing(Vec::new())).contains("It has expired, or was deleted."));
    let loading = listing(Vec::new()).map(|listing| Listing {
        total_while_loading: Some(99),
        ..listing
    });
    for (captures, words) in [
        (Err(NoData::Denied("no".into())), "You may not see captures."),
        (loading, "so far"),
    ] {
        let page = alert_page(created(), &captures);
        assert!(page.contains(words) && !page.contains("has expired") && !page.contains("No capture in"));
    }
}

#[test]
fn finds_captures_of_the_record_but_not_of_a_later_connection() {
    let job = |name: &str, event: u128, seconds_ago, community_id: &str| {
        let trigger = json!({"source": "SuricataAlert", "fingerprint": fingerprint(&format!("{event:032x}")),
            "eventTime": ago(seconds_ago), "observedAt": NOW, "flow": {"communityID": community_id}});
        json!({"metadata": {"name": name}, "status": {"phase": "Expired"},
            "spec": {"tapRef": {"name": "t"}, "duration": "1s", "maxSize": "1Mi", "trigger": trigger}})
    };
    let jobs = vec![
        job("same-event", 1, 60, ""),
        job("same-flow", 2, 59, COMMUNITY_ID),
        job("later-flow", 3, 5, COMMUNITY_ID),
        job("other-flow", 4, 60, "1:other"),
    ];
    let page = alert_page(json!({}), &listing(jobs));
    let found =
        ["same-event", "same-flow", "later-flow", "other-flow", "Expired"].map(|name| page.contains(name));
    assert_eq!(found, [true, true, false, false, true]);
}

#[test]
fn links_of_an_old_record_search_around_its_time() {
    let page = |seconds| {
        alert_page(
            json!({"observation": alert(1, ago(seconds))}),
            &listing(Vec::new()),
        )
    };
    assert!(page(60).contains("host?address="));
    assert!(page(3 * 86_400).contains("host?until=2027-01-12%2020%3A00%3A00&amp;address="));
}

#[test]
fn warnings_and_answers_hide_and_reorder_nothing() {
    let content = html! { "<b>\u{202e}gpj.exe" };
    let page = answer(
        &SearchForm::new(SearchPage::Alerts),
        None,
        &["tap <i>\u{200b}".into()],
        &content,
        NOW,
    )
    .0;
    assert!(
        page.contains(r"&lt;b&gt;\u{202e}gpj.exe") && page.contains(r"Tap &lt;i&gt;\u{200b}."),
        "{page}"
    );
}

#[test]
fn offer_names_caveats_and_the_command_for_a_flow_that_may_be_open() {
    use trawl_testbed::reports::{ago, context, tap};
    let offer = |record: Value| {
        let context = context(record, &[]);
        let packets = Packets {
            has_context: false,
            stored: None,
            captures: &listing(Vec::new()),
            plan: &trawl_client::capture::for_record::plan(&context, &tap(json!({})), ago(0)),
            may_create: true,
            nonce: 7,
        };
        packets.content(&context, ago(0)).0
    };
    let (open, ended) = (
        offer(alert(1, ago(5000))),
        offer(observation(2, ago(5000), json!({"connection": {}}))),
    );
    assert!(open.contains("--force") && !open.contains("cut?"), "{open}");
    assert!(
        ended.contains("No longer in") && !ended.contains("--force"),
        "{ended}"
    );
    let mut ping = alert(1, ago(9));
    ping["flow"]["protocol"] = "icmp".into();
    assert!(offer(ping).contains("all icmp packets"));
}

#[test]
fn alert_shows_its_rule_as_text_or_says_what_is_missing() {
    let page = |rule: Option<&str>, is_cut: Option<bool>| {
        let mut record = alert(1, ago(60));
        record["details"]["signature"]["rule"] = json!(rule);
        record["details"]["signature"]["rule_truncated"] = json!(is_cut);
        alert_page(json!({"observation": record}), &listing(Vec::new()))
    };
    let whole = page(Some("<script>"), None);
    assert!(
        whole.contains("&lt;script&gt;</pre>") && whole.contains("alerts?exclude_rule=2019401"),
        "{whole}"
    );
    for (page, caveat) in [
        (page(None, None), "does not have the text"),
        (page(Some("a"), Some(true)), "rule is cut"),
    ] {
        assert!(page.contains(caveat) && !whole.contains(caveat), "{caveat}");
    }
}

#[test]
fn host_groups_its_alerts_and_says_what_was_not_counted() {
    let page = |host: &Value| {
        let host: HostSummary = serde_json::from_value(host.clone()).unwrap();
        let judge = PacketJudge {
            files: None,
            index: &host.packets,
            taps: None,
            captures: None,
            now: NOW,
        };
        host::content(&host, &judge, &SearchForm::new(SearchPage::Host)).0
    };
    let ranking = |items: &[Value]| json!({"items": items, "truncated": false});
    let mut host = json!({"address": "192.0.2.1", "since": ago(7200), "until": NOW, "coverage": coverage(),
        "outbound": ranking(&[]), "inbound": ranking(&[]), "names": ranking(&[]), "connections": ranking(&[]),
        "rules": ranking(&[]), "alerts": ranking(&[alert(1, ago(9))])});
    let quiet = page(&host);

    host["rules"] = ranking(&[json!({"count": 6000, "newest": alert(1, ago(9))})]);
    host["counted_since"] = json!({"inbound": ago(3600)});
    for part in [
        "alerts?address=192.0.2.1&amp;exclude_rule=2019401",
        "too many records",
        "host?period=1h&amp;until=2027-01-15%2007%3A00%3A00",
    ] {
        assert!(page(&host).contains(part) && !quiet.contains(part), "{part}");
    }
}

#[test]
fn alert_without_addresses_shows_its_rule_and_its_decision() {
    use trawl_events::{Format, Normalized, Normalizer, Origin};
    let line = include_bytes!("../../../../tests/data/logs/no-address.json");
    let read = Normalizer::new(Origin::local("t", "n")).normalize(&mut Format::Eve, line.trim_ascii(), NOW);
    let Ok(Normalized::Observation(record)) = read else {
        panic!("no record");
    };
    let page = alert_page(json!({"observation": record}), &listing(Vec::new()));
    for words in [
        "Alerts of this rule",
        "Mute this rule for all hosts",
        "Decision of the policies",
    ] {
        assert!(page.contains(words), "{words}: {page}");
    }
}

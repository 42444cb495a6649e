use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use kube::client::Body;
use serde_json::Value;
use trawl_api::Suppressions;
use trawl_testbed::reports::{self, ago};

use super::preview::Preview;
use super::*;
use crate::Platform;
use crate::connect::Connected;
use crate::resource::Printable;

fn mute(rule: u32, seconds_left: i64) -> Mute {
    Mute {
        until: Some(Time(ago(-seconds_left))),
        ..scope(rule, None)
    }
}

/// A tap whose sensor runs with the mutes that were active at `loaded_at`.
fn tap(mutes: Vec<Mute>, loaded_at: Timestamp) -> NetworkTap {
    let digest = Suppressions::of(&mutes, loaded_at).digest();
    let suricata = json!({"name": "Suricata", "healthy": true, "mutesDigest": digest, "unknownRules": [99]});
    let mut tap = reports::tap(json!({"analyzers": [suricata]}));
    tap.spec.analyzers.suricata.mutes = Some(mutes);
    tap
}

#[test]
fn bad_input_is_refused_by_its_name() {
    let typed = |reason, duration| complete(scope(7, None), reason, duration, ago(0));
    assert_eq!(typed("a", "30s").unwrap().until, Some(Time(ago(-30))));
    assert_eq!(
        typed("a", DEFAULT_DURATION).unwrap().until,
        Some(Time(ago(-604_800)))
    );
    assert_eq!(typed("a", "forever").unwrap().until, None);
    for duration in ["", "0s", "5", "-1h", "never", "99999999999999d"] {
        assert!(
            typed("a", duration)
                .unwrap_err()
                .to_string()
                .starts_with("duration:")
        );
    }
    for reason in [" ", "a\nb", "\u{1b}[2J"] {
        assert!(
            typed(reason, "1h")
                .unwrap_err()
                .to_string()
                .starts_with("reason:")
        );
    }
}

#[test]
fn change_concerns_only_the_same_rule_and_hosts() {
    let written = Mute {
        network: Some("10.0.0.5/32".into()),
        ..mute(7, 60)
    };
    let (tap, host) = (
        tap(vec![mute(7, 60), written], ago(0)),
        scope(7, "10.0.0.5".parse().ok()),
    );
    let after = |change: Change| change.applied_to(&tap, ago(0));
    assert_eq!(
        after(Change::Mute(host.clone())).unwrap(),
        [mute(7, 60), host.clone()]
    );
    assert_eq!(after(Change::Unmute(host)).unwrap(), [mute(7, 60)]);
    assert_eq!(after(Change::Unmute(scope(8, None))).unwrap(), tap.mutes());
}

#[test]
fn typed_hosts_are_never_widened() {
    let read = |text| parse_hosts(text).map(|hosts| hosts.map(|hosts| hosts.to_string()));
    for (text, hosts) in [
        (" 192.0.2[.]22 ", "192.0.2.22"),
        ("192.0.2.*", "192.0.2.0/24"),
        ("2001:db8::/32", "2001:db8::/32"),
    ] {
        assert_eq!(read(text), Ok(Some(hosts.into())));
    }
    for (text, words) in [
        ("192.0.2.22/8", "192.0.2.22 for that host, or 192.0.0.0/8"),
        ("192.0.2[.]22/8", "192.0.0.0/8"),
        ("192.0.2.22:9000", "every port"),
        ("192.0.2.1, 192.0.2.9", "one host"),
        (",", "network:"),
    ] {
        assert!(read(text).unwrap_err().to_string().contains(words), "{text}");
    }
    assert_eq!(
        parse_hosts_of_existing("192.0.2.22/8"),
        parse_hosts("192.0.0.0/8")
    );
}

#[test]
fn only_the_mute_of_a_colleague_needs_a_confirmation() {
    let needs = |old: &Mute, author: Option<&str>, change: Change, confirmed: Option<&Mute>| {
        let (mut tap, mut authors) = (tap(vec![old.clone()], ago(0)), trawl_api::MuteAuthors::default());
        author.into_iter().for_each(|author| authors.insert(old, author));
        tap.annotations_mut().insert(
            trawl_api::names::MUTED_BY_ANNOTATION.into(),
            authors.to_annotation(),
        );
        let requester = Requester {
            user: Some("ana".into()),
            confirmed: confirmed.map(version),
        };
        change.unconfirmed(&tap, &requester, ago(0)).is_some()
    };
    let (permanent, short) = (scope(7, None), mute(7, 10));
    let set = |mute: &Mute| Change::Mute(mute.clone());
    assert!(needs(&permanent, Some("bob"), set(&short), None));
    assert!(
        needs(&permanent, Some("bob"), set(&short), Some(&mute(7, 99))),
        "it has changed since"
    );
    assert!(needs(&permanent, None, set(&short), None));
    assert!(!needs(&permanent, Some("bob"), set(&short), Some(&permanent)));
    assert!(!needs(&permanent, Some("ana"), set(&short), None));
    assert!(!needs(&permanent, Some("bob"), set(&permanent), None));
    assert!(
        !needs(&mute(7, -1), Some("bob"), set(&short), None),
        "it has expired"
    );
    assert!(!needs(&short, None, set(&mute(7, 11)), None), "a double click");
    let lift = || Change::Unmute(scope(7, None));
    assert!(
        needs(&permanent, Some("bob"), lift(), Some(&short))
            && !needs(&short, Some("bob"), lift(), Some(&short))
    );
}

#[test]
fn only_active_mutes_can_fill_the_list() {
    let after = |expired: i64| {
        let full = (1..=256).map(|id| mute(id, i64::from(id) - expired)).collect();
        let mutes = Change::Mute(mute(999, 60)).applied_to(&tap(full, ago(0)), ago(0));
        mutes.map(|mutes| (mutes.len(), mutes[0].rule_id))
    };
    assert_eq!((after(256), after(3)), (Ok((11, 247)), Ok((256, 2))));
    assert!(after(0).unwrap_err().to_string().contains("256 active mutes"));
}

#[test]
fn reason_survives_the_yaml_and_hides_nothing() {
    for reason in [
        "no",
        "a: \"b\" # \\ 🙂",
        "x\u{202e}y\u{2028}- ruleID: 8",
        "tag\u{e0041}",
    ] {
        let mutes = [complete(scope(7, "::/0".parse().ok()), reason, "1h", ago(0)).unwrap()];
        let text = yaml(&mutes);
        let read: Value = serde_saphyr::from_str(&text).unwrap();
        assert_eq!(read["spec"]["analyzers"]["suricata"]["mutes"], json!(mutes));
        assert!(
            !text.contains(['\u{202e}', '\u{2028}']) && !text.contains("\\udb"),
            "{text}"
        );
    }
}

#[test]
fn start_and_end_are_unconfirmed_until_the_sensor_reports_them() {
    let is_confirmed =
        |loaded, now| status::unconfirmed(&tap(vec![mute(7, 30)], ago(loaded)), ago(now)).is_none();
    assert!(is_confirmed(0, 0) && is_confirmed(-30, -30));
    assert!(!is_confirmed(-30, 0), "the sensor reports no mutes");
    assert!(!is_confirmed(0, -30), "the sensor still has it");
    assert!(!is_confirmed(-30, -300), "the report is stale");
    let mut unmuted = tap(vec![mute(7, 30)], ago(0));
    unmuted.spec.analyzers.suricata.mutes = None;
    assert!(status::unconfirmed(&unmuted, ago(0)).is_some());
}

#[test]
fn describe_names_every_silenced_rule_and_unknown_id() {
    let mut tap = tap(vec![mute(6, -5), mute(7, 30)], ago(0));
    tap.spec.analyzers.suricata.disabled_rules = Some(vec![8, 99]);
    tap.spec.analyzers.suricata.thresholds = Some(vec!["suppress gen_id 1, sig_id 9".into()]);
    let text = Vec::from_iter(tap.describe(Platform::Cluster, ago(0)).text().split_whitespace()).join(" ");
    let expected = "Muted: rule 7 for all hosts until 2026-03-01T12:00:30Z (in 30s) \
        Expired: rule 6 for all hosts until 2026-03-01T11:59:55Z (5s ago) \
        Suppressed: suppress gen_id 1, sig_id 9 Disabled: 8, 99 Warning: no rule has the ID 99";
    assert!(text.contains(expected), "{text}");
    assert_eq!(status::of_rules(&tap, &[5, 6, 7, 8, 9], ago(0)).len(), 3);
}

#[test]
fn preview_says_zero_only_if_the_day_is_known() {
    let summary = |total: u64, stored_since| {
        let coverage = json!({"stored_since": ago(stored_since), "gaps": [], "unreadable": 0});
        let summary = json!({"since": ago(86_400), "until": ago(0), "total": total, "step_seconds": 1, "timeline": [],
            "rules": [], "rules_truncated": false, "hosts": [], "newest": [], "coverage": coverage});
        Ok(serde_json::from_value(summary).unwrap())
    };
    let mut tap = tap(Vec::new(), ago(0));
    tap.metadata.creation_timestamp = Some(Time(ago(90_000)));
    let host = scope(7, "10.0.0.5".parse().ok());
    assert_eq!(
        Preview::new(Platform::Cluster, &tap, &host, summary(0, 90_000), ago(0)).hidden,
        Some(0)
    );
    for (answer, words) in [
        (summary(0, 90_000), "hidden 0 alerts"),
        (summary(6, 90_000), "hidden 6 alerts"),
        (summary(6, 60), "hidden at least 6 alerts"),
        (summary(0, 60), "unknown"),
        (Err(Failure::new("no engine")), "unknown"),
    ] {
        let preview = Preview::new(Platform::Cluster, &tap, &mute(7, 1), answer, ago(0));
        assert!(
            preview.sentence().contains(words),
            "{words}: {:?}",
            preview.warnings
        );
    }
}

#[test]
fn search_names_the_mutes_of_its_rules_and_period() {
    let taps = [tap(vec![mute(6, -90_000), mute(7, -60)], ago(0))];
    let warning = |rule| {
        status::search_warning(&crate::search::completeness::SearchOutcome {
            platform: Platform::Cluster,
            filter: &preview::filter(&taps[0], &scope(rule, None), ago(0)),
            coverage: &Default::default(),
            taps: Some(&taps),
            is_empty: false,
            now: ago(0),
        })
    };
    assert!(
        warning(7)
            .unwrap()
            .ends_with(": rule 7 for all hosts on tap north-south")
    );
    assert_eq!([warning(6), warning(8)], [None, None]);
}

#[test]
fn warns_of_the_tool_that_manages_the_tap() {
    let mut tap = tap(Vec::new(), ago(0));
    assert_eq!(revert_warning(&tap), None);
    tap.annotations_mut()
        .insert("meta.helm.sh/release-name".into(), "taps".into());
    assert!(revert_warning(&tap).unwrap().starts_with("Helm manages"));
}

/// Mutes rule 7 on an API server that answers with taps that mute these rules, or for `None` with a failed test.
async fn apply_with(answers: &[Option<&[u32]>]) -> Result<NetworkTap, Failure> {
    let answers = answers.iter().zip(1..).map(|(rules, generation)| match rules {
        Some(rules) => {
            let mut tap = tap(rules.iter().map(|rule| scope(*rule, None)).collect(), ago(0));
            tap.metadata.generation = Some(generation);
            (200, json!(tap))
        }
        None => (422, json!({"status": "Failure", "code": 422})),
    });
    let answers = Arc::new(Mutex::new(Vec::from_iter(answers)));
    let server = tower::service_fn(move |_: http::Request<Body>| {
        let (code, body) = answers.lock().unwrap().remove(0);
        let response = http::Response::builder()
            .status(code)
            .body(Body::from(body.to_string().into_bytes()));
        async { Ok::<_, Infallible>(response.unwrap()) }
    });
    apply(
        &Connected {
            client: kube::Client::new(server, "n"),
            namespace: "n".into(),
            local: None,
        },
        "t",
        &Change::Mute(scope(7, None)),
        &Requester::default(),
    )
    .await
}

#[tokio::test]
async fn retry_keeps_the_mute_of_another_user() {
    assert!(
        apply_with(&[Some(&[]), None, Some(&[8]), Some(&[8, 7])])
            .await
            .is_ok()
    );
}

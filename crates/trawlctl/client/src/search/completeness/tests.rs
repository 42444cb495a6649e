use serde_json::json;

use super::*;
use trawl_testbed::reports::{ago, blind, delivery, tap};

/// A search of the last day, in an engine that reaches further.
struct Case {
    platform: Platform,
    filter: Filter,
    coverage: Coverage,
    taps: Option<Vec<NetworkTap>>,
    is_empty: bool,
}

fn warnings_after(change: impl FnOnce(&mut Case)) -> Vec<String> {
    let mut case = Case {
        platform: Platform::Cluster,
        filter: Filter {
            since: Some(ago(86_400)),
            ..Filter::default()
        },
        coverage: Coverage {
            stored_since: Some(ago(90_000)),
            ..Coverage::default()
        },
        taps: Some(vec![tap(json!({}))]),
        is_empty: false,
    };
    change(&mut case);
    warnings(&SearchOutcome {
        platform: case.platform,
        filter: &case.filter,
        coverage: &case.coverage,
        taps: case.taps.as_deref(),
        is_empty: case.is_empty,
        now: ago(0),
    })
}

#[track_caller]
fn assert_warns(words: &str, change: impl FnOnce(&mut Case)) {
    let found = warnings_after(change);
    assert!(found.len() == 1 && found[0].contains(words), "{words}: {found:?}");
}

fn lost(count: u64) -> Gap {
    Gap {
        tap: "north-south".into(),
        node: "sensor-01".into(),
        from: ago(120),
        to: ago(60),
        count,
        cause: "the spool is full".into(),
    }
}

#[test]
fn damaged_records_are_a_warning() {
    assert_warns(
        "1.sqlite: bad page; not all of its records were searched",
        |case| {
            case.coverage.damage = vec!["1.sqlite: bad page".into()];
        },
    );
}

#[test]
fn healthy_installation_gives_no_warning() {
    assert_eq!(warnings_after(|_| {}), [""; 0]);
    let briefly = delivery(json!({"waitingObservations": 3, "waitingSince": ago(12)}));
    let waiting = warnings_after(|case| case.taps = Some(vec![tap(json!({"search": briefly}))]));
    assert_eq!(waiting, [""; 0]);
}

#[test]
fn names_the_oldest_observation_when_the_period_begins_earlier() {
    assert_warns("is from 2026-03-01T11:00:50Z", |case| {
        case.coverage.stored_since = Some(ago(3550));
    });
    assert_warns("is from 2026-03-01T11:50:00Z", |case| {
        case.coverage.stored_since = Some(ago(600));
    });
    assert_warns("nothing is known", |case| {
        (case.filter.since, case.is_empty) = (None, true);
    });
    assert_warns("no observations at all", |case| case.coverage.stored_since = None);
    let covered = warnings_after(|case| (case.filter.since, case.is_empty) = (Some(ago(60)), true));
    assert_eq!(covered, [""; 0]);
}

#[test]
fn names_a_tap_that_began_within_the_period_unless_it_was_restored() {
    let with_rows = |case: &mut Case, seconds| {
        case.coverage.taps_stored_since = [("north-south".into(), ago(seconds))].into();
    };
    assert_warns("north-south saw nothing before 2026-03-01T11:00:00Z", |case| {
        with_rows(case, 3550);
    });
    assert_eq!(warnings_after(|case| with_rows(case, 90_000)), [""; 0]);
}

#[test]
fn says_what_the_archives_add_and_which_could_not_be_searched() {
    let searched = |problem| Coverage::of_archive("a", "n", problem).archives;
    assert_warns(
        "of earlier times, only alerts and drops with an archived flow",
        |case| {
            (case.coverage.stored_since, case.coverage.archives) = (Some(ago(600)), searched(None));
        },
    );
    assert_warns("archive of tap a on n may be missing: why", |case| {
        case.coverage.archives = searched(Some("why"));
    });
    assert_warns("no search engine is available", |case| {
        case.coverage.archives.get_or_insert_default().without_engine = true;
        case.taps = Some(vec![tap(json!({"search": null}))]);
    });
}

#[test]
fn reports_gaps_and_unreadable_rows() {
    assert_warns(
        "9 observations of tap north-south on sensor-01 between 2026-03-01T11:58:00Z and 2026-03-01T11:59:00Z were lost",
        |case| case.coverage.gaps = vec![lost(9)],
    );
    assert_warns("2 matching rows", |case| case.coverage.unreadable = 2);
    let many = warnings_after(|case| case.coverage.gaps = vec![lost(1); 200]);
    assert_eq!(many.len(), MAX_OF_A_KIND);
    assert!(many[MAX_OF_A_KIND - 1].contains("196 more"), "{many:?}");
}

#[test]
fn reports_each_problem_of_a_sensor() {
    let search = |changes| json!({"search": delivery(changes)});
    for (report, words) in [
        (json!({"search": null}), "does not deliver"),
        (
            json!({"heartbeatTime": ago(91)}),
            "may have missed traffic since 2026-03-01T11:58:29Z (NoReport)",
        ),
        (
            search(json!({"problem": "down\u{202e}", "waitingObservations": 4})),
            r"4 observations wait: down\u{202e}",
        ),
        (
            search(json!({"waitingSince": ago(70)})),
            "(SearchDelayed): delivery is behind",
        ),
        (
            search(json!({"lostObservations": 3, "lastLossTime": ago(60)})),
            "3 observations were lost",
        ),
        (
            json!({"analyzers": [{"name": "Zeek", "healthy": false, "reason": "crashed"}]}),
            "Zeek of tap north-south on sensor-01 has seen nothing for an unknown time (AnalyzerDown): crashed",
        ),
    ] {
        assert_warns(words, |case| case.taps = Some(vec![tap(report)]));
    }
}

#[test]
fn reports_a_loss_once_and_not_before_the_period() {
    let lossy = tap(json!({"search": delivery(json!({"lostObservations": 3, "lastLossTime": ago(60)}))}));
    assert_warns("between", |case| {
        (case.taps, case.coverage.gaps) = (Some(vec![lossy.clone()]), vec![lost(3)]);
    });
    let later = warnings_after(|case| (case.taps, case.filter.since) = (Some(vec![lossy]), Some(ago(30))));
    assert_eq!(later, [""; 0]);
}

#[test]
fn reports_taps_nodes_and_analyzers_that_are_missing() {
    let recent = |case: &mut Case, taps| (case.filter.since, case.taps) = (Some(ago(60)), taps);
    assert_warns("cannot be listed", |case| recent(case, None));
    assert_warns("there is no tap in", |case| recent(case, Some(Vec::new())));
    assert_warns("no tap \"typo\"", |case| {
        case.filter.taps = vec!["typo".parse().unwrap()];
    });
    assert_warns("node \"typo\"", |case| {
        case.filter.nodes = vec!["typo".parse().unwrap()];
    });
    assert_warns("runs Zeek", |case| {
        case.filter.types = vec![ObservationType::Notice];
    });
    assert_warns("(TapNotReady)", |case| {
        case.taps.as_mut().unwrap()[0].status = None;
    });
    assert_warns("only 1 of its 2 nodes", |case| {
        case.taps.as_mut().unwrap()[0]
            .status
            .as_mut()
            .unwrap()
            .matched_targets = Some(2);
    });
}

#[test]
fn ignores_sensors_that_were_not_searched() {
    let mut other = tap(json!({"search": null}));
    other.metadata.name = Some("other".into());
    let found = warnings_after(|case| {
        case.filter.taps = vec!["north-south".parse().unwrap()];
        case.taps.as_mut().unwrap().push(other);
    });
    assert_eq!(found, [""; 0]);
}

#[test]
fn refuses_a_tap_that_neither_exists_nor_has_records() {
    let coverage = Coverage {
        taps_stored_since: [("deleted".into(), ago(60))].into(),
        ..Coverage::default()
    };
    let check = |name: &str, taps| {
        let filter = Filter {
            taps: vec![name.parse().unwrap()],
            ..Filter::default()
        };
        check_taps(&filter, &coverage, taps).map_err(|error| error.to_string())
    };
    let taps = [tap(json!({}))];
    assert_eq!(
        [
            check("deleted", Some(&taps)),
            check("north-south", Some(&taps)),
            check("typo", None)
        ],
        [Ok(()), Ok(()), Ok(())]
    );
    assert_eq!(
        check("typo", Some(&taps)).unwrap_err(),
        "tap: no tap has this name; there are deleted, north-south"
    );
}

#[test]
fn past_outage_has_no_advice_for_the_present() {
    let mut period = blind("Silent", 3000, 1200);
    period.message = "no packet arrives; check the mirror".into();
    assert!(describe(&[period.clone()]).ends_with("(Silent): no packet arrives"));
    period.ongoing = true;
    assert!(describe(&[period]).ends_with("check the mirror"));
}

#[test]
fn names_a_blind_period_and_sums_up_many() {
    assert_warns(
        "tap north-south on sensor-01 saw nothing from 2026-03-01T11:10:00Z to 2026-03-01T11:40:00Z (Silent): why",
        |case| {
            case.coverage.blind_periods = vec![blind("Silent", 3000, 1200)];
        },
    );
    assert_warns(
        "may have missed traffic in 3 periods between 2026-03-01T11:45:00Z and 2026-03-01T11:55:05Z (OfTomorrow)",
        |case| {
            case.coverage.blind_periods = [300, 900, 600]
                .map(|from| blind("OfTomorrow", from, from - 5))
                .into();
        },
    );
    assert_warns("more periods than", |case| {
        case.coverage.blind_periods_truncated = true;
    });
}

#[test]
fn late_answer_of_the_daemon_is_not_taken_for_blindness() {
    let late = trawl_control::ClientError::TimedOut(std::time::Duration::from_secs(5)).to_string();
    for (message, words) in [
        (late.as_str(), "may have missed"),
        ("eth0 is gone", "saw nothing"),
    ] {
        assert_warns(words, |case| {
            case.coverage.blind_periods = vec![blind("NoInterface", 60, 44)];
            case.coverage.blind_periods[0].message = message.into();
        });
    }
}

#[test]
fn ended_problems_fold_into_one_line_that_begins_with_the_worst() {
    assert_warns(
        "(Silent): why; 2 more problems of sensors have ended (LinkDown, PacketLoss)",
        |case| {
            case.coverage.blind_periods = vec![
                blind("PacketLoss", 9000, 100),
                blind("LinkDown", 60, 50),
                blind("Silent", 3000, 1200),
            ];
        },
    );
}

#[test]
fn present_problem_is_named_once_and_only_where_it_matters() {
    let failed = |case: &mut Case| {
        case.taps = Some(vec![tap(
            json!({"analyzers": [{"name": "Zeek", "healthy": false}],
            "problems": [{"kind": "AnalyzerDown", "analyzer": "Zeek", "since": ago(300)}]}),
        )]);
        case.coverage.blind_periods = vec![blind("AnalyzerDown", 600, 0)];
        case.coverage.blind_periods[0].analyzer = Some("Zeek".into());
    };
    assert_warns("has seen nothing since 2026-03-01T11:50:00Z", failed);
    for (until, types) in [(Some(ago(700)), vec![]), (None, vec![ObservationType::Signature])] {
        let found = warnings_after(|case| {
            failed(case);
            (case.filter.until, case.filter.types) = (until, types);
        });
        assert_eq!(found, [""; 0]);
    }
}

fn set_analyzers(case: &mut Case, has_zeek: bool, extra_logs: Option<&[&str]>) {
    let analyzers = &mut case.taps.as_mut().unwrap()[0].spec.analyzers;
    analyzers.zeek.enabled = has_zeek;
    analyzers.suricata.extra_logs = extra_logs.map(|logs| logs.iter().map(ToString::to_string).collect());
}

#[test]
fn logs_of_suricata_replace_zeek() {
    use ObservationType::{Certificate, Connection, Dns, File, Http, Tls};
    let search = |type_, extra_logs: Option<&'static [&str]>| {
        move |case: &mut Case| {
            set_analyzers(case, false, extra_logs);
            case.filter.types = vec![type_];
        }
    };
    for type_ in [Connection, Dns, Http, Tls, File] {
        assert_eq!(warnings_after(search(type_, None)), [""; 0]);
        assert_eq!(warnings_after(search(type_, Some(&["ssh", "dns"]))), [""; 0]);
        assert_warns("extraLogs is an empty list", search(type_, Some(&[])));
    }
    assert_warns("connections are log records", search(Connection, Some(&["*"])));
    assert_warns("no searched tap runs Zeek", search(Certificate, None));
}

#[test]
fn blind_suricata_concerns_only_the_logs_that_it_writes() {
    use ObservationType::{Connection, Dns};
    for (has_zeek, log, type_, count) in [
        (true, "dns", Dns, 1),
        (true, "ssh", Dns, 0),
        (true, "ssh", Connection, 0),
        (false, "ssh", Dns, 1),
        (false, "ssh", Connection, 1),
    ] {
        let found = warnings_after(|case| {
            set_analyzers(case, has_zeek, Some(&[log]));
            case.filter.types = vec![type_];
            case.coverage.blind_periods = vec![blind("AnalyzerDown", 600, 300)];
            case.coverage.blind_periods[0].analyzer = Some("Suricata".into());
        });
        assert_eq!(found.concat().matches("AnalyzerDown").count(), count, "{found:?}");
    }
}

#[test]
fn names_the_time_in_which_a_tap_had_only_alerts() {
    let upgraded = |case: &mut Case| {
        case.taps.as_mut().unwrap()[0].spec.analyzers.zeek.enabled = false;
        case.coverage.taps_stored_since = [("north-south".into(), ago(90_000))].into();
        case.coverage.connections_since = Some([("north-south".into(), ago(3600))].into());
    };
    assert_warns("no connection before 2026-03-01T11:00:00Z", upgraded);
    for (since, types) in [(ago(60), vec![]), (ago(86_400), vec![ObservationType::Signature])] {
        let found = warnings_after(|case| {
            upgraded(case);
            (case.filter.since, case.filter.types) = (Some(since), types);
        });
        assert_eq!(found, [""; 0]);
    }
}

#[test]
fn protocol_records_that_own_outputs_lack_are_a_warning() {
    let reason = format!("restarted; {}", trawl_coverage::missing_logs_note(&["tls"]));
    let lacking = tap(json!({"analyzers": [{"name": "Suricata", "healthy": true, "reason": reason}]}));
    assert_warns("tap north-south: searches find no records of tls", |case| {
        case.taps = Some(vec![lacking.clone()]);
    });
    let of_alerts = warnings_after(|case| (case.taps, case.filter.rules) = (Some(vec![lacking]), vec![7]));
    assert_eq!(of_alerts, [""; 0]);
}

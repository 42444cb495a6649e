//! Every kind of problem against every view. A fault goes from the facts of a node through the operator's and the worker's
//! decisions into the views. It must appear in each one that applies, and disappear with its repair.

mod site;

use serde_json::{Value, json};
use trawl_api::{PolicyPhase, TapPhase};
use trawl_coverage::disk::of_room;
use trawl_coverage::{Area, Kind, Problem, Severity};
use trawl_disk::{CaptureRoom, Space};
use trawl_search::Filter;
use trawl_search::answer::Coverage;
use trawl_standalone::views as one_machine;
use trawl_ui::status_pages::StatusPages;

use site::{Facts, Site};
use trawl_client::Platform;
use trawl_client::doctor::coverage::{check_policies, check_taps};
use trawl_client::doctor::{Check, Outcome};
use trawl_client::resource::Printable;
use trawl_client::search::completeness::{SearchOutcome, warnings};

/// It has no arm for other kinds, so a new one does not compile without its fault.
fn inject(kind: Kind, f: &mut Facts) {
    let space = |free_mib: u64| Space {
        total_bytes: 1 << 30,
        free_bytes: free_mib << 20,
    };
    match kind {
        Kind::NoInterface => f.link(json!({"closed": true, "problem": "a is gone"})),
        Kind::LinkDown => f.link(json!({"linkUp": false, "problem": "link of a is down"})),
        Kind::Silent => {
            (
                f.attachment["lastPacketNs"],
                f.attachment["mirror"]["lastUnicastNs"],
            ) = (Value::Null, Value::Null);
        }
        Kind::BroadcastsOnly => f.attachment["mirror"]["lastUnicastNs"] = Value::Null,
        Kind::MostlyBroadcasts => {
            (f.attachment["mirror"]["lastUnicastNs"], f.raises_alerts) = (Value::Null, true);
        }
        Kind::InterfaceDown => {
            let one = |problem: Option<&str>| json!({"name": "a", "ifindex": 1, "mode": "copy", "linkUp": true, "counters": f.attachment["counters"], "problem": problem});
            f.link(json!({"problem": "b is silent", "interfaces": [one(None), one(Some("b is silent"))]}));
        }
        Kind::Undecodable => {
            f.attachment["mirror"]["undecoded"] = json!({"frames": 2000, "etherType": 0x88e5});
        }
        Kind::PartlyUndecodable => {
            f.attachment["mirror"]["undecoded"] = json!({"frames": 1000, "etherType": 0x88e5});
        }
        Kind::OneDirection => f.attachment["mirror"]["oneWayConnections"] = 100.into(),
        Kind::FramesCut => {
            (
                f.attachment["mirror"]["cutFrames"],
                f.attachment["mirror"]["longestCutBytes"],
            ) = (900.into(), 128.into());
        }
        Kind::FramesDoubled => f.attachment["mirror"]["doubledFrames"] = 1000.into(),
        Kind::PacketLoss => f.attachment["counters"]["droppedRing"] = (f.now.as_second() * 100).into(),
        Kind::TapFailed => f.has_node = false,
        Kind::NoReport => f.reports = false,
        Kind::TapNotReady => f.is_pod_outdated = true,
        Kind::Unknown => f.report["problems"] = json!([{"kind": "OfALaterVersion", "since": f.now}]),
        Kind::AnalyzerDown => f.suricata("Failed", 9),
        Kind::NoRules => f.suricata("ContentStale", 0),
        Kind::LogUnreadable => f.of_one_machine = Some(Problem::new(kind, "the log is gone")),
        Kind::AnalyzerStarting => f.suricata("Starting", 0),
        Kind::AnalyzerDegraded => f.suricata("Degraded", 9),
        Kind::ContentIncomplete => f.suricata("ContentStale", 9),
        Kind::AnalyzerWarning => f.report["analyzers"][0]["reason"] = "the cause".into(),
        Kind::HistoryFailing => {
            f.report["diskHistory"] =
                json!({"bytes": 1, "limitBytes": 2, "lostPackets": 0, "problem": "full"});
        }
        Kind::HistoryThinned => {
            let disk = json!({"bytes": 1, "limitBytes": 2, "gaveWay": "unanswered flows give way"});
            f.report["flowHistory"] = json!({"from": f.now, "openFlowsFrom": f.now, "disk": disk});
        }
        Kind::NeverRecordUnclear => {
            f.report["exclusion"] = json!({"testedPackets": 1, "excludedPackets": 1, "undecodedPackets": 0, "problem": "no brackets"});
        }
        Kind::ArchiveFailing => f.report["archive"]["problem"] = "the disk hangs".into(),
        Kind::ArchiveKeyMissing => {
            f.report["archive"]["problem"] = "3 files have another key".into();
            f.report["archive"]["problemCause"] = "KeyMissing".into();
        }
        Kind::FlowsLost => {
            f.report["archive"]["losses"] =
                json!([{"cause": "Damaged", "from": f.now, "until": f.now, "events": 3}]);
        }
        Kind::SearchDelayed => f.report["search"]["problem"] = "no space".into(),
        Kind::ObservationsLost => f.report["search"]["lostObservations"] = 3.into(),
        Kind::PodNamesMissing => {
            f.report["problems"] = json!([{"kind": kind, "message": "pods is forbidden", "since": f.now}]);
        }
        Kind::DiskLow => f.of_one_machine = of_room(CaptureRoom::new(space(80), None)),
        Kind::DiskFull => f.of_one_machine = of_room(CaptureRoom::new(space(40), None)),
        Kind::PolicyFailing => f.reaches_worker = false,
        Kind::DrillFailed => {
            let result = json!({"policyUID": "p", "id": "1", "finishedAt": f.now, "problem": "no file"});
            f.policy["metadata"]["annotations"] =
                json!({trawl_api::names::DRILL_RESULT_ANNOTATION: result.to_string()});
        }
        Kind::PolicySuspect => {
            f.policy["spec"]["trigger"]["suricataAlert"]["categories"] = json!(["trojan-activty"]);
        }
        Kind::LimitReached => f.of_past_jobs = Some(("WithinRateLimit", "RateLimited")),
        Kind::EventsMissed => f.lost_alerts = 3,
        Kind::CapturesIncomplete => f.of_past_jobs = Some(("CapturesComplete", "CapturesIncomplete")),
        Kind::HistoryTooShort => f.report["historyReachMilliseconds"] = 900.into(),
    }
}

fn doctor(site: &Site) -> Vec<Check> {
    let mut checks = check_taps(&site.taps, Platform::Cluster, Some(true), site.now);
    checks.push(check_policies(&site.policies, Platform::Cluster));
    checks
}

/// The name of each view, whether it applies to this kind, and what it shows.
fn views(site: &Site, kind: Kind) -> Vec<(&'static str, bool, String)> {
    let ([tap], [policy], now, area) = (&site.taps, &site.policies, site.now, kind.area());
    let of_cluster = area != Area::Disk && kind != Kind::LogUnreadable;
    let (of_tap, of_policy) = (
        of_cluster && area != Area::Policy,
        matches!(area, Area::Policy | Area::Archive),
    );
    let is_outage = area == Area::Link && kind.severity() > Severity::Warning;
    let of_one_machine = !matches!(area, Area::Sensor | Area::Search);
    let pages = StatusPages::of(tap, policy, now);
    let search = SearchOutcome {
        platform: Platform::Cluster,
        filter: &Filter::default(),
        coverage: &Coverage::default(),
        taps: Some(&site.taps),
        is_empty: true,
        now,
    };
    let status = tap.status.as_ref().unwrap();
    vec![
        (
            "report",
            of_tap && area != Area::Sensor,
            json!(status.targets[0].problems).to_string(),
        ),
        (
            "tap conditions",
            area == Area::Link,
            Vec::from_iter(status.conditions.iter().map(|c| &*c.message)).concat(),
        ),
        (
            "doctor",
            of_cluster,
            doctor(site).iter().map(Check::text).collect(),
        ),
        ("tap list", of_tap, tap.row(now).concat()),
        (
            "tap describe",
            of_tap,
            tap.describe(Platform::Cluster, now).text(),
        ),
        (
            "policy list",
            of_policy,
            policy.row(now).concat().replace("RateLimited", "LimitReached"),
        ),
        (
            "policy describe",
            of_policy || is_outage,
            policy
                .describe(Platform::Cluster, now)
                .text()
                .split("\nTrigger")
                .next()
                .unwrap()
                .into(),
        ),
        ("page Now", of_cluster, pages.now),
        (
            "page Policies",
            of_policy || is_outage,
            pages.policies.split("<details").next().unwrap().into(),
        ),
        (
            "search",
            of_tap && (kind.hides_traffic() || area == Area::Search),
            warnings(&search).concat(),
        ),
        (
            "console",
            of_cluster,
            trawl_appliance::coverage_lines(&site.taps, &site.policies, now).concat(),
        ),
        (
            "standalone status",
            of_one_machine,
            one_machine::text(&site.local),
        ),
        (
            "standalone JSON",
            of_one_machine,
            one_machine::json(&site.local).to_string(),
        ),
        (
            "systemctl status",
            of_one_machine,
            one_machine::systemd_status(&site.local),
        ),
    ]
}

#[track_caller]
fn assert_healthy(site: &Site, kind: Kind) {
    for (view, _, text) in views(site, kind) {
        assert!(!text.contains(kind.as_str()), "{view} has {kind}: {text}");
    }
    assert!(
        doctor(site).iter().all(|check| check.outcome == Outcome::Ok),
        "{kind}: {:?}",
        doctor(site)
    );
    assert_eq!(site.phases(), (TapPhase::Active, PolicyPhase::Armed), "{kind}");
    assert_eq!(one_machine::exit_code(&site.local), 0, "{kind}");
}

#[test]
fn every_problem_appears_in_every_view_until_its_repair() {
    let mut missing = Vec::new();
    for &kind in Kind::ALL {
        let mut site = Site::new();
        assert_healthy(&site, kind);
        site.run(360, |facts| inject(kind, facts));
        let shown = Vec::from_iter(views(&site, kind).into_iter().filter(|(_, applies, _)| *applies));
        assert!(shown.len() >= 3, "{kind} applies to too few views");
        let lacking = shown.iter().filter(|(.., text)| !text.contains(kind.as_str()));
        missing.extend(lacking.map(|(view, _, text)| format!("{view} lacks {kind}: {text}")));
        site.run(30, |_| {});
        assert_healthy(&site, kind);
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn severity_decides_phases_and_exit_codes() {
    for &kind in Kind::ALL
        .iter()
        .filter(|kind| kind.area() <= Area::Analyzer && **kind != Kind::LogUnreadable)
    {
        let mut site = Site::new();
        site.run(360, |facts| inject(kind, facts));
        let ((tap, policy), degrades) = (site.phases(), kind.severity() > Severity::Warning);
        assert_eq!(tap != TapPhase::Active, degrades, "{kind}");
        let outcome = if kind.severity() == Severity::Blind {
            Outcome::Fail
        } else {
            Outcome::Warn
        };
        assert_eq!(doctor(&site)[0].outcome, outcome, "{kind}");
        if kind.area() != Area::Sensor {
            assert_eq!(policy == PolicyPhase::Degraded, degrades, "{kind}");
            assert_ne!(one_machine::exit_code(&site.local), 0, "{kind}");
        }
    }
}

#[test]
fn accepted_problem_stays_listed_and_changes_no_state() {
    for kind in trawl_api::limits::ACCEPTABLE_PROBLEMS
        .split(' ')
        .map(Kind::from_wire)
    {
        let mut site = Site::new();
        site.run(360, |facts| {
            inject(kind, facts);
            facts.accepted = vec![kind.to_string()];
        });
        for (view, _, text) in views(&site, kind) {
            let is_list = ["report", "standalone status", "standalone JSON"].contains(&view);
            assert!(
                !is_list || text.contains(kind.as_str()) && text.contains("ccepted"),
                "{view}: {text}"
            );
            assert!(
                view != "search" || !text.contains(kind.as_str()),
                "{kind}: {text}"
            );
        }
        let checks = doctor(&site);
        assert!(
            checks.iter().all(|check| check.outcome == Outcome::Ok),
            "{checks:?}"
        );
        assert!(format!("{checks:?}").contains(kind.as_str()), "{checks:?}");
        assert_eq!(site.phases(), (TapPhase::Active, PolicyPhase::Armed), "{kind}");
        assert_eq!(one_machine::exit_code(&site.local), 0, "{kind}");
    }
}

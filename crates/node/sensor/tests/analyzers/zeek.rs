//! The `zeek` in `PATH` on a feed, with the traffic of real clients.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};
use trawl_api::AnalyzerState;
use trawl_config::pods::Analyzer::Zeek;
use trawl_config::pods::AnalyzerSpec;
use trawl_events::{Format, Normalized, Normalizer, Origin, Retained};
use trawl_traffic::capture_file::pcap_of;
use trawl_traffic::conversation::ethernet;
use trawl_traffic::recorded::{Dialogue, SERVER_NAME};

use crate::container::Container;
use crate::{Pod, converse};

const CONFIGURATION: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../adapters/analyzer/config/trawl.zeek"
);
const MANUAL: &str = include_str!("../../../../../docs/detect/content.md");

fn conversations() -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    converse(0, |frame| frames.push(frame.to_vec()));
    frames
}

fn requests(numbers: Range<u32>, name: &str) -> Vec<Vec<u8>> {
    let packets = numbers.flat_map(|number| Dialogue::Http.packets(number, name));
    Vec::from_iter(packets.map(|(_, packet)| ethernet(&packet)))
}

/// The observations of `zeek -r`.
fn read_offline(frames: &[Vec<u8>]) -> Vec<Value> {
    let directory = tempfile::tempdir().unwrap();
    fs::write(
        directory.path().join("in.pcap"),
        pcap_of(frames, Duration::from_micros(100)),
    )
    .unwrap();
    let mut zeek = Command::new("zeek");
    let zeek = zeek
        .args(["-r", "in.pcap", CONFIGURATION])
        .current_dir(directory.path());
    assert!(zeek.status().unwrap().success());
    let mut normalizer = Normalizer::new(Origin::local("t", "n")).retaining(Retained::default());
    let mut observations = Vec::new();
    for file in fs::read_dir(directory.path()).unwrap().flatten() {
        let name = file.file_name().into_string().unwrap();
        let Some((log, _)) = name
            .split_once('.')
            .filter(|(log, rest)| !log.is_empty() && rest.ends_with("log"))
        else {
            continue;
        };
        let mut format = Format::zeek(log);
        for line in fs::read_to_string(file.path()).unwrap().lines() {
            if let Ok(Normalized::Observation(one)) =
                normalizer.normalize(&mut format, line.as_bytes(), jiff::Timestamp::now())
            {
                observations.push(json!(one));
            }
        }
    }
    observations
}

/// The observations of a feed. None may be rejected.
async fn read_live(frames: &[Vec<u8>], adjust: impl FnOnce(&mut AnalyzerSpec)) -> Vec<Value> {
    let pod = pod(adjust);
    let container = Container::start(&pod);
    pod.run(async {
        pod.until_healthy().await;
        pod.send(frames.to_vec()).await;
        let status = pod.status();
        assert_eq!((status.healthy, status.reason), (true, None));
        assert_eq!(container.processes("zeek").len(), pod.spec().threads as usize);
    })
    .await;
    assert_eq!(pod.report.borrow().records.malformed, 0);
    pod.observations.0.lock().clone()
}

fn pod(adjust: impl FnOnce(&mut AnalyzerSpec)) -> Pod {
    let pod = Pod::new(Zeek, "zeek", adjust);
    fs::write(pod.path("upstream/local.zeek"), "").unwrap();
    pod
}

/// The flows and details of one type, without what differs from run to run.
fn records(observations: &[Value], kind: &str) -> BTreeSet<String> {
    let essence = |one: &Value| {
        let mut details = one["details"][kind].as_object()?.clone();
        details.retain(|name, _| {
            !name.contains("duration") && !name.ends_with("_id") && !name.ends_with("_ids")
        });
        let flow = &one["flow"];
        Some(json!([flow["source"], flow["destination"], flow["community_id"], details]).to_string())
    };
    observations.iter().filter_map(essence).collect()
}

fn of_type(pod: &Pod, pointer: &str) -> Vec<Value> {
    let all = pod.observations.0.lock();
    Vec::from_iter(
        all.iter()
            .filter_map(|one| one["details"].pointer(pointer).cloned()),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn one_and_several_processes_give_the_records_of_a_file() {
    let frames = conversations();
    let offline = read_offline(&frames);
    for threads in [1, 3] {
        let live = read_live(&frames, |spec| spec.threads = threads).await;
        for kind in ["connection", "http", "tls", "certificate", "file"] {
            let [live, offline] = [&live, &offline].map(|all| records(all, kind));
            let difference = Vec::from_iter(live.symmetric_difference(&offline));
            assert!(
                !offline.is_empty() && difference.is_empty(),
                "{kind} of {threads}: {difference:#?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cuts_keep_handshakes_and_ends_and_mark_truncated_files() {
    let frames = conversations();
    let offline = read_offline(&frames);
    let live = read_live(&frames, |spec| {
        (spec.cut_encrypted, spec.cut_off_bytes) = (true, Some(128 << 10));
    })
    .await;
    assert_eq!(records(&live, "tls"), records(&offline, "tls"));
    let states = |all: &[Value]| {
        let connections = all.iter().filter(|one| one["details"]["connection"].is_object());
        let state = |one: &Value| {
            json!([one["flow"]["community_id"], one["details"]["connection"]["state"]]).to_string()
        };
        BTreeSet::from_iter(connections.map(state))
    };
    assert_eq!(states(&live), states(&offline));
    let (whole, files) = (records(&offline, "file"), records(&live, "file"));
    let (truncated, hashed): (Vec<_>, Vec<_>) = files
        .iter()
        .partition(|file| file.contains(r#""truncated":true"#));
    assert!(
        !truncated.is_empty() && truncated.iter().all(|file| !file.contains("sha256")),
        "{truncated:#?}"
    );
    assert!(
        !hashed.is_empty()
            && hashed
                .iter()
                .all(|file| file.contains("sha256") && whole.contains(*file)),
        "{hashed:#?}"
    );
    let notices = |all| {
        records(all, "notice")
            .into_iter()
            .chain(records(all, "weird"))
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(
        Vec::from_iter(notices(&live).difference(&notices(&offline))),
        [""; 0]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn intelligence_example_matches_and_faulty_scripts_are_reported() {
    let example = MANUAL
        .split('`')
        .find(|code| code.starts_with("redef Intel::"))
        .unwrap();
    let indicators =
        "#fields\tindicator\tindicator_type\tmeta.source\nbad.example.com\tIntel::DOMAIN\ttest\n";
    let pod = pod(|_| {});
    let set_site = |files: &[(&str, &str)]| {
        let files = files.iter().map(|&(name, text)| (name.into(), text.into()));
        pod.site.send_replace(Some(Ok(files.collect())));
    };
    let until_reason = async |words: &str| {
        pod.until(words, |status| {
            status
                .reason
                .as_ref()
                .is_some_and(|reason| reason.contains(words))
        })
        .await
    };
    set_site(&[("intel.zeek", example), ("intel.dat", indicators)]);
    let _container = Container::start(&pod);
    pod.run(async {
        pod.until_healthy().await;
        let mut numbers = 0..;
        // Zeek reads the indicators while it already analyzes.
        while !of_type(&pod, "/log/name").contains(&"intel".into()) {
            let number = numbers.next().filter(|number| *number < 100).unwrap();
            pod.send(requests(number..number + 1, "bad.example.com")).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }

        set_site(&[("typo.zeek", "event zeek_init() { prnt 1; }")]);
        assert_eq!(
            until_reason("typo.zeek").await.state,
            Some(AnalyzerState::ContentStale)
        );
        set_site(&[("intel.zeek", example)]);
        assert!(!until_reason("without an input file").await.healthy);
        set_site(&[(
            "fails.zeek",
            "event connection_established(c: connection) { print c$ssl$version; }",
        )]);
        pod.until("the new script", |status| {
            status.healthy && status.reason.is_none()
        })
        .await;
        pod.send(requests(200..201, SERVER_NAME)).await;
        assert_eq!(
            until_reason("fails.zeek").await.state,
            Some(AnalyzerState::Degraded)
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_process_is_restarted_and_reads_the_packets_that_have_waited() {
    let pod = pod(|spec| spec.threads = 2);
    let container = Container::start(&pod);
    let until_records = async |count| {
        pod.until("the records", |_| of_type(&pod, "/http").len() >= count)
            .await
    };
    pod.run(async {
        pod.until_healthy().await;
        pod.send(requests(0..20, SERVER_NAME)).await;
        until_records(20).await;
        kill_process(container.processes("zeek")[0], Signal::KILL).unwrap();
        pod.until("the failure", |status| !status.healthy).await;
        pod.send(requests(20..40, SERVER_NAME)).await;
        until_records(40).await;
        assert!(pod.until_healthy().await.reason.unwrap().contains("restarted"));
        assert_eq!(
            (pod.report.borrow().restarts, container.processes("zeek").len()),
            (1, 2)
        );
    })
    .await;
    assert_eq!(of_type(&pod, "/http").len(), 40);
}

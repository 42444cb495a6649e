//! The records of a tap without Zeek, for the traffic of real clients.

use std::collections::BTreeSet;

use trawl_config::pods::AnalyzerSpec;

use crate::container::Container;
use crate::converse;
use crate::suricata::Suricata;

async fn log_protocols(suricata: Suricata) {
    let pod = suricata.pod(|spec: &mut AnalyzerSpec| {
        (spec.logs_protocols, spec.extra_logs) = (true, Some(vec!["ssh".into()]));
    });
    let _container = Container::start(&pod);
    let talk = || {
        let mut frames = Vec::new();
        converse(0, |frame| frames.push(frame.to_vec()));
        frames
    };
    let frames = tokio::task::spawn_blocking(talk).await.unwrap();
    let status = pod
        .run(async {
            pod.until_healthy().await;
            pod.send(frames).await;
            pod.settled_status().await
        })
        .await;
    assert!(status.healthy && status.reason.is_none(), "{status:?}");
    assert_eq!(pod.report.borrow().records.malformed, 0);

    let all = pod.observations.0.lock();
    let ids = BTreeSet::from_iter(all.iter().map(|one| one["id"].as_str()));
    assert_eq!(ids.len(), all.len());
    let values = |pointer| BTreeSet::from_iter(all.iter().filter_map(|one| one.pointer(pointer)?.as_str()));
    assert_eq!(values("/details/log/name"), BTreeSet::from(["ssh"]));
    assert!(values("/details/connection/service").is_superset(&["http", "tls", "ssh"].into()));
    for pointer in ["/details/http/path", "/details/tls/ja4", "/details/file/sha256"] {
        assert!(!values(pointer).is_empty(), "{pointer}");
    }
}

#[tokio::test]
async fn suricata_7_logs_in_the_place_of_zeek() {
    log_protocols(Suricata::version_7()).await;
}

#[tokio::test]
async fn suricata_8_logs_in_the_place_of_zeek() {
    log_protocols(Suricata::version_8()).await;
}

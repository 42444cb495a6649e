//! Every decision is in the audit ledger before the caller gets an answer.

use std::time::Duration;

use trawl_audit::{Action, Decision};
use trawl_fixtures::wait::Wait;
use trawl_testbed::gateway::Site;

use crate::{GATEWAY, api_error};

#[tokio::test(flavor = "multi_thread")]
async fn records_granted_and_denied_downloads_by_request_id() {
    let site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    site.stranger("eve").await;
    let (ana, eve) = (site.token("ana").await, site.token("eve").await);
    let uid = site.ready("good", b"bytes").await;
    let id = |answer: &reqwest::Response| answer.headers()["x-request-id"].to_str().expect("id").to_owned();

    let granted = site.ask("good", &ana).await;
    assert_eq!(granted.status(), 200);
    let denied = site.ask("good", &eve).await;
    assert_eq!(denied.status(), 403);
    // An allowed request for a missing job is not recorded.
    assert_eq!(site.ask("absent", &ana).await.status(), 404);
    let records = site.gateway.sink.records();
    let recorded: Vec<_> = records
        .iter()
        .map(|r| (r.entry.action, r.entry.decision, r.entry.request_id.clone()))
        .collect();
    assert_eq!(
        recorded,
        [
            (Action::ArtifactDownload, Decision::Allowed, id(&granted)),
            (Action::ArtifactDownload, Decision::Denied, id(&denied)),
        ]
    );
    assert_eq!(records[0].entry.resource.uid, uid);
    assert!(
        records[0].entry.actor.username.ends_with(":ana"),
        "{:?}",
        records[0].entry.actor
    );
    assert!(
        records[1].entry.actor.username.ends_with(":eve"),
        "{:?}",
        records[1].entry.actor
    );
    site.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn downloads_are_unavailable_without_the_audit_ledger() {
    let mut site = Site::new(GATEWAY).await;
    site.analyst("ana").await;
    site.stranger("eve").await;
    let (ana, eve) = (site.token("ana").await, site.token("eve").await);
    site.ready("good", b"bytes").await;
    site.gateway.sink.stop();
    // A connection that is open already may answer one more request.
    let wait = Wait::new("downloads are unavailable").every(Duration::from_millis(300));
    let status = async || site.ask("good", &ana).await.status();
    wait.until(status, |status| *status == 503).await.unwrap();
    let kept = site.gateway.sink.records().len();
    let (status, code, retry) = api_error(site.ask("good", &ana).await).await;
    assert_eq!((status, code.as_str()), (503, "Unavailable"));
    assert!(retry.is_some());
    assert_eq!(
        site.ask("good", &eve).await.status(),
        403,
        "a denial stays a denial"
    );
    assert_eq!(site.gateway.sink.records().len(), kept);
    site.end().await;
}

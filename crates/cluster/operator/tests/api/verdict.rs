//! The verdict in a stored file reaches the status and an Event.

use k8s_openapi::api::events::v1::Event;
use trawl_artifact::verdict::{Finding, Verdict};
use trawl_pcapng::write::{FileHeader, header};

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn empty_capture_completes_with_a_condition_and_a_warning() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let job = cluster.make_capture("empty", "mirror").await;
    let file = header(&FileHeader {
        comments: &[Verdict::new(Finding::FlowNotOnTap, "the file is empty: why").to_comment()],
        ..FileHeader::default()
    });
    let claims = manifest(&job, &file, Outcome::Succeeded);
    cluster.kubelet.capture_pod(&job.uid().unwrap()).await;
    cluster.upload(&job, &file, &claims).await;
    cluster.report("empty", result(&claims)).await;
    let status = cluster.until_phase("empty", JobPhase::Completed).await;
    let warning = status.content_warning().unwrap();
    assert_eq!(
        [&warning.type_, &warning.status, &warning.reason],
        ["EventCaptured", "False", "FlowNotOnTap"]
    );
    let events: Api<Event> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let wanted = ListParams::default().fields("regarding.name=empty,reason=FlowNotOnTap,type=Warning");
    let note = wait::until_some("the Event", async || {
        events.list(&wanted).await.ok()?.items.pop()?.note
    })
    .await;
    assert_eq!(note, "the file is empty: why");
    cluster.end().await;
}

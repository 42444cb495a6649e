//! What the operator adds to captures on a tap that names its PortMirror.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use trawl_api::names::{MIRROR_COUNTERS, PORT_MIRROR_ANNOTATION};
use trawl_artifact::annex::Annex;
use trawl_artifact::keys::annex_key;
use trawl_kube::apply::apply;

use crate::support::prelude::*;

#[tokio::test(flavor = "multi_thread")]
async fn condition_and_annex_say_what_the_counters_cover() {
    let cluster = TestCluster::new().await;
    cluster.live_tap("mirror").await;
    let named = Patch::Merge(json!({"metadata": {"annotations": {PORT_MIRROR_ANNOTATION: "span"}}}));
    cluster
        .taps()
        .patch("mirror", &PatchParams::default(), &named)
        .await
        .unwrap();
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    for (name, samples, wanted) in [
        (
            "not-installed",
            0,
            "Unknown not measured: trawl-mirror has published no counters",
        ),
        (
            "no-last-sample",
            1,
            "Unknown not measured: the counters do not cover the window",
        ),
        ("covered", 2, "False the mirror port was oversubscribed: 12 %"),
    ] {
        let job = cluster.make_capture(name, "mirror").await;
        let (uid, file) = (job.uid().unwrap(), pcapng(5));
        let claims = manifest(&job, &file, Outcome::Succeeded);
        let all = [
            json!({"time": claims.covered_from - Duration::from_secs(3), "readMs": 1, "sources": 0, "target": 0}),
            json!({"time": claims.ended_at + Duration::from_secs(3), "readMs": 1, "sources": 100, "target": 88}),
        ];
        if samples > 0 {
            let series = json!({"isTargetBridged": false, "samples": all[..samples]}).to_string();
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": MIRROR_COUNTERS}, "data": {"span": series}});
            apply(&maps, "test", MIRROR_COUNTERS, &map).await.unwrap();
        }
        cluster.kubelet.capture_pod(&uid).await;
        cluster.upload(&job, &file, &claims).await;
        cluster.report(name, result(&claims)).await;
        let status = cluster.until_phase(name, JobPhase::Completed).await;
        let condition = status
            .conditions
            .iter()
            .find(|c| c.type_ == "MirrorComplete")
            .unwrap();
        assert!(
            format!("{} {}", condition.status, condition.message).starts_with(wanted),
            "{condition:?}"
        );
        let stored = cluster
            .store()
            .get(&annex_key(&cluster.namespace, &uid))
            .await
            .unwrap();
        let annex = Annex::from_json(&stored.into_bytes(4096).await.unwrap(), &claims.sha256).unwrap();
        assert_eq!(annex.mirror_loss.to_string(), condition.message);

        cluster
            .captures()
            .delete(name, &DeleteParams::default())
            .await
            .unwrap();
        wait::until_some("no object is left", async || {
            (cluster.objects(&uid).await == 0).then_some(())
        })
        .await;
    }
    cluster.end().await;
}

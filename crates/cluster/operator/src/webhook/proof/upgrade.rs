//! Finds replicas of a release without proofs. They lose the proofs that the API server sends to them.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, ObjectMeta};
use kube::{Api, Client};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

/// The manifests of releases with proofs give the pods of the operator this label.
const LABELS: &str = "app.kubernetes.io/name=trawl-operator,!trawl.cloud/webhook-proofs";
const NOT_ENDED: &str = "status.phase!=Failed,status.phase!=Succeeded";
/// How long an answer is reused, so that callers cannot make the operator flood the API server.
const CACHE_TIME: Duration = Duration::from_secs(1);
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

pub struct EarlierReplicas {
    pods: Api<Pod>,
    cached: Mutex<Option<Listing>>,
}

/// The result of the last list request.
#[derive(Clone, Copy)]
struct Listing {
    exist: bool,
    at: Instant,
}

impl EarlierReplicas {
    pub fn new(client: &Client, namespace: &str) -> Self {
        Self {
            pods: Api::namespaced(client.clone(), namespace),
            cached: Mutex::default(),
        }
    }

    /// False also when the API server does not say.
    pub async fn exist(&self) -> bool {
        let mut cached = self.cached.lock().await;
        if let Some(listing) = cached.filter(|listing| listing.at.elapsed() < CACHE_TIME) {
            return listing.exist;
        }
        let params = ListParams::default().labels(LABELS).fields(NOT_ENDED);
        let exist = match timeout(LIST_TIMEOUT, self.pods.list_metadata(&params)).await {
            Ok(Ok(pods)) => pods.iter().any(|pod| may_serve(&pod.metadata, Timestamp::now())),
            Ok(Err(_)) | Err(_) => false,
        };
        *cached = Some(Listing {
            exist,
            at: Instant::now(),
        });
        exist
    }
}

/// A deleted pod serves until the end of its grace period at most. On a lost node, its object stays for longer.
fn may_serve(pod: &ObjectMeta, now: Timestamp) -> bool {
    pod.deletion_timestamp.as_ref().is_none_or(|end| now < end.0)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn pod_on_a_lost_node_does_not_prolong_the_upgrade() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut pod = ObjectMeta::default();
        assert!(may_serve(&pod, at(20)));
        pod.deletion_timestamp = Some(Time(at(20)));
        assert!(may_serve(&pod, at(19)));
        assert!(!may_serve(&pod, at(20)));
    }

    #[test]
    fn manifests_label_the_pods_of_this_release() {
        let manifest = include_str!("../../../../../../deploy/base/operator.yaml");
        let deployment: serde_json::Value = serde_saphyr::from_str(manifest).unwrap();
        let (_, label) = LABELS.split_once('!').unwrap();
        assert_eq!(
            deployment["spec"]["template"]["metadata"]["labels"][label],
            "true"
        );
    }
}

//! CaptureJobs as the operator would leave them.

use std::path::PathBuf;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use trawl_api::{CaptureJob, Outcome};
use trawl_artifact::keys;
use trawl_fixtures::capture;

use super::{PROFILE, Site};

/// Lower-case hex of the SHA-256 of `bytes`.
pub fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

impl Site {
    pub fn jobs(&self) -> Api<CaptureJob> {
        Api::namespaced(self.admin.clone(), &self.namespace)
    }

    /// Creates a job without a status. Returns its UID.
    pub async fn job(&self, name: &str) -> String {
        let job = serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "metadata": {"name": name},
            "spec": {"requestType": "Manual", "tapRef": {"name": "t"}, "targetNode": "n1", "duration": "10s",
                     "snaplen": 0, "maxSize": "64Mi", "retention": "1h"},
        }))
        .expect("job");
        let created = self
            .jobs()
            .create(&PostParams::default(), &job)
            .await
            .expect("create job");
        created.metadata.uid.expect("uid")
    }

    /// Writes into the job's status.
    pub async fn status(&self, name: &str, status: Value) {
        let patch = Patch::Merge(json!({"status": status}));
        self.jobs()
            .patch_status(name, &PatchParams::default(), &patch)
            .await
            .expect("patch status");
    }

    /// A status with which `content` may be downloaded for an hour.
    pub fn completed(&self, uid: &str, content: &[u8]) -> Value {
        let now = Timestamp::now();
        let deadline = now + SignedDuration::from_hours(1);
        json!({
            "observedGeneration": 1,
            "phase": "Completed",
            "requestedAt": now.to_string(),
            "completedAt": now.to_string(),
            "sha256": sha256(content),
            "sizeBytes": content.len(),
            "retentionDeadline": deadline.to_string(),
            "artifact": {"profile": PROFILE, "key": keys::capture_key(&self.namespace, uid), "verifiedAt": now.to_string()},
            "conditions": [{"type": "Downloadable", "status": "True", "reason": "Downloadable", "message": "",
                            "observedGeneration": 1, "lastTransitionTime": now.to_string()}],
        })
    }

    /// A job whose artifact `content` lies with its manifest in the directory store, ready to be downloaded. Returns its UID.
    pub async fn ready(&self, name: &str, content: &[u8]) -> String {
        let uid = self.job(name).await;
        self.complete(name, &uid, content).await;
        uid
    }

    /// Stores `content` with its manifest for an existing job, and then marks the job as Completed.
    pub async fn complete(&self, name: &str, uid: &str, content: &[u8]) {
        let path = self.object_path(uid);
        std::fs::create_dir_all(path.parent().expect("parent")).expect("directory");
        std::fs::write(&path, content).expect("object");
        self.write_manifest(name, uid, content, Outcome::Succeeded);
        self.status(name, self.completed(uid, content)).await;
    }

    /// Turns a completed job into one that has failed and left its file.
    pub async fn fail_with_partial_file(&self, name: &str, uid: &str) {
        let content = std::fs::read(self.object_path(uid)).expect("object");
        self.write_manifest(name, uid, &content, Outcome::Failed);
        let mut status = self.completed(uid, &content);
        (status["phase"], status["conditions"][0]["type"]) = ("Failed".into(), "ArtifactVerified".into());
        self.status(name, status).await;
    }

    fn write_manifest(&self, name: &str, uid: &str, content: &[u8], outcome: Outcome) {
        let mut manifest = capture::manifest(&self.namespace, name, uid, content);
        manifest.outcome = outcome;
        let path = self.object_path(uid).with_file_name("manifest.json");
        std::fs::write(path, capture::signed_json(manifest)).expect("manifest");
    }

    /// Where the directory store keeps the capture of job `uid`.
    pub fn object_path(&self, uid: &str) -> PathBuf {
        self.dir
            .path()
            .join("objects")
            .join(keys::capture_key(&self.namespace, uid))
    }
}

//! One namespace with one node, one store in a directory, and an operator that can be stopped and started.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::Bytes;
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{DeleteParams, ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio_util::sync::CancellationToken;
use trawl_api::names::{REPORTER_FIELD_MANAGER, sensor_field_manager};
use trawl_api::{CaptureJob, CaptureJobStatus, JobPhase, NetworkTap, NetworkTapStatus};
use trawl_artifact::keys::{capture_key, manifest_key};
use trawl_artifact::manifest::Manifest;
use trawl_audit::Ledger;
use trawl_config::installation::Installation;
use trawl_config::pods::{RunnerSpec, capture_objects_name, tap_objects_name};
use trawl_fixtures::{unique, wait};
use trawl_kube::apply::{apply, apply_status};
use trawl_lifecycle::timing::Timing;
use trawl_operator::context::Context;
use trawl_operator::controllers::run;
use trawl_operator::metrics::Metrics;
use trawl_serve::health::Readiness;
use trawl_store::Store;

use super::kubelet::Kubelet;
use super::operator::{forget, installation, kubeconfig, operator_client};

/// A unique name.
pub fn fresh_name() -> String {
    unique::name("trawl-op")
}

pub struct TestCluster {
    pub client: Client,
    pub namespace: String,
    pub node: String,
    pub kubelet: Kubelet,
    pub store_dir: tempfile::TempDir,
    _ledger_dir: tempfile::TempDir,
    /// Seconds that the operator's clock is ahead.
    pub clock: Arc<AtomicI64>,
    pub timing: Timing,
    pub config: Installation,
    pub operator_client: Client,
    /// Whether the next operator takes a change of `clock` for a jump, and not for time that has passed.
    pub clock_jumps: bool,
    /// Shared by all operators that run in this process for this cluster.
    pub metrics: Metrics,
    pub registry: trawl_serve::metrics::Metrics,
    ledger: Option<Arc<dyn Ledger>>,
    operator: Option<(CancellationToken, tokio::task::JoinHandle<()>)>,
}

/// Everything that the context of an operator needs.
pub struct Parts {
    node: String,
    client: Client,
    config: Installation,
    timing: Timing,
    clock: Arc<AtomicI64>,
    clock_jumps: bool,
    metrics: Metrics,
}

impl Parts {
    pub fn context(&self, ledger: Arc<dyn Ledger>) -> Context {
        let ahead = self.clock.clone();
        let now = move || Timestamp::now() + SignedDuration::from_secs(ahead.load(Ordering::SeqCst));
        let store = Store::open(&self.config.store, &PathBuf::from("/nonexistent")).expect("a store");
        let mut ctx = Context::new(
            self.client.clone(),
            self.config.clone(),
            store,
            ledger,
            self.timing,
        )
        .with_clock(Arc::new(now))
        .with_metrics(self.metrics.clone());
        ctx.store_node = Some(self.node.clone());
        ctx.expiry_clock.take_if(|_| !self.clock_jumps);
        ctx
    }
}

impl TestCluster {
    /// A new namespace with a running operator.
    pub async fn new() -> Self {
        let kubeconfig = kubeconfig().await;
        let client = Client::try_from(kubeconfig.clone()).expect("a client");
        trawl_testbed::crds::install(&client).await;
        let name = fresh_name();
        let meta = ObjectMeta {
            name: Some(name.clone()),
            ..ObjectMeta::default()
        };
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let object = Namespace {
            metadata: meta,
            ..Namespace::default()
        };
        namespaces
            .create(&PostParams::default(), &object)
            .await
            .expect("a namespace can be made");
        let operator_client = operator_client(&client, kubeconfig, &name).await;
        let kubelet = Kubelet::start(client.clone(), &name, &name).await;
        let store_dir = tempfile::tempdir().expect("a directory");
        let mut config = installation(&name, store_dir.path().to_str().expect("UTF-8"));
        let ledger_dir = tempfile::tempdir().expect("a directory");
        config.audit.directory = ledger_dir.path().join("ledger").to_str().expect("UTF-8").into();
        std::fs::create_dir(&config.audit.directory).expect("a directory");
        let timing = Timing::default();
        let registry = trawl_serve::metrics::Metrics::default();
        let mut cluster = Self {
            node: name.clone(),
            namespace: name,
            client,
            kubelet,
            store_dir,
            _ledger_dir: ledger_dir,
            clock: Arc::default(),
            timing,
            config,
            operator_client,
            metrics: Metrics::new(&registry),
            registry,
            clock_jumps: false,
            ledger: None,
            operator: None,
        };
        cluster.start_operator();
        cluster
    }

    /// Waits until the deleted namespace has ended, and creates it again with the operator's rights.
    pub async fn recreate_namespace(&mut self) {
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        for name in [self.namespace.clone(), format!("{}-outside", self.namespace)] {
            let read = async || namespaces.get_opt(&name).await.expect("an answer");
            let wait = wait::Wait::new("the namespace to end").within(std::time::Duration::from_secs(180));
            wait.until(read, Option::is_none).await.expect("it ends");
        }
        let object =
            serde_json::from_value(json!({"metadata": {"name": self.namespace}})).expect("a namespace");
        namespaces
            .create(&PostParams::default(), &object)
            .await
            .expect("a namespace can be made");
        self.operator_client = operator_client(&self.client, kubeconfig().await, &self.namespace).await;
    }

    pub fn start_operator(&mut self) {
        let ledger = trawl_operator::audit::ledger::open_local(&self.config);
        let ctx = self.context(self.operator_client.clone(), ledger);
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let task = tokio::spawn(run(Arc::new(ctx), Readiness::default(), async move {
            stopped.cancelled().await;
        }));
        self.operator = Some((stop, task));
    }

    /// The context of an operator in this cluster.
    pub fn context(&self, client: Client, ledger: Arc<dyn Ledger>) -> Context {
        let parts = Parts {
            client,
            ..self.parts()
        };
        parts.context(ledger)
    }

    /// The same, for several contexts.
    pub fn parts(&self) -> Parts {
        Parts {
            node: self.node.clone(),
            client: self.operator_client.clone(),
            config: self.config.clone(),
            timing: self.timing,
            clock: self.clock.clone(),
            clock_jumps: self.clock_jumps,
            metrics: self.metrics.clone(),
        }
    }

    /// One ledger for several operators.
    pub fn shared_ledger(&mut self) -> Arc<dyn Ledger> {
        let config = &self.config;
        self.ledger
            .get_or_insert_with(|| trawl_operator::audit::ledger::open_local(config))
            .clone()
    }

    /// Makes the ledger unavailable, or gives it back.
    pub fn lose_ledger(&self, lost: bool) {
        let here = std::path::Path::new(&self.config.audit.directory);
        let away = here.with_extension("away");
        let (from, to) = if lost {
            (here, away.as_path())
        } else {
            (away.as_path(), here)
        };
        std::fs::rename(from, to).expect("the ledger's directory can be moved");
    }

    /// What the operator recorded about one CaptureJob, after the ledger was verified: action, decision and message.
    pub fn recorded(&self, uid: &str) -> Vec<(trawl_audit::Action, trawl_audit::Decision, String)> {
        let file = std::path::Path::new(&self.config.audit.directory).join("ledger.jsonl");
        trawl_audit::verify(&file).expect("the ledger is whole");
        let text = std::fs::read_to_string(file).expect("the ledger");
        let records = text
            .lines()
            .map(|l| serde_json::from_str::<trawl_audit::Record>(l).expect("a record"));
        records
            .filter(|r| r.entry.resource.uid == uid)
            .map(|r| (r.entry.action, r.entry.decision, r.entry.message))
            .collect()
    }

    /// Aborts the operator like a crash.
    pub async fn kill_operator(&mut self) {
        if let Some((_, task)) = self.operator.take() {
            task.abort();
            let _ = task.await;
        }
    }

    pub async fn restart_operator(&mut self) {
        self.kill_operator().await;
        self.start_operator();
    }

    pub fn store(&self) -> Store {
        Store::open(&self.config.store, &PathBuf::from("/nonexistent")).expect("the directory store opens")
    }

    /// Makes the store unreachable, or gives it back.
    pub fn lose_store(&self, lost: bool) {
        let (here, away) = (
            self.store_dir.path().to_owned(),
            self.store_dir.path().with_extension("away"),
        );
        if lost {
            std::fs::rename(&here, &away).expect("the store can be moved away");
            // A file in its place cannot be read as a directory.
            std::fs::write(&here, b"").expect("a file in its place");
        } else {
            std::fs::remove_file(&here).expect("the file can go");
            std::fs::rename(&away, &here).expect("the store can come back");
        }
    }

    pub fn taps(&self) -> Api<NetworkTap> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn captures(&self) -> Api<CaptureJob> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn jobs(&self) -> Api<Job> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub async fn make_tap(&self, name: &str) -> NetworkTap {
        let tap = json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap", "metadata": {"name": name},
            "spec": {"mode": "Passive", "type": "MirrorInterface",
                "mirrorInterface": {"interface": "mirror0", "promiscuous": true,
                    "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": self.node}}},
                "analyzers": {"suricata": {"enabled": true, "resources": {
                    "requests": {"cpu": "500m", "memory": "512Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}}}}});
        let tap = serde_json::from_value(tap).expect("a tap");
        self.taps()
            .create(&PostParams::default(), &tap)
            .await
            .expect("the tap is accepted")
    }

    /// Applies the report of the tap's sensor.
    pub async fn sensor_reports(&self, tap: &NetworkTap, packets: i64, at: Timestamp) {
        let manager = sensor_field_manager(&self.node);
        let uid = tap.uid().expect("a UID");
        let status = json!({"targets": [{"nodeName": self.node, "interface": "mirror0", "reporterInstance": "p/1",
            "heartbeatTime": at, "packetsObserved": packets, "kernelDrops": 0, "duplication": "Unknown",
            "rejectedRecords": 0, "analyzers": [{"name": "Suricata", "healthy": false, "reason": "not run"}]}]});
        apply_status(&self.taps(), &manager, &tap.name_any(), Some(&uid), &status)
            .await
            .expect("the sensor may report");
    }

    /// Writes the note of the sensor's current pod.
    pub async fn sensor_notes(&self, tap: &NetworkTap, note: serde_json::Value) {
        let name = tap_objects_name(&tap.uid().expect("a UID"));
        let selected =
            ListParams::default().labels(&format!("trawl.cloud/tap-uid={}", tap.uid().expect("a UID")));
        let pod = wait::until_some("the sensor's pod", async || {
            self.kubelet
                .pods()
                .list(&selected)
                .await
                .ok()?
                .items
                .into_iter()
                .next()
        })
        .await;
        let mut note = note;
        note["pod"] = pod.name_any().into();
        let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name},
            "data": {self.node.as_str(): note.to_string()}});
        let api: Api<k8s_openapi::api::core::v1::ConfigMap> =
            Api::namespaced(self.client.clone(), &self.namespace);
        apply(&api, &sensor_field_manager(&self.node), &name, &body)
            .await
            .expect("the sensor may leave a note");
    }

    /// A tap on which captures can start.
    pub async fn live_tap(&self, name: &str) -> NetworkTap {
        let tap = self.make_tap(name).await;
        self.sensor_reports(&tap, 1, Timestamp::now()).await;
        self.tap_until(name, "WorkloadReady", |s| {
            s.conditions
                .iter()
                .any(|c| c.type_ == "WorkloadReady" && c.status == "True")
        })
        .await;
        tap
    }

    pub async fn tap_until(
        &self,
        name: &str,
        what: &str,
        done: impl Fn(&NetworkTapStatus) -> bool,
    ) -> NetworkTapStatus {
        let status = async || {
            self.taps()
                .get(name)
                .await
                .expect("the tap")
                .status
                .unwrap_or_default()
        };
        wait::until(&format!("tap {name}: {what}"), status, done).await
    }

    pub async fn make_capture(&self, name: &str, tap: &str) -> CaptureJob {
        self.make_capture_with(name, tap, json!({})).await
    }

    /// A capture with more, or other, in its spec.
    pub async fn make_capture_with(&self, name: &str, tap: &str, more: serde_json::Value) -> CaptureJob {
        let mut job = json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "metadata": {"name": name},
            "spec": {"requestType": "Manual", "tapRef": {"name": tap}, "targetNode": self.node,
                "filter": "tcp port 80", "duration": "2s", "snaplen": 0, "maxSize": "1Mi", "retention": "1h"}});
        let spec = job["spec"].as_object_mut().expect("an object");
        spec.extend(more.as_object().expect("an object").clone());
        let job = serde_json::from_value(job).expect("a capture");
        self.captures()
            .create(&PostParams::default(), &job)
            .await
            .expect("the capture is accepted")
    }

    /// The specification that the Job of this capture gives its runner.
    pub async fn runner_spec(&self, uid: &str) -> RunnerSpec {
        let made = self
            .jobs()
            .get(&capture_objects_name(uid))
            .await
            .expect("the Job");
        let pod = made.spec.and_then(|job| job.template.spec).expect("a pod");
        let arguments = pod.containers[0].args.as_ref().expect("arguments");
        serde_json::from_str(&arguments[1]).expect("a runner's instructions")
    }

    pub async fn until(
        &self,
        name: &str,
        what: &str,
        done: impl Fn(&CaptureJobStatus) -> bool,
    ) -> CaptureJobStatus {
        let status = async || {
            self.captures()
                .get(name)
                .await
                .expect("the capture")
                .status
                .unwrap_or_default()
        };
        wait::until(&format!("capture {name}: {what}"), status, done).await
    }

    pub async fn until_phase(&self, name: &str, phase: JobPhase) -> CaptureJobStatus {
        self.until(name, &format!("{phase:?}"), |s| s.phase == Some(phase))
            .await
    }

    /// Applies the reporter's part of the status; `fields` are all that it has reported so far.
    pub async fn report(&self, name: &str, fields: serde_json::Value) {
        apply_status(&self.captures(), REPORTER_FIELD_MANAGER, name, None, &fields)
            .await
            .expect("the reporter may report");
    }

    /// Stores the file and the manifest, which is signed.
    pub async fn upload(&self, job: &CaptureJob, file: &[u8], manifest: &Manifest) {
        self.upload_as_it_is(job, file, &trawl_fixtures::capture::sign(manifest.clone()))
            .await;
    }

    /// A capture on the tap `mirror`, from its request until it is Completed.
    pub async fn complete_capture(&self, name: &str) -> CaptureJob {
        let job = self.make_capture(name, "mirror").await;
        let file = trawl_fixtures::capture::pcapng(3);
        let mut claims = super::manifest::manifest(&job, &file, trawl_api::Outcome::Succeeded);
        claims.ended_at = Timestamp::now();
        self.until(name, "a Job", |s| s.runner_job_ref.is_some()).await;
        self.upload(&job, &file, &claims).await;
        self.report(name, super::prelude::result(&claims)).await;
        self.until_phase(name, JobPhase::Completed).await;
        self.captures().get(name).await.expect("the capture")
    }

    pub async fn delete_capture(&self, name: &str) {
        self.captures()
            .delete(name, &DeleteParams::default())
            .await
            .expect("it may be deleted");
        wait::until_some("the capture to be gone", async || {
            self.captures().get_opt(name).await.ok()?.is_none().then_some(())
        })
        .await;
    }

    /// Stores the file and the manifest as they are.
    pub async fn upload_as_it_is(&self, job: &CaptureJob, file: &[u8], manifest: &Manifest) {
        let (namespace, uid) = (&self.namespace, job.uid().expect("a UID"));
        let store = self.store();
        let file = Bytes::copy_from_slice(file);
        store
            .put_if_absent(&capture_key(namespace, &uid), file)
            .await
            .expect("the capture is stored");
        let text = Bytes::from(manifest.to_json().expect("a manifest"));
        store
            .put_if_absent(&manifest_key(namespace, &uid), text)
            .await
            .expect("the manifest is stored");
    }

    pub async fn objects(&self, uid: &str) -> usize {
        self.store()
            .list(&format!("captures/{}/{uid}", self.namespace))
            .await
            .expect("the store lists")
            .len()
    }

    /// All existing Jobs of a capture.
    pub async fn jobs_of(&self, uid: &str) -> Vec<Job> {
        let selected = ListParams::default().labels(&format!("trawl.cloud/capturejob-uid={uid}"));
        self.jobs()
            .list(&selected)
            .await
            .expect("Jobs can be listed")
            .items
    }

    /// Whether the API server allows a ServiceAccount of this namespace to do this.
    pub async fn may(&self, account: &str, verb: &str, group: &str, resource: &str, name: &str) -> bool {
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        let review = json!({"metadata": {}, "spec": {
            "user": format!("system:serviceaccount:{}:{account}", self.namespace),
            "resourceAttributes": {"namespace": self.namespace, "verb": verb, "group": group,
                "resource": resource, "subresource": subresource, "name": name}}});
        let review: SubjectAccessReview = serde_json::from_value(review).expect("a review");
        let api: Api<SubjectAccessReview> = Api::all(self.client.clone());
        let answer = api
            .create(&PostParams::default(), &review)
            .await
            .expect("an answer");
        answer.status.expect("a verdict").allowed
    }

    /// Deletes everything from the cluster.
    pub async fn end(mut self) {
        self.ledger = None;
        self.clock.store(0, Ordering::SeqCst);
        if self.operator.is_none() {
            self.start_operator();
        }
        let (all, how) = (ListParams::default(), DeleteParams::default());
        let _ = self.captures().delete_collection(&how, &all).await;
        wait::until_some("all captures to be gone", async || {
            self.captures()
                .list(&all)
                .await
                .ok()?
                .items
                .is_empty()
                .then_some(())
        })
        .await;
        self.kill_operator().await;
        let _ = Api::<Namespace>::all(self.client.clone())
            .delete(&self.namespace, &how)
            .await;
        wait::until_some("all pods to be gone", async || {
            self.kubelet
                .pods()
                .list(&all)
                .await
                .ok()?
                .items
                .is_empty()
                .then_some(())
        })
        .await;
        self.kubelet.stop().await;
        forget(&self.client, &self.namespace).await;
    }
}

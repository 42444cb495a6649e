//! A namespace on the API server of the tests, with the CRD, jobs, and a token for one job.

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Namespace, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use kube::config::{AuthInfo, Kubeconfig};
use kube::{Client, Config};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use trawl_api::{CaptureJob, CaptureJobStatus};
use trawl_artifact::outcome::{Outcome, StopReason};
use trawl_artifact::progress::{
    CaptureEnded, CaptureResult, CaptureStarted, FilterVerdict, ProgressBody, ProgressWriter,
};
use trawl_fixtures::{unique, wait};
use trawl_reporter::Arguments;
use trawl_serve::logs::LogArgs;

const CRD: &str = include_str!("../../../../../crds/trawl.cloud_capturejobs.yaml");

pub struct TestCluster {
    config: Config,
    admin: Client,
    pub namespace: String,
    pub jobs: Api<CaptureJob>,
}

impl TestCluster {
    pub async fn new(name: &str) -> Self {
        trawl_kube::client::install_crypto();
        let path = std::env::var("TRAWL_TEST_KUBECONFIG")
            .expect("TRAWL_TEST_KUBECONFIG is not set: run dev/test api");
        let kubeconfig = Kubeconfig::read_from(path).expect("TRAWL_TEST_KUBECONFIG must name a kubeconfig");
        let config = Config::from_custom_kubeconfig(kubeconfig, &Default::default())
            .await
            .unwrap();
        let admin = Client::try_from(config.clone()).unwrap();
        // Untyped, so that it equals what other tests apply: a changed CRD would end their watches.
        let crd: serde_json::Value = serde_saphyr::from_str(CRD).unwrap();
        let crds: Api<CustomResourceDefinition> = Api::all(admin.clone());
        let parameters = PatchParams::apply("trawl-tests").force();
        crds.patch("capturejobs.trawl.cloud", &parameters, &Patch::Apply(&crd))
            .await
            .unwrap();
        let namespace = unique::name(&format!("reporter-{name}"));
        let space = serde_json::from_value(json!({"metadata": {"name": namespace}})).unwrap();
        Api::<Namespace>::all(admin.clone())
            .create(&PostParams::default(), &space)
            .await
            .unwrap();
        let jobs: Api<CaptureJob> = Api::namespaced(admin.clone(), &namespace);
        let list = async || jobs.list(&Default::default()).await.map(drop);
        wait::until("CaptureJobs are served", list, Result::is_ok)
            .await
            .unwrap();
        Self {
            config,
            admin,
            namespace,
            jobs,
        }
    }

    pub async fn job(&self, name: &str) -> CaptureJob {
        let job = json!({
            "apiVersion": "trawl.cloud/v1alpha1",
            "kind": "CaptureJob",
            "metadata": {"name": name, "namespace": self.namespace},
            "spec": {
                "requestType": "Manual", "tapRef": {"name": "north-south-mirror"}, "targetNode": "node-1",
                "filter": "tcp port 443", "duration": "2m", "snaplen": 0, "maxSize": "50Mi", "retention": "7d",
            },
        });
        self.jobs
            .create(&PostParams::default(), &serde_json::from_value(job).unwrap())
            .await
            .unwrap()
    }

    pub fn arguments(&self, job: &CaptureJob, directory: &Path) -> Arguments {
        Arguments {
            logs: LogArgs::default(),
            namespace: self.namespace.clone(),
            job: job.metadata.name.clone().unwrap(),
            job_uid: job.metadata.uid.clone().unwrap(),
            progress_dir: directory.into(),
        }
    }

    pub async fn status(&self, job: &str) -> CaptureJobStatus {
        self.jobs.get(job).await.unwrap().status.unwrap_or_default()
    }

    /// Waits for the status of job `mine`.
    pub async fn until(&self, wanted: impl Fn(&CaptureJobStatus) -> bool) {
        wait::until(
            "the status of the job",
            async || self.status("mine").await,
            wanted,
        )
        .await;
    }

    pub async fn apply_as_operator(&self, job: &str, status: serde_json::Value) -> kube::Result<CaptureJob> {
        let patch = json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob", "metadata": {"name": job}, "status": status,
        });
        self.jobs
            .patch_status(job, &PatchParams::apply("trawl-operator"), &Patch::Apply(patch))
            .await
    }

    /// A client with a token that may do what the operator's Role allows for one job.
    pub async fn reporter_client(&self, job: &str) -> Client {
        Client::try_from(self.reporter_config(job).await).unwrap()
    }

    async fn reporter_config(&self, job: &str) -> Config {
        let post = PostParams::default();
        let name = format!("trawl-capture-{job}");
        let accounts: Api<ServiceAccount> = Api::namespaced(self.admin.clone(), &self.namespace);
        let account = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
        accounts.create(&post, &account).await.unwrap();
        let role = json!({"metadata": {"name": name}, "rules": [{
            "apiGroups": ["trawl.cloud"], "resources": ["capturejobs/status"], "resourceNames": [job],
            "verbs": ["get", "patch"],
        }]});
        let roles: Api<Role> = Api::namespaced(self.admin.clone(), &self.namespace);
        roles
            .create(&post, &serde_json::from_value(role).unwrap())
            .await
            .unwrap();
        let binding = json!({
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": self.namespace}],
        });
        let bindings: Api<RoleBinding> = Api::namespaced(self.admin.clone(), &self.namespace);
        bindings
            .create(&post, &serde_json::from_value(binding).unwrap())
            .await
            .unwrap();
        let spec = TokenRequestSpec {
            expiration_seconds: Some(600),
            ..Default::default()
        };
        let request = TokenRequest {
            spec,
            ..Default::default()
        };
        let token = accounts
            .create_token_request(&name, &post, &request)
            .await
            .unwrap();
        let token = token.status.unwrap().token;
        let mut config = self.config.clone();
        config.auth_info = AuthInfo::default();
        config.auth_info.token = Some(token.into());
        // The authorizer learns of roles and bindings by a watch.
        let jobs: Api<CaptureJob> =
            Api::namespaced(Client::try_from(config.clone()).unwrap(), &self.namespace);
        wait::until_true("the reporter has its role", async || {
            !matches!(jobs.get_status(job).await, Err(kube::Error::Api(status)) if status.code == 403)
        })
        .await;
        config
    }

    /// As [`TestCluster::reporter_client`], but through a port that is closed until the test opens it.
    pub async fn reporter_client_through_a_closed_port(&self, job: &str) -> (Client, ClosedPort) {
        let mut config = self.reporter_config(job).await;
        let (host, port) = (
            config.cluster_url.host().unwrap().to_owned(),
            config.cluster_url.port_u16().unwrap(),
        );
        let reserved = unique::address();
        config.cluster_url = format!("https://{reserved}").parse().unwrap();
        config.tls_server_name = Some(host.clone());
        let closed = ClosedPort(Arc::new(Notify::new()));
        let opened = Arc::clone(&closed.0);
        tokio::spawn(async move {
            opened.notified().await;
            let listener = TcpListener::bind(reserved).await.unwrap();
            while let Ok((mut inside, _)) = listener.accept().await {
                let mut outside = TcpStream::connect((host.as_str(), port)).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut inside, &mut outside).await });
            }
        });
        (Client::try_from(config).unwrap(), closed)
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        let (admin, name) = (self.admin.clone(), self.namespace.clone());
        tokio::spawn(async move {
            Api::<Namespace>::all(admin)
                .delete(&name, &DeleteParams::default())
                .await
        });
    }
}

/// A port to the API server that is closed at first.
pub struct ClosedPort(Arc<Notify>);

impl ClosedPort {
    pub fn open(&self) {
        self.0.notify_one();
    }
}

/// The records of a capture under way or, with `finished`, of one that succeeded.
pub fn records(job: &CaptureJob, finished: bool) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    write(
        directory.path(),
        job,
        ProgressBody::Filter(FilterVerdict {
            accepted: true,
            rejects_all: false,
            message: None,
        }),
    );
    write(
        directory.path(),
        job,
        ProgressBody::Started(CaptureStarted {
            interface: "mirror0".into(),
            mode: "copy".into(),
            started_at: Timestamp::now(),
        }),
    );
    if finished {
        finish(directory.path(), job);
    }
    directory
}

/// Adds the end and the result.
pub fn finish(directory: &Path, job: &CaptureJob) {
    let sha256 = "0".repeat(64);
    write(
        directory,
        job,
        ProgressBody::Ended(CaptureEnded {
            stop_reason: StopReason::Duration,
            ended_at: Timestamp::now(),
            packet_count: 42,
            size_bytes: 4_242,
            sha256: sha256.clone(),
        }),
    );
    write(
        directory,
        job,
        ProgressBody::Result(CaptureResult {
            outcome: Outcome::Succeeded,
            reason: None,
            stop_reason: Some(StopReason::Duration),
            packet_count: Some(42),
            size_bytes: Some(4_242),
            sha256: Some(sha256),
            store_room_bytes: None,
            exit_code: 0,
            message: None,
        }),
    );
}

fn write(directory: &Path, job: &CaptureJob, body: ProgressBody) {
    let uid = job.metadata.uid.clone().unwrap();
    ProgressWriter::new(directory, uid)
        .write(body, Timestamp::now())
        .unwrap();
}

//! A gateway in front of a real API server, with callers whose tokens the API server made.

mod accounts;
pub mod audit_sink;
pub mod in_process;
pub mod jobs;
pub mod process;
pub mod s3;
pub mod search;
pub mod tickets;

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use k8s_openapi::api::core::v1::Namespace;
use kube::api::{DeleteParams, PostParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};
use serde_json::json;
use trawl_config::store::{DirectoryConfig, StoreBackend, StoreConfig};

pub use in_process::Certificates;
use process::Settings;
pub use process::{Gateway, Run};
pub use search::TestEngine;

/// Name of the store in statuses.
pub const PROFILE: &str = "test";
pub const AUDIENCE: &str = "trawl-artifact-gateway";

/// Where the real API server is; without one the test fails.
pub fn kubeconfig_path() -> PathBuf {
    let path = std::env::var_os("TRAWL_TEST_KUBECONFIG");
    PathBuf::from(
        path.expect("TRAWL_TEST_KUBECONFIG is not set: this test needs a real API server; run dev/test api"),
    )
}

/// One namespace with the CRDs, a store and a gateway.
pub struct Site {
    pub admin: Client,
    pub namespace: String,
    pub dir: tempfile::TempDir,
    pub certificates: Certificates,
    pub store: StoreConfig,
    pub gateway: Gateway,
    tokens: Mutex<Vec<String>>,
}

impl Site {
    /// A site on the directory store.
    pub async fn new(run: Run) -> Self {
        Self::searching(run, None).await
    }

    /// The same with a gateway that answers searches from `engine`.
    pub async fn searching(run: Run, engine: Option<&TestEngine>) -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let objects = dir.path().join("objects");
        std::fs::create_dir(&objects).expect("directory of objects");
        let backend = StoreBackend::Directory(DirectoryConfig {
            path: objects.display().to_string(),
        });
        Self::start(
            run,
            dir,
            StoreConfig {
                profile: PROFILE.into(),
                backend,
            },
            Path::new("/nonexistent"),
            None,
            engine,
        )
        .await
    }

    /// A site on `store`. The gateway reaches the API server at `server`, where given.
    pub async fn on(
        run: Run,
        dir: tempfile::TempDir,
        store: StoreConfig,
        credentials: &Path,
        server: Option<&str>,
    ) -> Self {
        Self::start(run, dir, store, credentials, server, None).await
    }

    async fn start(
        run: Run,
        dir: tempfile::TempDir,
        store: StoreConfig,
        credentials: &Path,
        server: Option<&str>,
        engine: Option<&TestEngine>,
    ) -> Self {
        let TestNamespace {
            kubeconfig,
            admin,
            namespace,
        } = new_namespace().await;
        let certificates = Certificates::create(dir.path());
        let identity = accounts::gateway_kubeconfig(&admin, &namespace, kubeconfig, server).await;
        let settings = Settings {
            dir: dir.path(),
            namespace: &namespace,
            store: &store,
            credentials,
            certificates: &certificates,
            search_url: engine.map(|engine| engine.process.url()),
        };
        let gateway = Gateway::start(run, &settings, &identity).await;
        let tokens = Mutex::new(vec![identity.token]);
        Self {
            admin,
            namespace,
            dir,
            certificates,
            store,
            gateway,
            tokens,
        }
    }

    /// URL of the path of job `name` that ends in `leaf`.
    pub fn url(&self, name: &str, leaf: &str) -> String {
        let Self {
            namespace, gateway, ..
        } = self;
        format!(
            "{}/api/v1/namespaces/{namespace}/capturejobs/{name}/{leaf}",
            gateway.url()
        )
    }

    /// A client that trusts the gateway and follows no redirect.
    pub fn http(&self) -> reqwest::Client {
        self.certificates.client()
    }

    /// Asks for a download.
    pub async fn ask(&self, name: &str, token: &str) -> reqwest::Response {
        self.http()
            .get(self.url(name, "download"))
            .bearer_auth(token)
            .send()
            .await
            .expect("answer")
    }

    /// Stops the gateway, checks that no token is in its log, and removes what the test made.
    pub async fn end(self) -> String {
        let log = self.gateway.stop().await;
        for token in self.tokens.lock().expect("tokens").iter() {
            let signature = token.rsplit('.').next().expect("token");
            assert!(
                !log.contains(token.as_str()) && !log.contains(signature),
                "a token is in the log of the gateway"
            );
        }
        accounts::remove_cluster_binding(&self.admin, &self.namespace).await;
        let namespaces: Api<Namespace> = Api::all(self.admin.clone());
        namespaces
            .delete(&self.namespace, &DeleteParams::background())
            .await
            .expect("delete namespace");
        log
    }
}

/// A new namespace, and an administrator's access to it.
pub struct TestNamespace {
    pub kubeconfig: Kubeconfig,
    pub admin: Client,
    pub namespace: String,
}

/// Applies the CRDs and creates a namespace.
pub async fn new_namespace() -> TestNamespace {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let kubeconfig = Kubeconfig::read_from(kubeconfig_path()).expect("TRAWL_TEST_KUBECONFIG");
    let options = KubeConfigOptions::default();
    let config = Config::from_custom_kubeconfig(kubeconfig.clone(), &options).await;
    let admin = Client::try_from(config.expect("TRAWL_TEST_KUBECONFIG")).expect("client");
    crate::crds::install(&admin).await;
    let namespace = trawl_fixtures::unique::name("site");
    let wanted = serde_json::from_value(json!({"metadata": {"name": namespace}})).expect("namespace");
    Api::<Namespace>::all(admin.clone())
        .create(&PostParams::default(), &wanted)
        .await
        .expect("namespace");
    TestNamespace {
        kubeconfig,
        admin,
        namespace,
    }
}

//! A running gateway: its program, or its library in the process of the test.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use trawl_config::store::StoreConfig;
use trawl_fixtures::capture::PUBLIC_KEY;
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::{unique, wait};

use super::accounts::GatewayIdentity;
use super::audit_sink::Sink;
use super::in_process::{self, Certificates, Running};
use super::search::client_of;

/// File below the directory of the test with the gateway's own credential.
const KUBECONFIG: &str = "gateway.kubeconfig";

/// What runs: cargo tells only the tests of `trawl-gateway` where its program is.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// The program at this path.
    Program(&'static str),
    /// The library, in the process of the test.
    Library,
}

/// A running gateway.
pub struct Gateway {
    pub address: SocketAddr,
    /// Where the program answers the kubelet; `None` in this process.
    pub health: Option<SocketAddr>,
    /// Where it records.
    pub sink: Sink,
    instance: Instance,
}

enum Instance {
    Program { child: KillOnDrop, log: PathBuf },
    InProcess(Running),
}

/// What a gateway is started with.
pub(super) struct Settings<'a> {
    pub dir: &'a Path,
    pub namespace: &'a str,
    pub store: &'a StoreConfig,
    pub credentials: &'a Path,
    pub certificates: &'a Certificates,
    pub search_url: Option<String>,
}

impl Gateway {
    pub(super) async fn start(run: Run, settings: &Settings<'_>, identity: &GatewayIdentity) -> Self {
        std::fs::write(settings.dir.join(KUBECONFIG), &identity.kubeconfig).expect("kubeconfig");
        let sink = Sink::start(settings.dir, "trawl-gateway").await;
        match run {
            Run::Program(program) => start_program(program, settings, sink).await,
            Run::Library => start_in_process(settings, sink).await,
        }
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    /// Stops it gracefully and returns its log, which is empty when it ran in this process.
    pub async fn stop(self) -> String {
        match self.instance {
            Instance::InProcess(running) => {
                running.stop().await;
                String::new()
            }
            Instance::Program { mut child, log } => {
                let pid = i32::try_from(child.id()).expect("pid");
                let pid = rustix::process::Pid::from_raw(pid).expect("pid");
                rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("SIGTERM");
                let status =
                    wait::until_some("the gateway ends", async || child.try_wait().expect("wait")).await;
                assert!(status.success(), "the gateway ended with {status}");
                std::fs::read_to_string(log).expect("log")
            }
        }
    }
}

fn configuration(namespace: &str, store: &StoreConfig) -> Value {
    json!({
        "apiVersion": "config.trawl.cloud/v1",
        "namespace": namespace,
        "images": {"runner": digest("runner"), "reporter": digest("reporter"), "sensor": digest("sensor")},
        "store": store,
        "secrets": {"runner": "trawl-store-runner"},
        "signing": {"publicKeys": [PUBLIC_KEY]},
    })
}

async fn start_program(program: &str, settings: &Settings<'_>, sink: Sink) -> Gateway {
    let Settings {
        dir,
        credentials,
        certificates,
        ..
    } = settings;
    let config = configuration(settings.namespace, settings.store);
    let (config_path, log) = (dir.join("trawl.yaml"), dir.join("gateway.log"));
    std::fs::write(&config_path, config.to_string()).expect("config");
    let health = unique::address();
    let mut command = Command::new(program);
    command
        .arg("--config")
        .arg(config_path)
        .arg("--credentials-dir")
        .arg(credentials)
        .args(["--audit-url", &sink.url])
        .arg("--audit-tls-dir")
        .arg(&sink.tls)
        .arg("--tls-cert")
        .arg(&certificates.cert)
        .arg("--tls-key")
        .arg(&certificates.key)
        .args(["--listen", "127.0.0.1:0", "--log-level", "trace"])
        .arg("--health-listen")
        .arg(health.to_string())
        .env("KUBECONFIG", dir.join(KUBECONFIG))
        .env("RUST_LOG", "trace")
        .envs(settings.search_url.iter().map(|url| ("TRAWL_SEARCH_URL", url)))
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).expect("log"));
    // A cluster may inject a proxy into every pod. Only requests to an S3 store may use it.
    if config["store"]["backend"].get("directory").is_some() {
        command.env("HTTPS_PROXY", format!("http://{}", unique::address()));
    }
    let mut child = KillOnDrop::spawn(&mut command);
    let read = async || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        assert!(
            child.try_wait().expect("wait").is_none(),
            "the gateway ended: {text}"
        );
        text
    };
    let text = wait::until("the gateway listens", read, |text| listening(text).is_some()).await;
    Gateway {
        address: listening(&text).expect("address"),
        health: Some(health),
        sink,
        instance: Instance::Program { child, log },
    }
}

fn digest(name: &str) -> String {
    format!("localhost/trawl/{name}@sha256:{}", "0".repeat(64))
}

fn listening(log: &str) -> Option<SocketAddr> {
    let lines = log
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let line = lines.into_iter().find(|line| line["message"] == "listening")?;
    line["address"].as_str()?.parse().ok()
}

async fn start_in_process(settings: &Settings<'_>, sink: Sink) -> Gateway {
    let Settings {
        namespace,
        store,
        credentials,
        certificates,
        ..
    } = settings;
    let kubeconfig = kube::config::Kubeconfig::read_from(settings.dir.join(KUBECONFIG)).expect("kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &Default::default())
        .await
        .expect("kubeconfig");
    let client = kube::Client::try_from(config).expect("client");
    let opened = trawl_store::Store::open(store, credentials).expect("store");
    let ledger = trawl_audit::SinkClient::new(&sink.url, &sink.tls).expect("sink");
    let app = trawl_gateway::run::app(
        client,
        opened,
        std::sync::Arc::new(ledger),
        namespace,
        in_process::trust(store),
    );
    let running = in_process::serve(
        app.with_engine(settings.search_url.as_deref().map(client_of)),
        certificates,
    )
    .await;
    Gateway {
        address: running.address,
        health: None,
        sink,
        instance: Instance::InProcess(running),
    }
}

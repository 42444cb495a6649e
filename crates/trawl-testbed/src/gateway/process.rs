//! A running gateway: its program, or its library in the process of the test.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use trawl_config::store::StoreConfig;
use trawl_fixtures::capture::PUBLIC_KEY;

use super::accounts::GatewayIdentity;
use super::audit_sink::Sink;
use super::in_process::{self, Certificates, Running};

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

/// Ends the program also when its test panics.
struct KillOnDrop(Child);

impl KillOnDrop {
    fn wait(&mut self) -> std::io::Result<std::process::ExitStatus> {
        self.0.wait()
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
    }
}

impl Gateway {
    pub async fn start(
        run: Run,
        dir: &Path,
        namespace: &str,
        store: &StoreConfig,
        credentials: &Path,
        identity: &GatewayIdentity,
        certificates: &Certificates,
    ) -> Self {
        let kubeconfig = dir.join(KUBECONFIG);
        std::fs::write(&kubeconfig, &identity.kubeconfig).expect("kubeconfig");
        let sink = Sink::start(dir, "trawl-gateway").await;
        match run {
            Run::Program(program) => {
                let config = configuration(namespace, store);
                start_program(program, dir, &config, credentials, certificates, sink).await
            }
            Run::Library => {
                start_in_process(namespace, store, credentials, &kubeconfig, certificates, sink).await
            }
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
                let pid = i32::try_from(child.0.id()).expect("pid");
                let pid = rustix::process::Pid::from_raw(pid).expect("pid");
                rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("SIGTERM");
                let status = tokio::task::spawn_blocking(move || child.wait())
                    .await
                    .expect("wait")
                    .expect("wait");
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

async fn start_program(
    program: &str,
    dir: &Path,
    config: &Value,
    credentials: &Path,
    certificates: &Certificates,
    sink: Sink,
) -> Gateway {
    let (config_path, log) = (dir.join("trawl.yaml"), dir.join("gateway.log"));
    std::fs::write(&config_path, config.to_string()).expect("config");
    let health = free_address();
    let child = Command::new(program)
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
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).expect("log"))
        .spawn()
        .expect("start the gateway");
    let mut child = KillOnDrop(child);
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        if let Some(address) = listening(&log) {
            return Gateway {
                address,
                health: Some(health),
                sink,
                instance: Instance::Program { child, log },
            };
        }
        let text = || std::fs::read_to_string(&log).unwrap_or_default();
        assert!(
            child.0.try_wait().expect("wait").is_none(),
            "the gateway ended: {}",
            text()
        );
        assert!(
            Instant::now() < deadline,
            "the gateway does not listen: {}",
            text()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// An address that was free a moment ago.
pub fn free_address() -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("port");
    listener.local_addr().expect("address")
}

fn digest(name: &str) -> String {
    format!("localhost/trawl/{name}@sha256:{}", "0".repeat(64))
}

fn listening(log: &Path) -> Option<SocketAddr> {
    let text = std::fs::read_to_string(log).ok()?;
    let lines = text
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let line = lines.into_iter().find(|line| line["message"] == "listening")?;
    line["address"].as_str()?.parse().ok()
}

async fn start_in_process(
    namespace: &str,
    store: &StoreConfig,
    credentials: &Path,
    kubeconfig: &Path,
    certificates: &Certificates,
    sink: Sink,
) -> Gateway {
    let kubeconfig = kube::config::Kubeconfig::read_from(kubeconfig).expect("kubeconfig");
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
    let running = in_process::serve(app, certificates).await;
    Gateway {
        address: running.address,
        health: None,
        sink,
        instance: Instance::InProcess(running),
    }
}

//! The installation with proxies in front of its servers, and the means to kill, stop and repair its components.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use kube::api::{DeleteParams, ListParams};
use kube::{Client, ResourceExt};
use tokio::process::Command;
use trawl_control::Client as Captured;
use trawl_testbed::cluster::{Cluster, var};
use trawl_testbed::command::shell_outliving_step;
use trawl_testbed::interpose::{
    Action, Diversion, Proxy, Redirect, Rule, SocketProxy, Upstream, Verdict, caller_by_access_key,
    caller_by_token,
};
use trawl_testbed::node::{self, Process};
use trawl_testbed::objects::{self, JobRequest, wait_until};
use trawl_testbed::recorder::Recorder;

use crate::points::{Exchange, Peer};
use crate::table::Component;
use crate::traffic::Traffic;

pub const TAP: &str = "faults-mirror";
const SOON: Duration = Duration::from_secs(120);
/// Of captured's socket, as deploy/base/captured.yaml says.
const SOCKET_GROUP: u32 = 65532;

pub struct Installation {
    pub cluster: Cluster,
    /// In the group that may change retention.
    pub administrator: Client,
    pub recorder: Recorder,
    pub traffic: Traffic,
    pub state: PathBuf,
    pub store_root: PathBuf,
    api: Arc<Proxy>,
    store: Arc<Proxy>,
    socket: Mutex<Option<SocketProxy>>,
    socket_path: PathBuf,
    _redirect: Redirect,
}

/// A rule in force, until it is removed or dropped.
pub struct ActiveRule {
    pub rule: Arc<Rule>,
    remove: Box<dyn Fn(Verdict) + Send + Sync>,
}

impl ActiveRule {
    pub fn remove(&self, verdict: Verdict) {
        (self.remove)(verdict);
    }
}

impl Drop for ActiveRule {
    /// A rule that remained would affect the next rows.
    fn drop(&mut self) {
        (self.remove)(Verdict::Drop);
    }
}

impl Installation {
    /// Starts the proxies, restarts the programs so that they connect through them, and waits until captures can start.
    pub async fn open() -> Result<Self> {
        let cluster = Cluster::from_env().await?;
        let tls = PathBuf::from(var("TRAWL_FAULTS_TLS")?);
        let ca = PathBuf::from(var("CA_CERT")?);
        let host: IpAddr = var("HOST_IP")?.parse()?;
        let server = server_of(&cluster.kubeconfig)?;
        let s3: SocketAddr = var("S3_ENDPOINT")?.trim_start_matches("https://").parse()?;
        let api = Proxy::start(host, &tls, Upstream::new(server, &ca, false)?, caller_by_token).await?;
        let store = Proxy::start(host, &tls, Upstream::new(s3, &ca, true)?, caller_by_access_key).await?;
        let redirect = Redirect::install(
            &format!("trawl-faults-{}", cluster.mirror_peer),
            &var("POD_CIDR")?,
            &[
                Diversion {
                    from: server,
                    to: api.address,
                },
                Diversion {
                    from: s3,
                    to: store.address,
                },
            ],
        )?;
        let traffic = Traffic::start(&cluster.mirror_peer)?;
        let installation = Self {
            administrator: cluster.client_of_group("trawl:retention-administrators").await?,
            recorder: Recorder::start(&cluster.client),
            traffic,
            state: var("STATE_DIR")?.into(),
            store_root: var("TRAWL_STORE_ROOT")?.into(),
            socket_path: PathBuf::from(var("SOCKET_DIR")?).join("captured.sock"),
            api,
            store,
            socket: Mutex::default(),
            _redirect: redirect,
            cluster,
        };
        installation.tap().await?;
        // Existing connections are not redirected.
        for program in ["trawl-operator", "trawl-gateway"] {
            for process in installation.pods(program, "") {
                node::signal(process.pid, "KILL")?;
            }
        }
        installation.settle().await?;
        Ok(installation)
    }

    async fn tap(&self) -> Result<()> {
        let api = objects::taps(&self.cluster.client);
        // A tap of other tests on the same interface would conflict.
        for other in api.list(&ListParams::default()).await?.items {
            if other.name_any() != TAP {
                api.delete(&other.name_any(), &DeleteParams::default()).await?;
            }
        }
        if api.get_opt(TAP).await?.is_none() {
            objects::create_mirror_tap(
                &self.cluster.client,
                TAP,
                &self.cluster.node,
                &self.cluster.mirror_iface,
            )
            .await?;
        }
        Ok(())
    }

    /// Waits until the API server reaches the operator's webhooks.
    pub async fn wait_for_admission(&self) -> Result<()> {
        let request = JobRequest {
            tap: TAP,
            node: &self.cluster.node,
            filter: None,
            duration: "1s",
            max_size: "1Mi",
            snaplen: 0,
            pre_trigger: None,
        };
        wait_until(
            "the operator admits captures",
            SOON,
            async || objects::would_admit(&self.cluster.client, &request).await,
            |()| true,
        )
        .await
    }

    /// Waits until captures can start again, and puts the proxy in front of captured's socket.
    pub async fn settle(&self) -> Result<()> {
        self.wait_for_admission().await?;
        wait_until(
            "captured answers",
            SOON,
            async || Ok(self.open_and_expired().await.is_ok()),
            |ok| *ok,
        )
        .await?;
        self.interpose_socket()?;
        let api = objects::taps(&self.cluster.client);
        let begun = jiff::Timestamp::now();
        wait_until(
            "the tap is seen by its sensor",
            SOON,
            async || Ok(api.get(TAP).await?),
            |tap| {
                tap.status.as_ref().is_some_and(|s| {
                    s.ready_targets.is_some_and(|n| n > 0)
                        && s.targets
                            .iter()
                            .all(|t| t.heartbeat_time.0 + jiff::SignedDuration::from_secs(45) > begun)
                })
            },
        )
        .await?;
        Ok(())
    }

    fn interpose_socket(&self) -> Result<()> {
        let mut socket = self
            .socket
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        if socket.is_none() {
            *socket = Some(SocketProxy::insert(&self.socket_path, SOCKET_GROUP)?);
        }
        Ok(())
    }

    /// Removes the proxy, so that a restarted daemon can bind its socket.
    pub fn forget_socket(&self) {
        drop(
            self.socket
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
                .take(),
        );
    }

    /// The captures that are open, and the reservations that have expired so far.
    pub async fn open_and_expired(&self) -> Result<(u64, u64)> {
        let status = Captured::new(&self.socket_path).status().await?;
        let attachments = || status.attachments.iter();
        Ok((
            attachments().map(|a| u64::from(a.active_captures)).sum(),
            attachments()
                .filter_map(|a| a.reservations)
                .map(|r| r.expired)
                .sum(),
        ))
    }

    /// Adds a rule to the proxy of the exchange.
    pub fn add_rule(
        &self,
        exchange: &Exchange,
        name: &str,
        uid: &str,
        action: Action,
        limit: u64,
    ) -> Result<ActiveRule> {
        let matcher = exchange.matcher(name, uid);
        let rules = match exchange.peer {
            Peer::Captured => {
                let socket = self
                    .socket
                    .lock()
                    .unwrap_or_else(std::sync::PoisonError::into_inner);
                let rules = Arc::clone(&socket.as_ref().context("captured's socket is not ours")?.rules);
                let rule = rules.add(matcher, action, limit);
                let lifted = Arc::clone(&rule);
                return Ok(ActiveRule {
                    rule,
                    remove: Box::new(move |verdict| rules.lift(&lifted, verdict)),
                });
            }
            Peer::Api => Arc::clone(&self.api),
            Peer::Store => Arc::clone(&self.store),
        };
        let rule = rules.rules.add(matcher, action, limit);
        let lifted = Arc::clone(&rule);
        Ok(ActiveRule {
            rule,
            remove: Box::new(move |verdict| rules.rules.lift(&lifted, verdict)),
        })
    }

    pub fn pods(&self, program: &str, needle: &str) -> Vec<Process> {
        node::processes_of_pods(program, needle, &self.cluster.node_netns)
    }

    /// The processes of a component, or of the capture with this UID.
    pub fn processes(&self, component: Component, uid: &str) -> Result<Vec<u32>> {
        let of_pods = |program, needle| {
            self.pods(program, needle)
                .iter()
                .map(|p| p.pid)
                .collect::<Vec<_>>()
        };
        let found = match component {
            Component::Captured => of_pods("trawl-captured", "serve"),
            Component::Runner => of_pods("trawl-runner", uid),
            Component::Reporter => of_pods("trawl-reporter", uid),
            Component::Operator => of_pods("trawl-operator", ""),
            Component::Gateway => of_pods("trawl-gateway", ""),
            Component::Kubelet => vec![self.server("kubelet")?],
            Component::ApiServer => vec![self.server("apiserver")?],
            Component::Etcd => vec![self.server("etcd")?],
            Component::Store | Component::Ledger => vec![self.server("s3")?],
            Component::Node => vec![self.server("node-init")?],
            Component::Job => bail!("a job is no process"),
        };
        if found.is_empty() {
            bail!("no process of {component:?} is there");
        }
        Ok(found)
    }

    /// The process that our scripts started under this name.
    fn server(&self, name: &str) -> Result<u32> {
        let text = std::fs::read_to_string(self.state.join("pids").join(name))
            .with_context(|| format!("{name} was not started"))?;
        let pid = text.split(' ').next().context("no pid")?.parse()?;
        node::state(pid).with_context(|| format!("{name} does not run"))?;
        Ok(pid)
    }

    /// Restarts what has died of the cluster or the store.
    pub async fn repair(&self, component: Component) -> Result<()> {
        let name = self.cluster.node_netns.trim_start_matches("trawl-node-");
        let script = match component {
            Component::Store => "s3",
            Component::Kubelet | Component::ApiServer | Component::Etcd | Component::Node => "cluster",
            _ => return Ok(()),
        };
        shell_outliving_step(&format!("../../../dev/{script} up --name {name}")).await?;
        Ok(())
    }

    /// Loads the images into a node that was created again.
    pub async fn load_images(&self) -> Result<()> {
        let name = self.cluster.node_netns.trim_start_matches("trawl-node-");
        let mut load = Command::new("../../../dev/cluster");
        load.args(["load", "--name", name]).stdin(Stdio::null());
        for file in std::fs::read_dir(var("TRAWL_IMAGES")?)? {
            let path = file?.path();
            if path.extension().is_some_and(|e| e == "tar") {
                load.arg(path);
            }
        }
        let out = load.output().await?;
        if !out.status.success() {
            bail!("dev/cluster load: {}", String::from_utf8_lossy(&out.stderr));
        }
        Ok(())
    }
}

/// Address of the API server of a kubeconfig.
fn server_of(kubeconfig: &Path) -> Result<SocketAddr> {
    let text = std::fs::read_to_string(kubeconfig)?;
    let line = text
        .lines()
        .find_map(|l| l.trim().strip_prefix("server: https://"));
    Ok(line.context("no server in the kubeconfig")?.parse()?)
}

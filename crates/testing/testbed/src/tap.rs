//! The sample tap, with both analyzers, on a mirror link of its own.

use std::collections::BTreeSet;
use std::fs;
use std::ops::{Range, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use trawl_api::names::TAP_UID_LABEL;
use trawl_api::{NetworkTapStatus, TapPhase};
use trawl_config::pods::tap_objects_name;

use crate::cluster::{Cluster, var};
use crate::command::shell;
use crate::node;
use crate::objects::{self, NAMESPACE, wait_until};
use crate::traffic::{Sender, frame};

/// Every datagram to this port is an alert of `dev/analyzers/local.rules`.
pub const ALERT_PORT: u16 = 6666;
/// The status of a tap must be true after this time, whatever has happened.
pub const TRUE_WITHIN: Duration = Duration::from_secs(120);

/// The programs in the pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Sensor,
    Suricata,
    Zeek,
}

pub struct TestTap<'a> {
    pub cluster: &'a Cluster,
    /// Its first 5 characters are the name of its interface on the node.
    pub name: String,
    pub uid: String,
    created_at: Timestamp,
}

impl<'a> TestTap<'a> {
    /// Creates the link and the tap. `change` gets the spec.
    pub async fn create(cluster: &'a Cluster, name: &str, change: impl FnOnce(&mut Value)) -> Result<Self> {
        let mut new = Self {
            cluster,
            name: name.into(),
            uid: String::new(),
            created_at: Timestamp::now(),
        };
        new.create_link().await?;
        let sample = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../deploy/samples/networktap-mirror.yaml"
        );
        let mut tap: Value =
            serde_saphyr::from_str(&fs::read_to_string(sample)?.replace("cpu: 250m", "cpu: 50m"))?;
        tap["metadata"]["name"] = name.into();
        tap["spec"]["mirrorInterface"] = json!({"interface": format!("{name:.5}"), "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": cluster.node}}});
        change(&mut tap["spec"]);
        let tap = objects::taps(&cluster.client)
            .create(&Default::default(), &serde_json::from_value(tap)?)
            .await?;
        new.uid = tap.uid().context("no UID")?;
        Ok(new)
    }

    /// Creates a tap and waits until it is Active.
    pub async fn start(cluster: &'a Cluster, name: &str) -> Result<Self> {
        let tap = Self::create(cluster, name, |_| {}).await?;
        tap.wait_active().await?;
        Ok(tap)
    }

    /// The far end of the link, in this network namespace.
    pub fn peer(&self) -> String {
        format!("{}{:.5}", self.cluster.mirror_peer, self.name)
    }

    /// Two queues, and no traffic of its own.
    pub async fn create_link(&self) -> Result<()> {
        let (peer, name, netns, queues) = (
            self.peer(),
            &self.name,
            &self.cluster.node_netns,
            "numtxqueues 2 numrxqueues 2",
        );
        let script = format!(
            "ip link add name {peer} {queues} type veth peer name {name:.5} {queues} netns {netns}
            sysctl -qew net.ipv6.conf.{peer}.disable_ipv6=1
            ip link set dev {peer} up
            ip -n {netns} link set dev {name:.5} up"
        );
        shell(&script).await.map(drop)
    }

    /// Sends numbered datagrams, at most 5,000 a second.
    pub async fn send(&self, numbers: Range<u64>, port: u16) -> Result<()> {
        let peer = self.peer();
        let send = move || Sender::open(&peer)?.send_numbered(numbers, port, 100, Duration::from_micros(200));
        tokio::task::spawn_blocking(send).await?
    }

    /// Sends numbered datagrams until the result is dropped or the link is gone.
    pub fn background_traffic(&self) -> Result<impl Sized + use<>> {
        let (mut sender, (guard, dropped)) = (Sender::open(&self.peer())?, channel::<()>());
        let is_wanted =
            move |_: &u64| dropped.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout);
        std::thread::spawn(move || {
            (0..)
                .take_while(is_wanted)
                .try_for_each(|n| sender.send(&frame(n, 7001, 100)))
        });
        Ok(guard)
    }

    /// Merges `analyzers` into the spec.
    pub async fn update(&self, analyzers: Value) -> Result<()> {
        let patch = Patch::Merge(json!({"spec": {"analyzers": analyzers}}));
        objects::taps(&self.cluster.client)
            .patch(&self.name, &Default::default(), &patch)
            .await?;
        Ok(())
    }

    /// Changes a container, as another configuration of the installation would for all taps, and waits for the new pod.
    pub async fn patch_container(&self, container: Value) -> Result<()> {
        let old = self.pod().await?.uid();
        let patch = Patch::Strategic(json!({"spec": {"template": {"spec": {"containers": [container]}}}}));
        let api = Api::<Deployment>::namespaced(self.cluster.client.clone(), NAMESPACE);
        api.patch(&tap_objects_name(&self.uid), &Default::default(), &patch)
            .await?;
        let pod = wait_until(
            "a new pod",
            TRUE_WITHIN,
            async || Ok(self.pod().await?.metadata),
            |new| new.uid != old,
        )
        .await?;
        self.wait("its report", |s| {
            s.targets[0].pod_ref.as_ref().map(|r| &r.name) == pod.name.as_ref()
        })
        .await
        .map(drop)
    }

    /// Waits for a status of the current generation.
    pub async fn wait(
        &self,
        what: &str,
        done: impl Fn(&NetworkTapStatus) -> bool,
    ) -> Result<NetworkTapStatus> {
        let read = async || {
            let tap = objects::taps(&self.cluster.client).get(&self.name).await?;
            let status = tap
                .status
                .filter(|s| s.observed_generation == tap.metadata.generation)
                .context("no status")?;
            let conditions: Vec<_> = status
                .conditions
                .iter()
                .map(|c| (&c.reason, &c.message))
                .rev()
                .collect();
            ensure!(done(&status), "{conditions:?} {}", json!(status.targets));
            Ok(status)
        };
        wait_until(what, TRUE_WITHIN, read, |_| true).await
    }

    pub async fn wait_active(&self) -> Result<NetworkTapStatus> {
        self.wait("Active", |status| status.phase == Some(TapPhase::Active))
            .await
    }

    /// Waits for a phase, and a condition with this reason and these words.
    pub async fn wait_condition(
        &self,
        phase: TapPhase,
        reason: &str,
        words: &str,
    ) -> Result<NetworkTapStatus> {
        let has_it = |s: &NetworkTapStatus| {
            s.conditions
                .iter()
                .any(|c| c.reason == reason && c.message.contains(words))
        };
        self.wait(&format!("{phase}, {reason}: {words}"), |s| {
            s.phase == Some(phase) && has_it(s)
        })
        .await
    }

    pub async fn pod(&self) -> Result<Pod> {
        let selected = ListParams::default().labels(&format!("{TAP_UID_LABEL}={}", self.uid));
        let pods = Api::<Pod>::namespaced(self.cluster.client.clone(), NAMESPACE)
            .list(&selected)
            .await?;
        pods.into_iter()
            .find(|pod| pod.metadata.deletion_timestamp.is_none())
            .context("no pod")
    }

    pub fn pid(&self, program: Program) -> Result<u32> {
        let sensor = node::processes("trawl-sensor", &self.uid)
            .pop()
            .context("no sensor runs")?
            .pid;
        let all = match program {
            Program::Sensor => return Ok(sensor),
            Program::Suricata => node::processes("suricata", "--set=stats.interval"),
            Program::Zeek => node::processes("python3", "trawl.zeek"),
        };
        let network = |pid| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
        all.iter()
            .map(|p| p.pid)
            .find(|pid| network(*pid) == network(sensor))
            .with_context(|| format!("no {program:?} runs"))
    }

    /// A path below the sensor's `/trawl`, from this machine.
    pub fn volume(&self, path: &str) -> Result<PathBuf> {
        Ok(format!("/proc/{}/root/trawl/{path}", self.pid(Program::Sensor)?).into())
    }

    /// One sample of the sensor's metrics, without `trawl_sensor_`.
    pub async fn metric(&self, sample: &str) -> Result<f64> {
        let page = shell(&format!(
            "nsenter -t {} -n curl -sS --noproxy '*' 127.0.0.1:8081/metrics",
            self.pid(Program::Sensor)?
        ))
        .await?;
        let value = page
            .lines()
            .find_map(|line| line.strip_prefix("trawl_sensor_")?.strip_prefix(sample));
        Ok(value.with_context(|| format!("no {sample}"))?.trim().parse()?)
    }

    /// Waits until a sample of [`Self::metric`] is in a range.
    pub async fn wait_metric(&self, sample: &str, wanted: impl RangeBounds<f64>) -> Result<()> {
        let read = async || self.metric(sample).await;
        wait_until(sample, TRUE_WITHIN, read, |found| wanted.contains(found)).await?;
        Ok(())
    }

    /// The observations of one type on standard output, with the time at which the runtime read each. Needs no API server.
    pub fn observations(&self, type_: &str) -> Result<Vec<(Timestamp, Value)>> {
        let mut found = Vec::new();
        for (time, line) in container_logs(&self.uid, "sensor")?
            .lines()
            .filter_map(|l| l.split_once(" stdout F "))
        {
            let observation: Value = serde_json::from_str(line)?;
            ensure!(
                observation["tap"]["uid"] == self.uid,
                "not an observation of this tap: {line}"
            );
            if observation["observation_type"] == type_ {
                found.push((time.parse()?, observation));
            }
        }
        Ok(found)
    }

    /// Waits until `count` observations of a type are about a destination port.
    pub async fn wait_observations(&self, type_: &str, port: u16, count: usize) -> Result<()> {
        let read = async || {
            Ok(self
                .observations(type_)?
                .iter()
                .filter(|(_, o)| o["flow"]["destination"]["port"] == port)
                .count())
        };
        wait_until(&format!("{count} of type {type_}"), TRUE_WITHIN, read, |found| {
            *found >= count
        })
        .await
        .map(drop)
    }

    /// Waits until exactly `count` different alerts of this tap have a decision record in the log of the worker.
    pub async fn wait_decided(&self, count: usize) -> Result<()> {
        let read = async || {
            let logs = container_logs("trawl-worker", "worker")?;
            let own = logs
                .lines()
                .filter(|line| line.contains(&format!(r#""tap":"{}""#, self.name)));
            let records =
                own.filter_map(|line| serde_json::from_str::<Value>(line.split_once(" stderr F ")?.1).ok());
            let is_new = |record: &Value| {
                record["timestamp"].as_str().and_then(|time| time.parse().ok()) > Some(self.created_at)
            };
            Ok(records
                .filter(is_new)
                .filter_map(|record| Some(record.get("event")?.to_string()))
                .collect::<BTreeSet<_>>()
                .len())
        };
        wait_until(
            &format!("{count} alerts at the worker"),
            TRUE_WITHIN,
            read,
            |found| *found == count,
        )
        .await
        .map(drop)
    }
}

/// The log files of a container in the pods whose names have `pod` in them, as the runtime wrote them.
fn container_logs(pod: &str, container: &str) -> Result<String> {
    let pods = fs::read_dir(Path::new(&var("STATE_DIR")?).join("node/log-pods"))?.flatten();
    let named = pods.filter(|entry| entry.file_name().to_string_lossy().contains(pod));
    let files = named
        .flat_map(|entry| fs::read_dir(entry.path().join(container)))
        .flatten()
        .flatten();
    let plain = files
        .map(|file| file.path())
        .filter(|path| path.extension().is_none_or(|ending| ending != "gz"));
    plain.map(|path| Ok(fs::read_to_string(path)?)).collect()
}

impl Drop for TestTap<'_> {
    /// Also after a failure: captured has memory for a few taps only.
    fn drop(&mut self) {
        let (name, peer) = (&self.name, self.peer());
        let script =
            format!("\"$TRAWL_KUBECTL\" -n {NAMESPACE} delete networktap {name}; ip link del dev {peer}");
        let _ = std::process::Command::new("sh").args(["-c", &script]).output();
    }
}

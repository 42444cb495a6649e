//! Stands in for the kubelets: keeps nodes Ready, and runs a simulated sensor for each pod of a tap.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use futures::{StreamExt, TryStreamExt, future};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Patch, PatchParams};
use kube::config::AuthInfo;
use kube::runtime::watcher::Event;
use kube::{Api, Client, Config, ResourceExt};
use parking_lot::Mutex;
use serde_json::json;
use trawl_api::CaptureJob;
use trawl_api::names::{TAP_UID_LABEL, WORKER_AUDIENCE};
use trawl_config::pods::{SensorSpec, tap_objects_name};
use trawl_config::volumes::{Volumes, WORKER_ADDRESS, WORKER_CA, WORKER_CONFIG_MAP, WORKER_TOKEN};
use trawl_events::{Format, Normalized, Normalizer, Origin};
use trawl_kube::apply::apply;
use trawl_kube::watch;
use trawl_sensor::Timing;
use trawl_sensor::alerts::AlertQueue;
use trawl_sensor::sensor::Sensor;

const LEASE_INTERVAL: Duration = Duration::from_secs(10);
const CONCURRENT_STARTS: usize = 16;

struct Running {
    origin: Origin,
    alerts: Arc<AlertQueue>,
}

pub struct Nodes {
    client: Client,
    config: Config,
    count: usize,
    directory: PathBuf,
    worker_ca: String,
    /// By tap and node.
    sensors: Mutex<HashMap<(String, String), Running>>,
    /// By rule.
    raised: Mutex<HashMap<i64, Instant>>,
}

fn node_name(number: usize) -> String {
    format!("node-{number:03}")
}

impl Nodes {
    pub async fn register(client: Client, config: Config, count: usize, directory: PathBuf) -> Result<Self> {
        let resources = json!({"cpu": "64", "memory": "256Gi", "pods": "110", "ephemeral-storage": "1Ti"});
        let api = Api::<Node>::all(client.clone());
        for name in (0..count).map(node_name) {
            let labels = json!({"trawl.cloud/sensor": "true", "kubernetes.io/hostname": name, "kubernetes.io/os": "linux"});
            let ready = json!({"type": "Ready", "status": "True", "lastHeartbeatTime": Timestamp::now()});
            let node = json!({"metadata": {"name": name, "labels": labels},
                "status": {"capacity": resources, "allocatable": resources, "conditions": [ready]}});
            api.create(&Default::default(), &serde_json::from_value(node)?)
                .await?;
        }
        let published: ConfigMap = Api::default_namespaced(client.clone())
            .get(WORKER_CONFIG_MAP)
            .await?;
        let worker_ca = published.data.and_then(|mut data| data.remove(WORKER_CA));
        Ok(Self {
            client,
            config,
            count,
            directory,
            worker_ca: worker_ca.context("the operator has not published the worker's CA")?,
            sensors: Mutex::default(),
            raised: Mutex::default(),
        })
    }

    /// Returns only when it fails.
    pub async fn run(&self) -> Result<()> {
        let mut started = HashSet::new();
        let pods = Api::<Pod>::default_namespaced(self.client.clone());
        let scheduled = watch::events(
            pods,
            watch::config()
                .labels(TAP_UID_LABEL)
                .fields("status.phase=Pending,spec.nodeName!="),
        )
        .filter_map(|event| {
            future::ready(match event {
                Event::Apply(pod) | Event::InitApply(pod) if started.insert(pod.uid()) => {
                    Some((started.len(), pod))
                }
                _ => None,
            })
        });
        let starts = scheduled
            .map(Ok)
            .try_for_each_concurrent(CONCURRENT_STARTS, |(number, pod)| self.start(number, pod));
        tokio::try_join!(starts, self.renew_leases())?;
        Ok(())
    }

    async fn renew_leases(&self) -> Result<()> {
        let api = Api::<Lease>::namespaced(self.client.clone(), "kube-node-lease");
        let mut ticks = tokio::time::interval(LEASE_INTERVAL / u32::try_from(self.count)?);
        for name in (0..self.count).cycle().map(node_name) {
            ticks.tick().await;
            let spec = json!({"holderIdentity": name, "renewTime": MicroTime(Timestamp::now())});
            let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}, "spec": spec});
            let api = api.clone();
            // One after the other, a busy API server would make nodes NotReady.
            tokio::spawn(async move {
                if let Err(error) = apply(&api, "kubelet", &name, &lease).await {
                    eprintln!("cannot renew the Lease of {name}: {error}");
                }
            });
        }
        Ok(())
    }

    async fn start(&self, number: usize, pod: Pod) -> Result<()> {
        let (name, pod_spec) = (pod.name_any(), pod.spec.context("a pod without a spec")?);
        let node = pod_spec.node_name.context("a pod without a node")?;
        let arguments = pod_spec
            .containers
            .iter()
            .flat_map(|container| container.args.iter().flatten());
        let mut spec = arguments.skip_while(|argument| *argument != "--spec").skip(1);
        let spec: SensorSpec = serde_json::from_str(spec.next().context("a pod without --spec")?)?;
        let account = tap_objects_name(&spec.tap.uid);

        let volumes = Volumes(self.directory.join(&name));
        // The worker limits token reviews by peer address. Connections to these local addresses also come from them.
        let address = format!("10.77.{}.{}:8443", 1 + number / 250, 1 + number % 250);
        fs::create_dir_all(volumes.worker())?;
        for (file, text) in [
            (WORKER_ADDRESS, address),
            (WORKER_CA, self.worker_ca.clone()),
            (
                WORKER_TOKEN,
                self.token(&account, &name, &[WORKER_AUDIENCE]).await?,
            ),
        ] {
            fs::write(volumes.worker().join(file), text)?;
        }
        let mut config = self.config.clone();
        config.auth_info = AuthInfo {
            token: Some(self.token(&account, &name, &[]).await?.into()),
            ..AuthInfo::default()
        };

        let alerts = Arc::new(AlertQueue::open(&volumes.state(), spec.spool_bytes)?);
        let mut origin = Origin::local(&spec.tap.name, &node);
        origin.tap.namespace = spec.tap.namespace.as_str().into();
        origin.tap.uid = spec.tap.uid.as_str().into();
        let running = Running {
            origin,
            alerts: alerts.clone(),
        };
        self.sensors
            .lock()
            .insert((spec.tap.name.clone(), node.clone()), running);
        let sensor = Sensor {
            search_spool_bytes: 16 << 20,
            captured: trawl_control::Client::new(volumes.0.join("absent.sock")),
            client: Client::try_from(config)?,
            pod: name.clone(),
            spec,
            volumes,
            node,
            readiness: Default::default(),
            metrics: Default::default(),
            timing: Timing::default(),
        };
        tokio::spawn(async move { sensor.simulate(&alerts).await });

        let container = json!({"name": "sensor", "ready": true, "restartCount": 0, "image": "i", "imageID": "i",
            "state": {"running": {"startedAt": Timestamp::now()}}});
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [container]});
        Api::<Pod>::default_namespaced(self.client.clone())
            .patch_status(
                &name,
                &PatchParams::default(),
                &Patch::Strategic(json!({"status": status})),
            )
            .await?;
        Ok(())
    }

    async fn token(&self, account: &str, pod: &str, audiences: &[&str]) -> Result<String> {
        let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": pod});
        let request =
            serde_json::from_value(json!({"spec": {"audiences": audiences, "boundObjectRef": bound}}))?;
        let accounts = Api::<ServiceAccount>::default_namespaced(self.client.clone());
        let answer = accounts
            .create_token_request(account, &Default::default(), &request)
            .await?;
        Ok(answer.status.context("no token")?.token)
    }

    /// Puts an alert into the spool of one sensor, as its log reader does.
    pub fn raise_alert(&self, tap: &str, node: usize, rule_id: i64) -> Result<()> {
        let (sensors, now) = (self.sensors.lock(), Timestamp::now());
        let sensor = sensors
            .get(&(tap.into(), node_name(node)))
            .context("no such sensor")?;
        let eve = json!({"timestamp": now, "event_type": "alert", "proto": "TCP",
            "src_ip": "192.0.2.2", "src_port": 1024 + rule_id % 1000, "dest_ip": "192.0.2.1", "dest_port": 443,
            "alert": {"signature_id": rule_id, "rev": 1, "severity": 1, "signature": "Test", "category": "Misc activity"}});
        let normalized = Normalizer::new(sensor.origin.clone()).normalize(
            &mut Format::Eve,
            eve.to_string().as_bytes(),
            now,
        );
        let Ok(Normalized::Observation(alert)) = normalized else {
            bail!("the alert is not valid: {normalized:?}");
        };
        self.raised.lock().insert(rule_id, Instant::now());
        sensor.alerts.add(format!("{}\n", json!(alert)).as_bytes());
        Ok(())
    }

    /// When the alert of a job was raised.
    pub fn raised_at(&self, job: &CaptureJob) -> Option<Instant> {
        let alert = job.spec.trigger.as_ref()?.suricata.as_ref()?;
        self.raised.lock().get(&alert.rule_id.into()).copied()
    }
}

//! The objects that an installation and its operator would create for the worker.

use std::fmt::Debug;

use anyhow::{Context as _, Result, bail};
use jiff::Timestamp;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::core::v1::{Namespace, Node, Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, Config, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trawl_api::names::WORKER_AUDIENCE;
use trawl_api::{CaptureJob, CapturePolicy, CapturePolicyStatus, NetworkTap, PolicyPhase};
use trawl_config::pods::tap_objects_name;
use trawl_events::{Format, Normalized, Normalizer, Origin};
use trawl_fixtures::wait;
use trawl_policy::orders::Poll;
use trawl_testbed::gateway::{TestNamespace, new_namespace};
use trawl_worker::Timing;

use super::Replica;

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy");
/// The sample policy, and the sample tap that it names.
pub const POLICY: &str = "on-severe-alert";
const TAP: &str = "north-south-mirror";

pub trait Object: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned {}
impl<K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned> Object for K {}

/// The sensor of one tap on one node.
#[derive(Clone)]
pub struct Sensor {
    pub origin: Origin,
    pub account: String,
    pub token: String,
}

impl Sensor {
    /// A line with an alert that the policy selects, about a flow from the host with this number.
    pub fn alert(&self, host: u8) -> String {
        self.alert_with_severity(host, 1)
    }

    pub fn alert_with_severity(&self, host: u8, severity: u8) -> String {
        let now = Timestamp::now();
        let eve = json!({
            "timestamp": now, "event_type": "alert", "proto": "TCP",
            "src_ip": format!("10.0.0.{host}"), "src_port": 40000, "dest_ip": "192.0.2.1", "dest_port": 443,
            "alert": {"signature_id": 2001, "rev": 1, "severity": severity, "signature": "Test",
                "category": "A Network Trojan was detected"},
        });
        match Normalizer::new(self.origin.clone()).normalize(
            &mut Format::Eve,
            eve.to_string().as_bytes(),
            now,
        ) {
            Ok(Normalized::Observation(alert)) => format!("{}\n", json!(alert)),
            other => panic!("{other:?}"),
        }
    }
}

/// A namespace of its own. Objects outside it have its name, and are deleted with it.
pub struct Site {
    admin: Client,
    /// Has the permissions of the worker's ServiceAccount.
    pub worker_client: Client,
    pub namespace: String,
    namespace_uid: String,
}

impl Site {
    /// With an Active tap and an armed policy that allows three captures an hour.
    pub async fn new() -> Result<(Self, Sensor)> {
        let TestNamespace {
            kubeconfig,
            admin,
            namespace,
        } = new_namespace().await;
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await?;
        config.default_namespace.clone_from(&namespace);
        config.auth_info.impersonate = Some(format!("system:serviceaccount:{namespace}:trawl-worker"));
        let created = Api::<Namespace>::all(admin.clone()).get(&namespace).await?;
        let site = Self {
            admin,
            worker_client: Client::try_from(config)?,
            namespace,
            namespace_uid: created.uid().unwrap_or_default(),
        };
        site.create_roles().await?;
        // The controller manager deletes the pods of a node that does not exist, which ends their tokens.
        site.create_global::<Node>(json!({"spec": {"unschedulable": true}}))
            .await?;
        let sensor = site.add_tap(TAP).await?;
        let mut policy = sample("capturepolicy-suricata")?;
        // These sensors report no archive.
        policy["spec"]["archiveFlows"] = false.into();
        policy["spec"]["rateLimit"] = json!({"maxCapturesPerHour": 3, "cooldown": "10m"});
        site.create::<CapturePolicy>(policy).await?;
        Ok((site, sensor))
    }

    /// Starts the first replica, and waits until the policy is Armed.
    pub async fn start_leader(&self, sensor: &Sensor, timing: Timing) -> Result<Replica> {
        let worker = Replica::start(self, "first", timing).await?;
        self.wait_for_phase(&worker, sensor, PolicyPhase::Armed).await?;
        Ok(worker)
    }

    pub fn api<K: Object<Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.admin.clone(), &self.namespace)
    }

    async fn create<K: Object<Scope = NamespaceResourceScope>>(&self, object: Value) -> Result<K> {
        let object = serde_json::from_value(object)?;
        Ok(self.api().create(&PostParams::default(), &object).await?)
    }

    async fn create_global<K: Object>(&self, mut object: Value) -> Result<K> {
        let owner = json!({"apiVersion": "v1", "kind": "Namespace", "name": self.namespace, "uid": self.namespace_uid});
        let node = object["metadata"]["name"]
            .as_str()
            .filter(|_| K::kind(&()) == "Node");
        object["metadata"] = json!({"name": node.unwrap_or(&self.namespace), "ownerReferences": [owner]});
        let object = serde_json::from_value(object)?;
        Ok(Api::all(self.admin.clone())
            .create(&PostParams::default(), &object)
            .await?)
    }

    async fn create_roles(&self) -> Result<()> {
        for document in std::fs::read_to_string(format!("{DEPLOY}/base/worker-rbac.yaml"))?.split("\n---\n") {
            let mut object: Value = serde_saphyr::from_str(document)?;
            match object["kind"].as_str() {
                Some("ServiceAccount") => drop(self.create::<ServiceAccount>(object).await?),
                Some("Role") => drop(self.create::<Role>(object).await?),
                Some("RoleBinding") => drop(self.create::<RoleBinding>(object).await?),
                Some("ClusterRole") => drop(self.create_global::<ClusterRole>(object).await?),
                Some("ClusterRoleBinding") => {
                    object["roleRef"]["name"] = json!(self.namespace);
                    object["subjects"][0]["namespace"] = json!(self.namespace);
                    self.create_global::<ClusterRoleBinding>(object).await?;
                }
                other => bail!("worker-rbac.yaml has an unknown kind: {other:?}"),
            }
        }
        Ok(())
    }

    /// Adds the rule of the component pod-names to the worker's ClusterRole.
    pub async fn allow_watching_pods(&self) -> Result<()> {
        let text = std::fs::read_to_string(format!("{DEPLOY}/components/pod-names/rbac.yaml"))?;
        let added: ClusterRole = serde_saphyr::from_str(text.split("\n---\n").next().unwrap_or_default())?;
        let roles = Api::<ClusterRole>::all(self.admin.clone());
        let mut role = roles.get(&self.namespace).await?;
        role.rules
            .get_or_insert_default()
            .extend(added.rules.unwrap_or_default());
        roles
            .replace(&self.namespace, &PostParams::default(), &role)
            .await?;
        Ok(())
    }

    /// Creates an Active tap with one healthy sensor.
    pub async fn add_tap(&self, name: &str) -> Result<Sensor> {
        let mut tap = sample("networktap-mirror")?;
        tap["metadata"]["name"] = json!(name);
        let uid = self.create::<NetworkTap>(tap).await?.uid().unwrap_or_default();
        let now = format!("{:.0}", Timestamp::now());
        let status = json!({"status": {
            "phase": "Active",
            "conditions": [{"type": "Accepted", "status": "True", "reason": "Accepted", "message": "",
                "observedGeneration": 1, "lastTransitionTime": now}],
            "targets": [{"nodeName": self.namespace, "interface": "enp5s0", "reporterInstance": "sensor/1",
                "heartbeatTime": now, "packetsObserved": 1, "duplication": "Unknown", "rejectedRecords": 0,
                "analyzers": [{"name": "Suricata", "healthy": true}]}],
        }});
        let taps = self.api::<NetworkTap>();
        taps.patch_status(name, &PatchParams::default(), &Patch::Merge(status))
            .await?;
        let mut origin = Origin::local(name, &self.namespace);
        origin.tap.namespace = self.namespace.as_str().into();
        origin.tap.uid = uid.as_str().into();
        let account = tap_objects_name(&uid);
        self.add_pod(&account).await?;
        let token = self.token(&account, WORKER_AUDIENCE, Some(&account)).await?;
        Ok(Sensor {
            origin,
            account,
            token,
        })
    }

    /// The sensor of the same tap on a further node.
    pub async fn add_node(&self, first: &Sensor, number: u32) -> Result<Sensor> {
        let name = format!("{}-{number}", self.namespace);
        let node = json!({"metadata": {"name": name}, "spec": {"unschedulable": true}});
        self.create_global::<Node>(node).await?;
        let spec = json!({"serviceAccountName": first.account, "nodeName": name, "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "sensor", "image": "localhost/trawl/sensor"}]});
        self.create::<Pod>(json!({"metadata": {"name": name}, "spec": spec}))
            .await?;
        let mut sensor = first.clone();
        sensor.origin.target.node = name.as_str().into();
        sensor.token = self.token(&first.account, WORKER_AUDIENCE, Some(&name)).await?;
        Ok(sensor)
    }

    /// Creates a ServiceAccount, and a pod of the same name on the node.
    pub async fn add_pod(&self, name: &str) -> Result<()> {
        self.create::<ServiceAccount>(json!({"metadata": {"name": name}}))
            .await?;
        let spec = json!({"serviceAccountName": name, "nodeName": self.namespace, "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "sensor", "image": "localhost/trawl/sensor"}]});
        self.create::<Pod>(json!({"metadata": {"name": name}, "spec": spec}))
            .await?;
        Ok(())
    }

    pub async fn token(&self, account: &str, audience: &str, pod: Option<&str>) -> Result<String> {
        let bound = pod.map(|name| json!({"apiVersion": "v1", "kind": "Pod", "name": name}));
        let request =
            serde_json::from_value(json!({"spec": {"audiences": [audience], "boundObjectRef": bound}}))?;
        let accounts = self.api::<ServiceAccount>();
        let answer = accounts
            .create_token_request(account, &PostParams::default(), &request)
            .await?;
        Ok(answer.status.context("no token")?.token)
    }

    /// Has admission deny every CaptureJob in the namespace.
    pub async fn deny_jobs(&self, message: &str) -> Result<()> {
        let constraints = json!({
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.namespace}},
            "resourceRules": [{"apiGroups": ["trawl.cloud"], "apiVersions": ["*"], "resources": ["capturejobs"],
                "operations": ["CREATE"]}],
        });
        let validation = json!({"expression": "false", "reason": "Forbidden", "message": message});
        let policy = json!({"spec": {"matchConstraints": constraints, "validations": [validation]}});
        self.create_global::<ValidatingAdmissionPolicy>(policy).await?;
        let binding = json!({"spec": {"policyName": self.namespace, "validationActions": ["Deny"]}});
        self.create_global::<ValidatingAdmissionPolicyBinding>(binding)
            .await?;
        self.wait_for_refusal(message).await
    }

    /// Waits until the API server refuses the worker's jobs with these words: roles and admission take effect later.
    pub async fn wait_for_refusal(&self, words: &str) -> Result<()> {
        let job: CaptureJob = serde_json::from_value(sample("capturejob-manual")?)?;
        let jobs = Api::default_namespaced(self.worker_client.clone());
        let dry_run = PostParams {
            dry_run: true,
            field_manager: None,
        };
        let refusal = async || {
            jobs.create(&dry_run, &job)
                .await
                .err()
                .map(|error| error.to_string())
        };
        wait::until(words, refusal, |refusal| {
            refusal.as_ref().is_some_and(|text| text.contains(words))
        })
        .await;
        Ok(())
    }

    /// Waits until the leader has seen the stored status, so that its next write meets no conflict. Its watch reports
    /// that write before the policy that is created here.
    pub async fn wait_for_watch(&self) -> Result<()> {
        let mut later = sample("capturepolicy-suricata")?;
        later["metadata"]["name"] = json!("later");
        later["spec"]["tapRef"]["name"] = json!("missing");
        self.create::<CapturePolicy>(later).await?;
        let status = async || self.api::<CapturePolicy>().get("later").await.ok()?.status;
        wait::until_some("the status of a later policy", status).await;
        Ok(())
    }

    pub async fn jobs(&self) -> Result<Vec<CaptureJob>> {
        Ok(self.api().list(&Default::default()).await?.items)
    }

    pub async fn wait_for_status(
        &self,
        what: &str,
        done: impl Fn(&CapturePolicyStatus) -> bool,
    ) -> Result<CapturePolicyStatus> {
        wait::until(
            what,
            async || self.status().await,
            |status| status.as_ref().is_ok_and(&done),
        )
        .await
    }

    /// Polls meanwhile: a policy whose sensor does not ask for orders is Degraded.
    pub async fn wait_for_phase(
        &self,
        worker: &Replica,
        sensor: &Sensor,
        phase: PolicyPhase,
    ) -> Result<CapturePolicyStatus> {
        let read = async || {
            worker.poll(sensor, &Poll::default()).await?;
            self.status().await
        };
        let has_phase =
            |status: &Result<CapturePolicyStatus>| status.as_ref().is_ok_and(|s| s.phase == Some(phase));
        wait::until(&format!("the policy is {phase}"), read, has_phase).await
    }

    async fn status(&self) -> Result<CapturePolicyStatus> {
        self.api::<CapturePolicy>()
            .get(POLICY)
            .await?
            .status
            .context("no status")
    }

    pub async fn end(self) -> Result<()> {
        Api::<Namespace>::all(self.admin)
            .delete(&self.namespace, &Default::default())
            .await?;
        Ok(())
    }
}

/// A file of `deploy/samples` without its namespace.
fn sample(name: &str) -> Result<Value> {
    let mut object: Value =
        serde_saphyr::from_str(&std::fs::read_to_string(format!("{DEPLOY}/samples/{name}.yaml"))?)?;
    object["metadata"] = json!({"name": object["metadata"]["name"]});
    Ok(object)
}

/// `Type=Status Reason: message` of each condition.
pub fn conditions(status: &CapturePolicyStatus) -> String {
    let lines = status.conditions.iter();
    lines
        .map(|c| format!("{}={} {}: {}\n", c.type_, c.status, c.reason, c.message))
        .collect()
}

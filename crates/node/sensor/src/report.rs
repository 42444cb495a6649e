//! Writes to the API server: this node's entry in the `targets[]` of the tap, and the sensor's note for the operator.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use trawl_api::names::sensor_field_manager;
use trawl_api::{LocalRef, NetworkTap, TargetStatus, counter};
use trawl_config::pods::{SensorNote, SensorSource, SensorSpec, tap_notes_name, tap_objects_name};
use trawl_kube::apply::{apply, apply_status, metadata_of};
use trawl_kube::targets::written_at;
use trawl_lifecycle::tap::relay::is_relayed;

use crate::health::Health;
use crate::interface::InterfaceState;

/// Shared by all sensors, so that the managed fields of the notes do not grow with the nodes.
const NOTES_FIELD_MANAGER: &str = "trawl-sensor";

/// Reports for one tap on one node.
#[derive(Clone)]
pub struct Reporter {
    client: Client,
    spec: SensorSpec,
    node: String,
    pod: String,
    instance: String,
    /// As of the last answer of the API server.
    is_relayed: bool,
}

impl Reporter {
    pub fn new(client: Client, spec: SensorSpec, node: String, pod: String) -> Self {
        // The time distinguishes two runs of a container in the same pod.
        let instance = format!("{pod}/{}", Timestamp::now().as_millisecond());
        Self {
            client,
            spec,
            node,
            pod,
            instance,
            is_relayed: false,
        }
    }

    /// Whether the tap has so many nodes that its reports go through the worker.
    pub fn is_relayed(&self) -> bool {
        self.is_relayed
    }

    fn taps(&self) -> Api<NetworkTap> {
        Api::namespaced(self.client.clone(), &self.spec.tap.namespace)
    }

    /// The entry of this node that was written last, if there is one.
    ///
    /// # Errors
    /// The tap cannot be read.
    pub async fn reported_target(&mut self) -> kube::Result<Option<TargetStatus>> {
        let tap = self.taps().get(&self.spec.tap.name).await?;
        if tap.metadata.uid.as_deref() != Some(&self.spec.tap.uid) {
            return Ok(None);
        }
        self.is_relayed = is_relayed(&tap);
        let targets = tap.status.map(|s| s.targets).unwrap_or_default();
        Ok(targets.into_iter().find(|t| t.node_name == self.node))
    }

    /// A new entry of this node, without its analyzers.
    pub fn target(&self, interface: &InterfaceState, now: Timestamp) -> TargetStatus {
        let InterfaceState {
            totals,
            last_packet,
            attachment,
            ..
        } = interface;
        TargetStatus {
            pod_ref: Some(LocalRef::new(&self.pod)),
            reporter_instance: self.instance.clone(),
            last_packet_time: last_packet.map(Time),
            packets_observed: counter(totals.packets),
            kernel_drops: totals.drops.map(counter),
            bytes_observed: totals.bytes.map(counter),
            history_reach_milliseconds: history_reach(interface),
            ..trawl_tap::report(&self.node, &self.spec.interface, attachment.as_ref(), now)
        }
    }

    /// Applies the entry, and returns when that was by the clock of the API server.
    ///
    /// # Errors
    /// The request failed. A re-created tap is a conflict.
    pub async fn heartbeat(&mut self, target: &TargetStatus) -> kube::Result<Option<Timestamp>> {
        let (manager, tap) = (sensor_field_manager(&self.node), &self.spec.tap);
        let status = serde_json::json!({"targets": [target]});
        metadata_of(&self.taps(), &tap.name, &tap.uid).await?;
        // Without a resource version, which the other nodes would outdate. The admission policy trawl-status refuses the write
        // if the tap is re-created between the two requests.
        let stored = apply_status(&self.taps(), &manager, &tap.name, None, &status).await?;
        self.is_relayed = is_relayed(&stored);
        Ok(written_at(&stored, &manager))
    }

    /// The note for a state of the interface.
    pub fn note(&self, health: &Health) -> SensorNote {
        let mut note = SensorNote {
            pod: self.pod.clone(),
            mode: None,
            refusals: Vec::new(),
            nic: Vec::new(),
            erspan: false,
            problem: None,
        };
        match health {
            Health::Starting => {}
            Health::Attached {
                mode,
                refusals,
                nic,
                erspan,
            } => {
                note.mode = Some(mode.clone());
                note.refusals.clone_from(refusals);
                note.nic.clone_from(nic);
                note.erspan = *erspan;
            }
            Health::Failed(problem) => note.problem = Some(problem.clone()),
        }
        note
    }

    /// Applies the note for the operator.
    ///
    /// # Errors
    /// The request failed.
    pub async fn write_note(&self, note: &SensorNote) -> kube::Result<()> {
        let text = serde_json::to_string(note).map_err(kube::Error::SerdeError)?;
        let api = Api::<ConfigMap>::namespaced(self.client.clone(), &self.spec.tap.namespace);
        // Every sensor watches the ConfigMap of its tap, and would receive it whole for the note of every node.
        if self.spec.source == SensorSource::NodeInterface {
            let params = PatchParams {
                field_manager: Some(NOTES_FIELD_MANAGER.into()),
                ..PatchParams::default()
            };
            let patch = Patch::Merge(serde_json::json!({"data": {self.node.as_str(): text}}));
            api.patch_metadata(&tap_notes_name(&self.spec.tap.uid), &params, &patch)
                .await?;
            return Ok(());
        }
        let name = tap_objects_name(&self.spec.tap.uid);
        let body = serde_json::json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name},
            "data": {self.node.as_str(): text},
        });
        apply(&api, &sensor_field_manager(&self.node), &name, &body).await?;
        Ok(())
    }
}

/// In milliseconds, at the time of the last poll and by the clock of the node, which stamps the packets.
fn history_reach(interface: &InterfaceState) -> Option<i64> {
    let polled = Timestamp::now() - interface.polled_at?.elapsed();
    let reach_ns = interface
        .attachment
        .as_ref()?
        .history_reach_ns(polled.as_nanosecond().try_into().ok()?)?;
    Some(counter(reach_ns / 1_000_000))
}

//! Follows the armed policies of the tap. A copy on disk serves a sensor that starts while the API server is unavailable.

use std::fs;
use std::path::{Path, PathBuf};

use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::runtime::watcher::Event;
use tokio::sync::watch;
use trawl_api::StoreUse;
use trawl_config::pods::tap_objects_name;
use trawl_policy::ResolvedTap;
use trawl_policy::orders::{ArmedPolicies, POLICIES_KEY};
use trawl_tap::Archiver;
use trawl_util::{Flush, replace_file};

use crate::context::Sensor;
use crate::reservations::Reservations;

/// Runs until it is dropped. A simulated sensor has no `file`.
pub async fn follow(
    sensor: &Sensor,
    file: Option<PathBuf>,
    reservations: &Reservations,
    archiver: &Archiver,
    flows_on_disk: &watch::Sender<Option<StoreUse>>,
) {
    let tap = &sensor.spec.tap;
    // Returns whether every policy was understood.
    let apply = |text: &str| {
        let Ok(armed) = serde_json::from_str::<ArmedPolicies>(text) else {
            return false;
        };
        let valid = armed.valid_policies(&ResolvedTap::on_node(&tap.uid, &sensor.node));
        flows_on_disk.send_replace(Some(armed.flow_history_use()));
        archiver.set_policies(&valid, armed.archive);
        reservations.set_policies(&valid, armed.defaults);
        valid.len() == armed.policies.len()
    };
    let mut stored = file
        .as_ref()
        .and_then(|file| fs::read_to_string(file).ok())
        .filter(|text| apply(text));
    let mut changes = trawl_kube::watch::events(
        Api::<ConfigMap>::namespaced(sensor.client.clone(), &tap.namespace),
        trawl_kube::watch::config_for(&tap_objects_name(&tap.uid)),
    );
    while let Some(change) = changes.next().await {
        let (Event::Apply(config_map) | Event::InitApply(config_map)) = change else {
            continue;
        };
        let text = config_map.data.and_then(|mut data| data.remove(POLICIES_KEY));
        let text = text.unwrap_or_else(|| serde_json::json!(ArmedPolicies::default()).to_string());
        if !apply(&text) {
            tracing::warn!("cannot read all policies of the tap; their reservations wait for the worker");
            archiver.report_unreadable_policies();
        }
        if let Some(file) = file.clone().filter(|_| stored.as_ref() != Some(&text)) {
            let task = tokio::task::spawn_blocking(move || store(&file, &text).then_some(text));
            stored = task.await.ok().flatten();
        }
    }
}

/// After a failure there is no copy, so that a restart does not bring back a policy that was disarmed.
fn store(file: &Path, text: &str) -> bool {
    let Err(error) = replace_file(file, text.as_bytes(), 0o666, Flush::Data) else {
        return true;
    };
    tracing::warn!(%error, "cannot store the policies; after a restart, the archive waits for the API server");
    let _ = fs::remove_file(file);
    false
}

//! Pins a directory store to the node on which the operator first runs.
//!
//! Every sensor node has a directory at the store's path. An operator on another node would find that directory empty, and
//! report captures as missing or deleted. So the node is saved in a ConfigMap, and changes only after that node has lost
//! its sensor label or has left the cluster.

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};

use crate::config_map;
use crate::error::{Error, Step};
use crate::pod::SENSOR_KEY;

const CONFIG_MAP: &str = "trawl-store-node";
const ENTRY: &str = "node";
const RETRY: Duration = Duration::from_secs(3);

/// Pins the store to `node`, on which this operator runs. Waits for the API server.
///
/// # Errors
/// The store is on another sensor node.
pub async fn pin(client: &Client, namespace: &str, node: &str) -> anyhow::Result<()> {
    loop {
        match try_pin(client, namespace, node).await {
            Ok(None) => return Ok(()),
            Ok(Some(store)) => anyhow::bail!(
                "the directory store is on node {store}, and this operator runs on {node}; remove the label {SENSOR_KEY} \
                 from {node}, and delete the pods of the operator and the gateway. To move the store, copy its directory \
                 and remove the label from {store}"
            ),
            Err(error) => tracing::warn!(%error, "cannot pin the directory store to this node; retrying"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns the other node that has the store, if there is one.
async fn try_pin(client: &Client, namespace: &str, node: &str) -> Result<Option<String>, Error> {
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let Some(map) = maps
        .get_opt(CONFIG_MAP)
        .await
        .step("read the node of the store")?
    else {
        let mut map = ConfigMap::default();
        map.metadata.name = Some(CONFIG_MAP.into());
        map.data = Some([(ENTRY.into(), node.into())].into());
        let created = maps.create(&PostParams::default(), &map).await;
        return created.map(|_| None).step("save the node of the store");
    };
    let saved = config_map::entry(&map, ENTRY).to_owned();
    if saved != node && !saved.is_empty() {
        let found = Api::<Node>::all(client.clone()).get_metadata_opt(&saved).await;
        let found = found.step("read the node of the store")?;
        if found.is_some_and(|found| {
            found
                .labels()
                .get(SENSOR_KEY)
                .is_some_and(|value| value == "true")
        }) {
            return Ok(Some(saved));
        }
        tracing::warn!(
            from = saved,
            to = node,
            "the directory store has moved; captures that were not copied stay behind"
        );
    }
    config_map::set_entries(&maps, map, vec![(ENTRY, node.into())]).await?;
    Ok(None)
}

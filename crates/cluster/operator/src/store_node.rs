//! Pins a directory store to the node that has its data.
//!
//! Every sensor node has a directory at the store's path. An operator on another node would find that directory empty, and
//! report captures as missing or deleted. So the node is saved in a ConfigMap, and changes only after that node has lost
//! its sensor label or has left the cluster. A node that lacks the installation's data is saved only if it is the only
//! sensor node.

mod data;

use std::time::Duration;

use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use trawl_config::installation::Installation;
use trawl_store::Store;

use crate::config_map;
use crate::error::{Error, Step};
use crate::pod::SENSOR_KEY;

const CONFIG_MAP: &str = "trawl-store-node";
const ENTRY: &str = "node";
/// The only node on which the search engine may begin with an empty directory. It stays when the store moves.
const SEARCH_ENTRY: &str = "search";
const RETRY: Duration = Duration::from_secs(3);

/// Pins the store to `node`, on which this operator runs. Waits for the API server.
///
/// # Errors
/// The store is on another sensor node.
pub async fn pin(client: &Client, config: &Installation, store: &Store, node: &str) -> anyhow::Result<()> {
    loop {
        match try_pin(client, config, store, node).await {
            Ok(None) => return Ok(()),
            Ok(Some(refusal)) => anyhow::bail!(
                "{refusal}; keep the label {SENSOR_KEY} only on the node that has the data, and delete the pods of the \
                 operator and the gateway. To move the store to {node}, copy its directories there first"
            ),
            Err(error) => tracing::warn!(%error, "cannot pin the directory store to this node; retrying"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Returns why the store is not on this node.
async fn try_pin(
    client: &Client,
    config: &Installation,
    store: &Store,
    node: &str,
) -> Result<Option<String>, Error> {
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), &config.namespace);
    let map = maps
        .get_opt(CONFIG_MAP)
        .await
        .step("read the node of the store")?;
    let saved = map
        .as_ref()
        .map_or("", |map| config_map::entry(map, ENTRY))
        .to_owned();
    if saved == node {
        return Ok(None);
    }
    let others = other_sensor_nodes(client, node).await?;
    if others.contains(&saved) {
        return Ok(Some(format!(
            "the directory store is on node {saved}, and this operator runs on {node}"
        )));
    }
    if !others.is_empty()
        && let Some(missing) = data::missing(client, config, store).await?
    {
        return Ok(Some(format!(
            "this operator runs on node {node}, which has none of the installation's {missing}; they may be on {}",
            others.join(" or ")
        )));
    }
    let Some(map) = map else {
        let mut map = ConfigMap::default();
        map.metadata.name = Some(CONFIG_MAP.into());
        map.data = Some(
            [ENTRY, SEARCH_ENTRY]
                .map(|entry| (entry.into(), node.into()))
                .into(),
        );
        let created = maps.create(&PostParams::default(), &map).await;
        return created.map(|_| None).step("save the node of the store");
    };
    tracing::warn!(
        from = saved,
        to = node,
        "the directory store has moved; captures that were not copied stay behind"
    );
    config_map::set_entries(&maps, map, vec![(ENTRY, node.into())]).await?;
    Ok(None)
}

async fn other_sensor_nodes(client: &Client, node: &str) -> Result<Vec<String>, Error> {
    let labelled = ListParams::default().labels(&format!("{SENSOR_KEY}=true"));
    let nodes = Api::<Node>::all(client.clone()).list_metadata(&labelled).await;
    let names = nodes
        .step("list the sensor nodes")?
        .into_iter()
        .map(|found| found.name_any());
    Ok(names.filter(|name| name != node).collect())
}

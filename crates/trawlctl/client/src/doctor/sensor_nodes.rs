//! Checks that there are sensor nodes, and that the store can serve all of them.

use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::Value;
use trawl_api::names::APPLIANCE_LABEL;
use trawl_config::installation::CONFIG_MAP;

use super::CheckContext;
use super::check::Check;
use crate::trust::CONFIG_KEY;

const NAME: &str = "sensor nodes";
const SENSOR_LABEL: &str = "trawl.cloud/sensor";

pub async fn check(context: &CheckContext) -> Check {
    let api: Api<Node> = Api::all(context.client.clone());
    let mut nodes = Vec::new();
    for label in [SENSOR_LABEL, APPLIANCE_LABEL] {
        match api
            .list_metadata(&ListParams::default().labels(&format!("{label}=true")))
            .await
        {
            Ok(found) => nodes.extend(found.iter().map(ResourceExt::name_any)),
            Err(error) => return Check::of_error(NAME, "the nodes", &error),
        }
    }
    nodes.sort();
    nodes.dedup();
    let maps: Api<ConfigMap> = Api::namespaced(context.client.clone(), &context.namespace);
    let map = maps.get(CONFIG_MAP).await.ok();
    let configuration = map.and_then(|map| map.data?.remove(CONFIG_KEY));
    decide(&nodes, configuration.as_deref())
}

fn decide(nodes: &[String], configuration: Option<&str>) -> Check {
    // Read without its types, because it may be of another version of Trawl.
    let configuration = configuration.and_then(|text| serde_saphyr::from_str::<Value>(text).ok());
    let has_directory = configuration.map(|value| value["store"]["backend"]["directory"].is_object());
    match (nodes.len(), has_directory) {
        (0, _) => Check::fail(
            NAME,
            "no node is labelled as a sensor",
            format!("kubectl label node NODE {SENSOR_LABEL}=true"),
        ),
        (count @ 2.., Some(true)) => Check::fail(
            NAME,
            format!(
                "the directory store is on one node, so the captures of the others cannot be stored; {count} are labelled: {}",
                nodes.join(", ")
            ),
            format!(
                "use an S3 store (docs/install/stores.md), or keep one sensor: kubectl label node NODE {SENSOR_LABEL}-"
            ),
        ),
        (count @ 2.., None) => Check::skip(
            NAME,
            format!("{count} are labelled; not checked whether the store serves several nodes"),
            format!("that needs {CONFIG_KEY} in the ConfigMap {CONFIG_MAP}"),
        ),
        (count, _) => Check::ok(NAME, format!("{count} labelled")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::check::Outcome;

    #[test]
    fn directory_store_allows_exactly_one_sensor_node() {
        let nodes = ["a".to_owned(), "b".to_owned()];
        let directory = Some("store: {backend: {directory: {path: /var/lib/trawl/captures}}}");
        let s3 = Some("store: {backend: {s3: {bucket: captures}}}");
        for (count, configuration, outcome, words) in [
            (0, s3, Outcome::Fail, "no node is labelled"),
            (1, directory, Outcome::Ok, "1 labelled"),
            (
                2,
                directory,
                Outcome::Fail,
                "cannot be stored; 2 are labelled: a, b",
            ),
            (2, s3, Outcome::Ok, "2 labelled"),
            (2, None, Outcome::Skip, "not checked"),
        ] {
            let check = decide(&nodes[..count], configuration);
            assert!(
                check.outcome == outcome && check.found.contains(words),
                "{check:?}"
            );
        }
    }
}

//! Says whether notifications reach their receivers.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::Value;
use trawl_config::installation;
use trawl_notify::{CONFIG_MAP, STATE_FILE, State};

use super::{Check, CheckContext};
use crate::trust;

const NAME: &str = "notifications";

/// `None` without receivers. Another check reports a configuration that cannot be read.
pub async fn check(context: &CheckContext) -> Option<Check> {
    let maps: Api<ConfigMap> = Api::namespaced(context.client.clone(), &context.namespace);
    let config = maps.get(installation::CONFIG_MAP).await.ok()?.data?;
    let config: Value = serde_saphyr::from_str(config.get(trust::CONFIG_KEY)?).ok()?;
    config["notifications"]["receivers"].get(0)?;
    let stored = match maps.get_opt(CONFIG_MAP).await {
        Ok(map) => map.and_then(|map| map.data?.remove(STATE_FILE)),
        Err(error) => {
            return Some(Check::of_error(
                NAME,
                &format!("the ConfigMap {CONFIG_MAP}"),
                &error,
            ));
        }
    };
    Some(
        match State::check(stored.as_ref().map(String::as_bytes), Timestamp::now()) {
            Ok(found) => Check::ok(NAME, found),
            Err(found) => Check::fail(
                NAME,
                found,
                "see the operator's log, and docs/detect/notifications.md",
            ),
        },
    )
}

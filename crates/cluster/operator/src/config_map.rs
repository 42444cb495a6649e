//! Entries that the operator publishes in ConfigMaps of the installation.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use trawl_api::names::OPERATOR_FIELD_MANAGER;

use crate::error::{Error, Step as _};

/// The text of an entry; empty when it is absent.
pub fn entry<'a>(config_map: &'a ConfigMap, name: &str) -> &'a str {
    let text = config_map.data.as_ref().and_then(|data| data.get(name));
    text.map_or("", String::as_str)
}

/// Sets these entries and keeps the others; returns whether one changed. Fails with a conflict if the ConfigMap has
/// changed since it was read.
pub async fn set_entries(
    api: &Api<ConfigMap>,
    mut config_map: ConfigMap,
    entries: Vec<(&str, String)>,
) -> Result<bool, Error> {
    if entries
        .iter()
        .all(|(name, text)| entry(&config_map, name) == text)
    {
        return Ok(false);
    }
    let entries = entries.into_iter().map(|(name, text)| (name.to_owned(), text));
    config_map.data.get_or_insert_default().extend(entries);
    let params = PostParams {
        field_manager: Some(OPERATOR_FIELD_MANAGER.into()),
        dry_run: false,
    };
    let written = api.replace(&config_map.name_any(), &params, &config_map).await;
    written.map(|_| true).step("update a ConfigMap")
}

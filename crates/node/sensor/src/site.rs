//! Follows the site settings of an analyzer, and the ConfigMap with its local rules or scripts. Together they are the
//! uppermost layer of its content. The mutes of the tap arrive with the settings.

use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::runtime::watcher::Event;
use tokio::sync::watch;
use trawl_analyzer::managed::site::{SETTINGS_FILE, SiteLayer};
use trawl_api::{MUTES_KEY, Mute};
use trawl_config::pods::{Analyzer, tap_objects_name};
use trawl_config::site::{AnalyzerSite, SITE_KEY, SiteSettings, TapSite};
use trawl_content::SiteFiles;

use crate::context::Sensor;

/// How long the API server may take to answer for a ConfigMap before that is reported.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The ConfigMap that a tap names, or what continues "the ConfigMap NAME ...".
type Local = Result<ConfigMap, &'static str>;

/// Never returns.
pub async fn follow(
    sensor: &Sensor,
    analyzer: Analyzer,
    layer: &watch::Sender<SiteLayer>,
    mutes: &watch::Sender<Option<Vec<Mute>>>,
) {
    let api = Api::<ConfigMap>::namespaced(sensor.client.clone(), &sensor.spec.tap.namespace);
    let mut own = versions(api.clone(), &tap_objects_name(&sensor.spec.tap.uid));
    let (mut site, mut local, mut locals) = (AnalyzerSite::default(), None, stream::pending().boxed());
    loop {
        tokio::select! {
            Some(found) = own.next() => {
                let mut data = found.and_then(|own| own.data).unwrap_or_default();
                let Some(new) = data.remove(SITE_KEY) else { continue };
                // Mutes that cannot be read stay as they are, and so show as unconfirmed.
                match serde_json::from_str(data.get(MUTES_KEY).map_or("[]", String::as_str)) {
                    Ok(listed) => drop(mutes.send_replace(Some(listed))),
                    Err(error) => tracing::warn!(%error, "cannot read the mutes of the tap"),
                }
                let new = match serde_json::from_str::<TapSite>(&new) {
                    Ok(new) => new,
                    Err(error) => {
                        layer.send_replace(Some(Err(format!("the settings of the tap cannot be read: {error}"))));
                        continue;
                    }
                };
                let old = std::mem::replace(&mut site, new.of(analyzer));
                if old.config_map != site.config_map {
                    let named = site.config_map.as_ref().map(|name| states(versions(api.clone(), name)));
                    (local, locals) = (None, named.unwrap_or_else(|| stream::pending().boxed()));
                }
            }
            Some(found) = locals.next() => local = Some(found),
        }
        let new = files(&site, local.as_ref());
        layer.send_if_modified(|old| new.is_some() && std::mem::replace(old, new.clone()) != new);
    }
}

/// Each state of a ConfigMap; `None` while it does not exist.
fn versions(api: Api<ConfigMap>, name: &str) -> BoxStream<'static, Option<ConfigMap>> {
    let mut listed = None;
    let events = trawl_kube::watch::events(api, trawl_kube::watch::config_for(name));
    let versions = events.filter_map(move |event| {
        std::future::ready(match event {
            Event::Init | Event::InitApply(_) => {
                listed = if let Event::InitApply(found) = event {
                    Some(found)
                } else {
                    None
                };
                None
            }
            Event::InitDone => Some(listed.take()),
            Event::Apply(found) => Some(Some(found)),
            Event::Delete(_) => Some(None),
        })
    });
    versions.boxed()
}

/// Says why there is no ConfigMap, also while the first answer is overdue.
fn states(mut versions: BoxStream<'static, Option<ConfigMap>>) -> BoxStream<'static, Local> {
    let state =
        |found: Option<ConfigMap>| found.ok_or("does not exist; create it, or remove configMap from the tap");
    let all = async move {
        let first = match tokio::time::timeout(ANSWER_TIMEOUT, versions.next()).await {
            Ok(found) => found.map(state),
            Err(_) => Some(Err(
                "cannot be read; see the log of the sensor container for the cause",
            )),
        };
        stream::iter(first).chain(versions.map(state))
    };
    stream::once(all).flatten().boxed()
}

/// `local` is `None` until the ConfigMap was looked for.
fn files(site: &AnalyzerSite, local: Option<&Local>) -> SiteLayer {
    let mut files = SiteFiles::new();
    if let Some(name) = &site.config_map {
        let found = match local? {
            Ok(found) => found.clone(),
            Err(problem) => return Some(Err(format!("the ConfigMap {name} {problem}"))),
        };
        files.extend(
            found
                .data
                .into_iter()
                .flatten()
                .map(|(key, text)| (key, text.into_bytes())),
        );
        files.extend(
            found
                .binary_data
                .into_iter()
                .flatten()
                .map(|(key, bytes)| (key, bytes.0)),
        );
    }
    if site.settings != SiteSettings::default() {
        files.insert(
            SETTINGS_FILE.into(),
            serde_json::json!(site.settings).to_string().into(),
        );
    }
    Some(Ok(files))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn config_map_without_an_answer_is_reported_until_it_has_one() {
        let late = tokio::time::sleep(ANSWER_TIMEOUT * 2);
        let found = stream::once(late).map(|()| Some(ConfigMap::default()));
        let site = AnalyzerSite {
            config_map: Some("rules".into()),
            ..AnalyzerSite::default()
        };
        let layers: Vec<_> = states(found.boxed())
            .map(|local| files(&site, Some(&local)))
            .collect()
            .await;
        assert!(
            matches!(&layers[..], [Some(Err(problem)), Some(Ok(_))] if problem.contains("rules cannot be read")),
            "{layers:?}"
        );
    }
}

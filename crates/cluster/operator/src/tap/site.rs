//! The settings of a tap that its sensors apply while they run.

use std::collections::BTreeMap;

use serde_json::json;
use trawl_api::{AnalyzerConfig, AnalyzerSelection, MUTES_KEY, Mute, NetworkTapSpec};
use trawl_config::site::{AnalyzerSite, SITE_KEY, SiteSettings, TapSite};

/// What the sensors watch. They have no use for the reasons of mutes.
pub(super) fn config_map_data(spec: &NetworkTapSpec) -> BTreeMap<String, String> {
    let mut data = BTreeMap::from([(SITE_KEY.into(), json!(split(spec).0).to_string())]);
    if let Some(mutes) = &spec.analyzers.suricata.mutes {
        let mutes = Vec::from_iter(mutes.iter().map(|mute| Mute {
            reason: None,
            ..mute.clone()
        }));
        data.insert(MUTES_KEY.into(), json!(mutes).to_string());
    }
    data
}

/// Splits a spec into these settings, and the rest, whose change replaces the pods.
pub(super) fn split(spec: &NetworkTapSpec) -> (TapSite, NetworkTapSpec) {
    let mut rest = spec.clone();
    let AnalyzerSelection {
        suricata,
        zeek,
        home_networks,
        external_networks,
    } = &mut rest.analyzers;
    // They reach the sensors under a key of their own.
    suricata.mutes = None;
    let home_networks = home_networks.take().unwrap_or_default();
    let take = |analyzer: &mut AnalyzerConfig, external_networks| AnalyzerSite {
        config_map: analyzer
            .config_map
            .take()
            .filter(|_| analyzer.enabled)
            .map(|found| found.name),
        settings: SiteSettings {
            home_networks: home_networks.clone(),
            external_networks,
            disabled_rules: analyzer.disabled_rules.take().unwrap_or_default(),
            thresholds: analyzer.thresholds.take().unwrap_or_default(),
            hunt_new_rules: analyzer.hunt_new_rules.take(),
        },
    };
    let site = TapSite {
        suricata: take(suricata, external_networks.take().unwrap_or_default()),
        zeek: take(zeek, Vec::new()),
    };
    (site, rest)
}

//! The settings of a tap that its sensors apply while they run.

use trawl_api::{AnalyzerConfig, AnalyzerSelection, NetworkTapSpec};
use trawl_config::site::{AnalyzerSite, SiteSettings, TapSite};

/// Splits a spec into these settings, and the rest, whose change replaces the pods.
pub(super) fn split(spec: &NetworkTapSpec) -> (TapSite, NetworkTapSpec) {
    let mut rest = spec.clone();
    let AnalyzerSelection {
        suricata,
        zeek,
        home_networks,
        external_networks,
    } = &mut rest.analyzers;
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
        },
    };
    let site = TapSite {
        suricata: take(suricata, external_networks.take().unwrap_or_default()),
        zeek: take(zeek, Vec::new()),
    };
    (site, rest)
}

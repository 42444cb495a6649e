//! Decides whether the pods of a tap are replaced, and which analyzers get the privileges that a veth feed needs.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};
use trawl_api::{FeedKind, NetworkTap};
use trawl_config::analyzers::{Analyzers, FeedSetting};
use trawl_config::pods::Analyzer;

use super::site;

const GENERATION_ANNOTATION: &str = "trawl.cloud/tap-generation";
const SETTINGS_ANNOTATION: &str = "trawl.cloud/pod-settings";
const NET_RAW_ANNOTATION: &str = "trawl.cloud/veth-feeds";

/// What a pod was made for. It stands in its annotations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// The generation of the tap that brought these settings.
    generation: i64,
    /// A hash of the spec without the settings that change while a pod runs.
    settings: String,
    pub with_net_raw: Vec<Analyzer>,
}

impl Revision {
    pub(super) fn of(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let names = annotations.get(NET_RAW_ANNOTATION)?;
        let is_named = |analyzer: &Analyzer| names.split(',').any(|name| name == analyzer.as_str());
        Some(Self {
            generation: annotations.get(GENERATION_ANNOTATION)?.parse().ok()?,
            settings: annotations.get(SETTINGS_ANNOTATION)?.clone(),
            with_net_raw: Analyzer::ALL.iter().copied().filter(is_named).collect(),
        })
    }

    pub(super) fn annotations(&self) -> [(String, String); 3] {
        let names: Vec<_> = self
            .with_net_raw
            .iter()
            .map(|analyzer| analyzer.as_str())
            .collect();
        [
            (GENERATION_ANNOTATION.into(), self.generation.to_string()),
            (SETTINGS_ANNOTATION.into(), self.settings.clone()),
            (NET_RAW_ANNOTATION.into(), names.join(",")),
        ]
    }

    /// The revision that the pods should have, after the one that their workload has.
    pub(super) fn wanted(tap: &NetworkTap, installation: &Analyzers, current: Option<&Self>) -> Self {
        let settings = serde_json::json!(site::split(&tap.spec).1).to_string();
        let settings = hex::encode(&Sha256::digest(settings)[..16]);
        let needs_net_raw = |analyzer: &Analyzer| {
            let setting = match analyzer {
                Analyzer::Suricata => installation.suricata.feed,
                Analyzer::Zeek => installation.zeek.feed,
            };
            let has_it = current.is_some_and(|current| current.with_net_raw.contains(analyzer));
            setting == FeedSetting::Veth
                || setting == FeedSetting::Auto && reports_need_veth(tap, *analyzer, has_it)
        };
        let unchanged = current.filter(|current| current.settings == settings);
        Self {
            generation: unchanged.map_or(tap.metadata.generation.unwrap_or(0), |current| current.generation),
            with_net_raw: Analyzer::ALL.iter().copied().filter(needs_net_raw).collect(),
            settings,
        }
    }
}

/// One sensor can ask for a veth. The privileges end only when all have shown that they do without: a sensor that lacks
/// a part of its content cannot know yet, and its pod would be replaced back and forth.
fn reports_need_veth(tap: &NetworkTap, analyzer: Analyzer, has_net_raw: bool) -> bool {
    let targets = tap.status.iter().flat_map(|status| &status.targets);
    let reports: Vec<_> = targets
        .flat_map(|target| &target.analyzers)
        .filter(|report| report.name.as_str().eq_ignore_ascii_case(analyzer.as_str()))
        .collect();
    let all_do_without = !reports.is_empty()
        && reports
            .iter()
            .all(|r| r.healthy && r.feed == Some(FeedKind::SharedMemory));
    reports.iter().any(|report| report.feed == Some(FeedKind::Veth)) || has_net_raw && !all_do_without
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_api::LocalRef;

    use super::*;

    fn tap() -> NetworkTap {
        let fixture =
            include_str!("../../../../formats/api/tests/fixtures/v1alpha1/networktap-full-analyzers.json");
        serde_json::from_str(fixture).unwrap()
    }

    #[test]
    fn site_settings_keep_the_pods_and_other_changes_replace_them() {
        let (mut tap, installation) = (tap(), Analyzers::default());
        let first = Revision::wanted(&tap, &installation, None);
        assert_eq!(Revision::of(&first.annotations().into()).unwrap(), first);
        tap.metadata.generation = Some(2);
        tap.spec.analyzers.home_networks = Some(vec!["192.0.2.0/24".into()]);
        tap.spec.analyzers.suricata.disabled_rules = Some(vec![7]);
        tap.spec.analyzers.suricata.mutes = serde_json::from_str(r#"[{"ruleID": 8}]"#).unwrap();
        tap.spec.analyzers.zeek.config_map = Some(LocalRef::new("scripts"));
        assert_eq!(Revision::wanted(&tap, &installation, Some(&first)), first);
        tap.spec.analyzers.zeek.filter = Some("tcp".into());
        assert_eq!(Revision::wanted(&tap, &installation, Some(&first)).generation, 2);
    }

    #[test]
    fn privileges_come_with_a_request_and_go_with_a_healthy_report() {
        let (mut tap, mut installation, mut current) = (tap(), Analyzers::default(), None);
        for (setting, feed, healthy, has_net_raw) in [
            (FeedSetting::Auto, None, false, false),
            (FeedSetting::Auto, Some("Veth"), false, true),
            (FeedSetting::Auto, None, false, true),
            (FeedSetting::Auto, Some("SharedMemory"), false, true),
            (FeedSetting::Auto, Some("SharedMemory"), true, false),
            (FeedSetting::Veth, None, false, true),
            (FeedSetting::SharedMemory, Some("Veth"), false, false),
        ] {
            installation.zeek.feed = setting;
            let report = json!({"name": "Zeek", "healthy": healthy, "feed": feed});
            tap.status.as_mut().unwrap().targets[0].analyzers[1] = serde_json::from_value(report).unwrap();
            let wanted = Revision::wanted(&tap, &installation, current.as_ref());
            assert_eq!(
                wanted.with_net_raw,
                Vec::from_iter(has_net_raw.then_some(Analyzer::Zeek)),
                "{feed:?}"
            );
            current = Some(wanted);
        }
    }
}

//! The settings of a tap that change while its pods run. The operator writes them into the tap's ConfigMap.

use serde::{Deserialize, Serialize};

use crate::pods::Analyzer;

/// Their key there. No node can have this name.
pub const SITE_KEY: &str = "_site";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TapSite {
    pub suricata: AnalyzerSite,
    pub zeek: AnalyzerSite,
}

impl TapSite {
    pub fn of(self, analyzer: Analyzer) -> AnalyzerSite {
        match analyzer {
            Analyzer::Suricata => self.suricata,
            Analyzer::Zeek => self.zeek,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AnalyzerSite {
    pub settings: SiteSettings,
    /// The ConfigMap with local rules or scripts.
    pub config_map: Option<String>,
}

/// An empty list leaves the setting as the content has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SiteSettings {
    pub home_networks: Vec<String>,
    pub external_networks: Vec<String>,
    pub disabled_rules: Vec<i64>,
    pub thresholds: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hunt_new_rules: Option<bool>,
}

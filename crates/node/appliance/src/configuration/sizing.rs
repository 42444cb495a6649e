//! The field `sizing` of `trawl.json`, which overrides what [`crate::sizing`] decides.

use serde::Deserialize;

use super::site::parse_mib;
use super::{Configuration, Requirement, require};

/// The most threads or processes that the operator gives an analyzer.
pub(crate) const MAX_THREADS: u64 = 64;
/// The operator starts fewer processes of Zeek if each would have less memory.
pub(crate) const ZEEK_PROCESS_MIB: u64 = 256;

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct SizingOverrides {
    /// Absent: on for an embedded control plane, off for a sensor that joins a cluster.
    pub automatic: Option<bool>,
    /// Takes the place of the link speed.
    pub peak_mbps: Option<u64>,
    pub suricata: AnalyzerLimits,
    pub zeek: AnalyzerLimits,
}

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct AnalyzerLimits {
    pub cpus: Option<u64>,
    pub memory: Option<String>,
}

impl AnalyzerLimits {
    /// `None` without a valid size.
    pub fn memory_mib(&self) -> Option<u64> {
        parse_mib(self.memory.as_deref()?).filter(|mib| *mib >= 512)
    }

    pub fn is_set(&self) -> bool {
        self.cpus.is_some() || self.memory.is_some()
    }
}

pub(super) fn rules(file: &Configuration) -> Vec<Requirement> {
    let Some(SizingOverrides {
        peak_mbps,
        suricata,
        zeek,
        ..
    }) = &file.sizing
    else {
        return Vec::new();
    };
    let has_valid_cpus =
        |limits: &AnalyzerLimits| limits.cpus.is_none_or(|cpus| (1..=MAX_THREADS).contains(&cpus));
    let has_valid_memory = |limits: &AnalyzerLimits| limits.memory.is_none() || limits.memory_mib().is_some();
    vec![
        require(
            peak_mbps.is_none_or(|rate| (1..=1_000_000).contains(&rate)),
            "sizing.peakMbps: must be 1 to 1000000",
        ),
        require(has_valid_cpus(suricata), "sizing.suricata.cpus: must be 1 to 64"),
        require(has_valid_cpus(zeek), "sizing.zeek.cpus: must be 1 to 64"),
        require(
            has_valid_memory(suricata),
            "sizing.suricata.memory: must be 512Mi or more as a whole number with Mi or Gi, such as 4Gi",
        ),
        require(
            has_valid_memory(zeek),
            "sizing.zeek.memory: must be 512Mi or more as a whole number with Mi or Gi, such as 4Gi",
        ),
        require(
            (zeek.cpus.zip(zeek.memory_mib())).is_none_or(|(cpus, mib)| mib / ZEEK_PROCESS_MIB >= cpus),
            "sizing.zeek.memory: must be at least 256Mi for each of sizing.zeek.cpus",
        ),
    ]
}

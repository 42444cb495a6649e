//! What an analyzer publishes.

use jiff::Timestamp;
use trawl_api::{AnalyzerName, AnalyzerState, AnalyzerStatus};
use trawl_config::pods::Analyzer;
use trawl_content::Applied;
use trawl_events::Counters;

use crate::statistics::StatisticsTotals;

/// The state of an analyzer, for the status and the metrics.
#[derive(Clone, Debug)]
pub struct AnalyzerReport {
    pub status: AnalyzerStatus,
    /// Whether the only problem is a layer of the content that is still being fetched or loaded.
    pub is_layer_pending: bool,
    /// Absent while newer content waits to be loaded.
    pub loaded: Option<LoadedContent>,
    pub records: Counters,
    pub statistics: StatisticsTotals,
    /// The time of the newest alert on IP traffic.
    pub last_alert: Option<Timestamp>,
    pub restarts: u64,
    pub log_volume_usage: Option<f64>,
}

/// The content that an analyzer runs with.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadedContent {
    pub layers: Applied,
    /// Whether it has a layer of every source.
    pub is_complete: bool,
}

impl AnalyzerReport {
    /// Creates the report of an analyzer that is starting.
    pub fn new(analyzer: Analyzer) -> Self {
        let mut status = AnalyzerStatus::unknown(match analyzer {
            Analyzer::Suricata => AnalyzerName::Suricata,
            Analyzer::Zeek => AnalyzerName::Zeek,
        });
        (status.state, status.reason) = (Some(AnalyzerState::Starting), Some("starting".into()));
        Self {
            status,
            is_layer_pending: false,
            loaded: None,
            records: Counters::default(),
            statistics: StatisticsTotals::default(),
            last_alert: None,
            restarts: 0,
            log_volume_usage: None,
        }
    }

    pub(super) fn fail(&mut self, reason: String) {
        let status = &mut self.status;
        (status.healthy, status.state, status.reason) = (false, Some(AnalyzerState::Failed), Some(reason));
    }
}

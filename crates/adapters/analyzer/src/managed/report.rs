//! What an analyzer publishes.

use jiff::Timestamp;
use trawl_api::{AnalyzerName, AnalyzerState, AnalyzerStatus};
use trawl_config::pods::Analyzer;
use trawl_events::Counters;

use crate::statistics::StatisticsTotals;

/// The state of an analyzer, for the status and the metrics.
#[derive(Clone, Debug)]
pub struct AnalyzerReport {
    pub status: AnalyzerStatus,
    /// Whether the only problem is a layer of the content that is still being fetched or loaded.
    pub is_layer_pending: bool,
    pub records: Counters,
    pub statistics: StatisticsTotals,
    /// The time of the newest alert on IP traffic.
    pub last_alert: Option<Timestamp>,
    pub restarts: u64,
    pub log_volume_usage: Option<f64>,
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

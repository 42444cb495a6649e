//! A real search engine that a test fills as the worker would.

use std::io::Write;
use std::time::Duration;

use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::Value;
use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_events::Observation;
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_search::row;
use trawl_search_engine::{Engine, EngineArgs, Sender};

pub struct TestEngine {
    pub process: VictoriaLogs,
    pub client: Engine,
    _directory: tempfile::TempDir,
}

/// A client of the engine at `url`.
pub fn client_of(url: &str) -> Engine {
    let _ = rustls::crypto::ring::default_provider().install_default();
    Engine::new(&EngineArgs::at(url).expect("URL")).expect("it has a URL")
}

/// The body of an insert.
pub fn gzip(rows: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder
        .write_all(rows)
        .and_then(|()| encoder.finish())
        .expect("gzip")
}

impl TestEngine {
    /// It keeps the observations of the last seven days, and discards older ones.
    pub fn start() -> Self {
        Self::with_flags(&[])
    }

    pub fn with_flags(flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("temporary directory");
        let process = VictoriaLogs::start(directory.path(), flags);
        Self {
            client: client_of(&process.url()),
            process,
            _directory: directory,
        }
    }

    /// Stores observations, such as those of `trawl_fixtures::observations`. They are searchable when it returns.
    pub async fn add(&self, observations: impl IntoIterator<Item = Value>) {
        let mut rows = Vec::new();
        for observation in observations {
            let observation: Observation = serde_json::from_value(observation).expect("observation");
            row::write_observation(&observation, &mut rows);
        }
        self.add_rows(&Sender::Worker, &rows).await;
    }

    /// The same for the lines of `trawl_search::row`: decisions are the worker's, and a gap names its sender.
    pub async fn add_rows(&self, sender: &Sender, rows: &[u8]) {
        self.client.insert(sender, gzip(rows)).await.expect("insert");
        self.process.flush();
    }

    /// Stores an alert as its sensor does after archiving the whole flow for 30 days.
    pub async fn add_archived(&self, alert: Value) {
        let alert: Observation = serde_json::from_value(alert).expect("observation");
        let id = u128::from_str_radix(&alert.id, 16).expect("id");
        let mut rows = Self::archived_row(id, alert.event_time, ArchiveOutcome::Whole, 30 * 86_400);
        row::write_sensor_observation(&alert, &mut rows);
        let (tap, node) = (alert.tap, alert.target.node.as_str().into());
        self.add_rows(&Sender::Sensor { tap, node }, &rows).await;
    }

    /// The row of a sensor that has tried to archive the flow of an event.
    pub fn archived_row(
        id: u128,
        time: Timestamp,
        outcome: ArchiveOutcome,
        retention_seconds: u64,
    ) -> Vec<u8> {
        let request = ArchiveRequest {
            context_of_each_host: false,
            context_between_hosts: false,
            id: format!("{id:032x}"),
            fingerprint: String::new(),
            time,
            is_late: false,
            flow: None,
            flow_start: None,
            vlans: Vec::new(),
            rule_id: 1,
            severity: 1,
            retention: Duration::from_secs(retention_seconds),
            snaplen: 0,
            max_flow_bytes: 1 << 20,
            description: String::new(),
        };
        let mut line = Vec::new();
        row::write_archived(&request, outcome, &mut line);
        line
    }
}

//! For `dev/bench tail`: runs the sensor's log reader to the end of the logs in `DIRECTORY`, which it consumes.
//!
//! `tail Suricata|Zeek DIRECTORY STATE_DIRECTORY`

use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use serde_json::{from_value, json};
use trawl_analyzer::logs::{LogReader, Sink};
use trawl_events::Origin;
use trawl_sensor::alerts::AlertQueue;

struct Spooled(Arc<AlertQueue>);

impl Sink for Spooled {
    fn store(&mut self, alerts: &[u8]) {
        if !alerts.is_empty() {
            self.0.add(alerts);
        }
    }
}

fn main() -> anyhow::Result<()> {
    let [_, analyzer, logs, state] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: tail Suricata|Zeek DIRECTORY STATE_DIRECTORY");
    };
    let origin = Origin {
        source: from_value(json!({"kind": analyzer, "version": "8.0.0"}))?,
        tap: from_value(
            json!({"namespace": "trawl-system", "name": "bench", "uid": "6e4f5c85-4a55-4f10-9ccd-6bb937a5f855"}),
        )?,
        target: from_value(json!({"node": "sensor-01", "interface": "enp5s0"}))?,
    };
    let alerts = Arc::new(AlertQueue::open(&Path::new(state).join("alerts"), u64::MAX)?);
    let (analyzer, cursors) = (from_value(json!(analyzer))?, Path::new(state).join("cursors"));
    let mut reader = LogReader::new(
        analyzer,
        logs.into(),
        cursors,
        origin,
        std::io::stdout(),
        Box::new(Spooled(alerts.clone())),
    );
    while reader.read()? {}
    ensure!(
        alerts.subscribe().borrow().lost == 0,
        "the spool could not be written"
    );
    Ok(())
}

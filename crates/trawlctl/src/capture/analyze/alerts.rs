//! Prints the alerts in Suricata's eve.json, and keeps its last counters.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};

use jiff::Timestamp;
use serde_json::Value;
use trawl_events::details::Details;
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin, Rejection, Statistics};
use trawl_view::table::{self, or_dash};

use crate::search::describe::{visible, visible_json};
use crate::{Failure, output};

/// A table is held in memory to align its columns.
pub const MAX_ROWS: usize = 1000;
const COLUMNS: [&str; 5] = ["TIME", "SEVERITY", "RULE", "FLOW", "MESSAGE"];

#[derive(Debug, Default)]
pub struct Listed {
    /// Also those that are not listed.
    pub alerts: u64,
    /// Alerts beyond the rows of the table.
    pub omitted: u64,
    /// Alerts that are no valid observations, such as those about ARP, by rule and cause.
    pub unlisted: BTreeMap<String, u64>,
    pub statistics: Statistics,
    /// The object `stats` of the last record, for the counters that a sensor does not use.
    counters: Value,
}

impl Listed {
    /// The counter at a path such as `/decoder/pkts`.
    pub fn counter(&self, path: &str) -> Option<u64> {
        self.counters.pointer(path)?.as_u64()
    }
}

pub fn list(eve: File, origin: Origin, is_json: bool) -> Result<Listed, Failure> {
    let (mut normalizer, mut listed, mut rows) = (Normalizer::new(origin), Listed::default(), Vec::new());
    let now = Timestamp::now();
    for line in BufReader::new(eve).split(b'\n') {
        let line = line.map_err(|error| Failure::new(format!("cannot read Suricata's alerts: {error}")))?;
        let record = || serde_json::from_slice::<Value>(&line).unwrap_or_default();
        match normalizer.normalize(&mut Format::Eve, &line, now) {
            Ok(Normalized::Observation(alert)) => {
                listed.alerts += 1;
                if is_json {
                    output::line(&visible_json(
                        &serde_json::to_string(&alert).expect("all keys are strings"),
                    ))?;
                } else if rows.len() < MAX_ROWS {
                    rows.extend(row(&alert));
                } else {
                    listed.omitted += 1;
                }
            }
            Ok(Normalized::Statistics(statistics)) => {
                (listed.statistics, listed.counters) = (statistics, record()["stats"].take());
            }
            Ok(_) => {}
            Err(rejection) => {
                let alert = &record()["alert"];
                if let Some(rule) = alert["signature_id"].as_u64() {
                    let message = alert["signature"].as_str().unwrap_or_default();
                    listed.alerts += 1;
                    *listed
                        .unlisted
                        .entry(format!("rule {rule} ({message}): {}", cause(rejection)))
                        .or_default() += 1;
                }
            }
        }
    }
    if !rows.is_empty() {
        output::line(&table::render(&COLUMNS, &rows))?;
    }
    Ok(listed)
}

fn cause(rejection: Rejection) -> String {
    match rejection {
        Rejection::NoAddresses => "the packet has no IP addresses".into(),
        other => other.to_string(),
    }
}

fn row(observation: &Observation) -> Option<Vec<String>> {
    let Details::Signature(alert) = &observation.details else {
        return None;
    };
    Some(vec![
        format!("{:.3}", observation.event_time),
        alert.severity.get().to_string(),
        alert.rule_id.to_string(),
        visible(&or_dash(observation.flow.as_ref())),
        visible(alert.message.as_str()),
    ])
}

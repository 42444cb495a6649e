//! Prints the alerts in Suricata's eve.json, and keeps its last counters.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};

use jiff::Timestamp;
use serde_json::Value;
use trawl_events::details::Details;
use trawl_events::values::{Port, Protocol};
use trawl_events::{
    AddresslessAlert, Format, Normalized, Normalizer, Observation, Origin, Rejection, Statistics,
};
use trawl_inspection::gaps::Gaps;
use trawl_view::flow::FlowKey;
use trawl_view::table::{self, or_dash};

use super::packets::TCP;
use trawl_client::search::describe::visible;
use trawl_client::search::json_line;
use trawl_client::{Failure, output};

/// A table is held in memory to align its columns.
pub const MAX_ROWS: usize = 1000;
const COLUMNS: [&str; 5] = ["TIME", "SEVERITY", "RULE", "FLOW", "MESSAGE"];
/// The anomalies with which Suricata stops decompressing a body. The first includes its time limit.
const DECOMPRESSION_LIMITS: [&str; 3] = [
    "COMPRESSION_BOMB",
    "TOO_MANY_ENCODING_LAYERS",
    "LZMA_MEMLIMIT_REACHED",
];

#[derive(Debug, Default)]
pub struct AlertTotals {
    /// Also those that are not listed.
    pub alerts: u64,
    /// Alerts beyond the rows of the table.
    pub omitted: u64,
    /// Alerts that are no valid observations, such as those of priority 0, by rule and cause.
    pub unlisted: BTreeMap<String, u64>,
    /// Suricata's IDs of the flows in which it reached a limit of decompression.
    pub partly_decompressed: BTreeSet<u64>,
    pub statistics: Statistics,
    /// The object `stats` of the last record, for the counters that a sensor does not use.
    counters: Value,
}

impl AlertTotals {
    /// The counter at a path such as `/decoder/pkts`.
    pub fn counter(&self, path: &str) -> Option<u64> {
        self.counters.pointer(path)?.as_u64()
    }

    /// Notes what a line of eve.json says about the analysis, and marks an alert that follows a gap.
    pub fn add(&mut self, line: &[u8], result: &mut Result<Normalized, Rejection>, gaps: &Gaps) {
        let record = || serde_json::from_slice::<Value>(line).unwrap_or_default();
        match result {
            Ok(Normalized::Observation(found)) => match &found.details {
                Details::Weird(anomaly) if DECOMPRESSION_LIMITS.contains(&anomaly.name.as_str()) => {
                    self.partly_decompressed
                        .insert(record()["flow_id"].as_u64().unwrap_or(0));
                }
                _ => mark_gap(found, gaps),
            },
            Ok(Normalized::Statistics(statistics)) => {
                (self.statistics, self.counters) = (*statistics, record()["stats"].take());
            }
            _ => {}
        }
    }
}

pub fn list(eve: File, origin: Origin, gaps: &Gaps, is_json: bool) -> Result<AlertTotals, Failure> {
    let (mut normalizer, mut totals, mut rows) =
        (Normalizer::new(origin), AlertTotals::default(), Vec::new());
    let now = Timestamp::now();
    for line in BufReader::new(eve).split(b'\n') {
        let line = line.map_err(|error| Failure::new(format!("cannot read Suricata's alerts: {error}")))?;
        let mut result = normalizer.normalize(&mut Format::Eve, &line, now);
        totals.add(&line, &mut result, gaps);
        match result {
            Ok(Normalized::Observation(alert)) if !matches!(alert.details, Details::Weird(_)) => {
                totals.alerts += 1;
                if is_json {
                    output::line(&json_line(&alert))?;
                } else if rows.len() < MAX_ROWS {
                    rows.extend(row(&alert));
                } else {
                    totals.omitted += 1;
                }
            }
            Ok(_) => {}
            Err(rejection) => {
                let alert = &serde_json::from_slice::<Value>(&line).unwrap_or_default()["alert"];
                if let Some(rule) = alert["signature_id"].as_u64() {
                    let message = alert["signature"].as_str().unwrap_or_default();
                    totals.alerts += 1;
                    *totals
                        .unlisted
                        .entry(format!("rule {rule} ({message}): {rejection}"))
                        .or_default() += 1;
                }
            }
        }
    }
    if !rows.is_empty() {
        output::line(&table::render(&COLUMNS, &rows))?;
    }
    Ok(totals)
}

/// Suricata counts `depth` and `offset` anew after a gap, so that a rule can match falsely there.
fn mark_gap(observation: &mut Observation, gaps: &Gaps) {
    let (Details::Signature(alert), Some(flow)) = (&mut observation.details, &observation.flow) else {
        return;
    };
    let [from, to] =
        [&flow.source, &flow.destination].map(|end| (end.ip.get(), end.port.map_or(0, Port::get)));
    let key = FlowKey {
        protocol: TCP,
        low: from.min(to),
        high: from.max(to),
    };
    let time = observation.event_time;
    let [start_ns, stamp_ns] =
        [alert.flow_start.unwrap_or(time), time].map(|time| time.as_nanosecond() as u64);
    let is_tcp = flow.known_protocol() == Some(Protocol::Tcp);
    alert.after_gap = (is_tcp && gaps.precede(&key, start_ns, stamp_ns)).then_some(true);
}

fn row(observation: &Observation) -> Option<Vec<String>> {
    let (severity, rule_id, message) = match &observation.details {
        Details::Signature(alert) => (alert.severity, alert.rule_id, alert.message.clone()),
        _ => AddresslessAlert::of(observation)
            .map(|alert| (alert.severity, alert.signature_id, alert.signature))?,
    };
    let mark = match &observation.details {
        Details::Signature(alert) if alert.after_gap.is_some() => " (after a gap)",
        _ => "",
    };
    Some(vec![
        format!("{:.3}", observation.event_time),
        severity.get().to_string(),
        rule_id.to_string(),
        visible(&or_dash(observation.flow.as_ref())),
        visible(message.as_str()) + mark,
    ])
}

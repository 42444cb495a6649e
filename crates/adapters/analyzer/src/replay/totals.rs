//! What Suricata's eve.json says about a run over stored packets.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trawl_events::details::Details;
use trawl_events::values::{Port, Protocol};
use trawl_events::{Blindness, Normalized, Observation, Rejection, Statistics};
use trawl_filter::summary::FlowKey;

/// The anomalies with which Suricata stops decompressing a body. The first includes its time limit.
const DECOMPRESSION_LIMITS: [&str; 3] = [
    "COMPRESSION_BOMB",
    "TOO_MANY_ENCODING_LAYERS",
    "LZMA_MEMLIMIT_REACHED",
];

/// Whether the connection that was open at the first time has a gap up to the second.
pub trait FollowsGap: Fn(&FlowKey, u64, u64) -> bool {}

impl<F: Fn(&FlowKey, u64, u64) -> bool> FollowsGap for F {}

#[derive(Debug, Default)]
pub struct AlertTotals {
    /// Also those that are not listed.
    pub alerts: u64,
    /// Alerts beyond the limit of the list.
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

    /// The settings at which Suricata has left traffic uninspected, each with how often.
    pub fn limits_reached(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let blindness = self.statistics.blindness;
        // An insert also fails at the memory cap, but then the pressure shows that.
        let is_far_below_cap = blindness
            .peak_pressure
            .is_some_and(|percent| percent < Blindness::HIGH_PRESSURE);
        let far_segments = blindness.failed_inserts.filter(|_| is_far_below_cap);
        let at_cap = (blindness.segment_memcap).map(|all| all.saturating_sub(far_segments.unwrap_or(0)));
        [
            (blindness.session_memcap, "stream.memcap"),
            (at_cap, "stream.reassembly.memcap"),
            (far_segments, "stream.reassembly.max-regions"),
            (blindness.flow_memcap.max(blindness.flow_evicted), "flow.memcap"),
            (blindness.http_memcap, "app-layer.protocols.http.memcap"),
            (blindness.defrag_memcap, "defrag.memcap"),
            (blindness.alert_queue_overflow, "packet-alert-max"),
        ]
        .into_iter()
        .filter_map(|(count, setting)| Some((setting, count.filter(|count| *count > 0)?)))
    }

    /// Counts a rejected line if it is an alert.
    pub fn add_rejected(&mut self, line: &[u8], rejection: &Rejection) {
        let alert = &serde_json::from_slice::<Value>(line).unwrap_or_default()["alert"];
        if let Some(rule) = alert["signature_id"].as_u64() {
            let message = alert["signature"].as_str().unwrap_or_default();
            self.alerts += 1;
            let cause = format!("rule {rule} ({message}): {rejection}");
            *self.unlisted.entry(cause).or_default() += 1;
        }
    }

    /// Notes what a line of eve.json says about the analysis, and marks an alert that follows a gap.
    pub fn add(&mut self, line: &[u8], result: &mut Result<Normalized, Rejection>, gaps: impl FollowsGap) {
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

/// Suricata counts `depth` and `offset` anew after a gap, so that a rule can match falsely there.
fn mark_gap(observation: &mut Observation, follows_gap: impl FollowsGap) {
    let (Details::Signature(alert), Some(flow)) = (&mut observation.details, &observation.flow) else {
        return;
    };
    let [from, to] =
        [&flow.source, &flow.destination].map(|end| (end.ip.get(), end.port.map_or(0, Port::get)));
    let key = FlowKey::between(Protocol::Tcp.number(), from, to);
    let time = observation.event_time;
    let [start_ns, stamp_ns] =
        [alert.flow_start.unwrap_or(time), time].map(|time| time.as_nanosecond() as u64);
    let is_tcp = flow.known_protocol() == Some(Protocol::Tcp);
    alert.after_gap = (is_tcp && follows_gap(&key, start_ns, stamp_ns)).then_some(true);
}

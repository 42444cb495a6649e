//! The counters by which Suricata shows that it received traffic and did not inspect it.

use crate::fields::Fields;

/// Totals since Suricata started. `None` is "not reported".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Blindness {
    /// Packets that got no TCP session, at `stream.memcap`.
    pub session_memcap: Option<u64>,
    /// Segments that were not stored, at `stream.reassembly.memcap` or at a stream's `max-regions`.
    pub segment_memcap: Option<u64>,
    /// The part of `segment_memcap` that does not say which of the two limits was reached.
    pub failed_inserts: Option<u64>,
    /// Percentage of the fullest memory cap that was in use at the last measurement.
    pub pressure: Option<u64>,
    /// The highest `pressure` so far.
    pub peak_pressure: Option<u64>,
    /// Allocations for HTTP that failed, at `app-layer.protocols.http.memcap`.
    pub http_memcap: Option<u64>,
    /// The memory that is in use under `flow.memcap`.
    pub flow_bytes: Option<u64>,
    /// Packets that got no flow, at `flow.memcap`.
    pub flow_memcap: Option<u64>,
    /// Live flows that were reused for new ones, at `flow.memcap`.
    pub flow_evicted: Option<u64>,
    /// Times that the flow engine entered its emergency mode.
    pub emergencies: Option<u64>,
    /// Times that it left the mode.
    pub emergencies_over: Option<u64>,
    /// Fragments that were not stored, at `defrag.memcap` or `defrag.max-frags`.
    pub defrag_memcap: Option<u64>,
    /// Gaps in reassembled TCP streams.
    pub reassembly_gaps: Option<u64>,
    /// All TCP sessions, as a measure for the other counters.
    pub tcp_sessions: Option<u64>,
    /// TCP packets that were not reassembled because of their checksum.
    pub invalid_checksums: Option<u64>,
    /// All TCP packets, as a measure for those.
    pub tcp_packets: Option<u64>,
    /// Alerts beyond `packet-alert-max` for one packet.
    pub alert_queue_overflow: Option<u64>,
}

impl Blindness {
    /// From this pressure on, in percent, a failed insert is blamed on the memory cap.
    pub const HIGH_PRESSURE: u64 = 80;

    pub(super) fn from_stats(stats: &Fields, detect: Option<&Fields>) -> Self {
        let sections =
            ["tcp", "flow", "defrag", "http", "decoder"].map(|name| stats.if_valid::<Fields>(name));
        let [tcp, flow, defrag, http, decoder] = sections.each_ref().map(Option::as_ref);
        let failed_inserts = sum(tcp, &["insert_data_normal_fail", "insert_data_overlap_fail"]);
        // Suricata 8 moved the pressure into a section.
        let memcap = stats.if_valid::<Fields>("memcap");
        let pressure = |old, new| stats.if_valid(old).or_else(|| sum(memcap.as_ref(), &[new]));
        Self {
            session_memcap: sum(tcp, &["ssn_memcap_drop"]),
            // A stream's buffer that cannot grow at the cap counts as a failed insert, and not as a memcap drop.
            segment_memcap: sum(
                tcp,
                &[
                    "segment_memcap_drop",
                    "insert_data_normal_fail",
                    "insert_data_overlap_fail",
                ],
            ),
            failed_inserts,
            pressure: pressure("memcap_pressure", "pressure"),
            peak_pressure: pressure("memcap_pressure_max", "pressure_max"),
            http_memcap: sum(http, &["memcap"]),
            flow_bytes: sum(flow, &["memuse"]),
            // When no flow can be reused, Suricata 7 counts only `get_used_failed`, and Suricata 8 counts both.
            flow_memcap: sum(flow, &["memcap"]).max(sum(flow, &["get_used_failed"])),
            flow_evicted: sum(flow, &["get_used"]),
            emergencies: sum(flow, &["emerg_mode_entered"]),
            emergencies_over: sum(flow, &["emerg_mode_over"]),
            // Suricata 8 replaced the first by the other two.
            defrag_memcap: sum(
                defrag,
                &["max_frag_hits", "max_trackers_reached", "max_frags_reached"],
            ),
            reassembly_gaps: sum(tcp, &["reassembly_gap"]),
            tcp_sessions: sum(tcp, &["sessions"]),
            invalid_checksums: sum(tcp, &["invalid_checksum"]),
            tcp_packets: sum(decoder, &["tcp"]),
            alert_queue_overflow: sum(detect, &["alert_queue_overflow"]),
        }
    }
}

fn sum(section: Option<&Fields>, names: &[&'static str]) -> Option<u64> {
    names
        .iter()
        .filter_map(|name| section?.if_valid(name))
        .reduce(u64::saturating_add)
}

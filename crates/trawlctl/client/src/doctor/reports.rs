//! The reports of the taps' nodes.

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{NetworkTap, TargetStatus, clean};
use trawl_coverage::is_stale;

/// The reports that are not stale, each with its place as `TAP on NODE`.
pub fn fresh(taps: &[NetworkTap], now: Timestamp) -> impl Iterator<Item = (String, &TargetStatus)> {
    taps.iter().flat_map(move |tap| {
        let reports = tap.status.iter().flat_map(|status| &status.targets);
        reports
            .filter(move |report| !is_stale(report, now))
            .map(|report| {
                let place = format!("{} on {}", tap.name_any(), clean(&report.node_name, 253));
                (place, report)
            })
    })
}

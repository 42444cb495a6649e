//! The entry of a node in the status of a NetworkTap, with what the capture daemon knows.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use trawl_api::{
    DiskHistory, FlowHistory, FlowHistoryDisk, TargetExclusion, TargetInterface, TargetStatus, counter,
};
use trawl_control::{AttachmentStatus, Counters, DiskHistoryStatus, InterfaceStatus};

/// A report without archive, search, analyzers and problems. `attachment` is `None` while the tap is not attached.
pub fn report(
    node: &str,
    interface: &str,
    attachment: Option<&AttachmentStatus>,
    now: Timestamp,
) -> TargetStatus {
    let counters = attachment.map(|own| &own.counters);
    let reach_ns = attachment.and_then(|own| own.history_reach_ns(now.as_nanosecond().try_into().ok()?));
    TargetStatus {
        archive: None,
        node_name: node.into(),
        interface: interface.into(),
        interfaces: attachment
            .iter()
            .flat_map(|own| &own.interfaces)
            .map(target_interface)
            .collect(),
        pod_ref: None,
        reporter_instance: String::new(),
        heartbeat_time: Time(now),
        last_packet_time: attachment
            .and_then(|own| timestamp(own.last_packet_ns?))
            .map(Time),
        packets_observed: counters.map_or(0, |counters| counter(counters.packets)),
        kernel_drops: counters.and_then(drops).map(counter),
        packets_cut_in_kernel: counters.and_then(|counters| counters.cut_in_kernel).map(counter),
        bytes_observed: counters.map(|counters| counter(counters.bytes)),
        exclusion: attachment
            .and_then(|own| own.exclusion.as_ref())
            .map(|own| TargetExclusion {
                tested_packets: counter(own.tested_packets),
                excluded_packets: counter(own.excluded_packets),
                undecoded_packets: counter(own.undecoded_packets),
                problem: own.problem.as_ref().map(|problem| trawl_api::clean(problem, 256)),
            }),
        duplication: trawl_coverage::mirror::duplication(attachment.and_then(|own| own.traffic.as_ref())),
        history_from: attachment
            .and_then(|own| timestamp(own.history_from_ns()?))
            .map(Time),
        history_reach_milliseconds: reach_ns.map(|ns| counter(ns / 1_000_000)),
        flow_history: attachment.and_then(flow_history),
        disk_history: attachment
            .and_then(|own| own.disk_history.as_ref())
            .map(disk_history),
        search: None,
        rejected_records: 0,
        analyzers: Vec::new(),
        problems: None,
    }
}

/// With an unmeasured part the sum is a lower bound, and 0 would claim that nothing was lost.
fn drops(counters: &Counters) -> Option<u64> {
    let parts = [counters.dropped_ring, counters.dropped_nic];
    let lost = parts.into_iter().flatten().fold(0, u64::saturating_add);
    (lost > 0 || parts.iter().all(Option::is_some)).then_some(lost)
}

fn target_interface(status: &InterfaceStatus) -> TargetInterface {
    TargetInterface {
        name: status.name.clone(),
        packets_observed: counter(status.counters.packets),
        problem: status
            .problem
            .as_ref()
            .map(|problem| trawl_api::clean(problem, 256)),
    }
}

fn flow_history(attachment: &AttachmentStatus) -> Option<FlowHistory> {
    let disk = attachment.flows_on_disk.as_ref().map(|disk| FlowHistoryDisk {
        bytes: counter(disk.bytes),
        limit_bytes: counter(disk.budget_bytes),
        expected_reach_seconds: disk.expected_reach_seconds.map(counter),
        problem: disk
            .problem
            .as_deref()
            .map(|problem| trawl_api::clean(problem, 256)),
        gave_way: disk.gave_way.as_deref().map(|flows| trawl_api::clean(flows, 256)),
    });
    let (from_ns, open_flows_from_ns) = match attachment.flow_history() {
        Some(flows) => (flows.from_ns, flows.open_flows_from_ns),
        // Without a part in memory, the flow history reaches as far as the complete history, and the part on disk has a problem.
        None => disk
            .as_ref()
            .and(attachment.history_from_ns())
            .map(|ns| (ns, ns))?,
    };
    Some(FlowHistory {
        from: Time(timestamp(from_ns)?),
        open_flows_from: Time(timestamp(open_flows_from_ns)?),
        disk,
    })
}

fn disk_history(status: &DiskHistoryStatus) -> DiskHistory {
    DiskHistory {
        bytes: counter(status.bytes),
        limit_bytes: counter(status.budget_bytes),
        expected_reach_seconds: status.expected_reach_seconds.map(counter),
        lost_packets: counter(status.lost),
        cut_off_bytes: status.cut_off_bytes.map(counter),
        packets_cut_encrypted: status.encrypted.map(counter),
        problem: status
            .problem
            .as_ref()
            .map(|problem| trawl_api::clean(problem, 256)),
    }
}

fn timestamp(ns: u64) -> Option<Timestamp> {
    Timestamp::from_nanosecond(ns.into()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_the_cut_off_of_the_disk_only_if_there_is_one() {
        for (cut_off_bytes, reported) in [(None, None), (Some(4096), Some(4096))] {
            let status = DiskHistoryStatus {
                cut_off_bytes,
                ..DiskHistoryStatus::default()
            };
            assert_eq!(disk_history(&status).cut_off_bytes, reported);
        }
    }

    #[test]
    fn reports_the_cut_in_the_kernel() {
        let status = serde_json::json!({
            "tap": {"namespace": "n", "name": "t", "uid": "t"}, "ifindex": 1, "mode": "copy", "modeProved": true,
            "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}}, "modeRefusals": [],
            "linkUp": true, "attachedAtNs": 1, "activeCaptures": 0, "counters": {"packets": 9, "bytes": 900, "cutInKernel": 7},
        });
        let own: AttachmentStatus = serde_json::from_value(status).unwrap();
        let target = report("node", "a", Some(&own), Timestamp::UNIX_EPOCH);
        assert_eq!(
            (target.packets_observed, target.packets_cut_in_kernel),
            (9, Some(7))
        );
    }
}

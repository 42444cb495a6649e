//! `trawlctl tap`: where captures can be made.

pub mod archive;
pub mod mute;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use trawl_api::{AnalyzerName, AnalyzerStatus, DiskHistory, NetworkTap, TapType, TargetStatus};
use trawl_coverage::{Kind, is_stale, of_tap, storage};

use crate::Platform;
use crate::resource::{Description, Printable};
use trawl_text::counted;
use trawl_view::table::{age, bytes, or_dash};

impl Printable for NetworkTap {
    const SINGULAR: &'static str = "tap";
    const PREFIX: &'static str = "networktap.trawl.cloud";
    const COLUMNS: &'static [&'static str] = &[
        "NAME",
        "TYPE",
        "PHASE",
        "TARGETS",
        "MATCHED",
        "LAST PACKET",
        "AGE",
        "PROBLEMS",
    ];
    const WIDE_COLUMNS: &'static [&'static str] = &["INTERFACE", "NODES"];
    const CLUSTER_COLUMNS: &'static [&'static str] = &["TYPE", "TARGETS", "MATCHED", "NODES"];

    fn row(&self, now: Timestamp) -> Vec<String> {
        let status = self.status.clone().unwrap_or_default();
        let ago = |then: Timestamp| age(then, now);
        let nodes: Vec<&str> = status
            .targets
            .iter()
            .map(|target| target.node_name.as_str())
            .collect();
        let mut kinds = Vec::from_iter(of_tap(self, now).iter().map(|problem| match problem.accepted {
            true => format!("{}(accepted)", problem.kind),
            false => problem.kind.to_string(),
        }));
        kinds.dedup();
        vec![
            self.name_any(),
            self.spec.type_.to_string(),
            or_dash(status.phase),
            or_dash(status.ready_targets),
            or_dash(status.matched_targets),
            or_dash(status.last_packet_time.map(|time| ago(time.0))),
            or_dash(self.creation_timestamp().map(|time| ago(time.0))),
            or_dash((!kinds.is_empty()).then(|| kinds.join(","))),
            or_dash(interface(self)),
            or_dash((!nodes.is_empty()).then(|| nodes.join(","))),
        ]
    }

    fn describe(&self, platform: Platform, now: Timestamp) -> Description {
        let mut description = Description::new(now);
        let status = self.status.clone().unwrap_or_default();
        let analyzers = &self.spec.analyzers;
        let enabled: Vec<&str> = [("Suricata", &analyzers.suricata), ("Zeek", &analyzers.zeek)]
            .into_iter()
            .filter(|(_, analyzer)| analyzer.enabled)
            .map(|(name, _)| name)
            .collect();
        description
            .field("Name", self.name_any())
            .of_cluster(platform, "Namespace", self.namespace())
            .field("Type", type_name(self.spec.type_, platform))
            .optional("Interface", interface(self))
            .field("Analyzers", enabled.join(", "))
            .field(
                "Max silence",
                self.spec.max_silence.as_ref().map_or_else(
                    || format!("{}m", trawl_coverage::DEFAULT_MAX_SILENCE.as_secs() / 60),
                    ToString::to_string,
                ),
            )
            .optional(
                "Accepted problems",
                self.spec.accepted_problems.as_ref().map(|kinds| kinds.join(", ")),
            )
            .optional(
                "Never record",
                self.spec.never_record.as_deref().map(never_record),
            )
            .optional("Phase", status.phase)
            .of_cluster(
                platform,
                "Targets",
                Some(format!(
                    "{} ready of {} matched",
                    or_dash(status.ready_targets),
                    or_dash(status.matched_targets)
                )),
            )
            .time("Last packet", &status.last_packet_time)
            .problems(&of_tap(self, now), platform);
        mute::status::describe(&mut description, self, now);
        for target in &status.targets {
            report(&mut description, target, platform, now);
        }
        // The conditions of one machine only repeat its problems.
        if platform.is_cluster() {
            description.conditions(&status.conditions, self.metadata.generation);
        }
        description
    }
}

fn type_name(type_: TapType, platform: Platform) -> String {
    match (platform, type_) {
        (Platform::Cluster, _) => type_.to_string(),
        (Platform::Machine, TapType::MirrorInterface) => "mirror (SPAN) port".into(),
        (Platform::Machine, TapType::NodeInterface) => "interface of this machine".into(),
    }
}

/// The last report of a node.
pub fn report_of<'a>(tap: &'a NetworkTap, node: &str) -> Option<&'a TargetStatus> {
    tap.status
        .as_ref()?
        .targets
        .iter()
        .find(|target| target.node_name == node)
}

/// The interfaces that the spec names.
pub fn interface(tap: &NetworkTap) -> Option<String> {
    let source = tap
        .spec
        .mirror_interface
        .as_ref()
        .or(tap.spec.node_interface.as_ref());
    source.map(|source| Vec::from_iter(source.interfaces()).join("+"))
}

fn report(description: &mut Description, target: &TargetStatus, platform: Platform, now: Timestamp) {
    let stale = if is_stale(target, now) { " (stale)" } else { "" };
    let node = trawl_text::clean(&target.node_name, 253);
    let title = match platform {
        Platform::Cluster => format!("Node {node}"),
        Platform::Machine => format!("Sensor on {node}"),
    };
    description
        .section(&title)
        .of_cluster(platform, "Pod", target.pod_ref.as_ref().map(|pod| &pod.name))
        .field("Interface", reported_interfaces(target))
        .field(
            "Reported",
            format!("{} ago{stale}", age(target.heartbeat_time.0, now)),
        )
        .time("Last packet", &target.last_packet_time)
        .field("Packets", target.packets_observed)
        .field("Kernel drops", not_measured(target.kernel_drops))
        .optional(
            "Cut",
            target
                .packets_cut_in_kernel
                .map(|packets| storage::cut_in_kernel(packets.unsigned_abs())),
        )
        .field("Bytes", not_measured(target.bytes_observed))
        .optional("Not recorded", target.exclusion.as_ref().map(excluded_share))
        .field("Duplication", target.duplication)
        .field(
            "History",
            history(target).map_or("unknown".into(), |reach| format!("reaches {reach} back")),
        )
        .field(
            "Flow history",
            flow_history(target).unwrap_or("none reported".into()),
        )
        .field(
            "On disk",
            target
                .disk_history
                .as_ref()
                .map_or("none reported".into(), disk_history),
        )
        .field("Search", search_delivery(target, platform, now))
        .field(
            "Rejected",
            format!("{} analyzer records", target.rejected_records),
        );
    match &target.archive {
        Some(found) => archive::describe(
            description.section(&format!("Archive on {node}{stale}")),
            found,
            platform,
            now,
        ),
        None => {
            description.field("Archive", "none reported");
        }
    }
    for analyzer in &target.analyzers {
        description.section(&format!("{} on {node}", analyzer.name));
        analyzer_report(description, analyzer, is_stale(target, now));
        if platform.is_cluster() {
            description
                .time("Upstream fetch", &analyzer.upstream_fetched_at)
                .optional("Overlay", analyzer.custom_content_digest.as_ref());
        } else if analyzer.upstream_fetched_at.is_some() {
            description.time("Rules fetched", &analyzer.upstream_fetched_at);
        }
    }
}

/// The filter, and what is wrong with a stored one.
fn never_record(text: &str) -> String {
    let line = trawl_filter::Exclusion::on_one_line(text);
    let ambiguity = trawl_filter::Ambiguity::of(text).map(|ambiguity| format!(" ({ambiguity})"));
    format!("{}{}", line.trim(), ambiguity.unwrap_or_default())
}

fn excluded_share(exclusion: &trawl_api::TargetExclusion) -> String {
    storage::excluded_share(
        exclusion.tested_packets.unsigned_abs(),
        exclusion.excluded_packets.unsigned_abs(),
        exclusion.undecoded_packets.unsigned_abs(),
    )
}

/// The interface of a report; if it has several, each with its packets and its problem.
pub fn reported_interfaces(target: &TargetStatus) -> String {
    if target.interfaces.is_empty() {
        return target.interface.clone();
    }
    let each = target.interfaces.iter().map(|one| {
        let problem = one.problem.as_ref().map(|problem| format!("; {problem}"));
        format!(
            "{} ({}{})",
            one.name,
            counted(one.packets_observed.unsigned_abs(), "packet"),
            problem.unwrap_or_default()
        )
    });
    Vec::from_iter(each).join(" + ")
}

/// How far back a capture could begin when a node reported.
pub fn history(target: &TargetStatus) -> Option<String> {
    Some(age(target.history_from.as_ref()?.0, target.heartbeat_time.0))
}

/// How far back the starts of flows reached when a node reported.
pub fn flow_history(target: &TargetStatus) -> Option<String> {
    let flows = target.flow_history.as_ref()?;
    let [all, open] = [&flows.from, &flows.open_flows_from].map(|from| age(from.0, target.heartbeat_time.0));
    let disk = flows.disk.as_ref().map(|disk| {
        let [used, limit] = [disk.bytes, disk.limit_bytes].map(|size| bytes(size.unsigned_abs()));
        let problem = disk.problem.as_ref().map(|problem| format!("; {problem}"));
        let reach = trawl_disk::describe_expected_reach(disk.expected_reach_seconds);
        format!(
            "; on disk {used} of {limit}{reach}{}",
            problem.unwrap_or_default()
        )
    });
    Some(format!("{all}, open flows {open}{}", disk.unwrap_or_default()))
}

/// Size, losses and problem of a ring on disk.
pub fn disk_history(disk: &DiskHistory) -> String {
    let size = |count: i64| bytes(count.unsigned_abs());
    let encrypted = disk
        .packets_cut_encrypted
        .map(|packets| format!(", {packets} cut as encrypted"))
        .unwrap_or_default();
    let problem = disk
        .problem
        .as_ref()
        .map(|problem| format!("; {problem}"))
        .unwrap_or_default();
    format!(
        "{} of {}{}, {} lost{encrypted}{problem}",
        size(disk.bytes),
        size(disk.limit_bytes),
        trawl_disk::describe_expected_reach(disk.expected_reach_seconds),
        counted(disk.lost_packets.unsigned_abs(), "packet")
    )
}

/// What became of the observations of a node on their way to the search engine.
fn search_delivery(target: &TargetStatus, platform: Platform, now: Timestamp) -> String {
    let Some(delivery) = &target.search else {
        return match platform {
            Platform::Cluster => {
                "does not deliver: there is no search engine, or the sensor has not reached the worker".into()
            }
            Platform::Machine => "stores no records".into(),
        };
    };
    let state = match is_stale(target, now) {
        true => Some("unknown: the report is stale".into()),
        false => storage::of_search(delivery, target.heartbeat_time.0)
            .into_iter()
            .find(|problem| problem.kind == Kind::SearchDelayed)
            .map(|problem| problem.message),
    };
    let counts = format!("{} observations stored", delivery.stored_observations);
    let parts = [
        state,
        Some(counts),
        Some(storage::lost_observations(delivery).map_or("none lost".into(), |lost| lost.message)),
        delivery.oldest_time.as_ref().map(|oldest| {
            let expected = trawl_disk::describe_expected_reach(delivery.expected_reach_seconds);
            let subject = match platform {
                Platform::Cluster => "the engine reaches",
                Platform::Machine => "the records reach",
            };
            format!("{subject} {} back{expected}", age(oldest.0, now))
        }),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
}

fn analyzer_report(description: &mut Description, analyzer: &AnalyzerStatus, is_stale: bool) {
    let healthy = match (is_stale, analyzer.healthy) {
        (true, _) => "unknown: the report is stale",
        (_, true) => "yes",
        (_, false) => "no",
    };
    description
        .field("Healthy", healthy)
        .optional("State", analyzer.state);
    if let Some(reason) = &analyzer.reason {
        description.field("Reason", reason);
    }
    description
        .optional("Version", analyzer.version.as_ref())
        .time("Last record", &analyzer.last_record_time)
        .field("Packets", not_measured(analyzer.packets))
        .field("Kernel drops", not_measured(analyzer.kernel_drops))
        .field("Feed drops", not_measured(analyzer.feed_drops))
        .field("Missed (down)", not_measured(analyzer.packets_missed));
    let feed = analyzer.feed.map(|kind| match &analyzer.feed_reason {
        Some(reason) => format!("{kind} ({reason})"),
        None => kind.to_string(),
    });
    for (name, value) in [
        ("Filtered", analyzer.packets_filtered.map(|n| n.to_string())),
        ("Cut off", analyzer.packets_cut_off.map(|n| n.to_string())),
        (
            "Wrong checksums",
            analyzer.packets_wrong_checksum.map(|n| n.to_string()),
        ),
        (
            "Cut encrypted",
            analyzer.packets_cut_encrypted.map(|n| n.to_string()),
        ),
        ("Feed", feed),
        (
            "Feed lag",
            analyzer.feed_lag_milliseconds.map(|ms| format!("{ms} ms")),
        ),
        ("Threads", analyzer.threads.map(|n| n.to_string())),
        ("Memcap drops", analyzer.memcap_drops.map(|n| n.to_string())),
        ("Stream gaps", analyzer.reassembly_gaps.map(|n| n.to_string())),
    ] {
        if let Some(value) = value {
            description.field(name, value);
        }
    }
    if analyzer.name == AnalyzerName::Suricata {
        description.field("Rules loaded", not_measured(analyzer.rules_loaded));
        if let Some(outcome) = &analyzer.new_rule_hunt {
            description.field("Hunt with new rules", outcome);
        }
    }
}

fn not_measured(count: Option<i64>) -> String {
    count.map_or_else(|| "not measured".into(), |count| count.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::resource::tests::assert_columns;

    fn tap(status: serde_json::Value) -> NetworkTap {
        serde_json::from_value(json!({
            "apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTap",
            "metadata": {"name": "t", "creationTimestamp": "2026-03-01T12:00:00Z"},
            "spec": {"type": "MirrorInterface", "analyzers": {"suricata": {"enabled": true}},
                "mirrorInterface": {"interface": "enp5s0", "nodeSelector": {"matchLabels": {"a": "b"}}}},
            "status": status,
        }))
        .expect("tap")
    }

    #[test]
    fn tap_without_reports_shows_dashes() {
        let cells = [
            "t",
            "MirrorInterface",
            "-",
            "-",
            "-",
            "-",
            "30s",
            "TapNotReady",
            "enp5s0",
            "-",
        ];
        assert_columns(&tap(json!({})), &cells);
    }

    #[test]
    fn describes_each_of_several_interfaces() {
        let interfaces = json!([{"name": "a", "packetsObserved": 7}, {"name": "b", "packetsObserved": 0, "problem": "link of b is down"}]);
        let target = json!({"nodeName": "n1", "interface": "a", "reporterInstance": "r", "packetsObserved": 7,
            "heartbeatTime": "2026-03-01T12:00:00Z", "duplication": "Unknown", "rejectedRecords": 0, "interfaces": interfaces});
        let text = tap(json!({"targets": [target]}))
            .describe(Platform::Cluster, Timestamp::UNIX_EPOCH)
            .text();
        assert!(
            text.contains("a (7 packets) + b (0 packets; link of b is down)"),
            "{text}"
        );
    }

    #[test]
    fn describes_the_flow_history_and_encrypted_bulk_only_if_reported() {
        use trawl_testbed::reports::{self, ago};
        let describe = |report| reports::tap(report).describe(Platform::Cluster, ago(0)).text();
        let flows = json!({"from": ago(30), "openFlowsFrom": ago(50)});
        let disk = json!({"bytes": 1, "limitBytes": 2, "lostPackets": 0, "packetsCutEncrypted": 7});
        let text = describe(json!({"flowHistory": flows, "diskHistory": disk}));
        assert!(text.contains("20s, open flows 40s"), "{text}");
        assert!(text.contains("0 packets lost, 7 cut as encrypted"), "{text}");
        assert!(!describe(json!({})).contains("open flows"));
    }

    #[test]
    fn describes_the_cut_in_the_kernel_only_if_reported() {
        use trawl_testbed::reports::{self, ago};
        let describe = |report| reports::tap(report).describe(Platform::Cluster, ago(0)).text();
        let text = describe(json!({"packetsCutInKernel": 7}));
        assert!(
            text.contains(" 7 packets of bulk that nothing wants, in the kernel"),
            "{text}"
        );
        assert!(!describe(json!({})).contains("in the kernel"));
    }

    #[test]
    fn describes_the_delivery_to_the_search_engine() {
        use trawl_testbed::reports::{self, ago, delivery};
        let failing = delivery(json!({"problem": "down", "waitingObservations": 2, "lostObservations": 1}));
        for (report, words) in [
            (json!({}), "  5 observations stored; none lost"),
            (json!({"search": null}), "  does not deliver"),
            (
                json!({"heartbeatTime": ago(91)}),
                "  unknown: the report is stale; 5 observations",
            ),
            (
                json!({"search": failing}),
                "2 observations wait: down; 5 observations stored; 1 observations were lost",
            ),
        ] {
            let text = reports::tap(report).describe(Platform::Cluster, ago(0)).text();
            assert!(text.contains(words), "{text}");
        }
    }

    #[test]
    fn marks_old_reports_stale_and_absent_counters_not_measured() {
        let target = json!({"nodeName": "n1", "interface": "enp5s0", "reporterInstance": "r", "packetsObserved": 7,
            "heartbeatTime": "2026-03-01T12:00:00Z", "duplication": "Unknown", "rejectedRecords": 0});
        let tap = tap(json!({"phase": "Degraded", "targets": [target]}));
        for (now, words) in [
            ("2026-03-01T12:01:30Z", "90s ago\n"),
            ("2026-03-01T12:01:31Z", "91s ago (stale)\n"),
        ] {
            let text = tap.describe(Platform::Cluster, now.parse().expect("time")).text();
            assert!(text.contains(words), "{text}");
            assert!(text.contains("Kernel drops:    not measured"), "{text}");
        }
    }
}

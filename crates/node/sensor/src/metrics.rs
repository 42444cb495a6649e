//! Metrics of one tap on one node. captured provides the values, because it has no network socket to be scraped on.
//!
//! A value that is not measured is absent, never zero: without an attachment there are no queue counters and no history.

mod analyzers;
mod archive;

use std::fmt;

use jiff::Timestamp;
use trawl_control::{AttachmentStatus, CaptureMode, NicLossKinds, NicState};
use trawl_coverage::{Area, Kind, Problem};
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::collector::Collector;
use trawl_serve::metrics::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet};
use trawl_serve::metrics::metrics::MetricType;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;

use crate::states::States;
use crate::totals::Totals;

const MODES: [CaptureMode; 4] = [
    CaptureMode::ZeroCopy,
    CaptureMode::Copy,
    CaptureMode::Generic,
    CaptureMode::AfPacket,
];
/// Most queues with metrics of their own. The totals include all queues.
const MAX_QUEUES: usize = 64;

/// The metric families of the sensor. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SensorMetrics {
    heartbeats: Family<[(&'static str, &'static str); 1], Counter>,
}

impl SensorMetrics {
    /// Registers everything.
    pub fn new(metrics: &Metrics, states: States) -> Self {
        let new = Self {
            heartbeats: Family::default(),
        };
        for result in ["written", "failed"] {
            drop(new.heartbeats.get_or_create(&[("result", result)]));
        }
        let mut registry = metrics.registry();
        let help = "Reports to the tap's status";
        registry.register("sensor_heartbeats", help, new.heartbeats.clone());
        registry.register_collector(Box::new(states));
        drop(registry);
        new
    }

    /// Counts a heartbeat.
    pub(crate) fn count_heartbeat(&self, written: bool) {
        let result = if written { "written" } else { "failed" };
        self.heartbeats.get_or_create(&[("result", result)]).inc();
    }
}

impl Collector for States {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let latest = self.interface.borrow().clone();
        let analyzers: Vec<_> = self
            .analyzers
            .iter()
            .map(|report| report.borrow().clone())
            .collect();
        let mut exporter = Exporter(&mut encoder);
        exporter.analyzers(&analyzers)?;
        exporter.alerts(&self.alerts.borrow())?;
        if let Some(outbox) = &self.outbox {
            exporter.search(&outbox.state())?;
        }
        exporter.archive(&self.archiver.state(), &latest)?;
        exporter.totals(latest.totals)?;
        exporter.link_problems(&self.problems())?;
        let attached = latest
            .attachment
            .as_ref()
            .is_some_and(|a| a.problem.is_none() || a.is_partial());
        exporter.gauge(
            "attached",
            "Whether the interface is attached",
            f64::from(attached),
        )?;
        exporter.modes(latest.attachment.as_ref().map(|a| a.mode))?;
        latest.attachment.map_or(Ok(()), |attachment| {
            exporter.attachment(&attachment, Timestamp::now())
        })
    }
}

/// Writes metric families to the exported text.
struct Exporter<'p, 'e>(&'p mut DescriptorEncoder<'e>);

impl Exporter<'_, '_> {
    fn family(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        write: impl FnOnce(&mut MetricEncoder<'_>) -> fmt::Result,
    ) -> fmt::Result {
        let name = format!("sensor_{name}");
        write(&mut self.0.encode_descriptor(&name, help, None, kind)?)
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        self.family(name, help, MetricType::Counter, |e| {
            e.encode_counter::<NoLabelSet, _, f64>(&value, None)
        })
    }

    fn gauge(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, |e| e.encode_gauge(&value))
    }

    fn totals(&mut self, totals: Totals) -> fmt::Result {
        self.counter("packets", "Frames that reached trawl-captured", totals.packets)?;
        if let Some(bytes) = totals.bytes {
            self.counter("bytes", "Bytes of the frames that reached trawl-captured", bytes)?;
        }
        if let Some(drops) = totals.drops {
            self.counter("drops", "Frames lost before they reached trawl-captured", drops)?;
        }
        Ok(())
    }

    fn link_problems(&mut self, problems: &[Problem]) -> fmt::Result {
        self.family(
            "problem",
            "1 while the link has this problem, unless the tap accepts it",
            MetricType::Gauge,
            |e| {
                for kind in Kind::ALL.iter().filter(|kind| kind.area() == Area::Link) {
                    let value = f64::from(
                        problems
                            .iter()
                            .any(|problem| problem.kind == *kind && !problem.accepted),
                    );
                    e.encode_family(&[("kind", kind.as_str())])?
                        .encode_gauge(&value)?;
                }
                Ok(())
            },
        )
    }

    fn modes(&mut self, mode: Option<CaptureMode>) -> fmt::Result {
        let help = "1 for the mode in which frames are received";
        self.family("capture_mode", help, MetricType::Gauge, |e| {
            for one in MODES {
                let value = f64::from(mode == Some(one));
                e.encode_family(&[("mode", one.as_str())])?.encode_gauge(&value)?;
            }
            Ok(())
        })
    }

    fn attachment(&mut self, attachment: &AttachmentStatus, now: Timestamp) -> fmt::Result {
        let captures = f64::from(attachment.active_captures);
        self.gauge("active_captures", "Captures under way", captures)?;
        self.gauge("link_up", "Whether the link is up", f64::from(attachment.link_up))?;
        let failed = attachment.interfaces.iter().filter(|one| one.problem.is_some());
        let help = "Interfaces that are down, missing or silent, on a tap with several interfaces";
        self.gauge("failed_interfaces", help, failed.count() as f64)?;
        let wrong = attachment
            .nic
            .iter()
            .filter(|v| v.state == NicState::Wrong)
            .count();
        let help = "Settings of the NIC that harm captures and were not repaired";
        self.gauge("nic_faults", help, wrong as f64)?;
        if let Some(last) = attachment.last_packet_ns {
            let help = "When the last frame arrived";
            self.gauge("last_packet_timestamp_seconds", help, last as f64 / 1e9)?;
        }
        if let Some(reservations) = attachment.reservations {
            // The metrics keep the names that dashboards use.
            self.gauge(
                "hold_bytes",
                "Memory used by the packets of reservations",
                reservations.bytes as f64,
            )?;
            self.counter(
                "holds_claimed",
                "Reservations that a capture has taken over",
                reservations.claimed,
            )?;
            self.counter(
                "holds_expired",
                "Reservations that expired before a capture took them over",
                reservations.expired,
            )?;
            self.counter(
                "holds_refused",
                "Reservations refused because the tap had reached its limit",
                reservations.refused,
            )?;
        }
        if let Some((history, from_ns)) = attachment.history.zip(attachment.history_from_ns()) {
            let seconds_since = |ns: u64| (now.as_nanosecond() - i128::from(ns)).max(0) as f64 / 1e9;
            let help = "How far back a capture may begin";
            self.gauge("history_seconds", help, seconds_since(from_ns))?;
            self.gauge(
                "history_packets",
                "Frames in the history in memory",
                history.packets as f64,
            )?;
            let help = "Memory limit of the history";
            self.gauge("history_limit_bytes", help, history.budget_bytes as f64)?;
            if let Some(flows) = attachment.flow_history() {
                let help = "How far back the starts of all flows reach";
                self.gauge("flow_history_seconds", help, seconds_since(flows.from_ns))?;
                let help = "How far back the starts of open flows reach";
                self.gauge(
                    "flow_history_open_seconds",
                    help,
                    seconds_since(flows.open_flows_from_ns),
                )?;
                let help = "Memory limit of the flow history";
                self.gauge("flow_history_limit_bytes", help, flows.budget_bytes as f64)?;
            }
        }
        if let Some(disk) = &attachment.disk_history {
            self.disk_history(disk)?;
        }
        // A ring that was turned off has only its size.
        let flows_on_disk = attachment.flows_on_disk.as_ref();
        if let Some(disk) = flows_on_disk.filter(|disk| disk.from_ns.is_some() || disk.problem.is_some()) {
            let help = "1 if the flow history on disk is recording, and reaches far enough";
            self.gauge(
                "flow_history_disk_healthy",
                help,
                f64::from(u8::from(disk.problem.is_none())),
            )?;
        }
        self.nic_losses(attachment.counters.nic_losses)?;
        self.queues(attachment)
    }

    fn nic_losses(&mut self, kinds: NicLossKinds) -> fmt::Result {
        let causes = [
            ("full_ring", kinds.full_ring),
            ("oversize", kinds.oversize),
            ("crc", kinds.crc),
        ];
        let help = "Frames lost in the NIC, for each cause that its driver counts";
        self.family("nic_losses", help, MetricType::Counter, |e| {
            for (cause, frames) in causes {
                if let Some(frames) = frames {
                    e.encode_family(&[("cause", cause)])?
                        .encode_counter::<NoLabelSet, _, f64>(&frames, None)?;
                }
            }
            Ok(())
        })
    }

    fn disk_history(&mut self, disk: &trawl_control::DiskHistoryStatus) -> fmt::Result {
        let help = "1 if the history on disk is recording and can reach its size";
        self.gauge(
            "disk_history_healthy",
            help,
            f64::from(u8::from(disk.problem.is_none())),
        )?;
        self.gauge(
            "disk_history_bytes",
            "Disk space of the history",
            disk.bytes as f64,
        )?;
        self.gauge(
            "disk_history_limit_bytes",
            "Size limit of the history on disk",
            disk.budget_bytes as f64,
        )?;
        self.counter("disk_history_packets", "Frames written to disk", disk.packets)?;
        if let Some(frames) = disk.encrypted {
            self.counter(
                "disk_history_cut_encrypted",
                "Frames left out as encrypted bulk",
                frames,
            )?;
        }
        self.counter(
            "disk_history_drops",
            "Frames not stored because the disk or CPU was too slow, or a write failed",
            disk.lost,
        )?;
        self.counter(
            "disk_history_cut_off",
            "Frames beyond the cut-off of their flow",
            disk.cut_off,
        )
    }

    fn queues(&mut self, attachment: &AttachmentStatus) -> fmt::Result {
        struct QueueCounter {
            name: &'static str,
            help: &'static str,
            read: fn(&trawl_control::QueueStatus) -> Option<u64>,
        }
        let families = [
            QueueCounter {
                name: "queue_packets",
                help: "Frames that reached trawl-captured",
                read: |q| Some(q.counters.packets),
            },
            QueueCounter {
                name: "queue_ring_drops",
                help: "Frames lost because the ring was full",
                read: |q| q.counters.dropped_ring,
            },
            QueueCounter {
                name: "queue_shunted",
                help: "The part of the ring's drops that the kernel chose from fast flows under overload",
                read: |q| q.counters.shunted,
            },
            QueueCounter {
                name: "queue_nic_drops",
                help: "Frames lost in the NIC or its driver",
                read: |q| q.counters.dropped_nic,
            },
            QueueCounter {
                name: "queue_rebinds",
                help: "Times that a queue was reopened after a change, a stall or lasting loss",
                read: |q| Some(u64::from(q.rebinds)),
            },
        ];
        for QueueCounter { name, help, read } in families {
            self.family(name, help, MetricType::Counter, |e| {
                for queue in attachment.queues.iter().take(MAX_QUEUES) {
                    if let Some(value) = read(queue) {
                        let label = [("queue", queue.queue.to_string())];
                        e.encode_family(&label)?
                            .encode_counter::<NoLabelSet, _, f64>(&value, None)?;
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;
    use trawl_config::pods::Analyzer;
    use trawl_tap::Archiver;

    use super::*;
    use crate::analyzer::AnalyzerReport;
    use crate::interface::InterfaceState;

    fn archiver() -> Archiver {
        let tap = serde_json::from_value(serde_json::json!(attachment().tap)).unwrap();
        Archiver::new(trawl_control::Client::new("unused"), &tap, |_| {}).0
    }

    fn attachment() -> AttachmentStatus {
        serde_json::from_value(serde_json::json!({
            "tap": {"namespace": "n", "name": "t", "uid": "u"},
            "source": {"type": "MirrorInterface", "value": {"interface": "mirror0", "promiscuous": true}},
            "ifindex": 3, "mode": CaptureMode::Copy, "modeProved": true, "modeRefusals": [], "linkUp": true,
            "attachedAtNs": 1, "lastPacketNs": 2_500_000_000u64, "activeCaptures": 2, "problem": null,
            "counters": {"packets": 9, "bytes": 900, "droppedRing": 1, "droppedNic": 6,
                "nicLosses": {"fullRing": 6, "oversize": null, "crc": 0}},
            "queues": [{"queue": 0, "mode": CaptureMode::Copy, "modeProved": true, "offered": null, "rebinds": 4,
                "counters": {"packets": 9, "bytes": 900, "droppedRing": 1, "shunted": 1, "droppedNic": null}}],
            "history": {"packets": 7, "budgetBytes": 64, "completeFromNs": 0},
        }))
        .unwrap()
    }

    #[test]
    fn tap_with_one_silent_interface_is_attached_and_counts_it() {
        let mut attachment = attachment();
        attachment.problem = Some("silent".into());
        attachment.interfaces = [None, attachment.problem.clone()]
            .map(|problem| trawl_control::InterfaceStatus {
                name: "mirror0".into(),
                ifindex: 3,
                mode: CaptureMode::Copy,
                link_up: true,
                counters: attachment.counters,
                problem,
            })
            .into();
        let (metrics, attachment) = (Metrics::default(), Some(attachment));
        let states = States {
            pods: Default::default(),
            accepted: Vec::new(),
            outbox: None,
            archiver: archiver(),
            interface: watch::channel(InterfaceState {
                attachment,
                ..InterfaceState::default()
            })
            .1,
            analyzers: Vec::new(),
            alerts: watch::channel(Default::default()).1,
        };
        SensorMetrics::new(&metrics, states);
        let page = metrics.text();
        assert!(
            page.contains("trawl_sensor_attached 1") && page.contains("trawl_sensor_failed_interfaces 1"),
            "{page}"
        );
    }

    #[test]
    fn exports_the_flow_history_and_encrypted_bulk() {
        let ago =
            |seconds: u64| u64::try_from(Timestamp::now().as_nanosecond()).unwrap() - seconds * 1_000_000_000;
        let mut attachment = attachment();
        attachment.history.as_mut().unwrap().flows = Some(trawl_control::FlowHistoryStatus {
            from_ns: ago(2000),
            open_flows_from_ns: ago(7000),
            used_bytes: 1,
            budget_bytes: 4096,
        });
        attachment.disk_history.get_or_insert_default().encrypted = Some(9);
        attachment.flows_on_disk.get_or_insert_default().problem = Some("full".into());
        let interface = InterfaceState {
            attachment: Some(attachment),
            ..InterfaceState::default()
        };
        let mut report = AnalyzerReport::new(Analyzer::Suricata);
        report.status.packets_cut_encrypted = Some(5);
        let states = States {
            pods: Default::default(),
            accepted: Vec::new(),
            outbox: None,
            archiver: archiver(),
            interface: watch::channel(interface).1,
            analyzers: vec![watch::channel(report).1],
            alerts: watch::channel(Default::default()).1,
        };
        let metrics = Metrics::default();
        SensorMetrics::new(&metrics, states);
        let page = metrics.text();
        for text in [
            "flow_history_seconds 20",
            "flow_history_disk_healthy 0",
            "flow_history_open_seconds 70",
            "flow_history_limit_bytes 4096",
            "disk_history_cut_encrypted_total 9",
            "reason=\"encrypted\"} 5",
        ] {
            assert!(page.contains(text), "{text} is missing in\n{page}");
        }
    }

    #[test]
    fn exports_measured_values_and_omits_others() {
        let metrics = Metrics::default();
        let interface = watch::Sender::<InterfaceState>::default();
        let mut report = AnalyzerReport::new(Analyzer::Suricata);
        (report.status.feed_drops, report.records.by_severity[1]) = (Some(3), 5);
        let states = States {
            pods: Default::default(),
            accepted: Vec::new(),
            outbox: None,
            archiver: archiver(),
            interface: interface.subscribe(),
            analyzers: vec![watch::channel(report).1],
            alerts: watch::channel(Default::default()).1,
        };
        let sensor_metrics = SensorMetrics::new(&metrics, states);
        let before = metrics.text();
        assert!(before.contains("trawl_sensor_attached 0"), "{before}");
        assert!(before.contains("trawl_sensor_packets_total 0"), "{before}");
        assert!(!before.contains("history"), "{before}");
        let totals = Totals {
            packets: 12,
            bytes: Some(1200),
            drops: None,
        };
        interface.send_modify(|state| (state.totals, state.attachment) = (totals, Some(attachment())));
        sensor_metrics.count_heartbeat(true);
        let page = metrics.text();
        for line in [
            "trawl_sensor_attached 1",
            "trawl_sensor_alerts_total{analyzer=\"Suricata\",severity=\"2\"} 5",
            "trawl_sensor_analyzer_lost_packets_total{analyzer=\"Suricata\",stage=\"feed\"} 3",
            "trawl_sensor_packets_total 12",
            "trawl_sensor_bytes_total 1200",
            "trawl_sensor_capture_mode{mode=\"copy\"} 1",
            "trawl_sensor_capture_mode{mode=\"zero-copy\"} 0",
            "trawl_sensor_active_captures 2",
            "trawl_sensor_last_packet_timestamp_seconds 2.5",
            "trawl_sensor_queue_ring_drops_total{queue=\"0\"} 1",
            "trawl_sensor_queue_shunted_total{queue=\"0\"} 1",
            "trawl_sensor_nic_losses_total{cause=\"full_ring\"} 6",
            "trawl_sensor_nic_losses_total{cause=\"crc\"} 0",
            "trawl_sensor_queue_rebinds_total{queue=\"0\"} 4",
            "trawl_sensor_heartbeats_total{result=\"written\"} 1",
            "trawl_sensor_heartbeats_total{result=\"failed\"} 0",
        ] {
            assert!(
                page.lines().any(|l| l.starts_with(line)),
                "{line} is missing in\n{page}"
            );
        }
        assert!(page.contains("trawl_sensor_history_seconds "), "{page}");
        for absent in [
            "trawl_sensor_drops_total",
            "queue_nic_drops_total",
            "flow_history",
            "encrypted",
            "oversize",
            "archive",
            "socket",
            "mirror0",
        ] {
            assert!(!page.contains(absent), "{absent} is in\n{page}");
        }
    }
}

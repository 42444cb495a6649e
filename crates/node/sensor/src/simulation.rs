//! A sensor without captured and without an analyzer, of which `dev/bench sensors` runs a thousand in one process.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use trawl_api::{AnalyzerState, AnalyzerStatus, FeedKind};
use trawl_config::pods::Analyzer;
use trawl_tap::Archiver;

use crate::alerts::AlertQueue;
use crate::analyzer::AnalyzerReport;
use crate::context::Sensor;
use crate::health::Health;
use crate::heartbeat::Heartbeat;
use crate::interface::InterfaceState;
use crate::reservations::Reservations;
use crate::states::States;
use crate::totals::Totals;
use crate::{orders, policies, site};

impl Sensor {
    /// Runs every task that talks to the API server or the worker, for an interface with traffic and a healthy Suricata.
    /// Never returns.
    pub async fn simulate(self, alerts: &AlertQueue) {
        let (interface, analyzer) = observed(1);
        let (interface, analyzer) = (watch::Sender::new(interface), watch::Sender::new(analyzer));
        let states = States {
            pods: Default::default(),
            accepted: self.spec.accepted_problems.clone(),
            outbox: None,
            archiver: Archiver::new(self.captured.clone(), &self.spec.tap, |_| {}).0,
            interface: interface.subscribe(),
            analyzers: vec![analyzer.subscribe()],
            alerts: alerts.subscribe(),
        };
        let traffic = async {
            for round in 2..u32::MAX {
                tokio::time::sleep(Duration::from_secs(5)).await;
                let (state, report) = observed(round);
                interface.send_replace(state);
                analyzer.send_replace(report);
            }
        };
        let (reservations, place_reservations) = Reservations::new(&self);
        let (never, layer, worker) = (
            CancellationToken::new(),
            watch::Sender::new(None),
            self.volumes.worker(),
        );
        let (mutes, flows_on_disk) = (watch::Sender::default(), watch::Sender::default());
        let (hunts, _) = trawl_tap::hunt::Hunts::new(&self.spec.tap.name, &self.node);
        tokio::join!(
            traffic,
            place_reservations,
            orders::run(&self, &reservations, &states, &hunts),
            policies::follow(&self, None, &reservations, &states.archiver, &flows_on_disk),
            site::follow(&self, Analyzer::Suricata, &layer, &mutes),
            alerts.push_to_worker(&worker, self.timing, &never),
            Heartbeat::new(&self, states.clone()).run(oneshot::channel().0, &never),
        );
    }
}

fn observed(round: u32) -> (InterfaceState, AnalyzerReport) {
    let (now, packets) = (Timestamp::now(), u64::from(round) * 100_000);
    let interface = InterfaceState {
        health: Health::Attached {
            mode: "af-packet".into(),
            refusals: Vec::new(),
            nic: Vec::new(),
            erspan: false,
        },
        totals: Totals {
            packets,
            bytes: Some(packets * 500),
            drops: Some(0),
        },
        is_resumed: true,
        last_packet: Some(now),
        ..InterfaceState::default()
    };
    let mut report = AnalyzerReport::new(Analyzer::Suricata);
    report.status = AnalyzerStatus {
        healthy: true,
        state: Some(AnalyzerState::Running),
        version: Some("7.0.10".into()),
        last_record_time: Some(Time(now)),
        upstream_fetched_at: Some(Time(now)),
        packets: Some(packets.cast_signed()),
        feed_drops: Some(0),
        packets_missed: Some(0),
        rules_loaded: Some(40_000),
        feed: Some(FeedKind::SharedMemory),
        threads: Some(1),
        feed_lag_milliseconds: Some(0),
        memcap_drops: Some(0),
        reassembly_gaps: Some(0),
        ..AnalyzerStatus::unknown(report.status.name)
    };
    (interface, report)
}

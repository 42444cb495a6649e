//! The hunts with rules that the gateway waits for, and the last report of each of their sensors.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::Timestamp;
use kube::ResourceExt;
use parking_lot::Mutex;
use tokio::time::Instant;
use trawl_api::NetworkTap;
use trawl_search::hunt::{RuleAnswer, RuleHunt, SILENCE_LIMIT, Scope, SensorHunt};

use crate::Refusal;
use crate::authenticate::SensorIdentity;

const MAX_HUNTS: usize = 4;
/// Of all sensors of one hunt. The others are still among the alerts.
const MAX_HITS: usize = 5000;

#[derive(Default)]
pub struct Hunts(Mutex<HashMap<String, Hunt>>);

struct Hunt {
    request: Arc<RuleHunt>,
    sensors: Vec<Sensor>,
    polled_at: Instant,
}

struct Sensor {
    tap_uid: String,
    report: SensorHunt,
    reported_at: Instant,
}

impl Sensor {
    fn is(&self, identity: &SensorIdentity) -> bool {
        self.tap_uid == identity.tap.uid.as_str() && self.report.node == identity.node
    }
}

/// All sensors of the scope. One that cannot hunt has ended with the cause.
fn sensors<'a>(taps: impl Iterator<Item = &'a NetworkTap>, scope: &Scope, now: Timestamp) -> Vec<Sensor> {
    let mut sensors = Vec::new();
    for tap in taps.filter(|tap| scope.has_tap(&tap.name_any())) {
        let mut add = |node: &str, problem: Option<String>| {
            let report = SensorHunt {
                has_ended: problem.is_some(),
                problems: Vec::from_iter(problem),
                ..SensorHunt::failed(&tap.name_any(), node, "")
            };
            sensors.push(Sensor {
                tap_uid: tap.uid().unwrap_or_default(),
                report,
                reported_at: Instant::now(),
            });
        };
        let status = tap.status.clone().unwrap_or_default();
        for target in status
            .targets
            .iter()
            .filter(|target| scope.has_node(&target.node_name))
        {
            let problem = match tap.spec.analyzers.suricata.enabled {
                false => Some("the tap runs no Suricata; name the other taps".into()),
                true => trawl_coverage::is_stale(target, now).then(|| "its sensor does not report".into()),
            };
            add(&target.node_name, problem);
        }
        let expected = usize::try_from(status.matched_targets.unwrap_or(0))
            .unwrap_or(0)
            .max(1);
        if status.targets.len() < expected && scope.nodes.is_empty() {
            let problem = format!(
                "only {} of its {expected} sensors have reported",
                status.targets.len()
            );
            add("", Some(problem));
        }
    }
    sensors
}

impl Hunts {
    /// Returns the tap's UID and the node of each sensor that needs an order.
    pub fn start<'a>(
        &self,
        id: &str,
        request: RuleHunt,
        taps: impl Iterator<Item = &'a NetworkTap>,
    ) -> Result<Vec<(String, String)>, Refusal> {
        let mut hunts = self.0.lock();
        hunts.retain(|_, hunt| hunt.polled_at.elapsed() < SILENCE_LIMIT);
        if hunts.len() >= MAX_HUNTS {
            return Err(Refusal::Unavailable(
                "too many hunts are running; try again when one has ended",
            ));
        }
        let sensors = sensors(taps, &request.scope, Timestamp::now());
        let running = sensors.iter().filter(|sensor| !sensor.report.has_ended);
        let ordered = running
            .map(|sensor| (sensor.tap_uid.clone(), sensor.report.node.clone()))
            .collect();
        let (request, polled_at) = (Arc::new(request), Instant::now());
        hunts.insert(
            id.into(),
            Hunt {
                request,
                sensors,
                polled_at,
            },
        );
        Ok(ordered)
    }

    /// Only the progress, until all sensors have ended. The hunt is then forgotten.
    pub fn poll(&self, id: &str) -> Option<RuleAnswer> {
        let mut hunts = self.0.lock();
        let hunt = hunts.get_mut(id)?;
        hunt.polled_at = Instant::now();
        for Sensor {
            report, reported_at, ..
        } in &mut hunt.sensors
        {
            if !report.has_ended && reported_at.elapsed() >= SILENCE_LIMIT {
                *report = SensorHunt::failed(&report.tap, &report.node, "its sensor has stopped answering");
            }
        }
        let sensors = match hunt.sensors.iter().all(|sensor| sensor.report.has_ended) {
            true => hunts
                .remove(id)?
                .sensors
                .into_iter()
                .map(|sensor| sensor.report)
                .collect(),
            false => hunt
                .sensors
                .iter()
                .map(|sensor| sensor.report.progress())
                .collect(),
        };
        Some(RuleAnswer::new(sensors))
    }

    /// `None` unless the hunt is for this sensor.
    pub fn request(&self, id: &str, sensor: &SensorIdentity) -> Option<Arc<RuleHunt>> {
        let hunts = self.0.lock();
        let hunt = hunts
            .get(id)
            .filter(|hunt| hunt.sensors.iter().any(|own| own.is(sensor)))?;
        Some(hunt.request.clone())
    }

    /// Returns whether the hunt is still wanted. Keeps a sensor from speaking for another.
    pub fn add_report(&self, id: &str, sensor: &SensorIdentity, mut report: SensorHunt) -> bool {
        let mut hunts = self.0.lock();
        hunts.retain(|_, hunt| hunt.polled_at.elapsed() < SILENCE_LIMIT);
        let Some(hunt) = hunts.get_mut(id) else {
            return false;
        };
        let kept: usize = hunt.sensors.iter().map(|own| own.report.hits.len()).sum();
        let Some(own) = hunt
            .sensors
            .iter_mut()
            .find(|own| own.is(sensor) && !own.report.has_ended)
        else {
            return false;
        };
        (report.tap, report.node) = (own.report.tap.clone(), own.report.node.clone());
        report.hits.retain(|hit| {
            let record = &hit.observation;
            record.validate().is_ok()
                && record.tap == sensor.tap
                && record.target.node.as_str() == sensor.node
        });
        if let more @ 1.. = (kept + report.hits.len()).saturating_sub(MAX_HITS) {
            report.hits.truncate(MAX_HITS - kept);
            report
                .warnings
                .push(format!("further hits that are only among the alerts: {more}"));
        }
        (own.report, own.reported_at) = (report, Instant::now());
        true
    }
}

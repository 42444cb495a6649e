//! Has the sensors of this machine hunt with rules.

use std::sync::atomic::{AtomicU8, Ordering};

use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncReadExt};
use tokio::time::timeout;
use trawl_local::Request;
use trawl_search::hunt::{RuleAnswer, RuleHunt, SILENCE_LIMIT, SensorHunt};

use super::{Local, Sensor};

/// Has 2,000 hits.
const MAX_REPORT_BYTES: u64 = 16 << 20;

impl Local {
    /// A sensor that does not answer has a report that says so.
    pub async fn hunt(&self, hunt: &RuleHunt, percent: &AtomicU8) -> RuleAnswer {
        let mut chosen = Vec::new();
        for sensor in self.sensors.iter() {
            let tap = sensor.tap().await;
            let (name, node) = (
                tap["metadata"]["name"].as_str(),
                tap["status"]["targets"][0]["nodeName"].as_str(),
            );
            if hunt.scope.has_tap(name.unwrap_or_default())
                && node.is_none_or(|node| hunt.scope.has_node(node))
            {
                chosen.push((sensor, name.unwrap_or_default().to_owned()));
            }
        }
        let (request, percents) = (
            Request::Hunt {
                hunt: serde_json::json!(hunt),
            },
            Mutex::new(vec![0; chosen.len()]),
        );
        let (request, percents) = (&request, &percents);
        let reports = chosen
            .into_iter()
            .enumerate()
            .map(|(place, (sensor, tap))| async move {
                let progress = |own| {
                    let mut all = percents.lock();
                    all[place] = own;
                    percent.store(all.iter().copied().min().unwrap_or(own), Ordering::Relaxed);
                };
                let report = follow(sensor, request, progress).await;
                progress(100);
                report.unwrap_or_else(|problem| SensorHunt::failed(&tap, "", problem))
            });
        RuleAnswer::new(futures::future::join_all(Vec::from_iter(reports)).await)
    }
}

async fn follow(sensor: &Sensor, request: &Request, progress: impl Fn(u8)) -> Result<SensorHunt, String> {
    let (_, mut reports) = sensor.open(request).await.map_err(|refusal| refusal.message)?;
    loop {
        let mut line = Vec::new();
        let _ = timeout(
            SILENCE_LIMIT,
            (&mut reports).take(MAX_REPORT_BYTES).read_until(b'\n', &mut line),
        )
        .await;
        match serde_json::from_slice::<SensorHunt>(&line) {
            Ok(report) if report.has_ended => return Ok(report),
            Ok(report) => progress(report.percent),
            Err(_) => return Err("the sensor has stopped answering during the hunt".into()),
        }
    }
}

//! Watches objects by polling the sensors. A resource version is a time in nanoseconds since the epoch.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde_json::{Value, json};
use trawl_local::Refusal;

use super::Local;
use super::api::{Parameters, status};

const ONE_JOB_INTERVAL: Duration = Duration::from_millis(50);
const JOBS_INTERVAL: Duration = Duration::from_millis(500);
/// For taps and policies, whose counters change all the time.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);
/// A file system stamps a change before the change becomes visible, and with a coarse clock.
const VERSION_MARGIN: Duration = Duration::from_secs(2);

/// A version from which a watch misses no change that is still to come.
pub fn present_version() -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.saturating_sub(VERSION_MARGIN).as_nanos() as u64
}

struct Watch {
    local: Local,
    plural: String,
    parameters: Parameters,
    /// The versions of the jobs that the watcher has. `None` before the first poll.
    known: Option<BTreeMap<String, u64>>,
}

/// Answers with a line for each change, until the timeout of the request.
pub fn start(local: Local, plural: String, parameters: Parameters) -> Response {
    let timeout = tokio::time::sleep(
        parameters
            .timeout_seconds
            .map_or(Duration::MAX, Duration::from_secs),
    );
    let watch = Watch {
        local,
        plural,
        parameters,
        known: None,
    };
    let polls = futures::stream::unfold((watch, Duration::ZERO), async |(mut watch, pause)| {
        tokio::time::sleep(pause).await;
        let (events, pause) = match watch.plural.as_str() {
            "capturejobs" if watch.parameters.name().is_some() => {
                (watch.job_events().await, ONE_JOB_INTERVAL)
            }
            "capturejobs" => (watch.job_events().await, JOBS_INTERVAL),
            _ => (watch.status_events().await, STATUS_INTERVAL),
        };
        let lines = events.unwrap_or_else(|refusal| event("ERROR", &status(&refusal)));
        Some((Ok::<_, Infallible>(lines), (watch, pause)))
    });
    Body::from_stream(polls.take_until(timeout)).into_response()
}

impl Watch {
    async fn status_events(&self) -> Result<String, Refusal> {
        Ok(self.modified(self.local.objects(&self.plural).await?, present_version()))
    }

    async fn job_events(&mut self) -> Result<String, Refusal> {
        let version = present_version();
        let versions = self.local.job_versions(&self.parameters).await?;
        let is_changed = |name: &String, version: &u64| match &self.known {
            Some(known) => known.get(name) != Some(version),
            None => Some(*version) >= self.parameters.resource_version,
        };
        let changed = versions
            .iter()
            .filter(|(name, version)| is_changed(name, version));
        let changed = Vec::from_iter(changed.map(|(name, _)| name.clone()));
        let mut lines = self.modified(self.local.jobs(&changed).await?, version);
        let known = self.known.iter().flat_map(BTreeMap::keys);
        for name in known.filter(|name| !versions.contains_key(*name)) {
            // The spec is required, and no watcher reads the spec of a deleted job.
            let spec = json!({"tapRef": {"name": ""}, "duration": "1s", "maxSize": "1Mi"});
            let metadata = json!({"name": name, "resourceVersion": version.to_string()});
            lines += &event("DELETED", &json!({"metadata": metadata, "spec": spec}));
        }
        self.known = Some(versions);
        Ok(lines)
    }

    fn modified(&self, objects: Vec<Value>, version: u64) -> String {
        let selected = objects
            .into_iter()
            .filter(|object| self.parameters.selects(object));
        String::from_iter(selected.map(|mut object| {
            object["metadata"]["resourceVersion"] = version.to_string().into();
            event("MODIFIED", &object)
        }))
    }
}

fn event(type_: &str, object: &Value) -> String {
    format!("{}\n", json!({"type": type_, "object": object}))
}

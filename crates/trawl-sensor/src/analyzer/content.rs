//! Refreshes the content of an analyzer on the schedule of the installation.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::sleep;
use trawl_config::pods::{AnalyzerSpec, SensorSpec};
use trawl_config::volumes::Volumes;
use trawl_content::{Applied, Content, Sources};
use trawl_supervisor::ClientError;

use super::program::Program;
use crate::Timing;
use crate::init::state_directory;

#[derive(Clone, Debug, Default)]
pub struct ContentState {
    /// Version of the program that checks the content.
    pub version: Option<String>,
    /// What the configuration directory holds.
    pub current: Option<Applied>,
    /// A fingerprint of the files that the analyzer reads only when it starts.
    pub startup_files: String,
    /// Whether it has a layer of every source.
    pub is_complete: bool,
    pub problem: Option<String>,
}

pub fn open(sensor: &SensorSpec, spec: &AnalyzerSpec, volumes: &Volumes) -> Content<Program> {
    let sources = Sources {
        upstream: spec.settings.upstream.clone(),
        overlay: spec.overlay.clone(),
        settings: sensor.content.clone(),
        registry_credentials: volumes.registry().join(".dockerconfigjson"),
    };
    let state = state_directory(sensor, volumes).join(format!("{}-content", spec.name));
    Content::open(
        Program::new(spec, volumes),
        sources,
        state,
        volumes.config(spec.name),
    )
}

/// Never returns.
pub async fn run(
    sensor: &SensorSpec,
    spec: &AnalyzerSpec,
    volumes: &Volumes,
    timing: Timing,
    state: &watch::Sender<ContentState>,
) {
    let program = Program::new(spec, volumes);
    let version = wait_for_version(&program, state).await;
    let mut content = open(sensor, spec, volumes);
    let publish = |content: &Content<Program>, problem| {
        state.send_replace(ContentState {
            version: version.clone(),
            current: content.current().cloned(),
            startup_files: program.startup_files().unwrap_or_default(),
            is_complete: content.is_complete(),
            problem,
        })
    };
    content.recheck().await;
    publish(&content, None);
    let (interval, mut backoff) = (
        Duration::from_secs(sensor.content.refresh_seconds.into()),
        timing.content_backoff,
    );
    loop {
        let refresh = content.refresh(Instant::now()).await;
        let problem =
            (!refresh.problems.is_empty()).then(|| trawl_api::sanitize(&refresh.problems.join("; ")));
        if publish(&content, problem.clone()).problem != problem && problem.is_some() {
            tracing::warn!(analyzer = %spec.name, problem, "cannot use the newest content");
        }
        if refresh.should_retry {
            sleep(backoff.min(interval)).await;
            backoff = timing.max_content_backoff.min(backoff * 2);
        } else {
            sleep(interval).await;
            backoff = timing.content_backoff;
        }
    }
}

/// Waits until the analyzer's program can be run.
async fn wait_for_version(program: &Program, state: &watch::Sender<ContentState>) -> Option<String> {
    loop {
        match program.version().await {
            Ok(version) => return version,
            Err(ClientError::Unavailable(_)) => sleep(Duration::from_millis(200)).await,
            Err(ClientError::CannotStart(problem)) => {
                let name = program.spec.name;
                let problem = format!("{problem}; correct analyzers.{name}.image or .command in trawl.yaml");
                state.send_modify(|state| state.problem = Some(problem));
                sleep(Duration::from_secs(5)).await;
            }
        }
    }
}

//! Records phases, Kubernetes Jobs and pods of every CaptureJob with watches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use trawl_api::JobPhase;
use trawl_api::names::CAPTURE_JOB_UID_LABEL;

use crate::objects::{NAMESPACE, jobs};

/// History of one CaptureJob.
#[derive(Clone, Debug, Default)]
pub struct JobHistory {
    /// In order, without repetitions.
    pub phases: Vec<JobPhase>,
    /// UIDs of its Kubernetes Jobs and of their pods.
    pub jobs: BTreeSet<String>,
    pub pods: BTreeSet<String>,
}

impl JobHistory {
    /// Phases after the end; only `Expired` after `Completed` is allowed and left out.
    pub fn phases_after_end(&self) -> &[JobPhase] {
        use JobPhase::{Completed, Expired};
        let ended = self.phases.iter().position(|phase| phase.is_terminal());
        match &self.phases[ended.unwrap_or(self.phases.len())..] {
            [Completed, Expired, rest @ ..] | [_, rest @ ..] => rest,
            [] => &[],
        }
    }

    /// Whether no phase followed a later one.
    pub fn is_monotonic(&self) -> bool {
        self.phases.windows(2).all(|w| w[0] < w[1])
    }
}

/// Runs until the runtime stops.
#[derive(Clone, Default)]
pub struct Recorder(Arc<Mutex<BTreeMap<String, JobHistory>>>);

impl Recorder {
    pub fn start(client: &Client) -> Self {
        let recorder = Self::default();
        let to = recorder.clone();
        tokio::spawn(each(jobs(client), watcher::Config::default(), move |job| {
            let (Some(uid), Some(phase)) = (job.uid(), job.status.as_ref().and_then(|s| s.phase)) else {
                return;
            };
            to.note(&uid, |history| {
                if history.phases.last() != Some(&phase) {
                    history.phases.push(phase);
                }
            });
        }));
        let ours = watcher::Config::default().labels(CAPTURE_JOB_UID_LABEL);
        let to = recorder.clone();
        let batch: Api<Job> = Api::namespaced(client.clone(), NAMESPACE);
        tokio::spawn(each(batch, ours.clone(), move |job| {
            if let (Some(uid), Some(own)) = (job.labels().get(CAPTURE_JOB_UID_LABEL), job.uid()) {
                to.note(uid, |history| {
                    history.jobs.insert(own);
                });
            }
        }));
        let to = recorder.clone();
        let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
        tokio::spawn(each(pods, ours, move |pod| {
            if let (Some(uid), Some(own)) = (pod.labels().get(CAPTURE_JOB_UID_LABEL), pod.uid()) {
                to.note(uid, |history| {
                    history.pods.insert(own);
                });
            }
        }));
        recorder
    }

    /// Of the CaptureJob with this UID.
    pub fn history(&self, uid: &str) -> JobHistory {
        let all = self.0.lock();
        all.get(uid).cloned().unwrap_or_default()
    }

    fn note(&self, uid: &str, change: impl FnOnce(&mut JobHistory)) {
        let mut all = self.0.lock();
        change(all.entry(uid.to_owned()).or_default());
    }
}

async fn each<K>(api: Api<K>, config: watcher::Config, mut look: impl FnMut(&K))
where
    K: kube::Resource + Clone + std::fmt::Debug + DeserializeOwned + Send + 'static,
{
    let mut events = std::pin::pin!(watcher(api, config).default_backoff().applied_objects());
    while let Some(event) = events.next().await {
        // The watcher reconnects after an error.
        if let Ok(object) = event {
            look(&object);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use JobPhase::{Capturing, Completed, Expired, Failed};

    #[test]
    fn detects_changes_after_the_end_but_allows_expiry() {
        let history = |phases: &[JobPhase]| JobHistory {
            phases: phases.into(),
            ..JobHistory::default()
        };
        assert!(history(&[Capturing]).phases_after_end().is_empty());
        assert!(
            history(&[Capturing, Completed, Expired])
                .phases_after_end()
                .is_empty()
        );
        assert_eq!(
            history(&[Completed, Expired, Completed]).phases_after_end(),
            [Completed]
        );
        assert_eq!(history(&[Failed, Expired]).phases_after_end(), [Expired]);
        assert!(!history(&[Capturing, Completed, Capturing]).is_monotonic());
    }
}

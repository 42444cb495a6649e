use futures::StreamExt;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, ResourceExt};
use trawl_api::names::OBSERVATION_ANNOTATION;
use trawl_api::{CaptureJob, CaptureJobStatus, ConditionType, JobPhase, conditions};

use crate::cli::ClusterArgs;
use crate::connect::{Connected, causes, connect};
use crate::{Failure, output, resource};
use trawl_text::counted;
use trawl_view::table::bytes;

/// The warning for a capture that [`is_empty`].
pub const NO_PACKETS: &str = "NoPackets";

/// Follows a capture to its end.
pub async fn watch(cluster_args: &ClusterArgs, name: &str) -> Result<(), Failure> {
    follow(&connect(cluster_args).await?, name, output::line).await
}

/// Passes a line to `show` at each change, until the phase is terminal.
pub async fn follow(
    cluster: &Connected,
    name: &str,
    show: impl Fn(&str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // The watcher would retry forever on a wrong name or a missing permission.
    resource::get::<CaptureJob>(cluster, name).await?;
    let jobs: Api<CaptureJob> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let mut changes = watcher(jobs, trawl_kube::watch::config_for(name))
        .default_backoff()
        .boxed();
    let (mut shown, mut is_listed) = (String::new(), false);
    while let Some(change) = changes.next().await {
        let job = match change {
            Ok(Event::Init) => {
                is_listed = false;
                continue;
            }
            Ok(Event::InitApply(job) | Event::Apply(job)) => {
                is_listed = true;
                job
            }
            Ok(Event::InitDone) if is_listed => continue,
            Ok(Event::InitDone | Event::Delete(_)) => {
                return Err(Failure::new(format!(
                    "capture \"{name}\" was deleted before it ended"
                )));
            }
            Err(error) => {
                eprintln!(
                    "warning: the watch was interrupted, reconnecting: {}",
                    causes(&error)
                );
                continue;
            }
        };
        let is_for_record = job.annotations().contains_key(OBSERVATION_ANNOTATION);
        let status = job.status.unwrap_or_default();
        let line = describe(name, &status);
        if line != shown {
            show(&line)?;
            shown = line;
        }
        // Only a capture for a record must have packets. Any other may be meant to show that there is no such traffic.
        if is_for_record && is_empty(&status) {
            return Err(Failure::new(format!("capture \"{name}\" has no packet of the flow")).hint(format!(
                "the sensor no longer had it, or the tap never saw it; see: trawlctl capture describe {name}"
            )));
        }
        if let Some(end) = end(name, &status) {
            return end;
        }
    }
    Err(Failure::new("the watch ended").hint(format!("resume it: trawlctl capture watch {name}")))
}

/// The status in one line.
fn describe(name: &str, status: &CaptureJobStatus) -> String {
    let Some(phase) = status.phase else {
        return format!("{name}: waiting for the operator");
    };
    let mut line = format!("{name}: {phase}");
    if let Some(condition) = waiting_for(status) {
        line.push_str(&format!(" ({}: {})", condition.reason, condition.message));
    }
    if let Some(interface) = &status.resolved_interface {
        line.push_str(&format!(", interface {interface}"));
    }
    if let Some(count) = status.packet_count {
        line.push_str(&format!(", {}", counted(count, "packet")));
    }
    if let Some(size) = status.size_bytes.and_then(|size| u64::try_from(size).ok()) {
        line.push_str(&format!(", {}", bytes(size)));
    }
    if let Some(failure) = &status.failure {
        line.push_str(&format!(", {}: {}", failure.reason, failure.message));
    }
    if let Some(warning) = status.content_warning().filter(|_| status.artifact.is_some()) {
        line.push_str(&format!("; warning: {}: {}", warning.reason, warning.message));
    }
    line
}

/// Whether a capture is Completed without a packet.
pub fn is_empty(status: &CaptureJobStatus) -> bool {
    status.phase == Some(JobPhase::Completed) && status.packet_count == Some(0)
}

/// The condition that keeps a capture Pending.
pub fn waiting_for(status: &CaptureJobStatus) -> Option<&Condition> {
    let target = conditions::find(&status.conditions, ConditionType::TargetReady);
    target.filter(|condition| status.phase == Some(JobPhase::Pending) && condition.status != "True")
}

/// The result once the phase is terminal.
fn end(name: &str, status: &CaptureJobStatus) -> Option<Result<(), Failure>> {
    match status.phase? {
        JobPhase::Pending | JobPhase::Capturing | JobPhase::Storing => None,
        JobPhase::Completed => Some(Ok(())),
        JobPhase::Failed => Some(Err(Failure::new(format!("capture \"{name}\" failed"))
            .hint(format!("see why: trawlctl capture describe {name}")))),
        JobPhase::Expired => Some(Err(Failure::new(format!(
            "capture \"{name}\" is Expired: its file was deleted"
        )))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watch_ends_in_terminal_phases_and_succeeds_when_completed() {
        use JobPhase::*;
        for (phase, good) in [
            (Pending, None),
            (Capturing, None),
            (Storing, None),
            (Completed, Some(true)),
            (Failed, Some(false)),
            (Expired, Some(false)),
        ] {
            let status = CaptureJobStatus {
                phase: Some(phase),
                ..Default::default()
            };
            assert_eq!(end("j", &status).map(|result| result.is_ok()), good, "{phase:?}");
        }
        assert!(end("j", &CaptureJobStatus::default()).is_none());
    }

    #[test]
    fn zero_packets_are_said_and_unknown_packets_are_not() {
        let mut status = CaptureJobStatus {
            phase: Some(JobPhase::Storing),
            ..Default::default()
        };
        assert_eq!(describe("j", &status), "j: Storing");
        status.packet_count = Some(0);
        assert_eq!(describe("j", &status), "j: Storing, 0 packets");
    }
}

//! Chooses or makes the capture of a record, for a handover or for `trawlctl capture follow ID`.

use std::time::Duration;

use jiff::Timestamp;
use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::capture::for_record::{self, Plan, Reach, RecordFlow, Source};
use trawl_client::capture::{self, CaptureSummary};
use trawl_client::connect::Connected;
use trawl_client::handover::FlowExclusion;
use trawl_client::{Failure, resource, search};
use trawl_search::answer::Context;
use trawl_search::filter::{Id, IdPrefix};

use super::Show;
use crate::cut;
use crate::download::has_artifact;

/// Longer than a capture may wait for its pod.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(300);
/// A download needs only the gateway, so an unreachable API server must not stop it.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The ID that `text` is or begins. The start of an ID gives way to a capture of that name, also to one that may exist.
pub async fn record_named(cluster: &Connected, text: &str) -> Option<IdPrefix> {
    let id: IdPrefix = text.parse().ok()?;
    if id.whole().is_some() {
        return Some(id);
    }
    let jobs = kube::Api::<CaptureJob>::namespaced(cluster.client.clone(), &cluster.namespace);
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, jobs.get_opt(text)).await;
    matches!(found, Ok(Ok(None))).then_some(id)
}

pub(super) struct CaptureRequest<'a> {
    pub cluster: &'a Connected,
    pub id: Id,
    /// As for [`cut::job_name`].
    pub nonce: u32,
    /// Whether a new capture is only to be read, and so is temporary and has no context.
    pub is_for_transcript: bool,
    /// What the context of a new capture leaves out.
    pub exclusion: Option<&'a FlowExclusion>,
    /// Whether the existing captures are passed over.
    pub needs_new: bool,
}

impl CaptureRequest<'_> {
    /// The name of the capture, if a new one is made.
    pub(super) fn new_name(&self) -> String {
        let prefix = if self.is_for_transcript {
            "follow"
        } else {
            "handover"
        };
        cut::job_name(prefix, self.id, self.nonce)
    }

    /// The capture that has the most of the flow, and warnings about that choice.
    pub(super) async fn capture(
        &self,
        gateway: &search::Client<'_>,
        context: &Context,
        taps: &[NetworkTap],
        show: Show<'_>,
    ) -> Result<(CaptureJob, Vec<String>), Failure> {
        let Connected {
            client, namespace, ..
        } = self.cluster;
        let flow = RecordFlow::new(context, Timestamp::now());
        let listed = flow.list(client, namespace).await;
        let plan = |context: &Context| {
            for_record::plan(
                context,
                for_record::tap_of(context, taps, None)?,
                Timestamp::now(),
            )
        };
        let plan = for_record::best_plan(context, None, plan, |id| gateway.context(id)).await;
        let mut captures = match listed {
            _ if self.needs_new => Vec::new(),
            Err(_) if plan.as_ref().is_ok_and(Plan::is_known_to_be_archived) => Vec::new(),
            listed => listed?,
        };
        // A capture for another recipient lacks flows, and its manifest says which.
        let own = self.exclusion.map(FlowExclusion::text);
        captures
            .retain(|capture| self.is_for_transcript || [None, own].contains(&capture.exclusion.as_deref()));
        let first = async {
            if let Some(capture) = existing(&flow, &captures, plan.as_ref().ok()) {
                return Ok::<_, Failure>((stored_job(self.cluster, &capture.name, show).await?, None));
            }
            let mut plan = plan?;
            if self.is_for_transcript {
                plan.make_temporary();
            } else {
                // Without a stored context, the flow history may still have one.
                plan.add_context();
            }
            let exclusion = self.exclusion.filter(|_| plan.job.spec.has_context());
            plan.job.spec.exclude_from_context = exclusion.map(|exclusion| exclusion.text().into());
            let name = self.new_name();
            // The plan says how far the history reaches.
            let submitted = cut::submit(client.clone(), namespace, plan, &name);
            let warnings = trawl_client::warnings::without("spec.preTrigger", submitted).await?;
            Ok((stored_job(self.cluster, &name, show).await?, Some(warnings)))
        };
        // What a capture has is known only once it has ended.
        let summary = |job: &CaptureJob| CaptureSummary::of(job, Timestamp::now());
        let (job, planned) = match (first.await, flow.best_stored(&captures)) {
            (Ok((job, planned)), best) if best.is_none_or(|best| !flow.displaces(best, &summary(&job))) => {
                (job, planned)
            }
            (_, Some(best)) => (resource::get(self.cluster, &best.name).await?, None),
            (first, None) => first?,
        };
        let warnings = warnings(&flow, &captures, &summary(&job), planned);
        Ok((job, warnings))
    }
}

/// The capture to take instead of a new one.
fn existing<'a>(
    flow: &RecordFlow<'_>,
    captures: &'a [CaptureSummary],
    new: Option<&Plan>,
) -> Option<&'a CaptureSummary> {
    // A new export has more of the context than an earlier one.
    if new.is_some_and(Plan::is_known_to_be_archived) {
        return None;
    }
    // A new cut lasts, and has what the flow has sent since an earlier request.
    let is_whole = new.is_some_and(|plan| plan.reach == Reach::Whole);
    let candidates = Vec::from_iter(
        captures
            .iter()
            .filter(|capture| capture.is_of_policy || !is_whole),
    );
    match flow.best_source(&candidates, new)? {
        Source::Existing(capture) => Some(capture),
        Source::New => None,
    }
}

/// `planned` has the warnings of a capture that was made for the handover.
fn warnings(
    flow: &RecordFlow<'_>,
    captures: &[CaptureSummary],
    used: &CaptureSummary,
    planned: Option<Vec<String>>,
) -> Vec<String> {
    let earlier = (planned.is_none() && !flow.ended_within(used)).then(|| {
        format!("the packets are those of the earlier capture {}, and no record says that the flow had ended by then", used.name)
    });
    let running = flow.running_rival(captures, used).map(|other| {
        format!("the capture {} was still running, and may have more of the flow; hand over again when it has ended", other.name)
    });
    planned
        .into_iter()
        .flatten()
        .chain(earlier)
        .chain(running)
        .collect()
}

/// Waits until the capture has stored its file.
pub(super) async fn stored_job(
    cluster: &Connected,
    name: &str,
    show: Show<'_>,
) -> Result<CaptureJob, Failure> {
    let job = resource::get(cluster, name).await?;
    if has_artifact(&job, Timestamp::now()) {
        return Ok(job);
    }
    let followed = tokio::time::timeout(CAPTURE_TIMEOUT, capture::follow(cluster, name, show)).await;
    followed.map_err(|_| {
        Failure::new(format!("the capture {name} has not ended"))
            .hint(format!("see why: trawlctl capture describe {name}"))
    })??;
    resource::get(cluster, name).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_fixtures::observations::{alert, observation};
    use trawl_testbed::reports::{ago, context, tap};

    use super::*;

    #[test]
    fn complete_capture_is_handed_over_despite_a_later_cut_and_without_a_warning() {
        let connection = observation(2, ago(101), json!({"connection": {"duration_seconds": 5.0}}));
        let context = context(alert(1, ago(100)), &[connection]);
        let plan = for_record::plan(&context, &tap(json!({"historyFrom": ago(98)})), ago(0)).unwrap();
        let capture = |name: &str, status| {
            let mut job = json!(plan.job);
            (job["metadata"]["name"], job["status"]) = (name.into(), status);
            if name.starts_with("auto") {
                (job["spec"]["trigger"], job["spec"]["duration"]) =
                    (job["spec"]["forEvent"].take(), "10s".into());
            }
            CaptureSummary::of(&serde_json::from_value(job).unwrap(), ago(0))
        };
        let short = json!({"type": "WindowCovered", "status": "False", "reason": "HistoryTooShort", "message": "",
            "lastTransitionTime": ago(0)});
        let captures = [
            capture(
                "cut",
                json!({"phase": "Completed", "captureEndedAt": ago(9), "conditions": [short]}),
            ),
            capture("auto-running", json!({"phase": "Capturing"})),
            capture("auto-whole", json!({"phase": "Completed"})),
        ];
        let flow = RecordFlow::new(&context, ago(0));
        let chosen = |captures| {
            let used = existing(&flow, captures, Some(&plan)).unwrap();
            (
                used.name.as_str(),
                warnings(&flow, captures, used, None).join("\n"),
            )
        };
        assert_eq!(chosen(&captures), ("auto-whole", String::new()));
        let (name, warning) = chosen(&captures[..2]);
        assert!(
            name == "cut" && warning.starts_with("the capture auto-running was still running"),
            "{warning}"
        );
    }
}

//! The button "Keep as evidence" of a transcript from a temporary capture.
//!
//! The API lets only a retention administrator keep the temporary file itself. Other users get a second capture from the
//! same source, whose pages warn if that capture has less than the temporary one.

use jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use trawl_api::CaptureJob;
use trawl_api::limits::RETENTION;
use trawl_client::Failure;
use trawl_client::capture::for_record::Reach;
use trawl_client::capture::{CaptureSummary, flow_in_context};
use trawl_client::cli::PacketSource;
use trawl_client::connect::api_failure;
use trawl_policy::fingerprint;

use crate::cluster::LiveCluster;
use crate::connection::Connection;
use crate::cut::{self, Original};
use crate::download::has_artifact;
use crate::pages::transcript::TranscriptQuery;

/// Failed captures after which the button makes no further one.
const MAX_ATTEMPTS: u32 = 16;

/// Returns the name of the lasting capture that has the flow of the transcript.
pub async fn keep(cluster: &LiveCluster, query: &TranscriptQuery) -> Result<String, Failure> {
    let (job, now) = (cluster.job(&query.name).await.ok().flatten(), Timestamp::now());
    let shown = job.filter(|job| has_artifact(job, now));
    if shown
        .as_ref()
        .is_some_and(|job| !job.is_temporary() && is_filed_under(job, query))
    {
        return Ok(query.name.clone());
    }
    let mut attempt = 0;
    let name = loop {
        let name = kept_name(query, attempt)?;
        match cluster.job(&name).await.ok().flatten() {
            None => break name,
            Some(kept) if CaptureSummary::of(&kept, now).is_usable(now) || attempt == MAX_ATTEMPTS => {
                return Ok(name);
            }
            Some(_) => attempt += 1,
        }
    };
    let original = shown.as_ref().map(|job| Original {
        summary: CaptureSummary::of(job, now),
        advice: advice(job, &cluster.connection.namespace),
    });
    let hint = original.as_ref().map(|original| original.advice.clone());
    let kept = async {
        if let Some(job) = shown.as_ref().filter(|job| job.is_temporary())
            && extend_retention(&cluster.connection, job, query).await?
        {
            return Ok(job.name_any());
        }
        capture_again(cluster, query, name, original).await
    };
    kept.await.map_err(|failure| match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    })
}

/// One export of a context serves many transcripts, but is filed under one flow.
fn is_filed_under(job: &CaptureJob, query: &TranscriptQuery) -> bool {
    match query.is_in_context() && job.spec.has_context() {
        true => query
            .annotations()
            .iter()
            .all(|(name, value)| job.annotations().get(name) == Some(value)),
        false => flow_in_context(job).is_none(),
    }
}

/// Every press of the button for one record and one temporary capture asks for the same job.
fn kept_name(query: &TranscriptQuery, attempt: u32) -> Result<String, Failure> {
    let hash = fingerprint(&format!("{} {} {attempt}", query.name, query.id));
    let nonce = u32::from_str_radix(&hash[hash.len() - 8..], 16).expect("a fingerprint ends with hex digits");
    Ok(cut::job_name("flow", cut::parse_id(&query.id)?, nonce))
}

fn advice(job: &CaptureJob, namespace: &str) -> String {
    let deadline = job
        .status
        .as_ref()
        .and_then(|status| status.retention_deadline.as_ref());
    let (name, until) = (
        job.name_any(),
        deadline
            .map(|time| format!(" until {:.0}", time.0))
            .unwrap_or_default(),
    );
    match job.is_temporary() {
        true => format!(
            "the temporary capture {name} has the packets{until}; download it before that, or have a retention \
             administrator run: kubectl -n {namespace} patch capturejob {name} --type merge -p '{}'",
            longest_retention()
        ),
        false => format!("the capture {name} has the packets{until}"),
    }
}

fn longest_retention() -> Value {
    json!({"spec": {"retention": RETENTION.max_text}})
}

/// Gives a capture the longest retention. Returns `false` if RBAC or the webhook does not allow that.
async fn extend_retention(
    connection: &Connection,
    job: &CaptureJob,
    query: &TranscriptQuery,
) -> Result<bool, Failure> {
    let name = job.name_any();
    if !connection.may("patch", "capturejobs", Some(&name)).await {
        return Ok(false);
    }
    let mut patch = longest_retention();
    if !is_filed_under(job, query) {
        patch["metadata"]["annotations"] = Value::from_iter(query.annotations());
    }
    let jobs = Api::<CaptureJob>::namespaced(connection.client(), &connection.namespace);
    match jobs
        .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
        .await
    {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 422) => Ok(false),
        Err(error) => Err(api_failure(
            "the capture was not kept",
            &connection.namespace,
            &error,
        )),
    }
}

/// Asks the source of the shown capture, or the other source if the first no longer has the flow.
async fn capture_again(
    cluster: &LiveCluster,
    query: &TranscriptQuery,
    name: String,
    original: Option<Original>,
) -> Result<String, Failure> {
    let shown = original.as_ref().map(|original| &original.summary);
    let with_context = shown.map_or(!query.alert.is_empty(), |shown| shown.has_context);
    let is_in_context = with_context && query.is_in_context();
    let record = if is_in_context { &query.alert } else { &query.id };
    let context = cut::record(cluster, cut::parse_id(record)?).await?;
    let source = match shown {
        _ if is_in_context => Some(PacketSource::Archive),
        Some(shown) if !shown.is_from_archive => Some(PacketSource::History),
        // The archive may have the flow under another record, which only a plan without a source finds.
        _ => None,
    };
    let mut plan = cut::plan(cluster, &context, source).await?;
    if plan.reach == Reach::Gone && source == Some(PacketSource::History) {
        plan = cut::plan(cluster, &context, None).await?;
    }
    if with_context {
        plan.add_context();
    }
    if is_in_context {
        plan.job.annotations_mut().extend(query.annotations());
    }
    cut::create(cluster, plan, name, original).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_depends_only_on_capture_record_and_attempt() {
        let name = |capture: &str, id: u128, hex, attempt| {
            let (name, id) = (capture.into(), format!("{id:032x}"));
            kept_name(
                &TranscriptQuery {
                    name,
                    id,
                    hex,
                    ..TranscriptQuery::default()
                },
                attempt,
            )
            .unwrap()
        };
        let first = name("look-1", 1, false, 0);
        assert_eq!(first, name("look-1", 1, true, 0));
        assert!(
            ![
                name("look-2", 1, false, 0),
                name("look-1", 2, false, 0),
                name("look-1", 1, false, 1)
            ]
            .contains(&first)
        );
    }
}

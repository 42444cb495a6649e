//! Applies the plan for the CaptureJobs, and waits until the operator has adopted their captures.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};
use trawl_api::LegalHold;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;

use super::apply::Applier;
use super::plan::Step;
use crate::backup::object::{Kind, Object, ObjectId};
use crate::connect::api_failure;
use crate::{Failure, output};

/// How long the operator may go without finishing any adoption.
const TIMEOUT: Duration = Duration::from_secs(600);

pub async fn restore(applier: &mut Applier<'_>, steps: Vec<(ObjectId, Step)>) {
    let mut adopting = Vec::new();
    let (mut unknown, mut without_capture) = (0, 0);
    for (id, step) in steps {
        let adopts = applier.live.objects.get(&id).is_none_or(Object::adopts);
        let result = match step {
            Step::Create(_) if applier.live.objects.contains_key(&id) => Err(Failure::new(format!(
                "{id} was not created: the job of another capture has this name"
            ))),
            Step::Create(job) => {
                let held = job.hold().map(|hold| format!(", {}", describe(&hold)));
                applier
                    .create(*job, &format!("created{}", held.unwrap_or_default()))
                    .await
            }
            Step::Check(Some(hold)) => {
                let version = applier
                    .live
                    .objects
                    .get(&id)
                    .map(|job| &job.metadata.resource_version);
                let metadata = json!({"resourceVersion": version, "annotations": {LEGAL_HOLD_ANNOTATION: hold.to_annotation()}});
                applier
                    .patch(&id, json!({"metadata": metadata}), &describe(&hold))
                    .await
            }
            Step::Check(None) => Ok(()),
            Step::NoCapture => {
                without_capture += 1;
                continue;
            }
            Step::RetentionOver => {
                output::warn([format!(
                    "{id} is past its retention, and is neither restored nor deleted; --hold-until restores it"
                )]);
                continue;
            }
            Step::Warning(warning) => {
                output::warn([format!("{id} {warning}")]);
                continue;
            }
            Step::HoldUnknown => {
                unknown += 1;
                Err(Failure::new(format!(
                    "{id} was not created: its legal hold is unknown"
                )))
            }
            Step::Problem(problem) => Err(Failure::new(format!("{id} {problem}"))),
        };
        match result {
            Ok(()) => adopting.extend(adopts.then_some(id)),
            Err(failure) => applier.problem(&failure.with_advice()),
        }
    }
    if without_capture > 0 {
        output::note(&format!(
            "{without_capture} saved CaptureJobs have no stored capture, and are left out."
        ));
    }
    if !applier.dry_run
        && !adopting.is_empty()
        && let Err(failure) = wait_for_adoption(applier, adopting).await
    {
        applier.problem(&failure.with_advice());
    }
    if unknown > 0 {
        applier.problem(&format!(
            "LEGAL HOLDS ARE UNKNOWN for {unknown} captures, which stay in the store. Name the lost installation's whole audit ledger \
             with --ledger-credentials-dir or --ledger-file. If it is lost too, use --hold-until."
        ));
    }
}

fn describe(hold: &LegalHold) -> String {
    format!("held until {:.0}: {}", hold.until, hold.reason)
}

async fn wait_for_adoption(applier: &mut Applier<'_>, mut pending: Vec<ObjectId>) -> Result<(), Failure> {
    output::note(&format!(
        "Waiting for the operator to verify {} captures.",
        pending.len()
    ));
    let api = Kind::CaptureJob.api(applier.cluster);
    let mut deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        for id in std::mem::take(&mut pending) {
            let job = api.get(&id.name).await;
            let job = job.map_err(|error| {
                api_failure(&format!("cannot read {id}"), &applier.live.namespace, &error)
            })?;
            let status = &job.data["status"];
            if !matches!(status["phase"].as_str(), Some("Completed" | "Failed" | "Expired")) {
                pending.push(id);
                continue;
            }
            deadline = Instant::now() + TIMEOUT;
            // A failed job with an artifact has adopted its partial capture.
            if status["phase"] == "Failed" && status["artifact"].is_null() {
                let cause = status["failure"]["message"].as_str().unwrap_or_default();
                applier.problem(&format!(
                    "{id} failed, and must be deleted before another attempt: {cause}"
                ));
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        // The pause grows with the jobs, to keep below 100 requests a second.
        sleep(Duration::from_millis(500 + 10 * pending.len() as u64).min(TIMEOUT / 2)).await;
    }
    Err(Failure::new(format!(
        "{} captures are still not verified; `trawlctl doctor` shows why",
        pending.len()
    )))
}

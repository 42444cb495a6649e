//! The chain of custody: each step from the event to this machine, and the records of the ledger.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::names::REQUESTER_ANNOTATION;
use trawl_api::{CaptureJob, LegalHold, adopted_uid};
use trawl_audit::{Decision, Record};

use super::evidence::{Evidence, Verification};
use crate::capture_row::{created, why};
use crate::download::is_past_retention;
use crate::html::{self, Level, badge, notice};
use crate::ledger::Records;
use trawl_client::Platform;

pub fn content(evidence: &Evidence<'_>) -> Markup {
    let (job, is_of_machine) = (evidence.job, evidence.platform == Some(Platform::Machine));
    html! {
        ol.chain {
            @if let Some(job) = job { (request(job)) } @else { (step(Level::Unknown, "Request", None, html! { "Only the file describes the request here; see what it says above." })) }
            (capture(evidence))
            @if let Some(job) = job { (storage(job, is_of_machine, evidence.now)) }
            @match (evidence.view, evidence.verification()) {
                (Some(view), Some(Verification { level, title, .. })) => (step(level, "Read on this machine", None, html! { (title) " " (hash(&view.measured().sha256)) })),
                _ => (step(Level::Unknown, "Not read on this machine", None, html! { "Neither hash nor signature was checked here." })),
            }
        }
        @if is_of_machine {
            p.muted { "One machine has no audit ledger. The log of its sensor names the user of each download." }
        } @else {
            h3 { "Ledger records" }
            (ledger(evidence.records))
        }
        @if job.is_none() && matches!(evidence.records, Records::Read { .. }) {
            small { "If the capture was restored from a backup, the records after that are of another CaptureJob, and are missing here." }
        }
    }
}

fn step(level: Level, title: &str, time: Option<Timestamp>, details: Markup) -> Markup {
    html! { li { (badge(level, title)) " " @if let Some(time) = time { (html::time(time)) } div { (details) } } }
}

fn hash(sha256: &str) -> Markup {
    html! { "SHA-256 " code { (sha256) } }
}

fn request(job: &CaptureJob) -> Markup {
    let requester = job
        .annotations()
        .get(REQUESTER_ANNOTATION)
        .map_or("a user who was not recorded", String::as_str);
    let details = html! {
        "By " (requester)
        @if let Some(policy) = &job.spec.policy_ref { ", for the policy " (policy.name) " (generation " (policy.generation) ")" }
    };
    html! {
        @if let Some(event) = trawl_client::capture::event_of(&job.spec) {
            (step(Level::Info, "Event", Some(event.event_time.0), html! { (why(job)) @if job.spec.trigger.is_none() { " (as stated by the requester)" } }))
        }
        @if adopted_uid(&job.metadata).is_some() {
            (step(Level::Unknown, "Request", None, html! { "It was made with an earlier CaptureJob; the file and the ledger name its requester." }))
        } @else {
            (step(Level::Info, "Requested", Some(created(job)), details))
        }
    }
}

/// The steps of start and end, from the manifest or else from the status of the job.
fn capture(evidence: &Evidence<'_>) -> Markup {
    if let Some(manifest) = evidence.manifest() {
        let signed = html! {
            (hash(&manifest.sha256))
            small { @if let Some(signature) = &manifest.signature { "Key " code { (signature.public_key) } } @else { "It has no signature." } }
        };
        let place = html! { "On " (manifest.node) ", interface " (manifest.interface) };
        if manifest.ended_at < manifest.started_at {
            return of_the_past(
                manifest.ended_at,
                manifest.started_at,
                html! { (place) br; (signed) },
            );
        }
        return html! {
            (step(Level::Info, "Capture started", Some(manifest.started_at), place))
            (step(Level::Info, "Capture ended, manifest written", Some(manifest.ended_at), signed))
        };
    }
    let Some((job, status)) = evidence.job.and_then(|job| Some((job, job.status.as_ref()?))) else {
        return step(
            Level::Unknown,
            "Capture",
            None,
            html! { "There is neither a manifest nor a status." },
        );
    };
    let reported = status
        .runner_result
        .as_ref()
        .and_then(|result| result.sha256.as_deref());
    if let Some((ended, started)) = trawl_client::capture::times_of_the_past(status) {
        return of_the_past(
            ended,
            started,
            html! { @if let Some(sha256) = reported { (hash(sha256)) } },
        );
    }
    html! {
        @if let Some(started) = &status.started_at {
            (step(Level::Info, "Capture started", Some(started.0), html! { @if let Some(node) = &job.spec.target_node { "On " (node) } }))
        } @else {
            (step(Level::Unknown, "No start was reported", None, html! {}))
        }
        @if let Some(ended) = &status.capture_ended_at {
            (step(Level::Info, "Capture ended", Some(ended.0), html! { @if let Some(sha256) = reported { (hash(sha256)) } }))
        }
    }
}

/// The steps of a capture whose window was over when it started.
fn of_the_past(ended: Timestamp, started: Timestamp, details: Markup) -> Markup {
    html! {
        (step(Level::Info, "Window ended", Some(ended), html! {}))
        (step(Level::Info, "Read from the history", Some(started), details))
    }
}

fn storage(job: &CaptureJob, is_of_machine: bool, now: Timestamp) -> Markup {
    let Some((status, artifact)) = job
        .status
        .as_ref()
        .and_then(|status| Some((status, status.artifact.as_ref()?)))
    else {
        return step(Level::Unknown, "No verified file is stored", None, html! {});
    };
    let retention = if is_past_retention(job, now) {
        "Retention ended"
    } else {
        "Kept until"
    };
    let stored = if is_of_machine {
        "Stored and signed by the sensor"
    } else {
        "Stored, and read back by the operator"
    };
    let hold = html! { @if let Some(hold) = LegalHold::of(&job.metadata) { "Legal hold by " (hold.by) ": " (hold.reason) } };
    html! {
        @if let Some(uid) = adopted_uid(&job.metadata) {
            (step(Level::Info, "Adopted", Some(created(job)), html! { "This CaptureJob was created for the stored capture " code { (uid) } }))
        }
        (step(Level::Good, stored, Some(artifact.verified_at.0), html! { @if let Some(sha256) = &status.sha256 { (hash(sha256)) } }))
        @if let Some(deadline) = &status.retention_deadline { (step(Level::Info, retention, Some(deadline.0), hold)) }
    }
}

fn ledger(records: &Records) -> Markup {
    let missing = |details| notice(Level::Unknown, "Ledger records are not available.", details);
    match records {
        Records::NotConfigured => missing(html! {
            "They need the flags of " code { "trawlctl audit list" } ", such as " code { "--config trawl.yaml --credentials-dir auditor/" } "."
        }),
        Records::NoManifest => {
            missing(html! { "Without a manifest, the capture cannot be identified in the ledger." })
        }
        Records::Loading => missing(html! { "The ledger is still being read." }),
        Records::Failed(failure, _) => html::failure(failure),
        Records::Read { records, .. } if records.is_empty() => notice(
            Level::Warn,
            "This ledger has no record of the capture.",
            html! { "Check that it is the ledger of this installation." },
        ),
        Records::Read { records, at } => html! {
            (html::table("records", "Ledger records", &["Time", "Action", "Decision", "By", "Message"], html! { @for record in records { (row(record)) } }))
            small { "As of " (html::time(*at)) ". " code { "trawlctl audit verify" } " checks that no record was changed or removed." }
        },
    }
}

fn row(Record { entry, .. }: &Record) -> Markup {
    let level = match entry.decision {
        Decision::Allowed | Decision::Succeeded => Level::Good,
        Decision::Denied | Decision::Failed => Level::Bad,
    };
    html! {
        tr {
            th scope="row" { (html::time(entry.recorded_at)) }
            td { (entry.action) }
            td { (badge(level, entry.decision.as_str())) }
            td.prose { (entry.actor.username) }
            td.prose { (entry.message) @if entry.resource.uid.is_empty() { small { "names the capture without its UID" } } }
        }
    }
}

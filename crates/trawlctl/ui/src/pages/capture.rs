//! The page of one capture: its evidence, and the buttons to read and save it.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::names::OBSERVATION_ANNOTATION;
use trawl_api::{CaptureJob, CaptureJobStatus};
use trawl_view::table::bytes;

use super::evidence::Evidence;
use super::{captures, transcript};
use crate::capture_row::{is_in_progress, why};
use crate::download::{FileState, has_artifact, is_past_retention};
use crate::html::{self, Level, notice};
use crate::ledger::Records;
use crate::search_form::{Input, SearchForm, SearchPage};
use trawl_client::progress::Progress;
use trawl_client::{Failure, Platform};

const IN_THE_FILE: &str = "Timeline, losses, flows and protocols are in the capture file";

pub fn of_job(
    job: &CaptureJob,
    platform: Platform,
    cut_warnings: &[String],
    file_state: &FileState,
    records: &Records,
    may_download: bool,
    now: Timestamp,
) -> Markup {
    let view = match file_state {
        FileState::Read(view, _) if has_artifact(job, now) => Some(&**view),
        _ => None,
    };
    let status = job.status.as_ref();
    html! {
        p {
            (captures::phase(status.and_then(|status| status.phase))) " · " (why(job))
            @if let Some(id) = job.annotations().get(OBSERVATION_ANNOTATION) {
                " · " a href=(SearchForm::new(SearchPage::Record).with(Input::Id, id).link()) { "Show the record" }
            }
        }
        div {
            @for warning in cut_warnings {
                (notice(Level::Warn, "When it was created:", html! { (html::capitalized(warning)) "." }))
            }
            (job_problems(job))
        }
        div { (missing_content(job, file_state, now)) }
        form.actions aria-label="Actions" method="post" {
            @if has_artifact(job, now) {
                // A file that was read stays on this machine.
                @if may_download || view.is_some() { (buttons(job, file_state)) }
                @else { (html::not_allowed("download this capture", trawl_client::roles::Permission::DOWNLOAD)) }
            }
        }
        (Evidence { job: Some(job), platform: Some(platform), view, records, now, has_links: true }.content())
    }
}

/// Why the job has failed, or is waiting.
pub fn job_problems(job: &CaptureJob) -> Markup {
    let status = job.status.as_ref();
    html! {
        @if let Some(failure) = status.and_then(|status| status.failure.as_ref()) {
            (notice(Level::Bad, &format!("{} while {}:", failure.reason, failure.failed_phase), html! { (failure.message) }))
        }
        @if let Some(condition) = status.and_then(trawl_client::capture::waiting_for) {
            (notice(Level::Warn, &format!("Waiting, {}:", condition.reason), html! { (condition.message) }))
        }
    }
}

pub fn of_file(file_state: &FileState, records: &Records, now: Timestamp) -> Markup {
    html! {
        @match file_state {
            FileState::Read(view, _) => {
                form.actions aria-label="Actions" action="report" { button formaction="transcript" { (transcript::BUTTON) } button { "Save report" } }
                (Evidence { job: None, platform: None, view: Some(view), records, now, has_links: true }.content())
            }
            FileState::Failed(failure) => (html::failure(failure)),
            FileState::Reading(progress) => (reading(progress)),
            FileState::NotRead => {}
        }
        p.muted { "This page reads the file again whenever it changes." }
    }
}

pub fn download_failed(name: &str, failure: &Failure) -> Markup {
    html! { (html::failure(failure)) p { a href=(html::link("capture", name)) { "Back to " (name) } } }
}

/// Why the content of the file is not shown.
fn missing_content(job: &CaptureJob, file_state: &FileState, now: Timestamp) -> Markup {
    let missing = |why: &str, details| notice(Level::Unknown, &format!("{IN_THE_FILE}, {why}."), details);
    let phase = job.status.as_ref().and_then(|status| status.phase);
    match file_state {
        _ if is_in_progress(phase) => missing("which is not stored yet", html! {}),
        _ if is_past_retention(job, now) => missing("whose retention is over", html! {}),
        _ if job
            .status
            .as_ref()
            .is_some_and(CaptureJobStatus::has_unverified_file) =>
        {
            missing(
                "which is kept unverified",
                html! { "An administrator can get it with " code { "trawlctl capture download --unverified" } "." },
            )
        }
        _ if !has_artifact(job, now) => missing("and none was stored", html! {}),
        FileState::NotRead => missing(
            "which was not read yet",
            html! { "Reading it is a download, which is logged with your name." },
        ),
        FileState::Reading(progress) => reading(progress),
        FileState::Failed(failure) => html::failure(failure),
        FileState::Read(..) => html! {},
    }
}

pub fn reading(progress: &Progress) -> Markup {
    notice(
        Level::Info,
        "Reading the file…",
        html! { (bytes(progress.position())) " so far." },
    )
}

fn buttons(job: &CaptureJob, file_state: &FileState) -> Markup {
    let button = |action, label: &str, is_primary| {
        html! { button.primary[is_primary] formaction=(html::link(action, &job.name_any())) { (label) } }
    };
    let is_read = matches!(file_state, FileState::Read(..));
    html! {
        @if matches!(file_state, FileState::NotRead | FileState::Failed(_)) { (button("read", "Read the packets", true)) }
        (button("follow", transcript::BUTTON, false))
        (button("download", "Download pcapng", is_read))
        (button("manifest", "Download manifest", false))
        @if is_read { (button("report", "Save report", false)) }
        a href=(super::handover::link(&job.name_any())) { "Hand over" }
    }
}

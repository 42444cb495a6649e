//! What is known of one capture, for its page and its report.

use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::CaptureJob;
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verdict::Verdict;
use trawl_view::table::bytes;
use trawl_view::{Caveats, SignatureCheck, View};

use super::transcript::{TranscriptQuery, flows};
use super::warning::Warning;
use super::{chain, losses, timeline};
use crate::chart;
use crate::html::{self, Level, notice, number, section};
use crate::ledger::Records;
use trawl_client::resource::Printable;
use trawl_client::{Failure, Platform, verify, view};

const MAX_FLOWS: usize = 15;
const MAX_PROTOCOLS: usize = 12;

/// A job, the content of a file, or both.
pub struct Evidence<'a> {
    pub job: Option<&'a CaptureJob>,
    /// Where the job runs. `None` if no job is shown.
    pub platform: Option<Platform>,
    pub view: Option<&'a View>,
    pub records: &'a Records,
    pub now: Timestamp,
    /// False in a report, which has no server behind it.
    pub has_links: bool,
}

/// Whether a file can be relied on, and why.
pub struct Verification {
    pub level: Level,
    pub title: &'static str,
    explanation: &'static str,
}

impl Evidence<'_> {
    pub fn manifest(&self) -> Option<&Manifest> {
        self.view?.manifest()
    }

    fn check(&self) -> Result<(), Failure> {
        self.view.map_or(Ok(()), |view| check(self.job, view))
    }

    pub fn verification(&self) -> Option<Verification> {
        Some(match self.view?.signature() {
            _ if self.check().is_err() => Verification {
                level: Level::Bad,
                title: "Verification failed.",
                explanation: "The file is truncated, or differs from its manifest or from the status of its capture.",
            },
            Some(SignatureCheck::Verified) => Verification {
                level: Level::Good,
                title: "Verified.",
                explanation: "The file matches its manifest, and a trusted key signed the manifest.",
            },
            Some(SignatureCheck::NotChecked) => Verification {
                level: Level::Warn,
                title: "Signature not checked.",
                explanation: "The file matches its manifest, but anyone could have written both. Check it with --manifest-key.",
            },
            Some(SignatureCheck::NotSigned) => Verification {
                level: Level::Warn,
                title: "Not signed.",
                explanation: "The file matches its manifest, but anyone could have written both.",
            },
            None => Verification {
                level: Level::Unknown,
                title: "No manifest.",
                explanation: "The file cannot be verified.",
            },
        })
    }

    pub fn content(&self) -> Markup {
        html! {
            div { @if let Some(warning) = Warning::of(self.job, self.view) { (warning.notice()) } }
            div { @if let Some(view) = self.view { (self.file_content(view)) } }
            (section("Filter", self.filter()))
            (section("Chain of custody", chain::content(self)))
            @if let Some((job, platform)) = self.job.zip(self.platform) {
                (section(if platform.is_cluster() { "CaptureJob" } else { "Request and status" }, html::description(&job.describe(platform, self.now))))
            }
        }
    }

    fn file_content(&self, view: &View) -> Markup {
        // What a manifest says of coverage and loss is not true of a file that differs from it.
        let manifest = view.manifest().filter(|_| self.check().is_ok());
        // A verdict of missing packets is at the top of the page.
        let remarks = view.verdict().filter(Verdict::has_remarks);
        let Caveats { mut warnings, notes } = Caveats::of(remarks.as_ref(), manifest);
        warnings.extend(view.file_warnings());
        let name = self
            .has_links
            .then(|| self.job.map(ResourceExt::name_any).unwrap_or_default());
        html! {
            div role="status" {
                @if let Some(Verification { level, title, explanation }) = self.verification() { (notice(level, title, html! { (explanation) })) }
                @if let Err(failure) = self.check() { (html::failure(&failure)) }
                @for warning in warnings { (notice(Level::Warn, "Warning.", html! { (html::capitalized(&warning)) })) }
                @for note in notes { (notice(Level::Info, "Note.", html! { (html::capitalized(&note)) })) }
            }
            dl.tiles {
                div.card { dt { "Packets" } dd { (number(view.count().packets)) } }
                div.card { dt { "File size" } dd { (bytes(view.measured().size_bytes)) } }
                div.card { dt { "Covered" } dd {
                    @if view.claim_warnings().is_empty() { (timeline::coverage(manifest)) } @else { (html::badge(Level::Warn, "not proved")) }
                } }
                div.card { dt { "Lost on the sensor" } dd { (losses::total(manifest)) } }
            }
            (section("Timeline", timeline::content(view, manifest)))
            div.columns {
                (section("Loss by stage", losses::content(view, manifest, self.job)))
                (section("Protocols", protocols(view)))
            }
            (section("Largest flows", flows(view, name.as_deref())))
            (section("Request and file", html::fields(&[view.request_fields(), view.file_fields()].concat())))
        }
    }

    fn filter(&self) -> Markup {
        let requested = match (self.manifest(), self.job) {
            (Some(manifest), _) => &manifest.filter,
            (None, Some(job)) => &job.spec.filter,
            (None, None) => return html! { p { "Not known: only a manifest records the filter." } },
        };
        let Some(requested) = requested.as_ref().filter(|text| !text.is_empty()) else {
            return html! { p { "None: every packet matches." } };
        };
        html! {
            dl {
                dt { "As written" } dd { code { (requested) } }
                dt { "As understood" }
                @if let Some(expansion) = self.manifest().and_then(|manifest| manifest.expansion.as_ref()) {
                    dd { code { (expansion.normalized) } }
                    dt { "Also matches" }
                    dd { (Some(expansion.additions().join(", ")).filter(|text| !text.is_empty()).as_deref().unwrap_or("nothing more")) }
                    @for left_out in &expansion.left_out { dt { "Left out" } dd { (left_out.layer) ": " (left_out.reason) } }
                } @else if self.manifest().is_some() {
                    dd { "The manifest does not say." }
                } @else {
                    dd { "Not known until the packets are read: it is in the manifest." }
                }
            }
        }
    }
}

/// Fails if the file is damaged, or differs from its manifest or from the status of its job.
pub fn check(job: Option<&CaptureJob>, view: &View) -> Result<(), Failure> {
    view::check(view)?;
    let differences = job.map(|job| verify::compare_with_status(job, view.measured()));
    match differences.filter(|differences| !differences.is_empty()) {
        Some(differences) => {
            Err(Failure::new(differences.join("; ")).hint("do not rely on this file; tell the administrator"))
        }
        None => Ok(()),
    }
}

fn protocols(view: &View) -> Markup {
    let (all, total) = (view.protocols(), view.count().bytes.max(1));
    if all.is_empty() {
        return html! { p { "The file has no packets." } };
    }
    let rows = html! {
        @for (name, count) in all.iter().take(MAX_PROTOCOLS) {
            @let share = count.bytes as f64 / total as f64;
            tr {
                th scope="row" { (name) }
                td { (number(count.packets)) }
                td { (bytes(count.bytes)) }
                td { (format!("{:.1} %", share * 100.0)) (chart::share(share)) }
            }
        }
    };
    html! {
        (html::table("counts", "Protocols", &["Protocol", "Packets", "On the wire", "Share of bytes"], rows))
        @if all.len() > MAX_PROTOCOLS { p.muted { "And " (html::counted(all.len() - MAX_PROTOCOLS, "smaller one")) "." } }
    }
}

/// With the `name` of the capture, which is empty for a local file, each flow links to its transcript.
fn flows(view: &View, name: Option<&str>) -> Markup {
    let largest = view.flows(MAX_FLOWS);
    if largest.rows.is_empty() {
        return html! { p { "The file has no IP packets." } };
    }
    html! {
        (flows::table("Largest flows", &largest, name.map(TranscriptQuery::of_list).as_ref()))
        @if let Some(name) = name { (flows::form(name, "")) }
    }
}

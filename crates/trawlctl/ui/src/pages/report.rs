//! The page of a capture as one document that needs nothing else.

use maud::{Markup, PreEscaped, html};
use trawl_view::View;

use super::evidence::Evidence;
use crate::html::{self, STYLE};

pub fn document(evidence: &Evidence<'_>, view: &View) -> Markup {
    let title = format!(
        "Report on {}",
        view.manifest().map_or(view.name(), |manifest| &manifest.job.name)
    );
    let head = html! {
        meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:";
        style { (PreEscaped(STYLE)) }
    };
    let body = html! {
        main {
            h1 { (title) }
            p.muted { "Written by trawlctl " (env!("CARGO_PKG_VERSION")) " at " (html::time(evidence.now)) ". Ages are relative to that time." }
            (evidence.content())
            (html::section("How to check this report", instructions(view)))
        }
    };
    html::document(&title, head, body)
}

fn instructions(view: &View) -> Markup {
    let json = view
        .manifest()
        .and_then(|manifest| String::from_utf8(manifest.to_json().ok()?).ok());
    html! {
        p { "This report is not signed, and contains no packets. It describes the file for which " code { "sha256sum" } " prints"
            @if let Some(stored) = view.compressed() { " this, after " code { (stored.format) " -d" } } ":" }
        pre { (view.measured().sha256) }
        @if let Some(json) = json {
            p { "To repeat the check, save the manifest below, get the public key from the administrator of the installation, and run:" }
            pre { "trawlctl capture verify FILE --manifest MANIFEST --manifest-key KEY" }
            pre #manifest { (json) }
        }
    }
}

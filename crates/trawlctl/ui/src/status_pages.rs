//! The pages that show a status or a capture, rendered without a cluster. `trawl-promises` compares them with the other views.

use std::sync::Arc;

use jiff::Timestamp;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_client::Platform;
use trawl_transcript::Capture;
use trawl_view::View;

use crate::connection::NoData;
use crate::handover::documents::readme_caveats;
use crate::ledger::Records;
use crate::pages::evidence::Evidence;
use crate::pages::transcript::TranscriptQuery;
use crate::pages::{handover, now, policies, report, timeline, transcript};
use crate::watch::{CacheEntry, Listing, Snapshot};

/// The HTML of the pages Now and Policies.
pub struct StatusPages {
    pub now: String,
    pub policies: String,
}

impl StatusPages {
    /// Renders an installation that has only this tap and this policy.
    pub fn of(tap: &NetworkTap, policy: &CapturePolicy, now: Timestamp) -> Self {
        let objects = now::Objects {
            platform: Platform::Cluster,
            taps: snapshot(tap, now),
            policies: snapshot(policy, now),
            mirrors: Err(NoData::Loading),
            captures: Err(NoData::Loading),
        };
        Self {
            now: now::content(&objects, now).0,
            policies: policies::content(&objects.policies, &objects.captures, objects.platform, now).0,
        }
    }
}

/// The pages and documents about one capture file.
pub struct CapturePages {
    /// The report, which has the content of the capture's page.
    pub report: String,
    /// The tile "Covered" of that page.
    pub tile: String,
    pub transcript: String,
    /// The end of a handover's README.
    pub readme: String,
    /// The page from which a handover is saved.
    pub handover: String,
}

impl CapturePages {
    /// Renders `file`, of which `view` is the summary.
    pub fn of(view: &View, file: &dyn Capture) -> Self {
        let evidence = Evidence {
            job: None,
            platform: None,
            view: Some(view),
            records: &Records::NotConfigured,
            now: Timestamp::UNIX_EPOCH,
            has_links: false,
        };
        Self {
            report: report::document(&evidence, view).0,
            tile: timeline::coverage(view.manifest()).0,
            transcript: transcript::content(&TranscriptQuery::default(), None, Some(view), file, &[])
                .1
                .0,
            readme: readme_caveats(&view.caveats()),
            handover: handover::ready(&view.caveats(), 0).0,
        }
    }
}

fn snapshot<T: CacheEntry>(object: &T::Object, now: Timestamp) -> Snapshot<T> {
    Ok(Listing {
        items: vec![Arc::new(T::new(object.clone(), None, now))],
        total_while_loading: None,
    })
}

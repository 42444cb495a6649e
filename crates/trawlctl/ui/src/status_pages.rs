//! The pages that show a status, rendered without a cluster. `trawl-promises` compares them with the other views.

use std::sync::Arc;

use jiff::Timestamp;
use trawl_api::{CapturePolicy, NetworkTap};

use crate::connection::NoData;
use crate::pages::{now, policies};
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
            taps: snapshot(tap, now),
            policies: snapshot(policy, now),
            mirrors: Err(NoData::Loading),
            captures: Err(NoData::Loading),
        };
        Self {
            now: now::content(&objects, now).0,
            policies: policies::content(&objects.policies, &objects.captures, now).0,
        }
    }
}

fn snapshot<T: CacheEntry>(object: &T::Object, now: Timestamp) -> Snapshot<T> {
    Ok(Listing {
        items: vec![Arc::new(T::new(object.clone(), None, now))],
        total_while_loading: None,
    })
}

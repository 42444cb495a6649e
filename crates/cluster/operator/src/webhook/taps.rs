//! Looks up the tap that a request names, for a warning. Never delays a request for long.

use std::time::Duration;

use kube::Api;
use tokio::sync::Semaphore;
use trawl_admission::TapReference;
use trawl_api::NetworkTap;
use trawl_api::validation::is_subdomain;

/// Longest lookup.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// Lookups at the same time; further ones return [`TapReference::Unknown`].
const MAX_LOOKUPS: usize = 16;

/// Looks up taps.
pub struct Taps {
    api: Api<NetworkTap>,
    permits: Semaphore,
}

impl Taps {
    /// Uses `api` for lookups.
    pub fn new(api: Api<NetworkTap>) -> Self {
        Self {
            api,
            permits: Semaphore::new(MAX_LOOKUPS),
        }
    }

    /// Whether the tap exists, if the API server responds in time.
    pub async fn look_up(&self, name: &str) -> TapReference {
        // An invalid name could lead to another path of the API.
        if !is_subdomain(name) {
            return TapReference::Unknown;
        }
        let Ok(_permit) = self.permits.try_acquire() else {
            return TapReference::Unknown;
        };
        match tokio::time::timeout(LOOKUP_TIMEOUT, self.api.get_metadata_opt(name)).await {
            Ok(Ok(Some(_))) => TapReference::Found,
            Ok(Ok(None)) => TapReference::Missing,
            Ok(Err(_)) | Err(_) => TapReference::Unknown,
        }
    }
}

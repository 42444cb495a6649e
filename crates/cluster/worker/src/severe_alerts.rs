//! Publishes the digest of severe alerts, from which the operator sends notifications.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use trawl_kube::apply::is_not_found;
use trawl_notify::{ALERTS_CONFIG_MAP, AlertDigest, DIGEST_FILE};

use crate::leader::Term;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The operator reports a digest that is three times as old.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How soon alerts that wait for a summary are stored.
const SUMMED_DELAY: Duration = Duration::from_secs(5);
const READ_ATTEMPTS: usize = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Continues the digest of the previous leader. After a failure, known hosts are announced again.
pub async fn resume(term: &Term) {
    let Some(map) = read(term).await else {
        return;
    };
    let stored = map
        .data
        .and_then(|data| serde_json::from_str::<AlertDigest>(data.get(DIGEST_FILE)?).ok());
    let own = &mut term.worker.state.lock().severe_alerts;
    if let Some(stored) = stored.filter(|stored| stored.last_message() >= own.last_message()) {
        *own = stored;
    }
}

/// Decisions wait for it, so it gives up soon.
async fn read(term: &Term) -> Option<ConfigMap> {
    for _ in 0..READ_ATTEMPTS {
        match timeout(
            REQUEST_TIMEOUT,
            term.api::<ConfigMap>().get_opt(ALERTS_CONFIG_MAP),
        )
        .await
        {
            Ok(Ok(map)) => return map,
            _ => sleep(CHECK_INTERVAL).await,
        }
    }
    tracing::warn!("cannot read the ConfigMap {ALERTS_CONFIG_MAP}; its waiting summaries are lost");
    None
}

/// Never returns.
pub async fn run(term: &Term) {
    let (mut published, mut renew_at) = ((None, 0), Instant::now());
    loop {
        let (last_message, waiting) = {
            let digest = &mut term.worker.state.lock().severe_alerts;
            digest.advance(Timestamp::now());
            (digest.last_message(), digest.waiting())
        };
        if waiting != published.1 {
            renew_at = renew_at.min(Instant::now() + SUMMED_DELAY);
        }
        if last_message != published.0 || renew_at <= Instant::now() {
            let pause = if publish(term).await {
                RENEWAL_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            (published, renew_at) = ((last_message, waiting), Instant::now() + pause);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Returns whether the digest is stored, or no receiver wants it.
pub async fn publish(term: &Term) -> bool {
    let digest = json!(term.worker.state.lock().severe_alerts).to_string();
    let (api, patch) = (
        term.api::<ConfigMap>(),
        Patch::Merge(json!({"data": {DIGEST_FILE: digest}})),
    );
    let error = match timeout(
        REQUEST_TIMEOUT,
        api.patch(ALERTS_CONFIG_MAP, &PatchParams::default(), &patch),
    )
    .await
    {
        Ok(Ok(_)) => return true,
        Ok(Err(error)) if is_not_found(&error) => {
            // To a receiver that is added later, every host is new.
            term.worker.state.lock().severe_alerts = AlertDigest::default();
            return true;
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".into(),
    };
    tracing::warn!(error, "cannot write the ConfigMap {ALERTS_CONFIG_MAP}; retrying");
    false
}

//! Follows Hubble Relay, and stores the cursor for the next leader.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::sync::mpsc;
use trawl_events::gap::{Gap, GapCause};
use trawl_hubble::{Cursor, Update};
use trawl_policy::sources::Source;

use crate::leader::Term;

const CONFIG_MAP: &str = "trawl-hubble-cursor";
const KEY: &str = "cursor.json";

/// Returns only when no Relay is configured.
pub async fn follow(term: &Term, updates: mpsc::Sender<Update>) {
    let Some(relay) = &term.worker.relay else { return };
    let state = &term.worker.state;
    state.lock().sources.hubble = Err("connecting to Hubble Relay".into());
    let cursor = loop {
        match load_cursor(term).await {
            Ok(cursor) => break cursor,
            Err(error) => {
                state.lock().sources.hubble = Err(format!("cannot read the ConfigMap {CONFIG_MAP}: {error}"));
            }
        }
        tokio::time::sleep(term.worker.timing.cursor_retry).await;
    };
    state.lock().cursor = Some(cursor.clone());
    let widest_window = || {
        let state = state.lock();
        let armed = state.engine.policies().iter().filter(|policy| policy.spec.armed);
        armed
            .filter_map(|policy| Some(policy.threshold()?.window.get()))
            .max()
            .unwrap_or_default()
    };
    trawl_hubble::follow(relay, cursor, widest_window, updates).await;
}

async fn load_cursor(term: &Term) -> kube::Result<Cursor> {
    let stored = term
        .api::<ConfigMap>()
        .get(CONFIG_MAP)
        .await?
        .data
        .and_then(|mut data| data.remove(KEY));
    match stored.map(|text| serde_json::from_str(&text)) {
        Some(Ok(cursor)) => return Ok(cursor),
        Some(Err(_)) => term.worker.report_gap(
            Source::Hubble,
            Gap::new(GapCause::NotReplayable, "the stored cursor is invalid"),
        ),
        None => {}
    }
    Ok(Cursor::new(Timestamp::now()))
}

/// Stores the cursor. After a failure the next leader replays more.
pub async fn save_cursor(term: &Term, cursor: &Cursor) {
    let patch = Patch::Merge(json!({"data": {KEY: json!(cursor).to_string()}}));
    if let Err(error) = term
        .api::<ConfigMap>()
        .patch(CONFIG_MAP, &PatchParams::default(), &patch)
        .await
    {
        tracing::warn!(%error, "cannot store the cursor of Hubble");
    }
}

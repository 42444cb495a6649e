//! Stores a change of the mutes, without undoing what another user has changed meanwhile.

use http::header::CONTENT_TYPE;
use jiff::Timestamp;
use kube::{Client, Resource, ResourceExt};
use serde_json::json;
use trawl_api::{Mute, NetworkTap};

use super::{Change, Requester, find, status};
use crate::admission::retrying;
use crate::connect::{Connected, api_failure};
use crate::download::ticket::whoami;
use crate::{Failure, resource};

const ATTEMPTS: usize = 10;

/// The name under which this user's mutes are recorded. `None` if it cannot be found.
pub async fn user(cluster: &Connected) -> Option<String> {
    match cluster.local {
        Some(_) => uzers::get_effective_username()?.into_string().ok(),
        None => whoami(&cluster.client).await.ok()?.username,
    }
}

/// Returns the tap as it is stored afterwards. Lifting a mute that does not exist changes nothing.
pub async fn apply(
    cluster: &Connected,
    name: &str,
    change: &Change,
    requester: &Requester,
) -> Result<NetworkTap, Failure> {
    let mut tap: NetworkTap = resource::get(cluster, name).await?;
    for _ in 0..ATTEMPTS {
        let now = Timestamp::now();
        if let Some(other) = change.unconfirmed(&tap, requester, now) {
            let other = status::line_with_author(&tap, other, now);
            return Err(Failure::new(format!(
                "nothing was changed, because tap {name} has another mute: {other}"
            ))
            .hint("check that mute, and then confirm the change"));
        }
        if matches!(change, Change::Unmute(scope) if find(&tap, scope).is_none()) {
            return Ok(tap);
        }
        let mutes = change.applied_to(&tap, now)?;
        let error = match replace_mutes(&cluster.client, &tap, &mutes).await {
            Ok(stored) => return Ok(stored),
            Err(error) => error,
        };
        let failure = api_failure("cannot change the mutes", &cluster.namespace, &error);
        // A failed test of a JSON patch has the same status as an invalid object.
        if !matches!(&error, kube::Error::Api(status) if [409, 422].contains(&status.code)) {
            return Err(failure);
        }
        let generation = tap.metadata.generation;
        tap = resource::get(cluster, name).await?;
        if tap.metadata.generation == generation {
            return Err(failure);
        }
    }
    Err(Failure::new("cannot change the mutes: others keep changing the tap").hint("try again"))
}

/// The precondition is the generation, because each report of a sensor changes the resource version.
async fn replace_mutes(client: &Client, tap: &NetworkTap, mutes: &[Mute]) -> kube::Result<NetworkTap> {
    const PATH: &str = "/spec/analyzers/suricata/mutes";
    let write = match mutes {
        [] => json!({"op": "remove", "path": PATH}),
        _ => json!({"op": "add", "path": PATH, "value": mutes}),
    };
    let patch = json!([
        {"op": "test", "path": "/metadata/uid", "value": tap.metadata.uid},
        {"op": "test", "path": "/metadata/generation", "value": tap.metadata.generation},
        write,
    ]);
    let taps = NetworkTap::url_path(&(), tap.metadata.namespace.as_deref());
    let request = http::Request::patch(format!("{taps}/{}?fieldManager=trawlctl", tap.name_any()))
        .header(CONTENT_TYPE, "application/json-patch+json")
        .body(patch.to_string().into_bytes())
        .map_err(kube::Error::HttpError)?;
    // The future of a closure that borrows is not `Send`, which a route must be.
    let client = client.clone();
    let attempt = move || {
        let (client, request) = (client.clone(), request.clone());
        async move { client.request::<NetworkTap>(request).await }
    };
    retrying(attempt).await
}

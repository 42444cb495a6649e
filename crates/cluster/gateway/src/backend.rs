//! Requests to the API server, the store and the audit ledger.

use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, TokenReviewStatus};
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec, SubjectAccessReviewStatus,
};
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client};
use trawl_api::CaptureJob;
use trawl_api::names::{GATEWAY_AUDIENCE, GROUP};
use trawl_artifact::manifest::MAX_MANIFEST_BYTES;
use trawl_audit::{Entry, Ledger};
use trawl_store::{Store, StoreError};

use crate::authorize::Backend;
use crate::checks::{Artifact, Identity};
use crate::error::ApiError;
use crate::http::Delivery;
use crate::request::{Access, BearerToken, Target};
use crate::tickets::Tickets;

/// Time for one answer. A later one counts as an outage.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The services of an installation, asked with the gateway's own identity.
#[derive(Clone)]
pub struct Services {
    pub client: Client,
    pub store: Store,
    pub ledger: Arc<dyn Ledger>,
    pub tickets: Tickets,
}

impl Backend for Services {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    async fn review_token(&self, token: &BearerToken) -> Result<TokenReviewStatus, String> {
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: Some(token.expose().to_owned()),
                audiences: Some(vec![GATEWAY_AUDIENCE.to_owned()]),
            },
            ..TokenReview::default()
        };
        let api: Api<TokenReview> = Api::all(self.client.clone());
        let review = with_timeout("TokenReview", api.create(&PostParams::default(), &review)).await?;
        let status = review.status;
        status.ok_or_else(|| "TokenReview: no status in the answer".to_owned())
    }

    async fn redeem_ticket(&self, name: &str, access: Access<'_>) -> Result<Identity, ApiError> {
        self.tickets.redeem(name, access).await
    }

    async fn review_access(
        &self,
        caller: &Identity,
        access: Access<'_>,
    ) -> Result<SubjectAccessReviewStatus, String> {
        let review = SubjectAccessReview {
            spec: SubjectAccessReviewSpec {
                resource_attributes: Some(attributes(access)),
                user: Some(caller.username.clone()),
                uid: caller.uid.clone(),
                groups: Some(caller.groups.clone()),
                extra: Some(caller.extra.clone()),
                ..SubjectAccessReviewSpec::default()
            },
            ..SubjectAccessReview::default()
        };
        let api: Api<SubjectAccessReview> = Api::all(self.client.clone());
        let params = PostParams::default();
        let review = with_timeout("SubjectAccessReview", api.create(&params, &review)).await?;
        let status = review.status;
        status.ok_or_else(|| "SubjectAccessReview: no status in the answer".to_owned())
    }

    async fn get_job(&self, target: &Target) -> Result<Option<CaptureJob>, String> {
        let api: Api<CaptureJob> = Api::namespaced(self.client.clone(), target.namespace());
        with_timeout("get capturejob", api.get_opt(target.name())).await
    }

    async fn object_size(&self, key: &str, version: Option<&str>) -> Result<Option<u64>, String> {
        let size = async { if_found(self.store.head_version(key, version).await.map(|info| info.size)) };
        with_timeout("head", size).await
    }

    async fn read_manifest(&self, key: &str) -> Result<Option<Vec<u8>>, String> {
        let read = async { self.store.get(key).await?.into_bytes(MAX_MANIFEST_BYTES).await };
        with_timeout("manifest", async { if_found(read.await) }).await
    }

    async fn record(&self, entry: Entry) -> Result<(), String> {
        with_timeout("audit", self.ledger.commit(entry)).await.map(drop)
    }
}

impl Delivery for Services {
    async fn presign(&self, artifact: &Artifact, ttl: Duration) -> Result<Option<String>, String> {
        let url = self
            .store
            .presign_get(&artifact.key, artifact.version.as_deref(), ttl)
            .await
            .map_err(|error| error.to_string())?;
        Ok(url.map(|url| url.expose().to_owned()))
    }

    async fn read(
        &self,
        artifact: &Artifact,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, std::io::Error>>, String> {
        let version = artifact.version.as_deref();
        let object = with_timeout(
            "read",
            self.store.get_version_range(&artifact.key, version, range),
        )
        .await?;
        Ok(object.stream.map_err(std::io::Error::other).boxed())
    }
}

/// For readiness: whether each of them answers.
impl Services {
    pub async fn check_api_server(&self) -> Result<(), String> {
        let version = self.client.apiserver_version();
        with_timeout("version", version).await.map(drop)
    }

    pub async fn check_store(&self) -> Result<(), String> {
        with_timeout("store", self.store.check_credential()).await
    }

    pub async fn check_ledger(&self) -> Result<(), String> {
        with_timeout("audit", self.ledger.health()).await
    }
}

/// The permission of RBAC.
fn attributes(access: Access<'_>) -> ResourceAttributes {
    let in_group = ResourceAttributes {
        group: Some(GROUP.into()),
        ..ResourceAttributes::default()
    };
    match access {
        Access::Download(target) => ResourceAttributes {
            resource: Some("capturejobs".into()),
            subresource: Some("download".into()),
            verb: Some("get".into()),
            namespace: Some(target.namespace().into()),
            name: Some(target.name().into()),
            ..in_group
        },
        // Only administrators may restore captures, which also claims stored objects that no job has verified.
        Access::Unverified(target) => ResourceAttributes {
            subresource: Some("adopt".into()),
            verb: Some("create".into()),
            ..attributes(Access::Download(target))
        },
        Access::Hunt { namespace } => ResourceAttributes {
            resource: Some(trawl_search::hunt::RESOURCE.into()),
            verb: Some(trawl_search::hunt::VERB.into()),
            namespace: Some(namespace.into()),
            ..in_group
        },
        Access::Search { namespace } => ResourceAttributes {
            resource: Some(trawl_search::RESOURCE.into()),
            verb: Some(trawl_search::VERB.into()),
            namespace: Some(namespace.into()),
            ..in_group
        },
    }
}

fn if_found<T>(found: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match found {
        Err(StoreError::NotFound { .. }) => Ok(None),
        found => found.map(Some),
    }
}

pub(crate) async fn with_timeout<T, E: Display>(
    what: &str,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    match tokio::time::timeout(TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| format!("{what}: {error}")),
        Err(_) => Err(format!("{what}: timed out after {} s", TIMEOUT.as_secs())),
    }
}

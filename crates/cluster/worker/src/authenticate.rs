//! Finds the sensor, capture or gateway that a token belongs to, by TokenReview.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use trawl_api::NetworkTap;
use trawl_api::names::WORKER_AUDIENCE;
use trawl_config::pods::{capture_objects_name, tap_objects_name};
use trawl_events::observation::Tap;

use crate::Refusal;

const REVIEW_TIMEOUT: Duration = Duration::from_secs(10);
/// Bounds the load that callers without a valid token put on the API server.
const MAX_REVIEWS: usize = 4;
const MAX_TOKEN_BYTES: usize = 8192;
/// The API server sets it for a token that is bound to a pod.
const NODE_CLAIM: &str = "authentication.kubernetes.io/node-name";
const GATEWAY_ACCOUNT: &str = "trawl-gateway";
const NO_TAP: Refusal = Refusal::Forbidden("the token does not belong to the ServiceAccount of a NetworkTap");

/// An authenticated sensor.
#[derive(Clone, Debug)]
pub struct SensorIdentity {
    pub tap: Tap,
    pub node: String,
}

#[derive(Clone, Debug)]
pub(crate) enum Caller {
    Sensor(SensorIdentity),
    /// May only ask for pods.
    Capture,
    /// May only search archives.
    Gateway,
}

pub struct Authenticator {
    client: Client,
    namespace: String,
    review_lifetime: Duration,
    reviews: Semaphore,
    /// Each peer waits for one review at a time, so that none can keep the others waiting.
    waiting: Mutex<HashSet<IpAddr>>,
    /// By the hash of the token.
    cache: Mutex<HashMap<[u8; 32], (Instant, Caller)>>,
    /// The names of the taps by their UIDs, which never change. The tokens of a deleted tap fail their review.
    tap_names: Mutex<HashMap<String, String>>,
}

/// Removes a peer from the waiting ones, also when its request is cancelled.
struct Waiting<'a>(&'a Mutex<HashSet<IpAddr>>, IpAddr);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl Authenticator {
    /// For the taps in `namespace`. The review of a token is used again for `review_lifetime`.
    pub fn new(client: Client, namespace: String, review_lifetime: Duration) -> Self {
        Self {
            client,
            namespace,
            review_lifetime,
            reviews: Semaphore::new(MAX_REVIEWS),
            waiting: Mutex::default(),
            cache: Mutex::default(),
            tap_names: Mutex::default(),
        }
    }

    pub(crate) async fn authenticate(&self, peer: IpAddr, token: &str) -> Result<SensorIdentity, Refusal> {
        match self.caller(peer, token).await? {
            Caller::Sensor(sensor) => Ok(sensor),
            Caller::Capture | Caller::Gateway => Err(NO_TAP),
        }
    }

    pub(crate) async fn caller(&self, peer: IpAddr, token: &str) -> Result<Caller, Refusal> {
        if !(1..=MAX_TOKEN_BYTES).contains(&token.len()) {
            return Err(Refusal::Unauthenticated);
        }
        let key: [u8; 32] = Sha256::digest(token).into();
        if let Some((_, caller)) = self
            .cache
            .lock()
            .get(&key)
            .filter(|(at, _)| at.elapsed() < self.review_lifetime)
        {
            return Ok(caller.clone());
        }
        if !self.waiting.lock().insert(peer) {
            return Err(Refusal::ReviewPending);
        }
        let _waiting = Waiting(&self.waiting, peer);
        let review = async {
            let _permit = self.reviews.acquire().await;
            self.identify(self.review(token).await?).await
        };
        let caller = tokio::time::timeout(REVIEW_TIMEOUT, review).await;
        let caller = caller.map_err(|error| Refusal::unavailable("cannot review the token", error))??;
        let mut cache = self.cache.lock();
        cache.retain(|_, (at, _)| at.elapsed() < self.review_lifetime);
        cache.insert(key, (Instant::now(), caller.clone()));
        Ok(caller)
    }

    async fn review(&self, token: &str) -> Result<UserInfo, Refusal> {
        let audiences = Some(vec![WORKER_AUDIENCE.to_owned()]);
        let spec = TokenReviewSpec {
            token: Some(token.into()),
            audiences: audiences.clone(),
        };
        let review = TokenReview {
            spec,
            ..TokenReview::default()
        };
        let review = Api::all(self.client.clone())
            .create(&PostParams::default(), &review)
            .await;
        let status = review
            .map_err(|error| Refusal::unavailable("cannot review the token", error))?
            .status;
        // An authenticator that knows no audiences accepts tokens for the API server, and names none.
        let valid =
            status.filter(|status| status.authenticated == Some(true) && status.audiences == audiences);
        valid
            .and_then(|status| status.user)
            .ok_or(Refusal::Unauthenticated)
    }

    async fn identify(&self, user: UserInfo) -> Result<Caller, Refusal> {
        let prefix = format!("system:serviceaccount:{}:", self.namespace);
        let account = user
            .username
            .as_ref()
            .and_then(|name| name.strip_prefix(&prefix))
            .ok_or(NO_TAP)?;
        if account == GATEWAY_ACCOUNT {
            return Ok(Caller::Gateway);
        }
        if account.starts_with(&capture_objects_name("")) {
            return Ok(Caller::Capture);
        }
        let uid = account.strip_prefix(&tap_objects_name("")).ok_or(NO_TAP)?;
        let node = user.extra.and_then(|mut claims| claims.remove(NODE_CLAIM)?.pop());
        let node = node.ok_or(Refusal::Forbidden("the token is not bound to a pod on a node"))?;
        let tap = Tap {
            namespace: self.namespace.as_str().into(),
            name: self.tap_name(uid).await?.ok_or(NO_TAP)?.into(),
            uid: uid.into(),
        };
        Ok(Caller::Sensor(SensorIdentity { tap, node }))
    }

    /// Lists the taps only for a UID that is not known.
    async fn tap_name(&self, uid: &str) -> Result<Option<String>, Refusal> {
        if let Some(name) = self.tap_names.lock().get(uid) {
            return Ok(Some(name.clone()));
        }
        let api = Api::<NetworkTap>::namespaced(self.client.clone(), &self.namespace);
        let taps = api.list_metadata(&ListParams::default()).await;
        let taps = taps.map_err(|error| Refusal::unavailable("cannot list the NetworkTaps", error))?;
        let mut names = self.tap_names.lock();
        *names = taps
            .iter()
            .filter_map(|tap| Some((tap.uid()?, tap.name_any())))
            .collect();
        Ok(names.get(uid).cloned())
    }
}

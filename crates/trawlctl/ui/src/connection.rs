//! The client of the API server, made anew from the kubeconfig after failures: a new login needs no restart.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use kube::api::PostParams;
use kube::{Api, Client};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::Notify;
use trawl_api::names::GROUP;
use trawl_kube::client::with_response_timeout;

use trawl_client::cli::ClusterArgs;
use trawl_client::connect::{Cluster, Connected, Local, Proxies, causes, local};
use trawl_client::doctor::{self, Check};
use trawl_client::roles::Permission;
use trawl_client::{Failure, Platform};

/// An API server that has not begun its answer by then counts as unavailable.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Ends a response that stalls halfway. Longer than a watch is silent before it is renewed.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Least time between two new clients. Each runs the exec plugin, if there is one, which may open a login page.
const RENEWAL_PAUSE: Duration = Duration::from_secs(2);
const PLUGIN_RENEWAL_PAUSE: Duration = Duration::from_secs(30);
/// How long a live page, which renders each second, relies on an access review.
const REVIEW_MAX_AGE: Duration = Duration::from_secs(15);

pub struct Connection {
    pub context: String,
    pub namespace: String,
    /// The sensors of this machine, if the pages show those.
    pub local: Option<Local>,
    proxies: Proxies,
    /// With context and namespace as they were at the start, so that `kubectl config use-context` changes no page.
    args: ClusterArgs,
    client: Mutex<Client>,
    failed: Notify,
    /// Recent answers, by permission and name of the object.
    reviews: Mutex<HashMap<String, (Instant, bool)>>,
}

/// Why objects cannot be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoData {
    Loading,
    /// RBAC denies the request. Holds the message of the API server.
    Denied(String),
    Failed(Failure),
}

impl Connection {
    pub async fn open(args: &ClusterArgs, mut cluster: Cluster) -> Result<Arc<Self>, Failure> {
        cluster.read_timeout = Some(READ_TIMEOUT);
        let connection = Arc::new(Self {
            context: cluster.context.clone(),
            namespace: cluster.namespace.clone(),
            local: cluster.local().cloned(),
            proxies: cluster.proxies.clone(),
            args: match cluster.local() {
                Some(local) => local.args(),
                None => ClusterArgs {
                    context: Some(cluster.context.clone()),
                    namespace: Some(cluster.namespace.clone()),
                    ..args.clone()
                },
            },
            client: Mutex::new(with_response_timeout(cluster.client().await?, RESPONSE_TIMEOUT)),
            failed: Notify::new(),
            reviews: Mutex::default(),
        });
        tokio::spawn(connection.clone().renew_after_failures());
        Ok(connection)
    }

    /// Runs the checks of `trawlctl doctor`.
    pub async fn checks(&self) -> Vec<Check> {
        match &self.local {
            Some(local) => doctor::check_local(local).await,
            None => doctor::check_all(self.client(), self.namespace.clone(), self.proxies.clone()).await,
        }
    }

    pub fn client(&self) -> Client {
        self.client.lock().clone()
    }

    pub fn connected(&self) -> Connected {
        Connected {
            client: self.client(),
            namespace: self.namespace.clone(),
            local: self.local.clone(),
        }
    }

    pub fn platform(&self) -> Platform {
        Local::platform(self.local.as_ref())
    }

    /// Whether the user has a right. False only if the API server says so; without an answer, the attempt decides.
    pub async fn may(&self, verb: &str, resource: &str, name: Option<&str>) -> bool {
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        let right = json!({"group": GROUP, "resource": resource, "subresource": subresource, "name": name, "verb": verb,
            "namespace": self.namespace});
        let review =
            serde_json::from_value(json!({"spec": {"resourceAttributes": right}})).unwrap_or_default();
        let reviews = Api::<SelfSubjectAccessReview>::all(self.client());
        let answer = reviews.create(&PostParams::default(), &review).await;
        answer
            .ok()
            .and_then(|answer| answer.status)
            .is_none_or(|status| status.allowed)
    }

    /// Like [`Self::may`], with an answer that is at most [`REVIEW_MAX_AGE`] old.
    pub async fn may_cached(&self, Permission { verb, resource, .. }: Permission<'_>, name: &str) -> bool {
        let key = format!("{verb} {resource} {name}");
        let known = {
            let mut reviews = self.reviews.lock();
            reviews.retain(|_, (at, _)| at.elapsed() < REVIEW_MAX_AGE);
            reviews.get(&key).copied()
        };
        if let Some((_, is_allowed)) = known {
            return is_allowed;
        }
        let is_allowed = self.may(verb, resource, Some(name)).await;
        self.reviews.lock().insert(key, (Instant::now(), is_allowed));
        is_allowed
    }

    /// The kubeconfig as it is now.
    pub fn reload(&self) -> Result<Cluster, Failure> {
        let mut cluster = Cluster::load(&self.args)?;
        cluster.read_timeout = Some(READ_TIMEOUT);
        Ok(cluster)
    }

    /// Explains an error, and asks for a new client where that may help.
    pub fn handle_error(&self, error: &kube::Error) -> NoData {
        if let Some(message) = local::refusal_in(error) {
            return NoData::Failed(Failure::new(message).hint("this page recovers by itself"));
        }
        let failure = match error {
            kube::Error::Api(status) if status.code == 403 => return NoData::Denied(status.message.clone()),
            kube::Error::Api(status) if status.code == 404 => {
                let failure = Failure::new("a CustomResourceDefinition of Trawl was not found");
                return NoData::Failed(failure.hint("install Trawl, or start again with another --context"));
            }
            kube::Error::Api(status) if status.code == 401 => {
                Failure::new("the API server does not accept your credentials; they may have expired")
                    .hint("log in again, or put a new token into the kubeconfig; this page recovers by itself")
            }
            kube::Error::SerdeError(error) => Failure::new(format!("an object cannot be read: {error}"))
                .hint("use the trawlctl of the version that is installed"),
            other => Failure::new(format!("the API server is unavailable: {}", causes(other)))
                .hint("check your network and your login, for example with kubectl version; this page recovers by itself"),
        };
        self.failed.notify_one();
        NoData::Failed(failure)
    }

    async fn renew_after_failures(self: Arc<Self>) {
        loop {
            self.failed.notified().await;
            let mut pause = RENEWAL_PAUSE;
            // A kubeconfig that cannot be used now leaves the old client, whose next failure leads here again.
            if let Ok(cluster) = self.reload() {
                if cluster.exec_plugin().is_some() {
                    pause = PLUGIN_RENEWAL_PAUSE;
                }
                if let Ok(client) = cluster.client().await {
                    *self.client.lock() = with_response_timeout(client, RESPONSE_TIMEOUT);
                }
            }
            tokio::time::sleep(pause).await;
        }
    }
}

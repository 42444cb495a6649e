//! Decides whether a path between Trawl and the API server is blocked, and names the cause.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trawl_kube::admission::AdmissionError;

use super::policies::{self, Allowed, WEBHOOK_PORT};
use crate::doctor::check::Check;

pub const API_ACCESS: &str = "API access";
const ADMISSION: &str = "admission";
/// Time in which a new operator takes over the Lease of one that has died.
const START_TIME: SignedDuration = SignedDuration::from_secs(30);
const AS_ADMINISTRATOR: &str = "run this as an administrator to have it checked";
const ALLOW_API_SERVER: &str = "add it to the Helm value network.apiServer, or to the NetworkPolicy trawl-api-server of your overlay: docs/install/network.md#the-api-server";
const OPEN_WEBHOOKS: &str = "set the Helm value network.webhooks to [default], or remove `from` of the NetworkPolicy trawl-webhooks in your overlay: docs/install/network.md";

/// What is known of the cluster's network. `None` stands for what the user may not read.
#[derive(Default)]
pub struct Network {
    pub policies: Option<Vec<NetworkPolicy>>,
    pub api_servers: Option<Vec<SocketAddr>>,
    pub has_cilium: bool,
    pub has_calico: bool,
    pub has_konnectivity: bool,
}

/// The state of the operator's pods.
#[derive(Default)]
pub struct OperatorPods {
    pub is_ready: bool,
    /// How long the oldest container has been running.
    pub uptime: Option<SignedDuration>,
    pub labels: BTreeMap<String, String>,
}

impl OperatorPods {
    pub fn of(pods: &[Pod], now: Timestamp) -> Self {
        let mut found = Self::default();
        for pod in pods
            .iter()
            .filter(|pod| pod.metadata.deletion_timestamp.is_none())
        {
            let Some(status) = &pod.status else { continue };
            let mut conditions = status.conditions.iter().flatten();
            found.is_ready |= conditions.any(|c| c.type_ == "Ready" && c.status == "True");
            let states = status
                .container_statuses
                .iter()
                .flatten()
                .filter_map(|c| c.state.as_ref());
            let starts = states.filter_map(|state| state.running.as_ref()?.started_at.as_ref());
            found.uptime = found
                .uptime
                .max(starts.map(|start| now.duration_since(start.0)).min());
            found.labels = pod.metadata.labels.clone().unwrap_or_default();
        }
        found
    }
}

/// Why a path is blocked, and what to do about it.
struct Diagnosis {
    cause: String,
    advice: &'static str,
}

impl Diagnosis {
    fn new(cause: impl Into<String>, advice: &'static str) -> Self {
        Self {
            cause: cause.into(),
            advice,
        }
    }
}

/// The result of creating a CaptureJob as a dry run.
pub enum DryRun {
    /// The webhooks have admitted or denied it.
    Answered,
    /// It was admitted without them.
    NotCalled,
    /// `reason` is in the words of the API server.
    CallFailed {
        kind: CallFailure,
        reason: String,
    },
    Forbidden,
    Other(kube::Error),
}

/// Why the API server could not call a webhook.
#[derive(Clone, Copy)]
pub enum CallFailure {
    UntrustedCertificate,
    /// The operator could not tell that the call came from the API server.
    NoProof,
    Other,
}

impl CallFailure {
    /// The API server passes on the error of its HTTP client, or the operator's answer, as text only.
    fn of(reason: &str) -> Self {
        if reason.contains("x509") {
            Self::UntrustedCertificate
        } else if trawl_api::webhooks::lacks_proof(reason) {
            Self::NoProof
        } else {
            Self::Other
        }
    }
}

impl DryRun {
    pub fn of_error(error: kube::Error) -> Self {
        let kube::Error::Api(status) = &error else {
            return Self::Other(error);
        };
        let is_ours = |webhook: &str| webhook.ends_with(".trawl.cloud");
        match AdmissionError::of(status) {
            Some(AdmissionError::CallFailed { webhook, cause }) if is_ours(webhook) => Self::CallFailed {
                kind: CallFailure::of(cause),
                reason: cause.into(),
            },
            Some(AdmissionError::WebhookDenied { webhook, .. }) if is_ours(webhook) => Self::Answered,
            _ if status.code == 403 => Self::Forbidden,
            _ => Self::Other(error),
        }
    }
}

/// Whether the operator reaches the API server, and whether the policies let taps follow it.
pub fn api_access(pods: &OperatorPods, is_lease_renewed: bool, network: &Network) -> Check {
    match pods.uptime {
        None => Check::skip(
            API_ACCESS,
            "not checked: no operator runs",
            "see the check of the operator",
        ),
        Some(_) if is_lease_renewed => match closed_to_taps(pods, network) {
            Some(server) => Check::warn(
                API_ACCESS,
                format!(
                    "the operator reaches the API server, but no NetworkPolicy allows taps its endpoint {server}"
                ),
                format!("run helm upgrade, which reads the endpoints again, or {ALLOW_API_SERVER}"),
            ),
            None => Check::ok(API_ACCESS, "the operator reaches the API server"),
        },
        Some(uptime) if uptime < START_TIME => Check::skip(
            API_ACCESS,
            "not checked: the operator has just started",
            "run this again in half a minute",
        ),
        Some(_) => {
            let Diagnosis { cause, advice } = egress_cause(pods, network);
            let found = format!(
                "the operator runs but does not reach the API server (its Lease is not renewed): {cause}"
            );
            Check::fail(API_ACCESS, found, advice)
        }
    }
}

/// On port 443, the chart allows taps only the endpoints that the API server had at the last upgrade.
fn closed_to_taps(operator: &OperatorPods, network: &Network) -> Option<SocketAddr> {
    let policies = network.policies.as_ref()?;
    let tap = BTreeMap::from([("app.kubernetes.io/name".into(), "trawl-tap".into())]);
    let allows =
        |labels, server: SocketAddr| policies::egress(policies, labels, server).has_address(server.ip());
    let mut servers = network.api_servers.iter().flatten().copied();
    servers.find(|server| allows(&operator.labels, *server) && !allows(&tap, *server))
}

fn egress_cause(pods: &OperatorPods, network: &Network) -> Diagnosis {
    let (Some(policies), Some(servers)) = (&network.policies, &network.api_servers) else {
        let cause = "the cause was not checked, because the NetworkPolicies or the endpoints of default/kubernetes cannot be read";
        return Diagnosis::new(cause, AS_ADMINISTRATOR);
    };
    let allowed = |server: &SocketAddr| policies::egress(policies, &pods.labels, *server);
    let blocked = servers
        .iter()
        .filter(|server| !allowed(server).has_address(server.ip()));
    let blocked = Vec::from_iter(blocked.map(SocketAddr::to_string));
    if !blocked.is_empty() {
        return Diagnosis::new(
            format!("no NetworkPolicy allows its endpoint {}", blocked.join(", ")),
            ALLOW_API_SERVER,
        );
    }
    if network.has_cilium && servers.iter().any(|server| allowed(server) != Allowed::All) {
        return Diagnosis::new(
            "the NetworkPolicies allow it by address, and on Cilium an address does not select a node",
            "empty the Helm value network.apiServer, and set network.cilium to true; an overlay needs the component cilium: docs/install/network.md#cilium",
        );
    }
    Diagnosis::new(
        "the NetworkPolicies allow its endpoints",
        "read the log of the operator; check firewalls, cluster-wide policies, and that network.apiServer also has the address of the Service default/kubernetes: docs/install/network.md#troubleshooting",
    )
}

/// Whether the API server reaches the webhooks. `pods` is `None` if the user may not read them.
pub fn admission(dry_run: &DryRun, pods: Option<&OperatorPods>, network: &Network) -> Check {
    match dry_run {
        DryRun::Answered => Check::ok(ADMISSION, "the API server reaches the webhooks"),
        DryRun::NotCalled => Check::fail(
            ADMISSION,
            "the API server admits a CaptureJob without calling the webhooks",
            "nothing is checked or recorded: apply your overlay again, or run helm upgrade",
        ),
        DryRun::Forbidden => Check::skip(
            ADMISSION,
            "not checked: you may not create CaptureJobs",
            crate::roles::Permission::new("create", "capturejobs").advice(),
        ),
        DryRun::Other(error) => Check::of_error(ADMISSION, "a dry run of a CaptureJob", error),
        DryRun::CallFailed { kind, reason } => {
            let Diagnosis { cause, advice } = failed_call_cause(*kind, pods, network);
            Check::fail(
                ADMISSION,
                format!("{cause}; the API server says: {reason}"),
                advice,
            )
        }
    }
}

fn failed_call_cause(kind: CallFailure, pods: Option<&OperatorPods>, network: &Network) -> Diagnosis {
    match (kind, pods) {
        (CallFailure::UntrustedCertificate, _) => Diagnosis::new(
            "the API server does not trust the certificate of the operator",
            "a running operator repairs that within seconds: docs/operate/webhooks.md#when-the-webhooks-are-unavailable",
        ),
        (CallFailure::NoProof, _) => Diagnosis::new(
            "the operator gets no proof that calls come from the API server",
            "read the log of the operator, and apply the manifests of its version again: docs/operate/webhooks.md#who-may-call-them",
        ),
        (CallFailure::Other, None) => Diagnosis::new(
            "the API server cannot call the webhooks; the cause was not checked, because you may not read the pods",
            AS_ADMINISTRATOR,
        ),
        (CallFailure::Other, Some(pods)) if !pods.is_ready => Diagnosis::new(
            "the operator is down, so every change is refused",
            "see the checks of the operator and of API access",
        ),
        (CallFailure::Other, Some(pods)) => {
            let Diagnosis { cause, advice } = ingress_cause(pods, network);
            Diagnosis::new(
                format!("the operator is ready, but the API server cannot reach its webhooks: {cause}"),
                advice,
            )
        }
    }
}

fn ingress_cause(pods: &OperatorPods, network: &Network) -> Diagnosis {
    let Some(policies) = &network.policies else {
        let cause = "the cause was not checked, because you may not read the NetworkPolicies";
        return Diagnosis::new(cause, AS_ADMINISTRATOR);
    };
    let open = format!("the NetworkPolicies allow port {WEBHOOK_PORT} from everywhere");
    match policies::webhook_ingress(policies, &pods.labels) {
        Allowed::All if network.has_konnectivity => Diagnosis::new(
            open,
            "check the konnectivity agents in kube-system, which carry these calls: docs/install/network.md#troubleshooting",
        ),
        Allowed::All => Diagnosis::new(
            open,
            "open that port from the control plane to the pods in your firewall, as private GKE clusters need; the control plane of EKS cannot reach an overlay network: docs/install/network.md#troubleshooting",
        ),
        Allowed::Only(peers) if peers.is_empty() => Diagnosis::new(
            format!("no NetworkPolicy allows port {WEBHOOK_PORT}"),
            OPEN_WEBHOOKS,
        ),
        Allowed::Only(peers) => {
            let mut peers = Vec::from_iter(peers.into_iter().map(peer_text));
            peers.dedup();
            let cause = format!(
                "the NetworkPolicies allow port {WEBHOOK_PORT} only from {}, and {}",
                peers.join(", "),
                real_source(network)
            );
            Diagnosis::new(cause, OPEN_WEBHOOKS)
        }
    }
}

fn peer_text(peer: &NetworkPolicyPeer) -> &str {
    peer.ip_block
        .as_ref()
        .map_or("selected pods", |block| &block.cidr)
}

/// Where the calls of the API server come from, as a pod sees them.
fn real_source(network: &Network) -> &'static str {
    if network.has_konnectivity {
        "with konnectivity the calls come from the pod of an agent"
    } else if network.has_cilium {
        "on Cilium an address does not select the node of the API server"
    } else if network.has_calico {
        "on Calico the calls come from the tunnel address of the API server's node"
    } else {
        "the calls may come from another address, such as a tunnel's address"
    }
}

//! The connection to Relay, and its requests.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity, Uri};
use tonic::{Code, Status, Streaming};
use trawl_events::hubble::{TYPE_DROP, VERDICT_DROPPED, node_name};

use crate::flow::{from_proto_time, to_proto_time};
use crate::nodes::{self, Nodes, NodesUnknown};
use crate::proto::health_client::HealthClient;
use crate::proto::observer_client::ObserverClient;
use crate::proto::{self, FlowsRequest, FlowsResponse};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Where Relay is.
#[derive(Clone, Debug)]
pub struct RelayConfig {
    /// `https://host:port`, or `http://` for a Relay without TLS.
    pub url: Uri,
    /// A name in Relay's certificate. The certificate does not contain the name of Relay's Service.
    pub server_name: String,
    /// Contains `ca.crt`, and for mutual TLS `tls.crt` and `tls.key`. Read for every connection.
    pub tls_directory: PathBuf,
    /// The name of this cluster. With Cluster Mesh, Relay also has the nodes of the others.
    pub cluster: Option<String>,
}

/// Why no flows arrive.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayError {
    #[error("cannot read {0}: {1}; check the Secret trawl-hubble-tls")]
    File(PathBuf, std::io::Error),
    #[error("cannot connect to Hubble Relay: {}; check its address, its certificates and the NetworkPolicy", cause(.0))]
    Connect(#[from] tonic::transport::Error),
    #[error("{}", explain(.0))]
    Status(#[from] Status),
    #[error("timed out: Hubble Relay does not answer; check its pod and the NetworkPolicy")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error(
        "Hubble Relay ended the stream, which it does when it is connected to no node; check `hubble list nodes`"
    )]
    Ended,
    #[error(transparent)]
    NodesUnknown(#[from] NodesUnknown),
}

fn cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

fn explain(status: &Status) -> String {
    let message = status.source().map_or_else(|| status.message().to_owned(), cause);
    match status.code() {
        Code::Unimplemented => format!(
            "the server lacks the observer API of Hubble Relay; check its port and its version: {message}"
        ),
        Code::PermissionDenied | Code::Unauthenticated => {
            format!("Hubble Relay denied the request; check the worker's permission: {message}")
        }
        // In TLS 1.3 a client learns only after its handshake that its certificate is refused.
        _ => format!(
            "the connection to Hubble Relay failed: {message}; check that it runs and accepts the client certificate"
        ),
    }
}

#[derive(Clone)]
pub(crate) struct Relay {
    observer: ObserverClient<Channel>,
    /// Shares the connection of `observer`.
    health: HealthClient<Channel>,
    cluster: Option<String>,
}

impl Relay {
    pub async fn connect(config: &RelayConfig) -> Result<Self, RelayError> {
        // Relay answers frequent HTTP/2 pings with GOAWAY.
        let mut endpoint = Endpoint::from(config.url.clone())
            .tcp_keepalive(Some(TIMEOUT))
            .tcp_keepalive_interval(Some(TIMEOUT))
            .tcp_keepalive_retries(Some(3));
        if config.url.scheme_str() == Some("https") {
            endpoint = endpoint.tls_config(tls(&config.tls_directory)?.domain_name(&config.server_name))?;
        }
        let channel = tokio::time::timeout(TIMEOUT, endpoint.connect()).await??;
        Ok(Self {
            observer: ObserverClient::new(channel.clone()),
            health: HealthClient::new(channel),
            cluster: config.cluster.clone(),
        })
    }

    /// Whether a node name of Hubble is of this cluster.
    pub fn is_local(&self, node: &str) -> bool {
        nodes::is_local(node, self.cluster.as_deref())
    }

    /// Relay asks every node for this and has no deadline, so one node that has lost power blocks the answer until TCP gives
    /// up. The health service asks no node, which tells that case from a dead Relay.
    pub async fn nodes(&mut self) -> Result<Nodes, RelayError> {
        let listed = tokio::time::timeout(TIMEOUT, self.observer.get_nodes(proto::NodesRequest {}));
        let Ok(response) = listed.await else {
            tokio::time::timeout(TIMEOUT, self.health.check(proto::HealthRequest {})).await??;
            return Err(NodesUnknown::Unanswered.into());
        };
        Ok(nodes::select(
            response?.into_inner().nodes,
            self.cluster.as_deref(),
        )?)
    }

    /// The time of the oldest flow of any kind that each node still has.
    pub async fn oldest_flows(&mut self) -> Result<BTreeMap<String, Timestamp>, RelayError> {
        let read = async {
            let request = FlowsRequest {
                number: 1,
                first: true,
                ..FlowsRequest::default()
            };
            let (mut responses, mut oldest) = (
                self.observer.get_flows(request).await?.into_inner(),
                BTreeMap::new(),
            );
            while let Some(response) = responses.message().await? {
                let flow = response.flow.filter(|_| self.is_local(&response.node_name));
                let time = flow.and_then(|flow| from_proto_time(flow.time));
                oldest.extend(time.map(|time| (node_name(&response.node_name).into(), time)));
            }
            Ok(oldest)
        };
        tokio::time::timeout(TIMEOUT, read).await?
    }

    pub async fn follow_drops(&mut self, since: Timestamp) -> Result<Streaming<FlowsResponse>, RelayError> {
        let request = FlowsRequest {
            // Shrinks Relay's sort buffer from 100 flows to one per node. `since` decides what is sent.
            number: 1,
            follow: true,
            whitelist: vec![proto::FlowFilter {
                verdict: vec![VERDICT_DROPPED],
                event_type: vec![proto::EventType { r#type: TYPE_DROP }],
            }],
            since: Some(to_proto_time(since)),
            first: false,
        };
        Ok(tokio::time::timeout(TIMEOUT, self.observer.get_flows(request))
            .await??
            .into_inner())
    }
}

fn tls(directory: &Path) -> Result<ClientTlsConfig, RelayError> {
    let read = |name| {
        std::fs::read(directory.join(name)).map_err(|error| RelayError::File(directory.join(name), error))
    };
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read("ca.crt")?));
    Ok(match directory.join("tls.crt").exists() {
        true => tls.identity(Identity::from_pem(read("tls.crt")?, read("tls.key")?)),
        false => tls,
    })
}

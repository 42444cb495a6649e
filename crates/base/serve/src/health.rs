//! `/healthz` (the process answers), `/readyz` (it can do its work) and `/metrics`, over plain HTTP for the kubelet and
//! Prometheus.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use parking_lot::RwLock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use crate::metrics::{self, Metrics};

/// The state of a program's components. It is ready when the required ones are; the others are only reported, in the
/// body of `/readyz` and as `trawl_component_up`. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Readiness {
    components: Arc<RwLock<BTreeMap<&'static str, Result<(), String>>>>,
    required: Arc<[&'static str]>,
}

impl Readiness {
    /// Names the required components; none is ready yet.
    pub fn waiting_for(required: &[&'static str]) -> Self {
        let readiness = Self {
            required: required.into(),
            ..Self::default()
        };
        readiness.reporting(required)
    }

    /// Adds components that are not ready yet, and that readiness does not depend on.
    #[must_use]
    pub fn reporting(self, components: &[&'static str]) -> Self {
        for component in components {
            self.set(component, Err("not ready yet".into()));
        }
        self
    }

    /// Registers `trawl_component_up`.
    pub fn export(&self, metrics: &Metrics) {
        metrics.registry().register_collector(Box::new(self.clone()));
    }

    fn is_ready(&self) -> bool {
        let components = self.components.read();
        self.required
            .iter()
            .all(|name| components.get(name).is_some_and(Result::is_ok))
    }

    /// Sets a component to ready, or to the problem that it has.
    pub fn set(&self, component: &'static str, state: Result<(), String>) {
        self.components.write().insert(component, state);
    }

    /// The problem of each component that is not ready.
    pub fn problems(&self) -> Vec<String> {
        let components = self.components.read();
        components
            .iter()
            .filter_map(|(name, state)| Some(format!("{name}: {}", state.as_ref().err()?)))
            .collect()
    }
}

impl Collector for Readiness {
    fn encode(&self, mut encoder: DescriptorEncoder) -> std::fmt::Result {
        let help = "1 while a component works.";
        let mut family = encoder.encode_descriptor("component_up", help, None, MetricType::Gauge)?;
        for (name, state) in self.components.read().iter() {
            let labels = [("component", *name)];
            family
                .encode_family(&labels)?
                .encode_gauge(&i64::from(state.is_ok()))?;
        }
        Ok(())
    }
}

/// Serves the endpoints until the program ends, also while it stops.
///
/// # Errors
/// The address cannot be bound.
pub async fn start(listen: SocketAddr, readiness: Readiness, metrics: Metrics) -> io::Result<()> {
    let listener = crate::listen::bind(listen).await;
    let listener = listener.map_err(|e| {
        let problem = format!("cannot serve health endpoints on {listen}: {e}");
        io::Error::new(e.kind(), problem)
    })?;
    tokio::spawn(axum::serve(listener, router(readiness, metrics)).into_future());
    Ok(())
}

fn router(readiness: Readiness, metrics: Metrics) -> Router {
    let scrape = move || async move { ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], metrics.text()) };
    Router::new()
        .route("/healthz", get(|| async { "ok" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(scrape))
        .with_state(readiness)
}

async fn ready(State(readiness): State<Readiness>) -> (StatusCode, String) {
    let problems = readiness.problems();
    let code = match readiness.is_ready() {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    };
    let body = if problems.is_empty() {
        "ok".into()
    } else {
        problems.join("\n")
    };
    (code, body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn probes_of_both_families_reach_the_default_address() {
        // A port that was free a moment ago may be taken by another test.
        let port = loop {
            let free = std::net::TcpListener::bind("[::]:0").and_then(|free| free.local_addr());
            let address = SocketAddr::from(([0, 0, 0, 0], free.unwrap().port()));
            match start(address, Readiness::default(), Metrics::default()).await {
                Ok(()) => break address.port(),
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::AddrInUse),
            }
        };
        for host in ["127.0.0.1", "::1"] {
            tokio::net::TcpStream::connect((host, port)).await.expect(host);
        }
    }

    #[tokio::test]
    async fn a_reported_component_is_named_but_leaves_the_program_ready() {
        let (readiness, metrics) = (
            Readiness::waiting_for(&["listener"]).reporting(&["store"]),
            Metrics::default(),
        );
        readiness.export(&metrics);
        readiness.set("listener", Ok(()));
        readiness.set("store", Err("timed out".into()));
        assert_eq!(
            ready(State(readiness)).await,
            (StatusCode::OK, "store: timed out".into())
        );
        let text = metrics.text();
        assert!(
            text.contains("trawl_component_up{component=\"store\"} 0"),
            "{text}"
        );
        assert!(
            text.contains("trawl_component_up{component=\"listener\"} 1"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn readyz_names_each_component_that_is_not_ready() {
        let readiness = Readiness::waiting_for(&["store", "watch"]);
        readiness.set("watch", Ok(()));
        let (code, body) = ready(State(readiness.clone())).await;
        assert_eq!(
            (code, body.as_str()),
            (StatusCode::SERVICE_UNAVAILABLE, "store: not ready yet")
        );
        readiness.set("store", Ok(()));
        assert_eq!(ready(State(readiness)).await.0, StatusCode::OK);
    }
}

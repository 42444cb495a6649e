//! The container `expiry` in the pod of the bundled search engine. It is ready while it can delete expired days.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use trawl_search_engine::expiry::Expiry;
use trawl_serve::health::{self, Readiness};
use trawl_serve::metrics::Metrics;
use trawl_serve::tasks::Tasks;

const COMPONENT: &str = "expiry of observations";
const INTERVAL: Duration = Duration::from_secs(60);
/// Short, because the pod becomes ready only with the first success.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

// Set only for an engine whose data is in a directory of its node.
#[derive(Debug, clap::Args)]
pub struct Nodes {
    /// Node of this pod
    #[arg(long, hide = true, env = "TRAWL_ENGINE_NODE")]
    engine_node: Option<String>,
    /// The only node on which the search engine may begin with an empty directory
    #[arg(long, hide = true, env = "TRAWL_OBSERVATIONS_NODE")]
    observations_node: Option<String>,
}

impl Nodes {
    /// Fails if the engine has moved without its data. Its pod is then not ready, and gets no searches or observations.
    pub fn check(&self, expiry: &Expiry) -> anyhow::Result<()> {
        if let (Some(node), Some(saved)) = (&self.engine_node, &self.observations_node) {
            anyhow::ensure!(
                node == saved || expiry.has_days(SystemTime::now())?,
                "the observations belong on node {saved}, and the search engine's directory on {node} has none; keep the \
                 label trawl.cloud/sensor only on {saved}, or copy the directory to {node}, and delete this pod. To begin \
                 without observations, set the entry `search` of the ConfigMap trawl-store-node to {node}"
            );
        }
        Ok(())
    }
}

pub async fn serve(expiry: Expiry, health_listen: SocketAddr) -> anyhow::Result<()> {
    let mut tasks = Tasks::new()?;
    let (readiness, metrics) = (Readiness::waiting_for(&[COMPONENT]), Metrics::default());
    readiness.export(&metrics);
    health::start(health_listen, readiness.clone(), metrics).await?;
    let stop = tasks.shutdown();
    tasks.spawn("expiry", async {
        tokio::select! {
            () = stop => anyhow::Ok(()),
            never = repeat(expiry, readiness) => match never {},
        }
    });
    Ok(tasks.run(Duration::from_secs(5)).await?)
}

async fn repeat(mut expiry: Expiry, readiness: Readiness) -> Infallible {
    let mut last = Ok(());
    loop {
        let outcome = expiry.run_once(SystemTime::now()).await;
        let outcome = outcome.map_err(|error| error.to_string());
        match &outcome {
            _ if outcome == last => {}
            Ok(()) => tracing::info!("the expiry of observations works"),
            Err(error) => tracing::warn!(error, "cannot delete expired observations; retrying"),
        }
        readiness.set(COMPONENT, outcome.clone());
        last = outcome;
        tokio::time::sleep(if last.is_ok() { INTERVAL } else { RETRY_INTERVAL }).await;
    }
}

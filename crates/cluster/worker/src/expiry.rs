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

//! `trawlctl connect`: fetches the credential of an embedded sensor over SSH, and adds a context for it.

mod credential;
mod entries;
pub mod expiry;
mod file;
mod host;
mod ssh;

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use crate::cli::{ClusterArgs, ConnectArgs};
use crate::connect::{Cluster, causes};
use crate::{Failure, output};
use credential::Credential;
use entries::Entries;

pub use host::Host;
pub use ssh::Fingerprint;

const API_TIMEOUT: Duration = Duration::from_secs(15);

pub async fn run(cluster_args: &ClusterArgs, args: &ConnectArgs) -> Result<(), Failure> {
    let host = &args.host;
    let name = cluster_args
        .context
        .clone()
        .unwrap_or_else(|| entries::default_name(host));
    if name.is_empty() {
        return Err(Failure::usage("--context needs a name"));
    }
    let file::Files { path, shadowed } = file::locate(cluster_args.kubeconfig.as_deref())?;
    for other in &shadowed {
        entries::check_name(&file::read(other)?, &name, host).map_err(|why| file::unchanged(other, &why))?;
    }

    let server = ssh::real_host(host).await?.api_url();
    let answer = ssh::fetch_kubeconfig(host, args.fingerprint.as_ref()).await?;
    let credential = Credential::parse(&answer, Timestamp::now()).map_err(|error| error.explain(host))?;
    let entries = Entries {
        name: &name,
        host,
        server: &server,
        namespace: cluster_args.namespace.as_deref(),
        credential: &credential,
    };
    tokio::task::block_in_place(|| file::update(&path, |kubeconfig| entries.merge_into(kubeconfig)))?;

    let saved = format!("the current context of {} is now {name}", path.display());
    check_api_server(&path, &name).await.map_err(|why| {
        Failure::new(format!("{saved}, but the API server at {server} cannot be used: {why}")).hint(
            "check the status and the clock on the sensor's console, and that this machine reaches its port 6443; \
             then run: trawlctl doctor",
        )
    })?;
    output::line(&format!(
        "connected to {server}; {saved}\nits credential is valid until {}; next: trawlctl ui",
        credential.not_after.strftime("%F")
    ))
}

/// Reads the saved file as the next command will, and makes a request that anonymous users may not make.
async fn check_api_server(path: &Path, context: &str) -> Result<(), String> {
    let args = ClusterArgs {
        kubeconfig: Some(path.into()),
        context: Some(context.into()),
        ..ClusterArgs::default()
    };
    let cluster = Cluster::load(&args).map_err(|failure| failure.to_string())?;
    let client = cluster.client().await.map_err(|failure| failure.to_string())?;
    match tokio::time::timeout(API_TIMEOUT, client.list_core_api_versions()).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(kube::Error::Api(status))) => Err(format!(
            "it answers {}: {}",
            status.code,
            trawl_api::clean(&status.message, 200)
        )),
        Ok(Err(error)) => Err(causes(&error)),
        Err(_) => Err(format!("timed out after {} s", API_TIMEOUT.as_secs())),
    }
}

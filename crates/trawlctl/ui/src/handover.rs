//! `trawlctl capture handover`, and its form: gathers records and captures into one archive.
//!
//! | Module | Duty |
//! |---|---|
//! | `request` | what the sender asks for |
//! | `gather`, `source` | finds the records, and gets a capture of each |
//! | `documents`, `contents` | the unsigned files, and the archive |
//! | `runs` | the handovers that the pages have begun |

mod contents;
pub(crate) mod documents;
mod gather;
pub(crate) mod request;
pub(crate) mod runs;
mod source;

use trawl_api::{CaptureJob, NetworkTap};
use trawl_client::cli::{ClusterArgs, GatewayArgs, HandoverArgs};
use trawl_client::connect::{Cluster, api_failure};
use trawl_client::download::{PartFile, TokenSource, refuse_existing};
use trawl_client::search::{self, unknown_id};
use trawl_client::{Failure, output, resource};
use trawl_search::answer::Context;
use trawl_search::filter::IdPrefix;

use crate::cut;
use crate::download::Downloader;
use crate::ledger::Ledger;
use gather::Handover;
use request::Request;
use source::CaptureRequest;
pub use source::record_named;

/// Tells the user of one step.
type Show<'a> = &'a (dyn Fn(&str) -> Result<(), Failure> + Sync);

pub async fn run(cluster_args: &ClusterArgs, args: HandoverArgs) -> Result<(), Failure> {
    refuse_existing("--output", &args.output)?;
    let request = Request::of_args(&args)?;
    let (cluster, ledger) = (Cluster::load(cluster_args)?, Ledger::open(&args.ledger)?);
    let downloader = Downloader::new(args.gateway)?;
    // First, so that a wrong path costs no capture.
    let mut part = PartFile::open(&args.output)?;
    let handover = Handover {
        cluster: &cluster,
        downloader: &downloader,
        ledger: &ledger,
        request: &request,
        show: &output::line,
        progress: None,
    };
    let written = handover.gather().await.and_then(|contents| {
        contents
            .caveats
            .lines()
            .try_for_each(|line| output::line(&line))?;
        contents.write_to(&mut part)
    });
    if let Err(failure) = written {
        part.discard();
        return Err(failure);
    }
    part.publish()?;
    let path = args.output.display();
    output::line(&format!(
        "{path}: written; its recipient checks it with: trawlctl capture verify {path} --manifest-key KEY\n\
         send the recipient KEY, the content of its public-key.txt, in another way than the archive"
    ))
}

/// Finds the capture that has the most of a record's flow, or makes a temporary one. Prints what the capture may lack.
pub async fn capture_for_transcript(
    cluster: &Cluster,
    args: &GatewayArgs,
    tokens: &TokenSource,
    id: IdPrefix,
) -> Result<(CaptureJob, Context), Failure> {
    let (connected, namespace) = (cluster.connect().await?, &cluster.namespace);
    let gateway = search::Client::new(&args.route, tokens, Some(cluster), namespace).await?;
    let id = gateway.resolve(id).await?;
    let context = gateway.context(id).await?.ok_or_else(|| unknown_id(id))?;
    let request = CaptureRequest {
        cluster: &connected,
        id,
        nonce: cut::new_nonce(),
        is_for_transcript: true,
        exclusion: None,
        needs_new: false,
    };
    let show: Show<'_> = &|line| {
        output::note(line);
        Ok(())
    };
    let taps = list_taps(&connected.client, namespace).await?;
    let (job, warnings) = request.capture(&gateway, &context, &taps, show).await?;
    output::warn(warnings);
    Ok((job, context))
}

async fn list_taps(client: &kube::Client, namespace: &str) -> Result<Vec<NetworkTap>, Failure> {
    let taps = resource::all(client, namespace).await;
    taps.map_err(|error| api_failure("cannot list the taps", namespace, &error))
}

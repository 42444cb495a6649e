//! `trawlctl capture download --unverified`: saves what is stored of a capture that has failed its verification.

use super::gateway::Gateway;
use super::{CaptureRef, Credentials, Destination, Purpose, TokenSource, endpoint, transfer};
use crate::cli::RouteArgs;
use crate::connect::Cluster;
use crate::progress::Progress;
use crate::{Failure, output};

/// Saves the capture and its manifest, of which the store may lack one. Never returns `Ok`, because the exit code 0 says
/// that a trusted key has signed the bytes.
pub async fn save(
    args: &RouteArgs,
    cluster: Option<&Cluster>,
    capture: &CaptureRef<'_>,
    tokens: &TokenSource,
    destination: &Destination,
) -> Result<(), Failure> {
    super::refuse_existing("--manifest", &destination.manifest)?;
    let progress = Progress::bytes("downloading");
    let credentials = Credentials {
        source: tokens,
        cluster,
        purpose: Purpose::Download(capture.name.into()),
    };
    let routes = endpoint::find(args, cluster).await?;
    let gateway = Gateway::new(routes, capture, credentials, &progress).unverified();
    let fetch = async |leaf, path| match transfer::unverified(&gateway, leaf, path, &progress).await {
        Err(failure) if !failure.is_not_found() => Err(failure),
        found => Ok((path, found)),
    };
    let files = [
        fetch("download", &destination.output).await?,
        fetch("manifest", &destination.manifest).await?,
    ];
    progress.finish();
    if let [(_, Err(failure)), (_, Err(_))] = &files {
        return Err(failure.clone());
    }
    for (path, found) in files {
        let state = match found {
            Ok(part) => {
                let state = format!("UNVERIFIED, {} bytes, sha256 {}", part.len(), part.sha256());
                part.publish()?;
                state
            }
            Err(_) => "not written, because the store does not have it".into(),
        };
        output::line(&format!("{}: {state}", path.display()))?;
    }
    Err(
        Failure::unverified("what was saved is UNVERIFIED, and may be damaged or forged")
            .hint(format!("see why: trawlctl capture describe {}", capture.name)),
    )
}

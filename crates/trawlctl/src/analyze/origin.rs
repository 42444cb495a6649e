//! The tap that the analyzed capture comes from.

use trawl_api::NetworkTap;
use trawl_client::{Failure, resource};
use trawl_events::Origin;

use super::networks::TapNetworks;
use crate::source::Source;

/// The tap, node and interface that the alerts name.
pub fn of(source: &Source) -> Origin {
    let mut origin = Origin::local("", "");
    if let Some(manifest) = &source.manifest {
        let Origin { tap, target, .. } = &mut origin;
        tap.namespace = manifest.tap.namespace.as_str().into();
        tap.name = manifest.tap.name.as_str().into();
        tap.uid = manifest.tap.uid.as_str().into();
        target.node = manifest.node.as_str().into();
        target.interface = manifest.interface.as_str().into();
    }
    origin
}

/// `None` for a local file.
pub async fn networks(source: &Source) -> Result<Option<TapNetworks>, Failure> {
    let (Some(installation), Some(manifest)) = (&source.installation, &source.manifest) else {
        return Ok(None);
    };
    let cluster = installation
        .cluster
        .as_ref()
        .ok_or_else(|| Failure::new("there is no kubeconfig"))?;
    let tap: NetworkTap = resource::get(&cluster.connect().await?, &manifest.tap.name).await?;
    Ok(Some(TapNetworks::of(&tap.spec.analyzers)))
}

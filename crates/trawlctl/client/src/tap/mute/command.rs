//! `trawlctl tap mute` and `trawlctl tap unmute`.

use std::time::Duration;

use jiff::Timestamp;
use trawl_api::NetworkTap;
use trawl_search::Filter;
use trawl_search::answer::AlertSummary;

use super::preview::{self, Preview};
use super::{Change, apply, complete, revert_warning, scope, status, yaml};
use crate::cli::{ClusterArgs, MuteArgs, MuteScopeArgs, RouteArgs};
use crate::connect::{Connected, connect};
use crate::download::{Installation, TokenSource};
use crate::output::{self, note, warn};
use crate::resource::{self, Printable};
use crate::{Failure, search};

/// A flood of alerts can slow the search engine, and must not keep a user from muting it.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn mute(cluster_args: &ClusterArgs, args: &MuteArgs) -> Result<(), Failure> {
    let starting_at = |now| {
        complete(
            scope(args.scope.rule, args.scope.network),
            &args.reason,
            &args.duration,
            now,
        )
    };
    let now = Timestamp::now();
    let mute = starting_at(now)?;
    let cluster = connect(cluster_args).await?;
    let tap = resource::get(&cluster, &args.scope.name).await?;

    let filter = preview::filter(&tap, &mute, now);
    let answer = tokio::time::timeout(PREVIEW_TIMEOUT, count(cluster_args, &args.gateway, &filter)).await;
    let answer = answer.unwrap_or_else(|_| Err(Failure::new("the search timed out")));
    let preview = Preview::new(cluster.platform(), &tap, &mute, answer, now);
    note(&preview.sentence());
    warn(preview.warnings);
    run(
        &cluster,
        &tap,
        &Change::Mute(starting_at(Timestamp::now())?),
        &args.scope,
    )
    .await
}

pub async fn unmute(cluster_args: &ClusterArgs, args: &MuteScopeArgs) -> Result<(), Failure> {
    let cluster = connect(cluster_args).await?;
    let tap = resource::get(&cluster, &args.name).await?;
    run(
        &cluster,
        &tap,
        &Change::Unmute(scope(args.rule, args.network)),
        args,
    )
    .await
}

async fn count(
    cluster_args: &ClusterArgs,
    gateway: &RouteArgs,
    filter: &Filter,
) -> Result<AlertSummary, Failure> {
    let Installation { cluster, namespace } = Installation::find(cluster_args, gateway)?;
    let tokens = TokenSource::choose(gateway)?;
    let client = search::Client::new(gateway, &tokens, cluster.as_ref(), &namespace).await?;
    client.alerts(filter).await
}

async fn run(
    cluster: &Connected,
    tap: &NetworkTap,
    change: &Change,
    args: &MuteScopeArgs,
) -> Result<(), Failure> {
    let (now, name) = (Timestamp::now(), &args.name);
    let mutes = change.applied_to(tap, now)?;
    if args.dry_run {
        return output::line(&yaml(&mutes));
    }
    let stored = apply(cluster, name, change).await.map_err(|failure| {
        // One machine has no manifest of the tap that could take the YAML.
        if !cluster.platform().is_cluster() {
            return failure;
        }
        let advice = failure
            .advice()
            .map(|advice| format!("{advice}\n"))
            .unwrap_or_default();
        failure.hint(format!(
            "{advice}--dry-run prints the change as YAML, for Git or for an administrator"
        ))
    })?;
    let done = match change {
        Change::Mute(mute) => format!("mutes {}", status::line(mute, now)),
        Change::Unmute(mute) => {
            warn(status::of_rules(&stored, &[args.rule], now));
            format!("no longer mutes {mute}")
        }
    };
    warn(revert_warning(&stored));
    output::line(&format!(
        "{} {done}",
        NetworkTap::reference(cluster.platform(), name)
    ))?;
    note(&match &cluster.local {
        Some(local) => format!(
            "to see whether the sensor has loaded the change: {} tap describe {name}",
            local.command_prefix()
        ),
        None => format!("to see whether the sensors have loaded the change: trawlctl tap describe {name}"),
    });
    Ok(())
}

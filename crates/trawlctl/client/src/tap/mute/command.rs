//! `trawlctl tap mute` and `trawlctl tap unmute`.

use std::io::{IsTerminal, stdin};
use std::time::Duration;

use jiff::Timestamp;
use trawl_api::NetworkTap;
use trawl_search::Filter;
use trawl_search::answer::AlertSummary;

use super::preview::{self, Preview};
use super::{
    Change, Requester, apply, complete, find, overlapping, parse_hosts, parse_hosts_of_existing,
    revert_warning, scope, status, user, version, yaml,
};
use crate::cli::{ClusterArgs, MuteArgs, MuteScopeArgs, RouteArgs};
use crate::connect::{Connected, connect};
use crate::download::{Installation, TokenSource};
use crate::output::{self, note, warn};
use crate::resource::{self, Printable};
use crate::{Failure, search};

/// A flood of alerts can slow the search engine, and must not keep a user from muting it.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn mute(cluster_args: &ClusterArgs, args: &MuteArgs) -> Result<(), Failure> {
    let hosts = args
        .scope
        .network
        .as_deref()
        .map(parse_hosts)
        .transpose()?
        .flatten();
    let starting_at = |now| complete(scope(args.scope.rule, hosts), &args.reason, &args.duration, now);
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
    let mut requester = Requester {
        user: user(&cluster).await,
        confirmed: None,
    };
    if let Some(old) = Change::Mute(mute).unconfirmed(&tap, &requester, now) {
        let old_text = status::line_with_author(&tap, old, now);
        let fact = format!("this replaces another user's mute: {old_text}");
        if args.yes || args.scope.dry_run {
            warn([fact]);
        } else if !stdin().is_terminal() {
            return Err(Failure::usage(fact).hint("nothing was changed; give --yes to replace it"));
        } else {
            warn([fact]);
            if !output::confirm("Replace it?")? {
                return Err(Failure::new("nothing was changed"));
            }
        }
        requester.confirmed = Some(version(old));
    }
    let change = Change::Mute(starting_at(Timestamp::now())?);
    run(&cluster, &tap, &change, &requester, &args.scope).await
}

pub async fn unmute(cluster_args: &ClusterArgs, args: &MuteScopeArgs) -> Result<(), Failure> {
    let hosts = args
        .network
        .as_deref()
        .map(parse_hosts_of_existing)
        .transpose()?
        .flatten();
    let (cluster, name) = (connect(cluster_args).await?, &args.name);
    let (tap, scope, now) = (
        resource::get(&cluster, name).await?,
        scope(args.rule, hosts),
        Timestamp::now(),
    );
    if find(&tap, &scope).is_none() {
        // A repetition succeeds. A command that leaves its hosts muted must not.
        let others = Vec::from_iter(
            overlapping(&tap, &scope, now)
                .into_iter()
                .map(ToString::to_string),
        );
        if !others.is_empty() {
            return Err(Failure::new(format!(
                "tap {name} has no mute of {scope}, and still mutes {}",
                others.join(", and ")
            ))
            .hint("name the hosts of that mute with --network, or leave the flag out for all hosts"));
        }
        if !args.dry_run {
            let tap = NetworkTap::reference(cluster.platform(), name);
            return output::line(&format!("{tap} unchanged: it has no mute of {scope}"));
        }
    }
    run(
        &cluster,
        &tap,
        &Change::Unmute(scope),
        &Requester::default(),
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
    requester: &Requester,
    args: &MuteScopeArgs,
) -> Result<(), Failure> {
    let (now, name) = (Timestamp::now(), &args.name);
    let mutes = change.applied_to(tap, now)?;
    if args.dry_run {
        return output::line(&yaml(&mutes));
    }
    let stored = apply(cluster, name, change, requester).await.map_err(|failure| {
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
            let lifted = find(tap, mute).unwrap_or(mute);
            format!("no longer mutes {}", status::line_with_author(tap, lifted, now))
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

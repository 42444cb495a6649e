//! Runs the sender of notifications on the leader's caches, with its state in two ConfigMaps.

pub mod metrics;

use std::sync::Arc;

use anyhow::{Result, ensure};
use futures::StreamExt;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::runtime::reflector::Store;
use serde_json::json;
use trawl_api::names::OPERATOR_FIELD_MANAGER;
use trawl_api::{CaptureJob, CapturePolicy, NetworkTap};
use trawl_config::installation::Installation;
use trawl_config::notifications::{SECRET_DIRECTORY, Topic};
use trawl_coverage::Kind;
use trawl_kube::watch;
use trawl_notify::client::Client;
use trawl_notify::sender::{self, CAPTURES_PER_POLL, IsWanted, Progress, Source};
use trawl_notify::{
    ALERTS_CONFIG_MAP, AlertDigest, CONFIG_MAP, DIGEST_FILE, Message, QUEUE_CONFIG_MAP, STATE_FILE, State,
    TapCoverage,
};

use crate::cached_job::CachedJob;
use crate::config_map;
use crate::context::Context;

fn client(config: &Installation) -> Client {
    let mut client = Client::new(
        config.notifications.clone(),
        config.namespace.clone(),
        Some(SECRET_DIRECTORY.into()),
    );
    client.namespace = Some(config.namespace.clone());
    client
}

/// Sends a test message to each receiver.
///
/// # Errors
/// One has not accepted it.
pub fn test(config: &Installation) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(client(config).test())
}

pub(crate) async fn run(
    ctx: Arc<Context>,
    jobs: Store<CachedJob>,
    taps: Store<NetworkTap>,
    stop: impl Future<Output = ()>,
) {
    if !ctx.config.notifications.wants(Topic::Alerts) {
        delete_config_map(&ctx, ALERTS_CONFIG_MAP).await;
    }
    if !ctx.config.notifications.receivers.is_empty() {
        let (policies, changes) = watch::cache(ctx.api::<CapturePolicy>(), watch::config());
        let (client, cluster) = (
            client(&ctx.config),
            Cluster {
                ctx,
                jobs,
                taps,
                policies,
            },
        );
        return tokio::select! {
            () = sender::run(&client, &cluster, stop) => {}
            () = changes.collect::<()>() => {}
        };
    }
    // With an old cursor, a receiver that is added later would get the captures of the time in between.
    for name in [CONFIG_MAP, QUEUE_CONFIG_MAP] {
        delete_config_map(&ctx, name).await;
    }
}

async fn delete_config_map(ctx: &Context, name: &str) {
    let maps = ctx.api::<ConfigMap>();
    if let Ok(Some(_)) = maps.get_metadata_opt(name).await
        && let Err(error) = maps.delete(name, &DeleteParams::default()).await
    {
        tracing::warn!(%error, "cannot delete the ConfigMap {name}");
    }
}

struct Cluster {
    ctx: Arc<Context>,
    jobs: Store<CachedJob>,
    taps: Store<NetworkTap>,
    policies: Store<CapturePolicy>,
}

impl Cluster {
    fn command(&self, words: &str, name: &str) -> String {
        format!("trawlctl -n {} {words} {name}", self.ctx.config.namespace)
    }

    async fn store(&self, name: &str, key: &str, text: String) -> Result<()> {
        let map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {key: text}});
        let params = PatchParams::apply(OPERATOR_FIELD_MANAGER).force();
        self.ctx
            .api::<ConfigMap>()
            .patch(name, &params, &Patch::Apply(map))
            .await?;
        Ok(())
    }

    fn coverage(&self, mut tap: NetworkTap) -> TapCoverage {
        let (name, uid, mut nodes) = (tap.name_any(), tap.uid().unwrap_or_default(), Vec::new());
        for report in tap.status.iter_mut().flat_map(|status| &mut status.targets) {
            // A sensor whose clock is behind has not stopped reporting.
            let (sent, skew) = (report.heartbeat_time.0, self.ctx.sensor_clock_skew(&uid, report));
            report.heartbeat_time.0 = sent.checked_sub(skew).unwrap_or(sent);
            nodes.push(report.node_name.clone());
        }
        let mut problems = trawl_coverage::of_tap(&tap, self.now());
        for policy in self
            .policies
            .state_filter(|policy| policy.spec.tap_ref.name == name)
        {
            problems.extend(
                trawl_coverage::of_policy(&policy)
                    .into_iter()
                    .filter(|problem| problem.kind == Kind::PolicyFailing),
            );
        }
        TapCoverage {
            problems,
            command: self.command("tap describe", &name),
            name,
            nodes,
            platform: trawl_coverage::Platform::Cluster,
        }
    }

    fn message(&self, job: &CaptureJob) -> Option<Message> {
        let mut message = Message::of_job(job)?;
        let capture = message.capture.as_ref()?;
        message
            .commands
            .extend(capture.event_id.iter().map(|id| self.command("ui --open", id)));
        message
            .commands
            .push(self.command("capture describe", &capture.name));
        Some(message)
    }
}

impl Source for Cluster {
    fn now(&self) -> Timestamp {
        (self.ctx.now)()
    }

    async fn load(&self) -> Result<Option<Vec<u8>>> {
        let read = async |name| {
            let map = self.ctx.api::<ConfigMap>().get_opt(name).await?;
            anyhow::Ok(map.map(|map| Vec::from(config_map::entry(&map, STATE_FILE))))
        };
        Ok(State::newest_stored(
            read(QUEUE_CONFIG_MAP).await?,
            read(CONFIG_MAP).await?,
        ))
    }

    async fn save(&self, state: &State) -> Result<()> {
        // In this order, the whole state of an older version is replaced only when it is stored elsewhere.
        for (name, state) in [(QUEUE_CONFIG_MAP, state), (CONFIG_MAP, &state.summary())] {
            self.store(name, STATE_FILE, serde_json::to_string(state)?)
                .await?;
        }
        Ok(())
    }

    async fn captures(&self, is_wanted: &IsWanted<'_>) -> Result<Vec<Message>> {
        // An empty answer would drop the captures that a receiver has skipped.
        self.jobs.wait_until_ready().await?;
        let mut new = self.jobs.state();
        new.retain(|job| {
            job.completed_at()
                .is_some_and(|ended| is_wanted(job.capture_uid(), ended))
                && !job.adopts()
                && !job.is_drill()
        });
        new.sort_by_cached_key(|job| (job.completed_at(), job.capture_uid().to_owned()));
        let names = Vec::from_iter(new.iter().take(CAPTURES_PER_POLL).map(|job| job.name_any()));
        let api = self.ctx.api::<CaptureJob>();
        let reads = Vec::from_iter(names.iter().map(|name| api.get_opt(name)));
        let jobs = futures::future::try_join_all(reads).await?;
        Ok(jobs
            .iter()
            .flatten()
            .filter_map(|job| self.message(job))
            .collect())
    }

    async fn alerts(&self) -> Result<AlertDigest> {
        let Some(map) = self.ctx.api::<ConfigMap>().get_opt(ALERTS_CONFIG_MAP).await? else {
            let mut digest = AlertDigest::default();
            digest.advance(self.now());
            self.store(ALERTS_CONFIG_MAP, DIGEST_FILE, serde_json::to_string(&digest)?)
                .await?;
            return Ok(digest);
        };
        let mut digest: AlertDigest = serde_json::from_str(config_map::entry(&map, DIGEST_FILE))?;
        for message in &mut digest.messages {
            let first = message.alerts.iter().flatten().next();
            message.commands =
                Vec::from_iter(first.map(|alerts| self.command("ui --open", &alerts.event_id)));
        }
        Ok(digest)
    }

    async fn taps(&self, state: &State) -> Result<Vec<TapCoverage>> {
        let taps = self.taps.state();
        // The empty cache of a new leader must not end the outages.
        if taps.is_empty() && state.has_outages() {
            let live = self
                .ctx
                .api::<NetworkTap>()
                .list_metadata(&ListParams::default())
                .await?;
            ensure!(live.items.is_empty(), "the cache is not filled yet");
        }
        Ok(taps
            .iter()
            .map(|tap| self.coverage(NetworkTap::clone(tap)))
            .collect())
    }

    fn measure(&self, progress: Progress) {
        self.ctx.metrics.notifications.add(progress);
    }
}

impl Drop for Cluster {
    /// Only the leader reports a failure.
    fn drop(&mut self) {
        self.measure(Progress {
            is_healthy: true,
            ..Progress::default()
        });
    }
}

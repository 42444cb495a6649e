//! Watches the pods of the cluster, and serves their addresses. Every replica does, so that a new leader has no gap.
//!
//! kube's watcher does not say when a quiet watch is healthy. So each watch here lasts a few seconds, and its regular
//! end confirms that no change was missed.

mod addresses;

use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use futures::TryStreamExt;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::{Api, Client};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use trawl_pods::sync::{Cursor, Update};
use trawl_pods::{MAX_ASSIGNMENTS, PodTable};
use trawl_util::doubled;

use addresses::Addresses;

const WATCH_SECS: u32 = 5;
const POLL_TIME: Duration = Duration::from_secs(5);
const API_TIMEOUT: Duration = Duration::from_secs(15);
const TIMED_OUT: &str = "the API server did not answer in time";
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// A watch is resumed after failed requests for so long. Then its events would be too late to date them.
const RESUME_WITHIN: Duration = Duration::from_secs(10);
const PAGE: u32 = 250;

struct State {
    table: PodTable,
    problem: Option<String>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct PodWatch {
    instance: u64,
    state: watch::Sender<State>,
}

impl Default for PodWatch {
    fn default() -> Self {
        Self {
            instance: RandomState::new().hash_one(()).max(1),
            state: watch::Sender::new(State {
                table: PodTable::default(),
                problem: Some("the worker has not listed the pods yet".into()),
            }),
        }
    }
}

impl PodWatch {
    /// Runs until it is dropped.
    pub async fn run(self, client: Client) {
        let (api, mut pause) = (Api::all(client), MIN_PAUSE);
        loop {
            let Err(error) = self.follow(&api).await;
            let cause = match error.downcast_ref() {
                Some(kube::Error::Api(status)) => status.message.clone(),
                _ => error.root_cause().to_string(),
            };
            self.state.send_modify(|state| {
                state.table.interrupt();
                let earlier = state
                    .problem
                    .replace(format!("the worker cannot watch pods: {cause}"));
                pause = earlier.map_or(MIN_PAUSE, |_| doubled(pause, MAX_PAUSE));
            });
            tracing::warn!(cause, "cannot watch pods; retrying in {} s", pause.as_secs());
            sleep(pause).await;
        }
    }

    /// The changes after `cursor`. Waits a few seconds for one.
    pub(crate) async fn changes(&self, cursor: Cursor) -> Update {
        let mut state = self.state.subscribe();
        if cursor.instance == self.instance && cursor.after == state.borrow().table.revision() {
            let _ = timeout(POLL_TIME, state.changed()).await;
        }
        let state = state.borrow();
        state.table.changes(self.instance, cursor, state.problem.clone())
    }

    async fn follow(&self, api: &Api<Pod>) -> anyhow::Result<Infallible> {
        let mut addresses = Addresses::default();
        let mut version = self.list(api, &mut addresses).await?;
        let (listed_at, mut failing_since) = (Timestamp::now(), None);
        loop {
            let began = Instant::now();
            match self.watch(api, &mut addresses, &mut version, listed_at).await {
                Ok(()) => failing_since = None,
                Err(error)
                    if error.is::<kube::Error>()
                        && failing_since.get_or_insert(began).elapsed() < RESUME_WITHIN => {}
                Err(error) => return Err(error),
            }
            sleep_until(began + MIN_PAUSE).await;
        }
    }

    async fn watch(
        &self,
        api: &Api<Pod>,
        addresses: &mut Addresses,
        version: &mut String,
        listed_at: Timestamp,
    ) -> anyhow::Result<()> {
        let params = WatchParams::default().timeout(WATCH_SECS);
        let began = Instant::now();
        let mut events = pin!(in_time(api.watch(&params, &version.clone())).await?);
        while let Some(event) = in_time(events.try_next()).await? {
            let is_deleted = matches!(event, WatchEvent::Deleted(_));
            *version = match event {
                WatchEvent::Added(pod) | WatchEvent::Modified(pod) | WatchEvent::Deleted(pod) => {
                    self.add(addresses, &pod, is_deleted)?;
                    pod.metadata
                        .resource_version
                        .context("a pod has no resourceVersion")?
                }
                WatchEvent::Bookmark(bookmark) => bookmark.metadata.resource_version,
                WatchEvent::Error(status) => anyhow::bail!("{}", status.message),
            };
            self.confirm(listed_at);
        }
        // kube also ends the stream without an error when the connection breaks.
        if began.elapsed() + MIN_PAUSE >= Duration::from_secs(WATCH_SECS.into()) {
            self.confirm(listed_at);
        }
        Ok(())
    }

    /// Returns the resource version of the list.
    async fn list(&self, api: &Api<Pod>, addresses: &mut Addresses) -> anyhow::Result<String> {
        let mut params = ListParams::default().limit(PAGE);
        loop {
            let page = in_time(api.list(&params)).await?;
            for pod in &page.items {
                self.add(addresses, pod, false)?;
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return page
                    .metadata
                    .resource_version
                    .context("the list has no resourceVersion");
            }
        }
    }

    fn add(&self, addresses: &mut Addresses, pod: &Pod, is_deleted: bool) -> anyhow::Result<()> {
        let mut has_room = true;
        for change in addresses.update(pod, is_deleted, Timestamp::now()) {
            self.state
                .send_modify(|state| has_room &= state.table.insert(change));
        }
        anyhow::ensure!(has_room, "they have more than {MAX_ASSIGNMENTS} addresses");
        Ok(())
    }

    fn confirm(&self, listed_at: Timestamp) {
        self.state.send_if_modified(|state| {
            state.table.confirm(listed_at..=Timestamp::now().max(listed_at));
            state.problem.take().is_some()
        });
    }
}

async fn in_time<T>(request: impl Future<Output = kube::Result<T>>) -> anyhow::Result<T> {
    Ok(timeout(API_TIMEOUT, request).await.ok().context(TIMED_OUT)??)
}

//! Waits for changes of objects, in place of polling them.

use std::fmt::Debug;
use std::time::Duration;

use futures::stream::{BoxStream, SelectAll, StreamExt};
use futures::{FutureExt, future};
use kube::api::PartialObjectMeta;
use kube::runtime::reflector::{self, Store};
use kube::runtime::utils::Backoff;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;

/// Seconds after which a watch is renewed, and so after which one that has died silently is noticed.
const TIMEOUT_SECS: u32 = 20;
/// Objects per list request, which bounds the memory of a start.
const PAGE: u32 = 100;

/// The settings of every watch. With kube's defaults a dead one is noticed after 295 s.
pub fn config() -> watcher::Config {
    watcher::Config::default().timeout(TIMEOUT_SECS).page_size(PAGE)
}

/// The settings of a watch of one object.
pub fn config_for(name: &str) -> watcher::Config {
    config().fields(&format!("metadata.name={name}"))
}

/// The events of a watch that never ends. Failures are logged and retried.
pub fn events<K>(api: Api<K>, config: watcher::Config) -> BoxStream<'static, watcher::Event<K>>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    events_with_backoff(api, config, watcher::DefaultBackoff::default(), |error| {
        tracing::warn!(kind = %K::kind(&()), %error, "cannot watch; retrying");
    })
}

/// Like [`events`], with the caller's backoff and logging of failures.
pub fn events_with_backoff<K>(
    api: Api<K>,
    config: watcher::Config,
    backoff: impl Backoff + 'static,
    log: fn(&watcher::Error),
) -> BoxStream<'static, watcher::Event<K>>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    watcher(api, config)
        .backoff(backoff)
        .modify(|object| object.meta_mut().managed_fields = None)
        .filter_map(move |result| future::ready(result.inspect_err(log).ok()))
        .boxed()
}

/// A cache of objects, and the stream that fills it while it is polled, with an item for each change.
pub fn cache<K>(api: Api<K>, config: watcher::Config) -> (Store<K>, BoxStream<'static, ()>)
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let (store, mut writer) = reflector::store();
    (
        store,
        events(api, config)
            .map(move |event| writer.apply_watcher_event(&event))
            .boxed(),
    )
}

/// A watch of a few objects whose names are known.
#[derive(Default)]
pub struct ObjectWatch(SelectAll<BoxStream<'static, ()>>);

impl ObjectWatch {
    /// Watches one more object, which need not exist. Needs the verbs list and watch.
    pub fn add<K>(&mut self, api: Api<PartialObjectMeta<K>>, name: &str)
    where
        K: Resource<DynamicType = ()> + Clone + Debug + Send + 'static,
    {
        // A list counts once, when it is done.
        let is_change =
            |event: &watcher::Event<_>| !matches!(event, watcher::Event::Init | watcher::Event::InitApply(_));
        let changes = watcher(api, config_for(name))
            .default_backoff()
            .filter_map(move |event| future::ready(event.ok().filter(is_change).map(drop)));
        self.0.push(changes.boxed());
    }

    /// Waits for the next change, for `longest` at most. Several changes at once count as one.
    pub async fn changed(&mut self, longest: Duration) {
        let next = async {
            if self.0.next().await.is_none() {
                future::pending::<()>().await;
            }
        };
        let _ = tokio::time::timeout(longest, next).await;
        while let Some(Some(())) = self.0.next().now_or_never() {}
    }
}

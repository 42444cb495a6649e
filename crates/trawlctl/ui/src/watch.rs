//! A cache of one kind that knows whether it is current.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use trawl_api::PortMirror;

use super::connection::{Connection, NoData};
use trawl_client::Failure;
use trawl_client::resource::Printable;

const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Longer, because each 403 goes to the cluster's audit log and RBAC seldom changes.
const DENIED_RETRY_DELAY: Duration = Duration::from_secs(15);
/// A watch that fails after this long, as with "410 Gone", is restarted at once; only a second failure is shown.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// What the cache keeps of an object.
pub trait CacheEntry: Sized + Send + Sync + 'static {
    type Object: Printable + Send + 'static;

    fn new(object: Self::Object, previous: Option<&Self>, now: Timestamp) -> Self;

    /// Returns the entry to keep while the watch is down; `None` drops it.
    fn interrupted(&self, _now: Timestamp) -> Option<Self> {
        None
    }

    /// Reads the objects to show while a long list loads.
    fn preview(
        _client: &Client,
        _namespace: &str,
    ) -> impl Future<Output = kube::Result<Option<Preview<Self::Object>>>> + Send {
        async { Ok(None) }
    }
}

/// A part of a long list.
pub struct Preview<T> {
    pub objects: Vec<T>,
    /// The length of the whole list.
    pub total: usize,
}

impl CacheEntry for PortMirror {
    type Object = Self;

    fn new(object: Self, _previous: Option<&Self>, _now: Timestamp) -> Self {
        object
    }
}

/// The objects at one moment, by name.
pub struct Listing<T> {
    pub items: Vec<Arc<T>>,
    /// The number of all, while only some are loaded.
    pub total_while_loading: Option<usize>,
}

pub type Snapshot<T> = Result<Listing<T>, NoData>;

pub struct WatchCache<T>(Mutex<State<T>>);

struct State<T> {
    items: BTreeMap<String, Arc<T>>,
    /// [`Listing::total_while_loading`], or why the items must not be shown.
    status: Result<Option<usize>, NoData>,
}

impl<T: CacheEntry> WatchCache<T> {
    /// Fills the cache, and keeps it current for the life of the process.
    pub fn start(connection: &Arc<Connection>) -> Arc<Self> {
        let state = State {
            items: BTreeMap::new(),
            status: Err(NoData::Loading),
        };
        let watch = Arc::new(Self(Mutex::new(state)));
        tokio::spawn(watch.clone().run(connection.clone()));
        watch
    }

    pub fn snapshot(&self) -> Snapshot<T> {
        let state = self.0.lock();
        Ok(Listing {
            total_while_loading: state.status.clone()?,
            items: state.items.values().cloned().collect(),
        })
    }

    pub fn get(&self, name: &str) -> Result<Option<Arc<T>>, NoData> {
        let state = self.0.lock();
        state.status.clone().map(|_| state.items.get(name).cloned())
    }

    /// Why there is nothing to show, if so.
    pub fn no_data(&self) -> Option<NoData> {
        self.0.lock().status.clone().err()
    }

    /// Restarts the watcher after each error: kube's watcher emits no event when it recovers, but a new one lists again.
    async fn run(self: Arc<Self>, connection: Arc<Connection>) {
        loop {
            let mut listed_at = None;
            let ended = self.follow(&connection, &mut listed_at).await;
            let problem = ended.err().unwrap_or(NoData::Loading);
            let (problem, pause) = match problem {
                _ if listed_at.is_some_and(|at| at.elapsed() > STABLE_AFTER) => {
                    (NoData::Loading, Duration::ZERO)
                }
                NoData::Denied(_) => (problem, DENIED_RETRY_DELAY),
                _ => (problem, RETRY_DELAY),
            };
            self.interrupt(problem);
            sleep(pause).await;
        }
    }

    async fn follow(&self, connection: &Connection, listed_at: &mut Option<Instant>) -> Result<(), NoData> {
        let (client, namespace) = (connection.client(), &connection.namespace);
        let preview = T::preview(&client, namespace).await;
        if let Some(Preview { objects, total }) = preview.map_err(|error| connection.handle_error(&error))? {
            objects.into_iter().for_each(|object| self.apply(object));
            self.0.lock().status = Ok(Some(total));
        }
        let api = Api::<T::Object>::namespaced(client, namespace);
        let mut events = watcher::watcher(api, trawl_kube::watch::config()).boxed();
        let mut listed = HashSet::new();
        while let Some(event) = events
            .try_next()
            .await
            .map_err(|error| handle_watch_error(connection, error))?
        {
            match event {
                Event::Init => listed.clear(),
                Event::InitApply(object) => {
                    listed.insert(object.name_any());
                    self.apply(object);
                }
                Event::InitDone => {
                    let (listed, mut state) = (std::mem::take(&mut listed), self.0.lock());
                    state.items.retain(|name, _| listed.contains(name));
                    state.status = Ok(None);
                    *listed_at = Some(Instant::now());
                }
                Event::Apply(object) => self.apply(object),
                Event::Delete(object) => drop(self.0.lock().items.remove(&object.name_any())),
            }
        }
        Ok(())
    }

    fn apply(&self, mut object: T::Object) {
        object.managed_fields_mut().clear();
        let (name, items) = (object.name_any(), &mut self.0.lock().items);
        let item = T::new(object, items.get(&name).map(Arc::as_ref), Timestamp::now());
        items.insert(name, Arc::new(item));
    }

    fn interrupt(&self, problem: NoData) {
        let (mut state, now) = (self.0.lock(), Timestamp::now());
        let kept = std::mem::take(&mut state.items).into_iter();
        state.items = kept
            .filter_map(|(name, item)| Some((name, Arc::new(item.interrupted(now)?))))
            .collect();
        state.status = Err(problem);
    }
}

fn handle_watch_error(connection: &Connection, error: watcher::Error) -> NoData {
    use watcher::Error::*;
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => {
            connection.handle_error(&error)
        }
        WatchError(status) => connection.handle_error(&kube::Error::Api(status)),
        NoResourceVersion => NoData::Failed(Failure::new(error.to_string())),
    }
}

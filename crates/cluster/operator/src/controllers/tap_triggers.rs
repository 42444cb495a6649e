//! The changes that make a NetworkTap due for a reconciliation.
//!
//! A reconciliation reads the pods of all nodes of its tap. If the heartbeats of sensors and kubelets triggered one, the
//! work would grow with the square of the nodes.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod};
use kube::api::PartialObjectMeta;
use kube::core::{Selector, SelectorExt};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use trawl_api::names::TAP_UID_LABEL;
use trawl_api::{NetworkTap, TapType};
use trawl_kube::watch;
use trawl_lifecycle::tap::is_routine_change;

use super::{ConstantBackoff, owner_of};
use crate::context::Context;
use crate::pod::is_node_ready;

type Taps = Vec<ObjectRef<NetworkTap>>;

/// Never ends. Fills the cache of `writer` while it is polled.
pub(super) fn all(
    ctx: &Arc<Context>,
    writer: Writer<NetworkTap>,
) -> impl Stream<Item = ObjectRef<NetworkTap>> + use<> {
    let sources = [
        of_nodes(ctx, writer.as_reader()),
        of_taps(ctx.clone(), writer),
        of_dependents::<Deployment>(ctx.api(), owners),
        of_dependents::<DaemonSet>(ctx.api(), owners),
        of_dependents::<ConfigMap>(ctx.api(), owners),
        of_dependents::<Pod>(ctx.api(), |pod| Vec::from_iter(owner_of(pod))),
    ];
    stream::select_all(sources).flat_map(stream::iter)
}

fn events<K>(api: Api<K>, config: watcher::Config) -> BoxStream<'static, Event<K>>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    // At two retries a second for each watch, warnings would flood the log.
    watch::events_with_backoff(api, config, ConstantBackoff, |error| {
        tracing::debug!(kind = %K::kind(&()), %error, "cannot watch; retrying");
    })
}

fn of_taps(ctx: Arc<Context>, mut writer: Writer<NetworkTap>) -> BoxStream<'static, Taps> {
    let cache = writer.as_reader();
    let changes = events(ctx.api::<NetworkTap>(), watch::config()).map(move |event| {
        let old = match &event {
            Event::Apply(tap) => cache.get(&ObjectRef::from_obj(tap)),
            _ => None,
        };
        writer.apply_watcher_event(&event);
        match event {
            Event::Apply(tap) => {
                // The age of a heartbeat counts from its arrival, not from the next reconciliation.
                let uid = tap.uid().unwrap_or_default();
                for report in tap.status.iter().flat_map(|status| &status.targets) {
                    ctx.sensor_clock_skew(&uid, report);
                }
                if old.is_some_and(|old| is_routine_change(&old, &tap, &ctx.timing)) {
                    return Vec::new();
                }
                [
                    vec![ObjectRef::from_obj(&tap)],
                    taps_on_same_interface(&cache, &tap),
                ]
                .concat()
            }
            Event::Delete(tap) => taps_on_same_interface(&cache, &tap),
            Event::InitDone => all_taps(&cache),
            Event::Init | Event::InitApply(_) => Vec::new(),
        }
    });
    changes.boxed()
}

/// What a decision about a tap takes from a node.
#[derive(Clone, PartialEq)]
struct NodeFacts {
    labels: BTreeMap<String, String>,
    is_ready: bool,
    is_deleting: bool,
}

/// The taps that select a node or have selected it, when its facts change.
fn of_nodes(ctx: &Context, cache: Store<NetworkTap>) -> BoxStream<'static, Taps> {
    let mut known = HashMap::new();
    let changes = events(Api::<Node>::all(ctx.client.clone()), watch::config()).map(move |event| {
        let (old, new) = match event {
            Event::Apply(node) | Event::InitApply(node) => {
                let facts = NodeFacts {
                    labels: node.labels().clone(),
                    is_ready: is_node_ready(&node),
                    is_deleting: node.metadata.deletion_timestamp.is_some(),
                };
                (known.insert(node.name_any(), facts.clone()), Some(facts))
            }
            Event::Delete(node) => (known.remove(&node.name_any()), None),
            Event::Init => {
                known.clear();
                (None, None)
            }
            Event::InitDone => return all_taps(&cache),
        };
        if old == new {
            return Vec::new();
        }
        let taps = cache.state_filter(|tap| old.iter().chain(&new).any(|node| selects(tap, node)));
        taps.iter().map(|tap| ObjectRef::from_obj(&**tap)).collect()
    });
    changes.boxed()
}

fn selects(tap: &NetworkTap, node: &NodeFacts) -> bool {
    let selector = tap
        .spec
        .source()
        .and_then(|source| Selector::try_from(source.node_selector.clone()).ok());
    selector.is_some_and(|selector| selector.matches(&node.labels))
}

/// Watches only the metadata: any change of a dependent is a trigger.
fn of_dependents<K>(
    api: Api<PartialObjectMeta<K>>,
    taps: fn(&PartialObjectMeta<K>) -> Taps,
) -> BoxStream<'static, Taps>
where
    K: Resource<DynamicType = ()> + Clone + Debug + Send + 'static,
{
    let changes = events(api, watch::config().labels(TAP_UID_LABEL)).map(move |event| match event {
        Event::Apply(object) | Event::InitApply(object) | Event::Delete(object) => taps(&object),
        Event::Init | Event::InitDone => Vec::new(),
    });
    changes.boxed()
}

fn owners(object: &impl ResourceExt) -> Taps {
    let (namespace, owners) = (object.namespace(), object.owner_references().iter());
    owners
        .filter_map(|owner| ObjectRef::from_owner_ref(namespace.as_deref(), owner, ()))
        .collect()
}

fn all_taps(cache: &Store<NetworkTap>) -> Taps {
    cache.state().iter().map(|t| ObjectRef::from_obj(&**t)).collect()
}

/// Other mirror taps that have an interface of `tap`: a change of one decides which of them holds it.
fn taps_on_same_interface(cache: &Store<NetworkTap>, tap: &NetworkTap) -> Taps {
    fn mirror_interfaces(tap: &NetworkTap) -> impl Iterator<Item = &str> {
        let source = tap.spec.source();
        let mirror = source.filter(|_| tap.spec.type_ == TapType::MirrorInterface);
        mirror
            .into_iter()
            .flat_map(trawl_api::InterfaceSource::interfaces)
    }
    let own = Vec::from_iter(mirror_interfaces(tap));
    let competes =
        |t: &NetworkTap| t.uid() != tap.uid() && mirror_interfaces(t).any(|name| own.contains(&name));
    let taps = cache.state();
    let competing = taps.iter().filter(|t| competes(t));
    competing.map(|t| ObjectRef::from_obj(&**t)).collect()
}

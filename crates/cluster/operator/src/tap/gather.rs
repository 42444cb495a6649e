//! Reads one NetworkTap, and all objects that a decision about it depends on, from the API server.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod, PodTemplateSpec};
use kube::ResourceExt;
use kube::api::{ListParams, PartialObjectMeta};
use kube::core::Selector;
use trawl_api::names::TAP_UID_LABEL;
use trawl_api::{NetworkTap, NetworkTapStatus, TapType};
use trawl_config::pods::tap_objects_name;
use trawl_lifecycle::tap::WorkloadFact;

use super::revision::Revision;
use crate::context::Context;
use crate::dependents::is_owned_by;
use crate::error::{Error, Step};
use crate::pod::is_node_ready;

/// One NetworkTap and its surroundings, as they were read.
pub(super) struct ObservedTap {
    pub tap: NetworkTap,
    pub name: String,
    pub uid: String,
    pub status: NetworkTapStatus,
    pub nodes: Vec<PartialObjectMeta<Node>>,
    /// The names of the selected nodes that are Ready.
    pub ready_nodes: Vec<String>,
    /// All taps, if this is a mirror tap: only those compete for an interface.
    pub taps: Vec<NetworkTap>,
    pub workload: WorkloadFact,
    /// What the pods should have, and whether the workload has it.
    pub revision: Revision,
    pub has_revision: bool,
    pub pods: Vec<Pod>,
    /// Its ConfigMaps, that for notes alone last.
    pub notes: Vec<ConfigMap>,
}

/// Reads everything; `None` when the tap is deleted or replaced by another of the same name.
pub(super) async fn gather(ctx: &Context, name: &str, uid: &str) -> Result<Option<ObservedTap>, Error> {
    let api = ctx.api::<NetworkTap>();
    let Some(tap) = api.get_opt(name).await.step("read the NetworkTap")? else {
        return Ok(None);
    };
    if tap.uid().as_deref() != Some(uid) {
        return Ok(None);
    }
    let everything = ListParams::default();
    let selected = ListParams::default().labels(&format!("{TAP_UID_LABEL}={uid}"));
    let taps = async {
        match tap.spec.type_ {
            TapType::MirrorInterface => api.list(&everything).await.map(|taps| taps.items),
            TapType::NodeInterface => Ok(Vec::new()),
        }
    };
    let nodes = kube::Api::<Node>::all(ctx.client.clone());
    let (configs, pods) = (ctx.api::<ConfigMap>(), ctx.api::<Pod>());
    let (nodes, ready_nodes, taps, pods, notes, workload) = futures::join!(
        nodes.list_metadata(&everything),
        ready_nodes(&nodes, &tap),
        taps,
        pods.list(&selected),
        configs.list(&selected),
        workload(ctx, &tap, uid),
    );
    let (workload, template) = workload?;
    let mut notes = notes.step("read the sensors' notes")?.items;
    notes.retain(|notes| is_owned_by(notes, uid));
    notes.sort_by_key(ResourceExt::name_any);
    let current = template.and_then(|template| Revision::of(&template.metadata?.annotations?));
    let revision = Revision::wanted(&tap, &ctx.config.analyzers, current.as_ref());
    Ok(Some(ObservedTap {
        name: name.into(),
        uid: uid.into(),
        status: tap.status.clone().unwrap_or_default(),
        nodes: nodes.step("list nodes")?.items,
        ready_nodes: ready_nodes?,
        taps: taps.step("list taps")?,
        pods: pods.step("list the tap's pods")?.items,
        notes,
        workload,
        has_revision: current.as_ref() == Some(&revision),
        revision,
        tap,
    }))
}

/// The status of a node is large, so only the selected nodes are read in full. An invalid selector matches none.
async fn ready_nodes(nodes: &kube::Api<Node>, tap: &NetworkTap) -> Result<Vec<String>, Error> {
    let source = tap.spec.source().filter(|_| tap.spec.validate().is_empty());
    let Some(Ok(selector)) = source.map(|source| Selector::try_from(source.node_selector.clone())) else {
        return Ok(Vec::new());
    };
    let selected = nodes
        .list(&ListParams::default().labels_from(&selector))
        .await
        .step("list the selected nodes")?;
    Ok(selected
        .iter()
        .filter(|node| is_node_ready(node))
        .map(ResourceExt::name_any)
        .collect())
}

async fn workload(
    ctx: &Context,
    tap: &NetworkTap,
    uid: &str,
) -> Result<(WorkloadFact, Option<PodTemplateSpec>), Error> {
    let name = tap_objects_name(uid);
    let found = match tap.spec.type_ {
        TapType::MirrorInterface => {
            let found = ctx
                .api::<Deployment>()
                .get_opt(&name)
                .await
                .step("read the Deployment")?;
            found.map(|d| {
                let status = d.status.clone().unwrap_or_default();
                (
                    is_owned_by(&d, uid),
                    1,
                    status.ready_replicas.unwrap_or(0),
                    d.spec.map(|spec| spec.template),
                )
            })
        }
        TapType::NodeInterface => {
            let found = ctx
                .api::<DaemonSet>()
                .get_opt(&name)
                .await
                .step("read the DaemonSet")?;
            found.map(|d| {
                let status = d.status.clone().unwrap_or_default();
                (
                    is_owned_by(&d, uid),
                    status.desired_number_scheduled,
                    status.number_ready,
                    d.spec.map(|spec| spec.template),
                )
            })
        }
    };
    Ok(match found {
        None => (WorkloadFact::Absent, None),
        Some((false, ..)) => (WorkloadFact::Foreign, None),
        Some((true, desired, ready, template)) => (WorkloadFact::Exists { desired, ready }, template),
    })
}

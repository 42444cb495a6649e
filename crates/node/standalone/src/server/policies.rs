//! The policies of the file, with the status that the worker of a cluster would give them.

use jiff::Timestamp;
use trawl_api::{CapturePolicy, LocalRef, NetworkTap};
use trawl_policy::sources::Sources;
use trawl_policy::status::{PolicyFacts, derive};
use trawl_policy::{Engine, Policy};

/// `earlier` is the last result, whose conditions keep their times.
pub fn policies(
    engine: &Engine,
    tap: &NetworkTap,
    earlier: &[CapturePolicy],
    now: Timestamp,
) -> Vec<CapturePolicy> {
    // The alerts come from this process, so the source is always connected.
    let mut sources = Sources::default();
    for target in tap.status.iter().flat_map(|status| &status.targets) {
        sources.add_poll(
            tap.metadata.uid.as_deref().unwrap_or_default(),
            &target.node_name,
            0,
            now,
        );
    }
    let with_status = |own: &Policy| {
        let mut policy = CapturePolicy::new(&own.reference.name, own.spec.clone());
        policy.spec.tap_ref = LocalRef::new(tap.metadata.name.clone().unwrap_or_default());
        let metadata = &mut policy.metadata;
        (metadata.uid, metadata.generation) = (Some(own.reference.uid.clone()), Some(1));
        metadata.namespace.clone_from(&tap.metadata.namespace);
        metadata
            .creation_timestamp
            .clone_from(&tap.metadata.creation_timestamp);
        let before = earlier
            .iter()
            .find(|before| before.metadata.name == metadata.name);
        policy.status = before.and_then(|before| before.status.clone());
        policy.status = Some(derive(&PolicyFacts {
            policy: &policy,
            tap: Some(tap),
            engine,
            sources: &sources,
            dependency: None,
            now,
        }));
        policy
    };
    engine.policies().iter().map(|own| with_status(own)).collect()
}

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use trawl_api::ManagedMirror;

use super::*;
use crate::mirror::plan::{configure, is_configured, revert};

/// Source, whether ingress, and target of all that is copied.
fn routes(switch: &Switch) -> BTreeSet<(String, bool, String)> {
    let all = switch.ports.iter().flat_map(|port| {
        [
            (port, true, switch.ingress_target(port).filter(|_| port.ingress)),
            (port, false, switch.target.as_deref().filter(|_| port.egress)),
        ]
    });
    all.filter_map(|(port, is_ingress, target)| Some((port.name.clone(), is_ingress, target?.into())))
        .collect()
}

fn any_switch() -> impl Strategy<Value = Switch> {
    let target = || proptest::option::of(select(&PORTS[..]).prop_map(str::to_owned));
    (
        any::<bool>(),
        target(),
        proptest::array::uniform5((any::<bool>(), any::<bool>(), target())),
    )
        .prop_map(|(has_ingress_targets, target, ports)| {
            let mut switch = Switch {
                target,
                has_ingress_targets,
                ..clean_switch()
            };
            for (port, (ingress, egress, target)) in switch.ports.iter_mut().zip(ports) {
                (port.ingress, port.egress, port.ingress_target) =
                    (ingress, egress, target.filter(|_| has_ingress_targets));
            }
            switch
        })
}

proptest! {
    #[test]
    fn no_write_copies_a_port_to_a_wrong_target(
        mut switch in any_switch(), ports in Just(PORTS.to_vec()).prop_shuffle(), count in 1..5usize, direction in select(MirrorDirection::ALL),
    ) {
        let spec = spec(&ports[..count], ports[4], direction);
        let before = routes(&switch);
        let steps = Vec::from_iter(configure(&switch, &spec).iter().map(|write| {
            apply(&mut switch, write);
            routes(&switch)
        }));
        let after = routes(&switch);
        prop_assert!(is_configured(&switch, &spec));
        prop_assert_eq!(after.len(), if direction == MirrorDirection::Both { 2 * count } else { count });
        prop_assert_eq!(switch.effective_target(), Some(ports[4]));
        for step in steps {
            prop_assert!(step.is_subset(&(&before | &after)) && step.is_superset(&(&before & &after)));
        }

        let managed = ManagedMirror { sources: spec.sources, targets: vec![spec.target], ..ManagedMirror::default() };
        revert(&switch, &managed).iter().for_each(|write| apply(&mut switch, write));
        prop_assert_eq!((switch.ports, switch.target), (clean_switch().ports, None));
    }
}

#[test]
fn description_names_every_target() {
    let mut switch = Switch {
        has_ingress_targets: true,
        rspan: true,
        ..clean_switch()
    };
    configure(&switch, &spec(&["a", "b", "c"], "e", MirrorDirection::Both))
        .iter()
        .for_each(|write| apply(&mut switch, write));
    switch.ports[2].ingress_target = Some("d".into());
    assert_eq!(
        switch.to_string(),
        "a, b (Both) to e; c (Egress) to e; c (Ingress) to d; RSPAN is on"
    );
}

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use trawl_api::names::PORT_MIRROR_FINALIZER;
use trawl_api::{MirrorChange, MirrorPhase, PortMirror, Reason};

use super::*;
use crate::mirror::plan::{configure, is_configured, revert};
use crate::mirror::{Attempt, ChangeRecord, Identity, MirrorFacts, Stage, Step, decide};

/// PortMirrors with Secrets of their own, which all lead to one switch.
struct Simulation {
    mirrors: Vec<PortMirror>,
    switch: Switch,
    ledger: Vec<ChangeRecord>,
    device_calls: usize,
}

impl Simulation {
    /// The first is the oldest.
    fn new(count: i64) -> Self {
        let mirror = |number| {
            let name = format!("m{number}");
            let mut mirror = PortMirror::new(&name, spec(&["a", "b"], "e", MirrorDirection::Both));
            mirror.metadata.creation_timestamp = Timestamp::from_second(number).ok().map(Time);
            (mirror.spec.device_ref, mirror.metadata.uid) = (LocalRef::new(&name), Some(name));
            mirror
        };
        Self {
            mirrors: (0..count).map(mirror).collect(),
            switch: clean_switch(),
            ledger: Vec::new(),
            device_calls: 0,
        }
    }

    /// Crashes, with `None`, after `effects` records, status updates and writes.
    fn reconcile(&mut self, index: usize, mut effects: usize) -> Option<Step> {
        let mut f = MirrorFacts::new(self.mirrors[index].clone(), self.mirrors.clone());
        let mut survive = || effects.checked_sub(1).map(|left| effects = left);
        loop {
            f.mirror = self.mirrors[index].clone();
            let step = decide(&f, Timestamp::UNIX_EPOCH);
            self.device_calls += usize::from(matches!(step, Step::Identify | Step::Observe));
            if let Step::Change(record, status) | Step::RecordOutcome(record, status) = step.clone() {
                survive()?;
                self.ledger.push(record);
                survive()?;
                self.mirrors[index].status = Some(status);
            }
            match &step {
                Step::ReadSecret => f.address_digest = Some(Ok(f.mirror.spec.device_ref.name.clone())),
                Step::AddFinalizer => {
                    self.mirrors[index].metadata.finalizers = Some(vec![PORT_MIRROR_FINALIZER.into()]);
                }
                Step::Identify => {
                    f.identity = Some(Ok(Identity {
                        serial_number: Some("H1".into()),
                        ..Identity::default()
                    }));
                }
                Step::Observe => f.switch = Some(Ok(self.switch.clone())),
                Step::Change(record, _) => {
                    let (switch_before, managed_before) = (self.switch.clone(), f.managed());
                    let writes = match record.change {
                        MirrorChange::Configure => configure(&self.switch, &f.mirror.spec),
                        MirrorChange::Revert => revert(&self.switch, &managed_before),
                    };
                    writes
                        .iter()
                        .try_for_each(|write| survive().map(|()| apply(&mut self.switch, write)))?;
                    (f.switch, f.attempt) = (
                        None,
                        Some(Attempt {
                            switch_before,
                            managed_before,
                            error: None,
                            is_recorded: false,
                        }),
                    );
                }
                Step::RecordOutcome(..) => {}
                Step::Report(status) => {
                    self.mirrors[index].status = Some(status.clone());
                    return Some(step);
                }
                Step::RemoveFinalizer => return Some(step),
            }
        }
    }

    fn reason(&mut self, index: usize) -> Reason {
        let Some(Step::Report(status)) = self.reconcile(index, usize::MAX) else {
            panic!("no report")
        };
        Reason::from_wire(&status.conditions[2].reason).expect("reason")
    }

    fn delete(&mut self, index: usize, effects: usize) -> Option<Step> {
        self.mirrors[index].metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        self.reconcile(index, effects)
    }
}

proptest! {
    #[test]
    fn deletion_cleans_the_switch_after_any_crashes_and_edits(
        edits in proptest::collection::vec((Just(PORTS.to_vec()).prop_shuffle(), 0..12usize), 1..6), effects_of_deletion in 0..9usize,
    ) {
        let mut simulation = Simulation::new(1);
        for (ports, effects) in edits {
            let mirror = &mut simulation.mirrors[0];
            mirror.spec = spec(&ports[..2], ports[4], MirrorDirection::Both);
            mirror.metadata.generation = Some(mirror.metadata.generation.unwrap_or(0) + 1);
            let is_finished = simulation.reconcile(0, effects).is_some();
            let (mirror, switch) = (&simulation.mirrors[0], &simulation.switch);
            let status = mirror.status.clone().unwrap_or_default();
            let is_active = status.phase == Some(MirrorPhase::Active) && status.observed_generation == mirror.metadata.generation;
            prop_assert!(is_active || !is_finished);
            prop_assert!(!is_active || is_configured(switch, &mirror.spec));
            prop_assert!(status.managed.is_none_or(|managed| managed.previous == "nothing"));
        }
        simulation.delete(0, effects_of_deletion);
        prop_assert_eq!(simulation.delete(0, usize::MAX), Some(Step::RemoveFinalizer));
        prop_assert_eq!(simulation.switch, clean_switch());
        let changes = simulation.mirrors.remove(0).status.and_then(|status| status.managed).map_or(0, |managed| managed.changes);
        for number in 1..=changes {
            let stages = Vec::from_iter(simulation.ledger.iter().filter(|record| record.number == number).map(|record| record.stage));
            prop_assert!(matches!(stages[..], [Stage::Intent, .., Stage::Succeeded | Stage::Failed]), "{:?}", stages);
        }
    }
}

#[test]
fn younger_mirror_of_a_secret_yields_in_either_order() {
    for order in [[0, 1], [1, 0]] {
        let mut simulation = Simulation::new(2);
        simulation.mirrors[1].spec.device_ref = LocalRef::new("m0");
        for index in order {
            let calls = simulation.device_calls;
            assert_eq!(
                simulation.reason(index),
                [Reason::MirrorConfigured, Reason::DeviceConflict][index]
            );
            assert_eq!(simulation.device_calls > calls, index == 0);
        }
        assert_eq!(simulation.mirrors[1].metadata.finalizers, None);
    }
}

#[test]
fn mirror_at_another_address_identifies_once_and_yields_to_the_owner() {
    let mut simulation = Simulation::new(2);
    assert_eq!(simulation.reason(1), Reason::MirrorConfigured);
    simulation.device_calls = 0;
    assert_eq!(
        [simulation.reason(0), simulation.reason(0)],
        [Reason::DeviceConflict; 2]
    );
    assert_eq!(simulation.delete(0, 0), Some(Step::RemoveFinalizer));
    assert_eq!(simulation.device_calls, 1);
}

#[test]
fn restored_mirror_adopts_its_device_and_reverts_it() {
    let mut simulation = Simulation::new(1);
    simulation.reason(0);
    simulation.mirrors[0].status = None;
    assert_eq!(simulation.reason(0), Reason::MirrorConfigured);
    assert!(
        simulation.ledger[2]
            .message
            .ends_with("mirrors a, b (Both) to e; writes: none")
    );
    simulation.delete(0, usize::MAX);
    assert_eq!(simulation.switch, clean_switch());
}

#[test]
fn invalid_stored_spec_reaches_no_device() {
    let mut simulation = Simulation::new(1);
    simulation.mirrors[0].spec.target = "e; /system reboot".into();
    assert_eq!(
        (simulation.reason(0), simulation.device_calls),
        (Reason::InvalidSpec, 0)
    );
}

#[test]
fn outcome_is_that_of_the_intent_although_the_spec_has_changed() {
    let mut simulation = Simulation::new(1);
    let mut crash_then_edit = |effects, sources: &[&str]| {
        let first = simulation.ledger.len();
        simulation.reconcile(0, effects);
        simulation.mirrors[0].spec = spec(sources, "e", MirrorDirection::Both);
        assert_eq!(simulation.reason(0), Reason::MirrorConfigured);
        simulation.mirrors[0].spec = spec(&["d"], "e", MirrorDirection::Both);
        simulation.ledger[first + 1].stage
    };
    // After intent, status and all three writes; then before the first write, with the edit undone.
    assert_eq!(crash_then_edit(5, &["c"]), Stage::Succeeded);
    assert_eq!(crash_then_edit(2, &["c"]), Stage::Failed);
}

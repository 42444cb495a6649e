use crate::capture::fixture::Fixture;
use crate::capture::tests::{DELETE_JOB, NOTHING, actions};
use crate::capture::{After, CleanupFact, Decision, ObjectsFact};

#[test]
fn deletion_removes_job_pods_objects_and_finalizer_in_order() {
    let mut fixture = Fixture::running();
    fixture.deleting = true;
    fixture.cleanup = CleanupFact {
        job: true,
        pods: true,
        objects: ObjectsFact::NotChecked,
    };
    assert_eq!(actions(&fixture.decide()), DELETE_JOB);
    fixture.cleanup.job = false;
    let d = fixture.decide();
    assert!(
        actions(&d) == NOTHING && d.requeue.is_some(),
        "waits for the pods"
    );
    fixture.cleanup.pods = false;
    assert_eq!(actions(&fixture.decide()), (None, Some(After::DeleteObjects)));
    fixture.cleanup.objects = ObjectsFact::Unreachable;
    let d = fixture.decide();
    assert!(
        actions(&d) == NOTHING && d.requeue.is_some(),
        "the finalizer holds"
    );
    fixture.cleanup.objects = ObjectsFact::Deleted;
    assert_eq!(actions(&fixture.decide()), (None, Some(After::RemoveFinalizer)));
    assert_eq!(fixture.decide().status, None);
    fixture.finalizer = false;
    assert_eq!(fixture.decide(), Decision::default());
}

#[test]
fn nothing_is_deleted_under_a_legal_hold() {
    let mut fixture = Fixture::new();
    fixture.deleting = true;
    fixture.hold_until(1);
    assert_eq!(fixture.decide().after, None);
    fixture.hold_until(0);
    assert_eq!(fixture.decide().after, Some(After::DeleteObjects));
}

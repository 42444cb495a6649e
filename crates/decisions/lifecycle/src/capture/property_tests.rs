//! Properties that hold for every sequence of facts and operator crashes.

use proptest::prelude::*;
use trawl_api::{FailureReason, JobPhase, Outcome};

use super::fixture::{Fixture, at, failed_job, verified};
use super::tests::creates_job;
use super::*;

/// One event between or during reconciliations.
#[derive(Clone, Debug)]
enum Step {
    Tap(bool),
    Node(NodeFact),
    Job(JobFact),
    Started,
    Ended,
    Result(Outcome, i32),
    Artifact(ArtifactFact),
    /// The reporter's fields were removed.
    ReportLost,
    Generation,
    Wait(i64),
    /// The operator decides, acts, and writes the status, or crashes before it is `written`.
    Reconcile {
        written: bool,
    },
}

fn job() -> impl Strategy<Value = JobFact> {
    prop_oneof![
        Just(JobFact::Absent),
        Just(JobFact::Foreign),
        Just(JobFact::Active),
        Just(JobFact::Succeeded),
        Just(failed_job("BackoffLimitExceeded")),
        Just(failed_job("DeadlineExceeded")),
    ]
}

fn artifact() -> impl Strategy<Value = ArtifactFact> {
    prop_oneof![
        3 => Just(ArtifactFact::NotChecked),
        1 => Just(ArtifactFact::Absent),
        1 => Just(ArtifactFact::Incomplete("half".into())),
        1 => Just(ArtifactFact::Inconclusive("unavailable".into())),
        1 => Just(ArtifactFact::Mismatch("wrong".into())),
        1 => Just(ArtifactFact::Verified(verified(Outcome::Succeeded).into())),
        1 => Just(ArtifactFact::Verified(verified(Outcome::Failed).into())),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let outcome = prop_oneof![Just(Outcome::Succeeded), Just(Outcome::Failed)];
    let node = prop_oneof![
        Just(NodeFact::Absent),
        Just(NodeFact::NotReady),
        Just(NodeFact::Eligible)
    ];
    prop_oneof![
        1 => any::<bool>().prop_map(Step::Tap),
        1 => node.prop_map(Step::Node),
        1 => job().prop_map(Step::Job),
        1 => Just(Step::Started),
        1 => Just(Step::Ended),
        1 => (outcome, 0i32..20).prop_map(|(o, c)| Step::Result(o, c)),
        1 => artifact().prop_map(Step::Artifact),
        1 => Just(Step::ReportLost),
        1 => Just(Step::Generation),
        1 => (1i64..400).prop_map(Step::Wait),
        6 => any::<bool>().prop_map(|written| Step::Reconcile { written }),
    ]
}

fn is_terminal(phase: Option<JobPhase>) -> bool {
    matches!(
        phase,
        Some(JobPhase::Completed | JobPhase::Failed | JobPhase::Expired)
    )
}

/// Runs the steps; `check` gets every decision together with the phase before it. Returns the last state.
fn run(steps: &[Step], mut check: impl FnMut(Option<JobPhase>, &Decision, &Fixture)) -> Fixture {
    let mut fixture = Fixture::new();
    // The Job exists before the status mentions it, and may change in every way from then on.
    let mut created = false;
    for step in steps {
        match step.clone() {
            Step::Tap(there) => {
                let fresh = Fixture::new().tap;
                fixture.tap = if there { fresh } else { None };
            }
            Step::Node(node) => fixture.node = node,
            Step::Job(job) if created || job == JobFact::Foreign => fixture.job = job,
            Step::Job(_) => {}
            Step::Started if fixture.status.runner_job_ref.is_some() => {
                fixture.status.started_at = Some(at(0).into());
            }
            Step::Ended if fixture.status.started_at.is_some() => {
                fixture.status.capture_ended_at = Some(at(0).into());
            }
            Step::Result(outcome, code) if fixture.status.runner_job_ref.is_some() => {
                fixture.result(outcome, FailureReason::from_exit_code(code), code);
            }
            Step::Started | Step::Ended | Step::Result(..) => {}
            Step::Artifact(artifact) => fixture.artifact = artifact,
            Step::ReportLost => {
                fixture.status.started_at = None;
                fixture.status.capture_ended_at = None;
                fixture.status.runner_result = None;
            }
            Step::Generation => fixture.generation += 1,
            Step::Wait(seconds) => {
                fixture.created_at -= k8s_openapi::jiff::SignedDuration::from_secs(seconds);
            }
            Step::Reconcile { written } => created |= reconcile(&mut fixture, written, &mut check),
        }
    }
    fixture
}

/// One reconciliation; `true` when it created a Job.
fn reconcile(
    fixture: &mut Fixture,
    written: bool,
    check: &mut impl FnMut(Option<JobPhase>, &Decision, &Fixture),
) -> bool {
    let before = fixture.status.phase;
    let decision = fixture.decide();
    check(before, &decision, fixture);
    if creates_job(&decision) {
        fixture.job = JobFact::Active;
        return true;
    }
    if let Some(status) = decision.status.filter(|_| written) {
        let reporter = fixture.status.clone();
        fixture.status = status;
        fixture.status.started_at = reporter.started_at;
        fixture.status.capture_ended_at = reporter.capture_ended_at;
        fixture.status.runner_result = reporter.runner_result;
    }
    false
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn terminal_phase_never_changes(steps in prop::collection::vec(step(), 1..50)) {
        run(&steps, |before, decision, _| {
            if is_terminal(before) {
                let after = decision.status.as_ref().map_or(before, |s| s.phase);
                assert_eq!(after, before);
                assert!(!creates_job(decision));
            }
        });
    }

    #[test]
    fn phase_never_goes_back(steps in prop::collection::vec(step(), 1..50)) {
        run(&steps, |before, decision, _| {
            if let Some(status) = &decision.status {
                assert!(status.phase >= before, "{before:?} -> {:?}", status.phase);
            }
        });
    }

    /// A Job that is deleted before the status mentions it and before its reporter writes anything is created again.
    #[test]
    fn no_second_job_is_created(steps in prop::collection::vec(step(), 1..50)) {
        let mut recorded = false;
        run(&steps, |_, decision, fixture| {
            recorded |= fixture.status.runner_job_ref.is_some();
            let creates = creates_job(decision);
            assert!(!creates || (!recorded && fixture.job == JobFact::Absent));
        });
    }

    #[test]
    fn only_completed_captures_with_verified_artifact_are_downloadable(
        steps in prop::collection::vec(step(), 1..50)
    ) {
        run(&steps, |before, decision, fixture| {
            let Some(status) = &decision.status else { return };
            if status.phase == Some(JobPhase::Completed) && !is_terminal(before) {
                let whole = matches!(&fixture.artifact, ArtifactFact::Verified(v) if v.manifest.outcome == Outcome::Succeeded);
                assert!(whole && status.artifact.is_some() && status.failure.is_none());
            }
            let downloadable = status.conditions.iter().any(|c| c.type_ == "Downloadable" && c.status == "True");
            assert_eq!(downloadable, status.phase == Some(JobPhase::Completed));
        });
    }

    #[test]
    fn unfinished_capture_is_always_requeued(steps in prop::collection::vec(step(), 1..50)) {
        run(&steps, |before, decision, _| {
            let after = decision.status.as_ref().map_or(before, |s| s.phase);
            assert!(is_terminal(after) || decision.requeue.is_some());
        });
    }

    #[test]
    fn every_capture_ends_after_the_timeout_when_the_store_responds(
        steps in prop::collection::vec(step(), 1..50),
        pods in any::<bool>(),
        ready in any::<bool>(),
    ) {
        let mut fixture = run(&steps, |_, _, _| {});
        fixture.created_at = at(-30_000);
        fixture.status.requested_at = Some(at(-30_000).into());
        fixture.tap = Fixture::new().tap.filter(|_| ready);
        fixture.node = NodeFact::Eligible;
        fixture.cleanup.pods = pods;
        fixture.artifact = ArtifactFact::Absent;
        let decision = fixture.decide();
        let after = decision.status.as_ref().map_or(fixture.status.phase, |s| s.phase);
        prop_assert!(is_terminal(after), "{after:?}");
    }
}

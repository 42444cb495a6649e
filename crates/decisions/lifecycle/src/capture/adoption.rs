//! A CaptureJob that was restored. It adopts the capture of the earlier one or fails: it never captures, and deletes
//! nothing that is not its own.

use trawl_api::FailureReason;
use trawl_api::conditions::{ConditionStatus, ConditionType, Reason};
use trawl_artifact::audit_message::NOT_ADOPTED;

use super::decide::{verified, verify, wait_for_store};
use super::decision::Decision;
use super::facts::{ArtifactFact, CaptureFacts, VerifiedArtifact};
use super::status::StatusBuilder;

pub(super) fn decide(f: &CaptureFacts<'_>) -> Decision {
    let missing = |found| refuse(f, FailureReason::ArtifactMissing, Reason::ArtifactMissing, found);
    match &f.artifact {
        ArtifactFact::NotChecked => verify(f),
        ArtifactFact::Inconclusive(message) => wait_for_store(f, message),
        // The backup may be older than a legal hold or a longer retention, so a restore must not delete.
        ArtifactFact::Verified(artifact) if is_past_deadline(f, artifact) => {
            let found = "the retention of its capture is over; the file stays in the store until you restore the \
                CaptureJob with a legal hold, or delete the file there";
            refuse(f, FailureReason::ArtifactMissing, Reason::Expired, found)
        }
        ArtifactFact::Verified(artifact) => verified(f, artifact),
        ArtifactFact::Absent => missing("the store contains no capture for it"),
        ArtifactFact::Incomplete(found) => missing(found),
        ArtifactFact::Mismatch(found) => refuse(
            f,
            FailureReason::ArtifactMismatch,
            Reason::ChecksumMismatch,
            found,
        ),
    }
}

fn is_past_deadline(f: &CaptureFacts<'_>, artifact: &VerifiedArtifact) -> bool {
    let held_until = f.legal_hold.as_ref().map(|hold| hold.until);
    crate::retention::deadline(
        artifact.manifest.ended_at,
        f.spec.effective_retention(),
        held_until,
    )
    .is_some_and(|end| end <= f.now)
}

fn refuse(f: &CaptureFacts<'_>, failure: FailureReason, reason: Reason, found: &str) -> Decision {
    let mut status = StatusBuilder::with_target(f);
    status.set_condition(
        ConditionType::ArtifactVerified,
        ConditionStatus::False,
        reason,
        found,
    );
    let message = format!("{NOT_ADOPTED}, and is not run a second time; it cannot be adopted: {found}");
    status.fail(failure, &message);
    Decision::end(status.build())
}

#[cfg(test)]
mod tests {
    use trawl_api::{JobPhase, Outcome};

    use super::super::decision::After;
    use super::super::fixture::{self, Fixture, at};
    use super::*;

    fn restored(artifact: ArtifactFact) -> Decision {
        let fixture = Fixture {
            adopts: true,
            artifact,
            ..Fixture::new()
        };
        let decision = fixture.decide();
        assert_eq!(decision.before, None, "its tap is ready, but no Job is created");
        decision
    }

    #[test]
    fn retention_of_an_adopted_capture_counts_from_its_end() {
        assert_eq!(
            restored(ArtifactFact::NotChecked).after,
            Some(After::VerifyArtifact)
        );
        let mut artifact = fixture::verified(Outcome::Succeeded);
        (artifact.manifest.started_at, artifact.manifest.ended_at) = (at(-700), at(-600));
        let status = restored(ArtifactFact::Verified(artifact.into())).status.unwrap();
        assert_eq!(status.phase, Some(JobPhase::Completed));
        assert_eq!(status.requested_at, Some(at(-700).into()));
        assert_eq!(status.retention_deadline, Some(at(3000).into()));
    }

    #[test]
    fn refused_adoption_deletes_nothing() {
        let found = || "x".to_owned();
        let mut expired = fixture::verified(Outcome::Succeeded);
        expired.manifest.ended_at = at(-9000);
        for artifact in [
            ArtifactFact::Verified(expired.into()),
            ArtifactFact::Absent,
            ArtifactFact::Incomplete(found()),
            ArtifactFact::Mismatch(found()),
        ] {
            let decision = restored(artifact);
            let status = decision.status.unwrap();
            assert_eq!(
                (status.phase, status.artifact, decision.after),
                (Some(JobPhase::Failed), None, None)
            );
            assert!(status.failure.unwrap().message.contains("not run a second time"));
        }
        let waiting = restored(ArtifactFact::Inconclusive(found()));
        assert_eq!(waiting.status.unwrap().phase, Some(JobPhase::Pending));
    }
}

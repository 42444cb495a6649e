//! The queue of captures that wait for their verification.

use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio::time::timeout;
use trawl_lifecycle::capture::ArtifactFact;

use super::confirmations::Confirmations;
use super::verify::{ExpectedArtifact, verify};
use crate::context::Context;

/// How long a verification may wait in its reconciliation, which others need as well.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Verifies one capture at a time, so that a large one takes neither all memory nor all bandwidth.
#[derive(Debug)]
pub struct VerificationQueue {
    running: Semaphore,
    confirmations: Confirmations,
}

impl Default for VerificationQueue {
    fn default() -> Self {
        Self {
            running: Semaphore::new(1),
            confirmations: Confirmations::default(),
        }
    }
}

impl VerificationQueue {
    /// Verifies a stored capture; `None` while another one is being verified. `upload_expected` is whether the runner
    /// has stored its capture as far as is known: then only a second read proves that it is absent.
    pub async fn verify(
        &self,
        ctx: &Context,
        expected: &ExpectedArtifact<'_>,
        upload_expected: bool,
    ) -> Option<ArtifactFact> {
        let (uid, interval) = (
            expected.job.metadata.uid.as_deref().unwrap_or_default(),
            ctx.timing.job_requeue,
        );
        if let Some(unconfirmed) = self.confirmations.pending(uid, Instant::now(), interval) {
            return Some(unconfirmed);
        }
        // The semaphore is never closed, so that only the timeout can fail.
        let _permit = timeout(MAX_WAIT, self.running.acquire()).await.ok()?;
        let begun = Instant::now();
        let found = verify(&ctx.store, &ctx.config, expected).await;
        if let ArtifactFact::Verified(artifact) = &found {
            ctx.metrics
                .verified(artifact.manifest.size_bytes, begun.elapsed());
        }
        if found == ArtifactFact::Absent && !upload_expected {
            self.forget(uid);
            return Some(found);
        }
        Some(self.confirmations.confirm(uid, found, Instant::now()))
    }

    /// Drops what is remembered of a deleted CaptureJob.
    pub fn forget(&self, uid: &str) {
        self.confirmations.forget(uid);
    }
}

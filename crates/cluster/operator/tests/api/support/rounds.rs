//! Counts the work of the operator, so that a test can check that nothing happens after the operator had the chance.

use bytes::Bytes;
use trawl_artifact::keys::capture_key;
use trawl_fixtures::{unique, wait};

use super::TestCluster;

/// A kind of reconciliation.
#[derive(Clone, Copy, Debug)]
pub enum Rounds {
    /// Of CaptureJobs that are unfinished or being deleted.
    Capture,
    /// Those of them that ended with an error.
    FailedCapture,
    /// Of settled CaptureJobs.
    Retention,
    /// Of NetworkTaps.
    Tap,
}

impl TestCluster {
    /// The reconciliations that all operators of this cluster have finished.
    pub fn rounds(&self, kind: Rounds) -> u64 {
        let labels = match kind {
            Rounds::Capture => r#"kind="CaptureJob""#,
            Rounds::FailedCapture => r#"kind="CaptureJob",result="error""#,
            Rounds::Retention => r#"kind="Retention""#,
            Rounds::Tap => r#"kind="NetworkTap""#,
        };
        let prefix = format!("trawl_reconcile_total{{{labels}");
        let text = self.registry.text();
        let samples = text.lines().filter(|line| line.starts_with(&prefix));
        samples
            .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .sum()
    }

    /// Waits until [`Self::rounds`] has reached `total`.
    pub async fn wait_for_rounds(&self, kind: Rounds, total: u64) {
        let what = format!("{total} rounds of {kind:?}");
        wait::until(&what, async || self.rounds(kind), |done| *done >= total).await;
    }

    /// Waits for a whole round of the only CaptureJob. The first one that ends may have begun earlier.
    pub async fn wait_for_new_round(&self, kind: Rounds) {
        self.wait_for_rounds(kind, self.rounds(kind) + 2).await;
    }

    /// Waits for a whole sweep that begins after this call.
    pub async fn wait_for_sweep(&self) {
        const ORPHANS: i64 = 20;
        let keys =
            Vec::from_iter((0..ORPHANS).map(|_| capture_key(&self.namespace, &unique::name("orphan"))));
        let (store, unclaimed) = (self.store(), async || self.metrics.unclaimed.get());
        for key in &keys {
            store
                .put_if_absent(key, Bytes::from_static(b"x"))
                .await
                .expect("an orphan is stored");
        }
        wait::until("a sweep to count the orphans", unclaimed, |count| {
            *count >= ORPHANS
        })
        .await;
        for key in &keys {
            store.delete(key).await.expect("an orphan is deleted");
        }
        // That sweep has ended when the next one has counted.
        wait::until("another sweep", unclaimed, |count| *count < ORPHANS).await;
    }
}

//! Runs the work of a program whenever its replica leads.

use std::time::Duration;

use futures::FutureExt;
use kube::Client;
use tokio::time::sleep;

use super::{Fence, Leader, LeaseTiming};

/// How long a term may continue after a stop. With the release of the Lease this stays below the time that a program
/// has to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A replica that takes part in an election.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// Name of the replica, unique among the running ones.
    pub identity: String,
    pub lease_timing: LeaseTiming,
}

impl Candidate {
    /// A candidate with the default timing.
    pub fn new(identity: String) -> Self {
        Self {
            identity,
            lease_timing: LeaseTiming::default(),
        }
    }

    /// Runs a `term` each time that this replica acquires the Lease, and cancels it when the Lease is lost. After `stop`
    /// the term has a few seconds to end; then the Lease is released.
    ///
    /// Calls `following` while another replica leads, and after each term. `client` has no fence.
    pub async fn run<T: Future<Output = ()>>(
        &self,
        client: &Client,
        namespace: &str,
        lease: &str,
        mut term: impl FnMut(Fence) -> T,
        mut following: impl FnMut(),
        stop: impl Future<Output = ()>,
    ) {
        let (identity, stop) = (&self.identity, stop.shared());
        loop {
            let fence = Fence::closed();
            let mut leader = Leader::new(
                client.clone(),
                namespace,
                lease,
                identity,
                self.lease_timing,
                fence.clone(),
            );
            tokio::select! {
                () = leader.acquire(&mut following) => {}
                () = stop.clone() => return,
            }
            tracing::info!(identity, "became the leader");
            let is_lost = tokio::select! {
                () = term(fence) => false,
                () = stop.clone().then(|()| sleep(STOP_TIMEOUT)) => false,
                () = leader.renew() => true,
            };
            following();
            if !is_lost {
                return leader.release().await;
            }
            tracing::warn!(identity, "lost the leadership");
        }
    }
}

//! The queue of requests that compile filters, which can take a processor for seconds.
//!
//! All users share the address of the API server. So these requests give back what they hold of its share, and wait at the
//! expense of their user. They never delay disarming, deletions or finalizers.

use futures::FutureExt;
use tokio::task::unconstrained;
use trawl_admission::{Request, memory};
use trawl_serve::shares::{Permit, Shares};

use super::budget::{COMPILING_BYTES, Reservation};

/// Least that a request counts for. One user can then have 512 in the queue.
const MIN_REQUEST_BYTES: usize = 16 << 10;

/// Memory and threads, of which each user gets half.
pub struct CompileQueue {
    bytes: Shares<String>,
    pub(super) threads: Shares<String>,
}

impl CompileQueue {
    pub fn new(processors: usize) -> Self {
        Self {
            bytes: Shares::new(COMPILING_BYTES, COMPILING_BYTES / 2),
            threads: Shares::new(2 * processors, processors),
        }
    }

    /// Moves `reservation` to the share of the user, and waits for a thread. Fails at once if that share is full.
    pub async fn wait(
        &self,
        request: &Request,
        reservation: &mut Reservation,
    ) -> Result<Permit, &'static str> {
        let user = &request.caller.username;
        let objects = request.object.iter().chain(&request.old);
        let bytes: usize = objects
            .map(|object| memory::estimate(object.to_string().as_bytes()))
            .sum();
        if bytes > COMPILING_BYTES / 2 {
            return Err("the object is too large, so remove labels or annotations");
        }
        let bytes = bytes.max(MIN_REQUEST_BYTES).try_into().unwrap_or(u32::MAX);
        // Without `unconstrained`, tokio makes a busy task yield even if there is room.
        let permit = unconstrained(self.bytes.acquire(user.clone(), bytes)).now_or_never();
        reservation.until_sent = permit.ok_or("too many requests with filters are in progress")?;
        reservation.until_decided = None;
        Ok(self.threads.acquire(user.clone(), 1).await)
    }
}

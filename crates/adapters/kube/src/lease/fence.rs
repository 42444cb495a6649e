//! Whether this process may still write.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use http::{Method, Request, Response};
use kube::Client;
use kube::client::Body;

/// The time until which this process may write. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Fence {
    origin: Instant,
    /// Milliseconds after `origin`.
    until: Arc<AtomicU64>,
}

/// A write was not sent, because this process does not lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the leader any more: another replica may have taken over")]
pub struct NotLeading;

impl Fence {
    /// For a process that does not lead yet.
    pub fn closed() -> Self {
        Self {
            origin: Instant::now(),
            until: Arc::default(),
        }
    }

    /// For a program without leader election.
    pub fn open() -> Self {
        let fence = Self::closed();
        fence.until.store(u64::MAX, Ordering::SeqCst);
        fence
    }

    /// Allows writes until `deadline` after `since`.
    pub fn lead(&self, since: Instant, deadline: Duration) {
        let until = since.saturating_duration_since(self.origin) + deadline;
        let until = u64::try_from(until.as_millis()).unwrap_or(u64::MAX);
        self.until.store(until, Ordering::SeqCst);
    }

    /// Allows no more writes.
    pub fn close(&self) {
        self.until.store(0, Ordering::SeqCst);
    }

    /// The time that is left for writes at `now`, or `None`.
    pub fn left(&self, now: Instant) -> Option<Duration> {
        let until = Duration::from_millis(self.until.load(Ordering::SeqCst));
        let left = until.checked_sub(now.saturating_duration_since(self.origin))?;
        (!left.is_zero()).then_some(left)
    }

    /// Whether this process may write now.
    ///
    /// # Errors
    /// It does not lead.
    pub fn check(&self) -> Result<(), NotLeading> {
        self.left(Instant::now()).map(drop).ok_or(NotLeading)
    }
}

/// The same client, whose writes are sent only while the fence is open. The check is made when a request is sent, so that
/// a process that was suspended does not send an old one.
pub fn fenced(client: Client, fence: Fence) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, fence) = (client.clone(), fence.clone());
        async move {
            if request.method() != Method::GET {
                fence.check()?;
            }
            let answer: Response<Body> = client.send(request).await?;
            Ok::<_, tower::BoxError>(answer)
        }
    });
    Client::new(service, namespace)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Api;
    use kube::api::PostParams;

    use super::*;

    #[test]
    fn the_fence_closes_after_its_deadline() {
        let (fence, start) = (Fence::closed(), Instant::now());
        assert_eq!(fence.left(start), None);
        fence.lead(start, Duration::from_secs(10));
        assert!(fence.left(start + Duration::from_secs(9)).is_some());
        assert_eq!(
            fence.left(start + Duration::from_secs(11)),
            None,
            "after the deadline"
        );
        fence.lead(start, Duration::from_secs(10));
        fence.close();
        assert_eq!(fence.check(), Err(NotLeading));
        assert_eq!(Fence::open().check(), Ok(()));
    }

    #[tokio::test]
    async fn a_closed_fence_stops_writes_and_not_reads() {
        let sent = Arc::new(AtomicUsize::new(0));
        let counting = sent.clone();
        let server = tower::service_fn(move |_: Request<Body>| {
            counting.fetch_add(1, Ordering::SeqCst);
            async { Ok::<_, tower::BoxError>(Response::new(Body::from(b"{}".to_vec()))) }
        });
        let fence = Fence::closed();
        let client = fenced(Client::new(server, "default"), fence.clone());
        let api: Api<ConfigMap> = Api::default_namespaced(client);
        let object = ConfigMap::default();
        assert!(api.create(&PostParams::default(), &object).await.is_err());
        assert_eq!(sent.load(Ordering::SeqCst), 0);
        api.get("x").await.unwrap();
        fence.lead(Instant::now(), Duration::from_secs(10));
        api.create(&PostParams::default(), &object).await.unwrap();
        assert_eq!(sent.load(Ordering::SeqCst), 2);
    }
}

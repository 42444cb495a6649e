//! Acquires, renews and releases the Lease.

use std::future::Future;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use tokio::time::{sleep, timeout};

use super::elect::{Elector, LeaseTiming, ObservedLease, Step};
use super::fence::Fence;
use crate::apply::{is_conflict, is_not_found};

/// One replica in a leader election.
pub struct Leader {
    api: Api<Lease>,
    name: String,
    identity: String,
    timing: LeaseTiming,
    elector: Elector,
    fence: Fence,
    /// The Lease as this replica wrote it last, so that a renewal takes one request.
    written: Option<Lease>,
}

impl Leader {
    /// Takes part in the election with the Lease `name`. `identity` is unique among the replicas, and `client` has no
    /// fence.
    pub fn new(
        client: Client,
        namespace: &str,
        name: &str,
        identity: &str,
        timing: LeaseTiming,
        fence: Fence,
    ) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            name: name.into(),
            identity: identity.into(),
            timing,
            elector: Elector::new(identity, timing),
            fence,
            written: None,
        }
    }

    /// Returns when this replica leads. Calls `waiting` while another one does.
    pub async fn acquire(&mut self, mut waiting: impl FnMut()) {
        loop {
            let pause = match self.attempt().await {
                Ok(Step::Wait(pause)) => {
                    waiting();
                    pause
                }
                Ok(_) => return,
                Err(error) => {
                    tracing::warn!(lease = self.name, %error, "cannot read or take the Lease; retrying");
                    self.timing.retry_period
                }
            };
            sleep(pause).await;
        }
    }

    /// Renews the Lease, and returns when it is lost.
    pub async fn renew(&mut self) {
        let mut pause = self.timing.renew_interval;
        while let Some(left) = self.fence.left(Instant::now()) {
            sleep(pause.min(left)).await;
            pause = match self.attempt().await {
                Ok(Step::Wait(_)) => break,
                Ok(_) => self.timing.renew_interval,
                Err(error) => {
                    tracing::warn!(lease = self.name, %error, "cannot renew the Lease; retrying");
                    self.timing.retry_period
                }
            };
        }
        self.fence.close();
    }

    /// Releases the Lease, so that another replica need not wait. Closes the fence first.
    pub async fn release(&mut self) {
        self.fence.close();
        let released = async {
            let Some(mut lease) = self.api.get_opt(&self.name).await? else {
                return Ok(());
            };
            let spec = lease.spec.get_or_insert_default();
            if spec.holder_identity.as_deref() != Some(&self.identity) {
                return Ok(());
            }
            spec.holder_identity = None;
            self.api
                .replace(&self.name, &PostParams::default(), &lease)
                .await
                .map(drop)
        };
        match timeout(self.timing.retry_period, released).await {
            Ok(Ok(())) => tracing::info!(lease = self.name, "the Lease was released"),
            Ok(Err(error)) => {
                tracing::warn!(lease = self.name, %error, "cannot release the Lease");
            }
            Err(_) => tracing::warn!(lease = self.name, "releasing the Lease timed out"),
        }
    }

    /// Reads the Lease, and takes or renews it if it can.
    async fn attempt(&mut self) -> kube::Result<Step> {
        let params = PostParams::default();
        if let Some(mine) = self.written.take() {
            let mine = self.with_own_spec(mine);
            match self.write(self.api.replace(&self.name, &params, &mine)).await {
                Ok(lease) => {
                    self.written = Some(lease);
                    return Ok(Step::Renew);
                }
                // Another replica wrote to it, so it is read again.
                Err(error) if is_conflict(&error) || is_not_found(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let found = self.with_timeout(self.api.get_opt(&self.name)).await?;
        let observed = found.as_ref().map(|lease| self.observe(lease));
        let step = self.elector.decide(observed.as_ref(), Instant::now());
        let written = match (step, found) {
            (Step::Wait(_), _) => return Ok(step),
            (_, None) => {
                let mine = self.with_own_spec(Lease::default());
                self.write(self.api.create(&params, &mine)).await
            }
            (_, Some(lease)) => {
                let mine = self.with_own_spec(lease);
                self.write(self.api.replace(&self.name, &params, &mine)).await
            }
        };
        match written {
            Ok(lease) => {
                self.written = Some(lease);
                Ok(step)
            }
            // Another replica was faster.
            Err(error) if is_conflict(&error) => Ok(Step::Wait(self.timing.retry_period)),
            Err(error) => Err(error),
        }
    }

    /// A write that makes this replica lead. Its time counts from before the request, that of the others from after it.
    async fn write(&self, request: impl Future<Output = kube::Result<Lease>>) -> kube::Result<Lease> {
        let start = Instant::now();
        let lease = self.with_timeout(request).await?;
        self.fence.lead(start, self.timing.renew_deadline);
        Ok(lease)
    }

    /// A request with a timeout.
    async fn with_timeout<T>(&self, request: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
        let leads = self.fence.left(Instant::now()).is_some();
        let longest = if leads {
            self.timing.request_timeout
        } else {
            self.timing.lease_duration
        };
        timeout(longest, request)
            .await
            .map_err(|_| kube::Error::Service("the API server gave no answer in time".into()))?
    }

    fn observe(&self, lease: &Lease) -> ObservedLease {
        let spec = lease.spec.as_ref();
        let seconds = spec.and_then(|s| s.lease_duration_seconds);
        let stated = seconds
            .and_then(|s| u64::try_from(s).ok())
            .map(Duration::from_secs);
        ObservedLease {
            holder: spec.and_then(|s| s.holder_identity.clone()),
            version: lease.resource_version().unwrap_or_default(),
            duration: stated.unwrap_or_default().max(self.timing.lease_duration),
        }
    }

    fn with_own_spec(&self, mut lease: Lease) -> Lease {
        let now = MicroTime(Timestamp::now());
        let old = lease.spec.take().unwrap_or_default();
        let mine = old.holder_identity.as_deref() == Some(&self.identity);
        lease.spec = Some(LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: i32::try_from(self.timing.lease_duration.as_secs()).ok(),
            acquire_time: if mine { old.acquire_time } else { Some(now.clone()) },
            lease_transitions: Some(old.lease_transitions.unwrap_or(-1) + i32::from(!mine)),
            renew_time: Some(now),
            ..LeaseSpec::default()
        });
        lease.metadata = ObjectMeta {
            name: Some(self.name.clone()),
            managed_fields: None,
            ..lease.metadata
        };
        lease
    }
}

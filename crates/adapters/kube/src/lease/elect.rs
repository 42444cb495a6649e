//! Decides whether to take the Lease, renew it or wait.

use std::time::{Duration, Instant};

/// The timeouts of a leader election, with the names of client-go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTiming {
    /// Time after which another replica may take a Lease that is not renewed.
    pub lease_duration: Duration,
    /// Time after its last successful renewal during which a leader may write. Below `lease_duration`, so that two
    /// leaders never overlap.
    pub renew_deadline: Duration,
    /// Pause between two renewals.
    pub renew_interval: Duration,
    /// Timeout of a leader's requests, so that a dead connection leaves time for a retry. Other replicas wait for up to
    /// `lease_duration`.
    pub request_timeout: Duration,
    /// Pause before the next attempt to take the Lease, or to renew it after a failure.
    pub retry_period: Duration,
}

impl Default for LeaseTiming {
    fn default() -> Self {
        Self {
            lease_duration: Duration::from_secs(20),
            renew_deadline: Duration::from_secs(16),
            renew_interval: Duration::from_secs(5),
            request_timeout: Duration::from_secs(6),
            retry_period: Duration::from_secs(2),
        }
    }
}

/// A Lease as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedLease {
    /// `None` when it was released.
    pub holder: Option<String>,
    /// Changes with every renewal.
    pub version: String,
    /// Time after which it may be taken when it is not renewed.
    pub duration: Duration,
}

/// The next step of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Create,
    /// Write our name into it, unless it was changed meanwhile.
    Take,
    /// We hold it already.
    Renew,
    /// Another replica leads; check again after this time.
    Wait(Duration),
}

/// Measures how long the Lease of another replica has not changed, by the clock of this machine.
#[derive(Clone, Debug)]
pub struct Elector {
    identity: String,
    timing: LeaseTiming,
    unchanged: Option<Unchanged>,
}

/// A resource version of the Lease, and when it was first read.
#[derive(Clone, Debug)]
struct Unchanged {
    version: String,
    since: Instant,
}

impl Elector {
    /// `identity` is unique among the replicas.
    pub fn new(identity: &str, timing: LeaseTiming) -> Self {
        Self {
            identity: identity.into(),
            timing,
            unchanged: None,
        }
    }

    /// The step for the Lease as it was read at `now`.
    pub fn decide(&mut self, found: Option<&ObservedLease>, now: Instant) -> Step {
        let Some(found) = found else {
            return Step::Create;
        };
        match found.holder.as_deref() {
            None | Some("") => return Step::Take,
            Some(holder) if holder == self.identity => return Step::Renew,
            Some(_) => {}
        }
        let since = match &self.unchanged {
            Some(Unchanged { version, since }) if *version == found.version => *since,
            _ => {
                self.unchanged = Some(Unchanged {
                    version: found.version.clone(),
                    since: now,
                });
                now
            }
        };
        let left = found
            .duration
            .saturating_sub(now.saturating_duration_since(since));
        if left.is_zero() {
            Step::Take
        } else {
            Step::Wait(left.min(self.timing.retry_period))
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn lease(holder: &str, version: u64) -> ObservedLease {
        ObservedLease {
            holder: Some(holder.into()),
            version: version.to_string(),
            duration: LeaseTiming::default().lease_duration,
        }
    }

    #[test]
    fn a_free_lease_is_taken_and_the_own_one_renewed() {
        let (mut elector, now) = (Elector::new("a", LeaseTiming::default()), Instant::now());
        assert_eq!(elector.decide(None, now), Step::Create);
        let released = ObservedLease {
            holder: None,
            ..lease("", 1)
        };
        assert_eq!(elector.decide(Some(&released), now), Step::Take);
        assert_eq!(elector.decide(Some(&lease("", 1)), now), Step::Take);
        assert_eq!(elector.decide(Some(&lease("a", 1)), now), Step::Renew);
    }

    #[test]
    fn a_foreign_lease_is_taken_only_after_its_duration() {
        let (mut elector, start) = (Elector::new("a", LeaseTiming::default()), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        let wait = Step::Wait(Duration::from_secs(2));
        assert_eq!(elector.decide(Some(&lease("b", 1)), start), wait);
        assert_eq!(
            elector.decide(Some(&lease("b", 1)), after(19)),
            Step::Wait(Duration::from_secs(1))
        );
        assert_eq!(
            elector.decide(Some(&lease("b", 2)), after(20)),
            wait,
            "it was renewed"
        );
        assert_eq!(
            elector.decide(Some(&lease("b", 2)), after(39)),
            Step::Wait(Duration::from_secs(1))
        );
        assert_eq!(elector.decide(Some(&lease("b", 2)), after(40)), Step::Take);
    }

    proptest! {
        /// The holder renews at any times, and may write until `renew_deadline` after each renewal.
        #[test]
        fn a_lease_is_not_taken_while_its_holder_may_write(
            renewals in prop::collection::vec(1u64..20_000, 1..10),
            looks in prop::collection::vec(1u64..4_000, 1..60),
        ) {
            let (timing, start) = (LeaseTiming::default(), Instant::now());
            let mut elector = Elector::new("b", timing);
            let renewed: Vec<u64> = renewals.iter().scan(0, |at, step| { *at += step; Some(*at) }).collect();
            let mut now = 0;
            for step in looks {
                now += step;
                let version = renewed.iter().filter(|at| **at <= now).count() as u64;
                let last = renewed.iter().copied().rfind(|at| *at <= now).unwrap_or(0);
                let found = lease("a", version);
                if elector.decide(Some(&found), start + Duration::from_millis(now)) == Step::Take {
                    prop_assert!(Duration::from_millis(now - last) > timing.renew_deadline);
                    break;
                }
            }
        }
    }
}

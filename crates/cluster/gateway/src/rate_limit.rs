//! Rate limits: one for all reviews of tokens, a share of it for each source address, and one per authenticated user.
//!
//! A source pays only for reviews that are wasted, so that many users may share an address. Beyond its share it gets
//! what others leave: the upper half of the global burst.

use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};

/// Refill and size of a token bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    pub per_second: f64,
    pub burst: f64,
}

/// All requests with a token together, which bounds the TokenReviews that the API server gets.
pub const GLOBAL: Rate = Rate {
    per_second: 50.0,
    burst: 200.0,
};
/// Requests of one source whose token is invalid, or whose user is over the limit.
pub const PER_SOURCE: Rate = Rate {
    per_second: 2.0,
    burst: 50.0,
};
/// One user: 30 a minute, 10 at once.
pub const PER_IDENTITY: Rate = Rate {
    per_second: 0.5,
    burst: 10.0,
};
/// The searches of one user, apart from downloads: 120 a minute, 30 at once.
pub const SEARCHES_PER_IDENTITY: Rate = Rate {
    per_second: 2.0,
    burst: 30.0,
};
/// Most users, and most sources, with a bucket. Only full buckets are dropped, so that filling the table with other accounts gives no
/// user a new burst. [`GLOBAL`] lets only a few hundred buckets be less than full at a time, so there is always one to drop.
pub const MAX_BUCKETS: usize = 4096;

#[derive(Clone, Copy, Debug)]
struct Bucket {
    tokens: f64,
    at: Instant,
}

impl Bucket {
    fn full(rate: Rate, now: Instant) -> Self {
        Self {
            tokens: rate.burst,
            at: now,
        }
    }

    /// Takes one token, or returns the time until there is one.
    fn take(&mut self, rate: Rate, now: Instant) -> Result<(), Duration> {
        let elapsed = now.saturating_duration_since(self.at).as_secs_f64();
        self.tokens = (self.tokens + elapsed * rate.per_second).min(rate.burst);
        self.at = self.at.max(now);
        if self.tokens >= 1.0 {
            self.tokens -= 1.0;
            return Ok(());
        }
        Err(Duration::from_secs_f64((1.0 - self.tokens) / rate.per_second))
    }

    /// Time until the bucket is full.
    fn full_in(&self, rate: Rate, now: Instant) -> Duration {
        let missing = Duration::from_secs_f64((rate.burst - self.tokens) / rate.per_second);
        (self.at + missing).saturating_duration_since(now)
    }
}

/// A bucket for each of at most `capacity` keys.
#[derive(Debug)]
struct Buckets<K> {
    rate: Rate,
    capacity: usize,
    by_key: HashMap<K, Bucket>,
}

impl<K: Eq + Hash> Buckets<K> {
    fn new(rate: Rate, capacity: usize) -> Self {
        Self {
            rate,
            capacity,
            by_key: HashMap::new(),
        }
    }

    fn take(&mut self, key: K, now: Instant) -> Result<(), Duration> {
        if !self.by_key.contains_key(&key) {
            self.make_room(now)?;
        }
        let bucket = self.by_key.entry(key).or_insert(Bucket::full(self.rate, now));
        bucket.take(self.rate, now)
    }

    fn refund(&mut self, key: &K) {
        if let Some(bucket) = self.by_key.get_mut(key) {
            bucket.tokens = (bucket.tokens + 1.0).min(self.rate.burst);
        }
    }

    /// Drops full buckets when the table is full. `Err` is the time until there is one.
    fn make_room(&mut self, now: Instant) -> Result<(), Duration> {
        if self.by_key.len() < self.capacity {
            return Ok(());
        }
        let mut soonest = Duration::MAX;
        self.by_key.retain(|_, bucket| {
            let left = bucket.full_in(self.rate, now);
            soonest = soonest.min(left);
            !left.is_zero()
        });
        if self.by_key.len() < self.capacity {
            return Ok(());
        }
        Err(soonest)
    }
}

/// The buckets of all limits.
#[derive(Debug)]
pub struct RateLimits {
    global: Bucket,
    sources: Buckets<IpAddr>,
    /// By the hash of the user name, so that long names take no more memory than short ones.
    identities: Buckets<[u8; 32]>,
    searchers: Buckets<[u8; 32]>,
}

impl RateLimits {
    pub fn new(now: Instant) -> Self {
        Self::with_capacity(now, MAX_BUCKETS)
    }

    fn with_capacity(now: Instant, capacity: usize) -> Self {
        Self {
            global: Bucket::full(GLOBAL, now),
            sources: Buckets::new(PER_SOURCE, capacity),
            identities: Buckets::new(PER_IDENTITY, capacity),
            searchers: Buckets::new(SEARCHES_PER_IDENTITY, capacity),
        }
    }

    /// Counts the review of a token from `source`. `Err` is the time to wait.
    pub fn check_review(&mut self, source: IpAddr, now: Instant) -> Result<(), Duration> {
        if let Err(wait) = self.sources.take(source, now) {
            let half = Duration::from_secs_f64(GLOBAL.burst / GLOBAL.per_second / 2.0);
            return match self.global.full_in(GLOBAL, now) < half {
                true => self.global.take(GLOBAL, now),
                false => Err(wait),
            };
        }
        self.global.take(GLOBAL, now).inspect_err(|_| self.refund(source))
    }

    /// Refunds the token of `source`, after a successful review.
    pub fn refund(&mut self, source: IpAddr) {
        self.sources.refund(&source);
    }

    /// Counts a request of the user `identity`. `Err` is the time to wait.
    pub fn check_identity(&mut self, identity: &str, now: Instant) -> Result<(), Duration> {
        self.identities.take(Sha256::digest(identity).into(), now)
    }

    /// Counts a search of the user `identity`. `Err` is the time to wait.
    pub fn check_search(&mut self, identity: &str, now: Instant) -> Result<(), Duration> {
        self.searchers.take(Sha256::digest(identity).into(), now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(number).into()
    }

    #[test]
    fn a_user_has_ten_at_once_then_one_every_two_seconds() {
        let start = Instant::now();
        let mut limits = RateLimits::new(start);
        for _ in 0..10 {
            assert_eq!(limits.check_identity("a", start), Ok(()));
        }
        assert_eq!(limits.check_identity("a", start), Err(Duration::from_secs(2)));
        assert_eq!(
            limits.check_identity("b", start),
            Ok(()),
            "another user is not limited"
        );
        let later = start + Duration::from_secs(2);
        assert_eq!(limits.check_identity("a", later), Ok(()));
        assert!(limits.check_identity("a", later).is_err());
    }

    #[test]
    fn an_idle_hour_earns_no_more_than_the_burst() {
        let start = Instant::now();
        let mut limits = RateLimits::new(start);
        limits.check_identity("a", start).expect("first");
        let later = start + Duration::from_secs(3600);
        let passed = (0..50)
            .filter(|_| limits.check_identity("a", later).is_ok())
            .count();
        assert_eq!(passed, 10);
    }

    #[test]
    fn all_requests_together_are_limited() {
        let start = Instant::now();
        let mut limits = RateLimits::new(start);
        let passed = (0..1000)
            .filter(|n| limits.check_review(source(*n), start).is_ok())
            .count();
        assert_eq!(passed, GLOBAL.burst as usize);
        assert!(
            limits
                .check_review(source(0), start + Duration::from_millis(20))
                .is_ok()
        );
    }

    #[test]
    fn one_source_cannot_use_up_the_global_limit() {
        let start = Instant::now();
        let mut limits = RateLimits::new(start);
        let passed = (0..1000)
            .filter(|_| limits.check_review(source(1), start).is_ok())
            .count();
        assert_eq!(passed, GLOBAL.burst as usize / 2);
        for _ in 0..100 {
            limits.check_review(source(2), start).expect("a valid token");
            limits.refund(source(2));
        }
    }

    #[test]
    fn new_users_do_not_reset_the_limit_of_others() {
        let start = Instant::now();
        let mut limits = RateLimits::new(start);
        for _ in 0..10 {
            limits.check_identity("offender", start).expect("burst");
        }
        for n in 1..MAX_BUCKETS {
            limits
                .check_identity(&format!("account-{n}"), start)
                .expect("first");
        }
        let wait = limits.check_identity("the 4097th", start).expect_err("no room");
        assert_eq!(
            wait,
            Duration::from_secs(2),
            "until the first of them is full again"
        );
        assert!(limits.check_identity("offender", start).is_err(), "still limited");
        assert!(
            limits.check_identity("account-1", start).is_ok(),
            "a user with a bucket is served"
        );

        let later = start + wait;
        limits.check_identity("the 4097th", later).expect("room");
        assert!(
            limits.identities.by_key.len() <= 4,
            "full buckets are dropped together"
        );
        limits
            .check_identity("offender", later)
            .expect("what it earned meanwhile");
        assert!(
            limits.check_identity("offender", later).is_err(),
            "and no more than that"
        );
    }

    #[test]
    fn the_global_limit_keeps_the_table_from_filling() {
        let start = Instant::now();
        let mut limits = RateLimits::with_capacity(start, 400);
        let mut passed = 0;
        for millisecond in 0..60_000_u64 {
            let now = start + Duration::from_millis(millisecond);
            while limits.check_review(source(passed), now).is_ok() {
                passed += 1;
                let fresh = format!("account-{passed}");
                limits.check_identity(&fresh, now).expect("room for everybody");
            }
        }
        assert!(passed > 3000, "{passed}");
    }

    #[test]
    fn a_long_user_name_takes_no_more_memory() {
        let mut limits = RateLimits::new(Instant::now());
        limits
            .check_identity(&"x".repeat(1 << 20), Instant::now())
            .expect("first");
        let (key, bucket) = limits.identities.by_key.iter().next().expect("entry");
        assert!(size_of_val(key) + size_of_val(bucket) <= 64);
    }

    #[test]
    fn a_clock_step_backwards_refills_nothing() {
        let start = Instant::now() + Duration::from_secs(60);
        let mut limits = RateLimits::new(start);
        for _ in 0..10 {
            limits.check_identity("a", start).expect("burst");
        }
        assert!(
            limits
                .check_identity("a", start - Duration::from_secs(30))
                .is_err()
        );
        assert!(limits.check_identity("a", start).is_err());
    }
}

//! The check of the store before the first commit, and the locks in a verification.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::TryStreamExt as _;
use jiff::{SignedDuration, Timestamp};
use trawl_audit::{Bucket, CheckedLedger, Ledger as _, Locks, ObjectLedger};
use trawl_fixtures::wait;
use trawl_store::{LOCK_PROBE_KEY, LockCheck, Store};

use crate::test_bucket::{TestBucket, entry};

/// A ledger as an operator starts it, once its check has ended, and whether all of the check has passed.
async fn start(store: Store) -> (CheckedLedger, bool) {
    let passed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&passed);
    let ledger = ObjectLedger::new(store, "a", 1, Timestamp::now);
    let ledger = CheckedLedger::new(ledger, move || flag.store(true, Ordering::Relaxed));
    let health = async || format!("{:?}", ledger.health().await);
    wait::until("the check has ended", health, |health| {
        !health.contains("has not finished")
    })
    .await;
    (ledger, passed.load(Ordering::Relaxed))
}

#[tokio::test(flavor = "multi_thread")]
async fn many_starts_leave_one_probe_that_readers_do_not_see() {
    let test_bucket = TestBucket::fresh();
    let mut records = vec![];
    for n in 0..3 {
        let (ledger, passed) = start(test_bucket.store("root")).await;
        assert!(passed);
        records.push(ledger.commit(entry(&n.to_string())).await.unwrap());
    }
    let (_, versions) = test_bucket.curl("GET", "?versions=", &[]);
    assert_eq!(versions.matches(&format!("<Key>{LOCK_PROBE_KEY}<")).count(), 1);
    let bucket = test_bucket.bucket();
    let listed: Vec<_> = bucket.records(None).unwrap().try_collect().await.unwrap();
    assert_eq!(listed, records);
    let report = bucket.verify(Timestamp::now()).await.unwrap();
    assert_eq!((report.found, report.locks.locked), (0, 3), "{report:?}");
    let report = bucket
        .verify(Timestamp::now() + SignedDuration::from_hours(25))
        .await
        .unwrap();
    assert_eq!((report.found, report.locks.expired), (0, 3), "{report:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shipped_policy_suffices_for_the_whole_check() {
    assert!(start(TestBucket::shared().store("ledger")).await.1);
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_without_object_lock_is_unhealthy_before_any_commit() {
    let test_bucket = TestBucket::fresh_without_lock(&format!("plain-{}", Timestamp::now().as_nanosecond()));
    let (ledger, passed) = start(test_bucket.store("root")).await;
    let why = ledger.health().await.unwrap_err().to_string();
    assert!(!passed && why.contains("object lock"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_without_locks_passes_the_check_but_not_the_verification() {
    let (original, copy) = (TestBucket::fresh(), TestBucket::fresh());
    let (from, to) = (original.store("root"), copy.store("root"));
    let record = start(from.clone()).await.0.commit(entry("1")).await.unwrap();
    for object in from.list("audit").await.unwrap() {
        let bytes = from
            .get(&object.key)
            .await
            .unwrap()
            .into_bytes(1 << 20)
            .await
            .unwrap();
        to.put_if_absent(&object.key, bytes.into()).await.unwrap();
    }
    assert_eq!(
        to.check_object_lock(Timestamp::now()).await,
        Ok(LockCheck::Passed)
    );
    let report = copy.bucket().verify(Timestamp::now()).await.unwrap();
    let findings = Vec::from_iter(report.findings.iter().map(|f| format!("{} {}", f.key, f.problem)));
    let claim = &to.list("audit/v1/index").await.unwrap()[0].key;
    assert_eq!(
        findings,
        [claim, &record.ledger_key].map(|key| format!("{key} is not locked: it can be deleted"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn narrower_policies_keep_working_and_prove_nothing() {
    for resources in [&["*"][..], &["audit/v1/index/*", "audit/v1/records/*"]] {
        let test_bucket = TestBucket::fresh();
        let arn = format!("arn:aws:s3:::{}", test_bucket.bucket_name);
        let objects = Vec::from_iter(resources.iter().map(|keys| format!("{arn}/{keys}")));
        let user = serde_json::json!({"AWS": [test_bucket.key_id("ledger")]});
        let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Principal": user, "Action": ["s3:PutObject", "s3:PutObjectRetention", "s3:GetObject"], "Resource": objects},
            {"Effect": "Allow", "Principal": user, "Action": ["s3:ListBucket", "s3:ListBucketVersions"], "Resource": arn},
        ]});
        test_bucket
            .store("root")
            .set_bucket_policy(policy.to_string())
            .await
            .unwrap();
        let (ledger, passed) = start(test_bucket.store("ledger")).await;
        assert!(!passed, "{resources:?}");
        ledger.health().await.unwrap();
        ledger.commit(entry("1")).await.unwrap();
        let report = Bucket::new(test_bucket.store("ledger"))
            .verify(Timestamp::now())
            .await
            .unwrap();
        let unchecked = Locks {
            unchecked: 1,
            ..Locks::default()
        };
        assert_eq!((report.found, report.locks), (0, unchecked));
    }
}

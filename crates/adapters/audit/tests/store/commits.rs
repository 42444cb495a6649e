//! Guarantees of a commit.

use std::sync::atomic::{AtomicI64, Ordering};

use jiff::Timestamp;
use trawl_audit::{Decision, Entry, Ledger as _, LedgerError, ObjectLedger, Record};
use trawl_fixtures::wait;
use trawl_store::StoreError;

use crate::test_bucket::{TestBucket, entry};

/// Verifies the ledger and returns the number of records.
async fn verify(test_bucket: &TestBucket) -> u64 {
    let report = test_bucket.bucket().verify(Timestamp::now()).await.unwrap();
    assert_eq!((report.findings.as_slice(), report.unfinished), (&[][..], 0));
    report.records
}

#[tokio::test(flavor = "multi_thread")]
async fn a_committed_record_is_in_the_bucket_locked_and_chained() {
    let test_bucket = TestBucket::fresh();
    let ledger = test_bucket.ledger("a");
    let first = ledger.commit(entry("1")).await.unwrap();
    let second = ledger.commit(entry("2")).await.unwrap();
    assert_eq!((first.previous.as_str(), second.previous.len()), ("", 64));
    assert_eq!(first.writer, second.writer);
    assert!(first.ledger_key.starts_with("audit/v1/records/2"), "{first:?}");
    assert_eq!(
        test_bucket.bucket().record(&first.ledger_key).await.unwrap().0,
        first
    );
    for key in [&first.ledger_key, &second.ledger_key] {
        let (status, lock) = test_bucket.curl("GET", &format!("/{key}?retention="), &[]);
        assert!(status == 200 && lock.contains("COMPLIANCE"), "{status} {lock}");
    }
    assert_eq!(verify(&test_bucket).await, 2);
    ledger.health().await.unwrap();
    assert!(ledger.contains(&first.entry.stable_key).await.unwrap());
    assert!(!ledger.contains("admission/other").await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_retry_returns_the_first_record_and_other_content_conflicts() {
    static CLOCK: AtomicI64 = AtomicI64::new(1_900_000_000);
    fn moving() -> Timestamp {
        Timestamp::from_second(CLOCK.fetch_add(3600, Ordering::Relaxed)).unwrap()
    }
    let test_bucket = TestBucket::fresh();
    let (here, there) = (
        test_bucket.ledger_at("a", moving),
        test_bucket.ledger_at("b", moving),
    );
    let first = here.commit(entry("1")).await.unwrap();
    for ledger in [&here, &there, &here] {
        let mut again = entry("1");
        again.recorded_at = moving();
        assert_eq!(ledger.commit(again).await.unwrap(), first);
    }
    let other = Entry {
        decision: Decision::Denied,
        ..entry("1")
    };
    for ledger in [&here, &there] {
        let refused = ledger.commit(other.clone()).await.unwrap_err();
        assert!(matches!(refused, LedgerError::Conflict), "{refused}");
    }
    here.health().await.expect("a conflict is no outage");
    assert_eq!(verify(&test_bucket).await, 1);
}

/// Commits, and retries after a timeout as every caller does.
async fn commit_with_retries(ledger: &ObjectLedger, key: &str) -> Record {
    for _ in 0..20 {
        match ledger.commit(entry(key)).await {
            Ok(record) => return record,
            Err(LedgerError::Unavailable(why)) => eprintln!("{key}: {why}"),
            Err(LedgerError::Conflict) => panic!("{key}: a conflict"),
        }
    }
    panic!("{key}: not committed")
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commits_of_two_replicas_store_each_act_once() {
    let test_bucket = TestBucket::fresh();
    let ledgers = [test_bucket.ledger("a"), test_bucket.ledger("b")];
    ledgers[0].commit(entry("begin")).await.unwrap();
    let commit = |n: usize| {
        let ledger = ledgers[n % 2].clone();
        tokio::spawn(async move { commit_with_retries(&ledger, &(n / 4).to_string()).await })
    };
    let mut keys = std::collections::HashMap::<String, std::collections::HashSet<String>>::new();
    for task in (0..160).map(commit).collect::<Vec<_>>() {
        let record = task.await.unwrap();
        keys.entry(record.entry.stable_key)
            .or_default()
            .insert(record.ledger_key);
    }
    assert_eq!(keys.len(), 40);
    assert!(keys.values().all(|places| places.len() == 1), "{keys:?}");
    assert_eq!(verify(&test_bucket).await, 41);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_without_a_record_is_completed_by_a_retry_and_the_leader() {
    let test_bucket = TestBucket::fresh();
    let ledger = test_bucket.ledger("a");
    // Two claims, as a writer that is killed right after them leaves them.
    let mut claimed = Vec::new();
    for key in ["1", "2"] {
        let donor = TestBucket::fresh();
        let record = donor.ledger("dead").commit(entry(key)).await.unwrap();
        let mut claims = donor.store("root").list("audit/v1/index").await.unwrap();
        let place = claims.pop().unwrap().key;
        let bytes = donor
            .store("root")
            .get(&place)
            .await
            .unwrap()
            .into_bytes(1 << 20)
            .await
            .unwrap();
        test_bucket
            .store("root")
            .put_locked_if_absent(
                &place,
                bytes.into(),
                Timestamp::now() + std::time::Duration::from_secs(3600),
            )
            .await
            .unwrap();
        claimed.push(record.ledger_key);
    }
    let report = test_bucket.bucket().verify(Timestamp::now()).await.unwrap();
    assert_eq!((report.records, report.unfinished, report.found), (0, 2, 0));
    let later = Timestamp::now() + std::time::Duration::from_secs(8 * 3600);
    let report = test_bucket.bucket().verify(later).await.unwrap();
    let found: Vec<_> = report.findings.iter().map(|f| f.key.clone()).collect();
    assert_eq!(
        found, claimed,
        "a claim without a record is not overlooked for ever"
    );

    let mut again = entry("1");
    again.recorded_at = later;
    assert_eq!(ledger.commit(again).await.unwrap().ledger_key, claimed[0]);
    assert!(
        ledger.complete().await.unwrap().records.is_empty(),
        "what is young may be under way"
    );
    fn in_ten_minutes() -> Timestamp {
        Timestamp::now() + std::time::Duration::from_secs(600)
    }
    let sweeper = test_bucket.ledger_at("b", in_ten_minutes);
    let completed: Vec<_> = sweeper
        .complete()
        .await
        .unwrap()
        .records
        .into_iter()
        .map(|r| r.ledger_key)
        .collect();
    assert_eq!(completed, claimed[1..]);
    assert_eq!(verify(&test_bucket).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_continues_after_its_caller_timed_out() {
    let test_bucket = TestBucket::fresh();
    let ledger = test_bucket.ledger("a");
    for n in 0..20 {
        let given_up = ledger.commit(entry(&n.to_string()));
        let _ = tokio::time::timeout(std::time::Duration::from_millis(n), given_up).await;
    }
    let read = async || {
        let report = test_bucket.bucket().verify(Timestamp::now()).await.unwrap();
        assert_eq!(report.found, 0, "{:?}", report.findings);
        report
    };
    // The first may have been given up before it began.
    wait::until("all are finished", read, |report| {
        report.unfinished == 0 && report.records >= 19
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_store_or_object_lock_rejects_commits() {
    let test_bucket = TestBucket::fresh_without_lock(&format!("plain-{}", Timestamp::now().as_nanosecond()));
    let ledger = test_bucket.ledger("a");
    let why = ledger.commit(entry("1")).await.unwrap_err().to_string();
    assert!(why.contains("object lock"), "{why}");
    assert!(ledger.health().await.is_err(), "a failed commit is reported");
    let records = test_bucket.store("root").list("audit/v1/records").await.unwrap();
    assert!(records.is_empty(), "{records:?}");

    let nowhere = ObjectLedger::new(
        test_bucket.store_at("https://127.0.0.1:1"),
        "a",
        1,
        Timestamp::now,
    );
    let refused = nowhere.commit(entry("1")).await.unwrap_err();
    assert!(matches!(refused, LedgerError::Unavailable(_)), "{refused}");
    assert!(nowhere.health().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ledger_credential_can_only_write_and_read_records() {
    let test_bucket = TestBucket::shared();
    let key = format!("rights-{}", Timestamp::now().as_nanosecond());
    let ledger = ObjectLedger::new(test_bucket.store("ledger"), "a", 1, Timestamp::now);
    let record = ledger.commit(entry(&key)).await.unwrap();
    ledger.health().await.unwrap();
    let denied = |refused: StoreError| {
        let is_denied = matches!(refused, StoreError::Denied { .. } | StoreError::Remains { .. });
        assert!(is_denied, "{refused}");
    };
    denied(
        test_bucket
            .store("ledger")
            .delete(&record.ledger_key)
            .await
            .unwrap_err(),
    );
    for stranger in ["runner", "operator", "gateway"] {
        let store = test_bucket.store(stranger);
        denied(store.head(&record.ledger_key).await.unwrap_err());
        denied(
            store
                .put_if_absent("audit/v1/records/x", "x".into())
                .await
                .unwrap_err(),
        );
    }
    let auditor = test_bucket.store("auditor");
    auditor.head(&record.ledger_key).await.unwrap();
    denied(
        auditor
            .put_if_absent("audit/v1/records/x", "x".into())
            .await
            .unwrap_err(),
    );
    let report = trawl_audit::Bucket::new(auditor)
        .verify(Timestamp::now())
        .await
        .unwrap();
    assert!(report.records > 0 && report.found == 0, "{report:?}");
}

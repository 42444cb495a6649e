//! The audit ledger, as a file and as a bucket.

use std::fs;

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use trawl_audit::{Entry, Ledger, LedgerError, LocalLedger, ObjectLedger, Record};
use trawl_fixtures::stored::{self, assert_whole};

use crate::bucket::TestBucket;
use crate::{run, trawlctl};

/// The versions that have changed what a ledger stores.
const VERSIONS: [&str; 2] = ["105d3af", "b9d0b08"];

/// Later than every stored record.
fn later() -> Timestamp {
    "2100-01-01T00:00:00Z".parse().unwrap()
}

fn sha256(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// The key and the text of each object below `audit/v1/PREFIX`.
fn objects(bucket: &TestBucket, prefix: &str) -> Vec<(String, String)> {
    let objects = bucket.objects.lock();
    let below = objects
        .iter()
        .filter(|(key, _)| key.starts_with(&format!("audit/v1/{prefix}/")));
    below
        .map(|(key, bytes)| (key.clone(), str::from_utf8(bytes).unwrap().into()))
        .collect()
}

/// Commits the last stored record again, with the same and with other content, and then a new one.
async fn assert_continues(ledger: &dyn Ledger, last: &str) {
    let record: Record = serde_json::from_str(last).unwrap();
    assert_eq!(ledger.commit(record.entry.clone()).await.unwrap(), record);
    let other = Entry {
        message: "other".into(),
        ..record.entry
    };
    assert!(matches!(
        ledger.commit(other.clone()).await,
        Err(LedgerError::Conflict)
    ));
    let new = Entry {
        stable_key: "new".into(),
        ..other
    };
    assert_eq!(ledger.commit(new).await.unwrap().previous, sha256(last));
}

#[tokio::test]
async fn file_is_listed_verified_and_continued() {
    for (version, records) in [("105d3af", 19), ("b9d0b08", 19), ("d096a22f", 108)] {
        let text = stored::text(&format!("{version}/ledger.jsonl"));
        let directory = tempfile::tempdir().unwrap();
        let (directory, last) = (directory.path(), text.lines().last().unwrap());
        fs::write(directory.join("ledger.jsonl"), &text).unwrap();
        let listed = trawlctl(directory, "audit list --file ledger.jsonl");
        assert_whole(&json!(listed), &json!(stored::documents(&text)));
        let verify = || trawlctl(directory, "audit verify --file ledger.jsonl").remove(0);
        assert_whole(
            &verify(),
            &json!({"records": records, "unfinishedBytes": 0, "last": sha256(last)}),
        );

        assert_continues(&LocalLedger::open(directory).unwrap().0, last).await;
        assert_eq!(verify()["records"], records + 1);
        assert!(
            fs::read_to_string(directory.join("ledger.jsonl"))
                .unwrap()
                .starts_with(&text)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_is_listed_verified_and_continued() {
    for version in VERSIONS {
        let bucket = TestBucket::with(&format!("{version}/bucket")).await;
        let audit = |command| {
            trawlctl(
                bucket.credentials.path(),
                &format!("audit {command} {}", bucket.arguments()),
            )
        };
        let records = Vec::from_iter(objects(&bucket, "records").into_iter().map(|(_, text)| text));
        assert_whole(
            &json!(audit("list")),
            &json!(stored::documents(&records.concat())),
        );
        assert_whole(
            &audit("verify")[0],
            &json!({"records": 5, "writers": 2, "unfinished": 0, "found": 0}),
        );

        let ledger = ObjectLedger::new(bucket.store(), "today", 1, later);
        assert_continues(&ledger, &records[4]).await;
        assert_whole(
            &audit("verify")[0],
            &json!({"records": 6, "writers": 3, "unfinished": 0, "found": 0}),
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claim_without_its_record_is_completed() {
    for version in VERSIONS {
        let bucket = TestBucket::with(&format!("{version}/bucket")).await;
        let (key, text) = objects(&bucket, "records").pop().unwrap();
        bucket.objects.lock().remove(&key);
        let ledger = ObjectLedger::new(bucket.store(), "today", 1, soon_after_the_listing);
        let [record] = &ledger.complete().await.unwrap().records[..] else {
            panic!("not one record");
        };
        let entry = serde_json::from_str::<Record>(&text).unwrap().entry;
        assert_eq!((&record.ledger_key, &record.entry), (&key, &entry));
    }
}

/// Claims are completed for a week after the time that the bucket lists for them.
fn soon_after_the_listing() -> Timestamp {
    "2026-01-02T00:00:00Z".parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_field_verifies_only_when_it_was_claimed() {
    let bucket = TestBucket::with("b9d0b08/bucket").await;
    let extend = |text: &str| text.replace("\"actor\":", "\"later\":1,\"actor\":");
    let arguments = format!("audit verify {}", bucket.arguments());
    // No other record has the hash of the newest.
    let (key, record) = objects(&bucket, "records").pop().unwrap();
    bucket.objects.lock().insert(key.clone(), extend(&record).into());
    let output = run(bucket.credentials.path(), &arguments);
    assert!(
        String::from_utf8_lossy(&output.stdout).contains(&format!("{key}: was changed")),
        "{output:?}"
    );

    let (claim_key, claim) = objects(&bucket, "index")
        .into_iter()
        .find(|(_, text)| text.contains(&key))
        .unwrap();
    let entry = serde_json::from_str::<Record>(&record).unwrap().entry;
    let timeless = Entry {
        recorded_at: Timestamp::UNIX_EPOCH,
        ..entry
    };
    let content = sha256(&extend(&serde_json::to_string(&timeless).unwrap()));
    let former: Value = serde_json::from_str(&claim).unwrap();
    let claim = extend(&claim).replace(former["content"].as_str().unwrap(), &content);
    bucket.objects.lock().insert(claim_key, claim.into());
    assert_eq!(trawlctl(bucket.credentials.path(), &arguments)[0]["found"], 0);

    // An operator that does not know the field must not write the record without it.
    bucket.objects.lock().remove(&key);
    let ledger = ObjectLedger::new(bucket.store(), "today", 1, soon_after_the_listing);
    let completed = ledger.complete().await.unwrap();
    assert_eq!((completed.records.len(), completed.failed.len()), (0, 1));
}

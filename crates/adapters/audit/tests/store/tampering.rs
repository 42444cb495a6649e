//! Tampering with every credential and with access to the disk.

use jiff::Timestamp;
use trawl_audit::{Ledger as _, Record};
use trawl_store::StoreError;

use crate::test_bucket::{TestBucket, entry};

async fn filled() -> (TestBucket, Vec<Record>) {
    let test_bucket = TestBucket::fresh();
    let ledger = test_bucket.ledger("a");
    let mut records = Vec::new();
    for n in 0..5 {
        records.push(ledger.commit(entry(&n.to_string())).await.unwrap());
    }
    (test_bucket, records)
}

/// Number and text of all findings.
async fn verify(test_bucket: &TestBucket) -> (u64, String) {
    let report = test_bucket.bucket().verify(Timestamp::now()).await.unwrap();
    let lines = report
        .findings
        .iter()
        .map(|f| format!("{} {}\n", f.key, f.problem));
    (report.found, lines.collect())
}

fn claim_of(test_bucket: &TestBucket, record: &Record) -> std::path::PathBuf {
    let hash = record
        .ledger_key
        .rsplit_once('-')
        .unwrap()
        .1
        .trim_end_matches(".json");
    let index = std::fs::read_dir(test_bucket.file("audit/v1/index")).unwrap();
    let mut paths = index.map(|e| e.unwrap().path());
    paths
        .find(|p| p.file_name().unwrap().to_str().unwrap().starts_with(hash))
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn object_lock_prevents_the_deletion_of_a_record() {
    let (test_bucket, records) = filled().await;
    let refused = test_bucket
        .store("root")
        .delete(&records[1].ledger_key)
        .await
        .unwrap_err();
    let StoreError::Remains { versions, .. } = &refused else {
        panic!("{refused}");
    };
    assert_eq!(versions.len(), 1);
    assert_eq!(verify(&test_bucket).await, (0, String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_and_overwritten_records_are_reported() {
    let (test_bucket, records) = filled().await;
    let (hidden, overwritten) = (&records[1].ledger_key, &records[3].ledger_key);
    assert_eq!(test_bucket.curl("DELETE", &format!("/{hidden}"), &[]).0, 204);
    let forged = serde_json::to_string(&records[3])
        .unwrap()
        .replace("alice", "mallo");
    assert_eq!(
        test_bucket
            .curl("PUT", &format!("/{overwritten}"), &["--data-binary", &forged])
            .0,
        200
    );
    let (_, problems) = verify(&test_bucket).await;
    assert!(problems.contains(&format!("{hidden} was removed")), "{problems}");
    assert!(
        problems.contains(&format!("{overwritten} was overwritten")),
        "{problems}"
    );
    assert!(
        problems.contains(&format!("{overwritten} was changed")),
        "{problems}"
    );
    assert!(
        problems.contains(&format!("{} does not follow", records[2].ledger_key)),
        "{problems}"
    );
    assert!(!problems.contains(&records[0].ledger_key), "{problems}");
    // What was removed is not written again, and the act that it stood for is refused.
    let why = test_bucket
        .ledger("b")
        .commit(entry("1"))
        .await
        .unwrap_err()
        .to_string();
    assert!(why.contains("was deleted"), "{why}");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_changed_on_the_disk_are_reported() {
    for (from, to, wanted) in [
        ("alice", "mallo", "was changed"),
        ("\"committedAt\":\"20", "\"committedAt\":\"19", ""),
    ] {
        let (test_bucket, records) = filled().await;
        let file = test_bucket.file(&records[2].ledger_key);
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(&file, text.replacen(from, to, 1)).unwrap();
        let (_, problems) = verify(&test_bucket).await;
        assert!(
            problems.contains(&format!("{} {wanted}", records[2].ledger_key)) || wanted.is_empty(),
            "{problems}"
        );
        assert!(
            problems.contains(&format!("{} does not follow", records[3].ledger_key)),
            "{problems}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_and_claims_removed_from_the_disk_are_reported() {
    let (test_bucket, records) = filled().await;
    std::fs::remove_file(test_bucket.file(&records[4].ledger_key)).unwrap();
    std::fs::remove_file(claim_of(&test_bucket, &records[0])).unwrap();
    let later = Timestamp::now() + std::time::Duration::from_secs(8 * 3600);
    let report = test_bucket.bucket().verify(later).await.unwrap();
    let problems: Vec<_> = report
        .findings
        .iter()
        .map(|f| (f.key.as_str(), f.problem.as_str()))
        .collect();
    assert_eq!(problems.len(), 2, "{problems:?}");
    assert!(
        problems[0].0 == records[0].ledger_key && problems[0].1.contains("has no claim"),
        "{problems:?}"
    );
    assert!(
        problems[1].0 == records[4].ledger_key && problems[1].1.contains("was removed"),
        "{problems:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn inserted_and_moved_records_are_reported() {
    let (test_bucket, records) = filled().await;
    let store = test_bucket.store("root");
    let mut forged = records[2].clone();
    forged.entry.actor.username = "mallory".into();
    forged.entry.stable_key = "admission/forged".into();
    // A place that fits the key, which only a program that knows the format finds.
    let donor = TestBucket::fresh();
    let mut place = donor.ledger("a").commit(forged.entry.clone()).await.unwrap();
    place.previous = records[1].previous.clone();
    place.writer = records[1].writer.clone();
    let bytes = serde_json::to_vec(&place).unwrap();
    store
        .put_if_absent(&place.ledger_key, bytes.into())
        .await
        .unwrap();
    let moved = records[3]
        .ledger_key
        .replace("audit/v1/records/2", "audit/v1/records/1");
    let bytes = serde_json::to_vec(&records[3]).unwrap();
    store.put_if_absent(&moved, bytes.into()).await.unwrap();
    let (_, problems) = verify(&test_bucket).await;
    assert!(
        problems.contains(&format!("{} has no claim", place.ledger_key)),
        "{problems}"
    );
    assert!(
        problems.contains(&format!("{} follows the same record", place.ledger_key)),
        "{problems}"
    );
    assert!(
        problems.contains(&format!("{moved} is the record of another key")),
        "{problems}"
    );
}

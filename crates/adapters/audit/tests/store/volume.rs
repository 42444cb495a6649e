//! Ten thousand records: speed, and memory that does not grow with them.

use std::time::Instant;

use futures::{StreamExt as _, TryStreamExt as _};
use trawl_audit::{Ledger as _, LocalLedger};

use crate::test_bucket::{TestBucket, entry};

const RECORDS: usize = 10_000;

/// Bytes of memory that this process has in use.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|l| l.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[tokio::test(flavor = "multi_thread")]
async fn committing_and_reading_ten_thousand_records_takes_constant_memory() {
    // The measurement needs a process of its own, which nextest gives to each test.
    let test_bucket = TestBucket::fresh();
    let ledger = test_bucket.ledger("a");
    ledger.commit(entry("warm")).await.unwrap();
    let commit = async |range: std::ops::Range<usize>| {
        futures::stream::iter(range.map(|n| entry(&n.to_string())))
            .map(|entry| ledger.commit(entry))
            .buffer_unordered(16)
            .try_for_each(|_| async { Ok(()) })
            .await
            .unwrap();
    };
    commit(0..1000).await;
    let before = resident();
    let start = Instant::now();
    commit(1000..RECORDS - 1).await;
    let rate = (RECORDS - 1001) as f64 / start.elapsed().as_secs_f64();
    let committed = resident();
    let start = Instant::now();
    let mut records = 0;
    let bucket = test_bucket.bucket();
    let mut all = bucket.records(None).unwrap();
    let mut last = String::new();
    while let Some(record) = all.try_next().await.unwrap() {
        assert!(record.ledger_key > last);
        last = record.ledger_key;
        records += 1;
    }
    assert_eq!(records, RECORDS);
    let read = resident();
    println!(
        "{rate:.0} commits/s, {:.0} records/s read",
        RECORDS as f64 / start.elapsed().as_secs_f64()
    );
    println!("resident: {before} before, {committed} after the commits, {read} after reading");
    // The allocator may keep a few pages of what was in flight.
    assert!(read < before + (24 << 20), "{before} {committed} {read}");
    let directory = tempfile::tempdir().unwrap();
    let (local, _) = LocalLedger::open(directory.path()).unwrap();
    let start = Instant::now();
    futures::stream::iter((0..RECORDS).map(|n| entry(&n.to_string())))
        .map(|entry| local.commit(entry))
        .buffer_unordered(16)
        .try_for_each(|_| async { Ok(()) })
        .await
        .unwrap();
    println!(
        "local: {:.0} commits/s",
        RECORDS as f64 / start.elapsed().as_secs_f64()
    );
}

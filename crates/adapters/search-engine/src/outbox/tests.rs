//! The spool on its own. `crates/testing/testbed/tests/search` has its delivery to a real engine.

use std::fs;
use std::io::Read;

use serde_json::{Value, json};
use trawl_fixtures::observations::{alert, observation};
use trawl_search::row;

use super::*;

mod stored;

/// Takes every batch, and keeps its rows.
#[derive(Clone, Default)]
struct Recorder(Arc<Mutex<Vec<Value>>>);

impl Destination for Recorder {
    async fn insert(&mut self, gzip: Vec<u8>) -> Result<Receipt, Undelivered> {
        let mut text = String::new();
        flate2::read::GzDecoder::new(&gzip[..])
            .read_to_string(&mut text)
            .unwrap();
        self.0.lock().extend(
            text.lines()
                .map(|line| serde_json::from_str::<Value>(line).unwrap()),
        );
        Ok(1)
    }

    async fn check(&mut self, _: &Check) -> Result<Checked, Undelivered> {
        Ok(Checked::default())
    }
}

fn line(observation: Value) -> Vec<u8> {
    let mut line = Vec::new();
    row::write_observation(&serde_json::from_value(observation).unwrap(), &mut line);
    line
}

fn connection(id: u128) -> Vec<u8> {
    line(observation(id, "2026-08-29T12:00:00Z", json!({"connection": {}})))
}

/// Runs an outbox that is told to stop, which seals and sends once. Returns the rows.
async fn drain(outbox: &Arc<Outbox>) -> Vec<Value> {
    let (recorder, stop) = (Recorder::default(), CancellationToken::new());
    let timing = Timing {
        drain: Duration::from_secs(60),
        ..Timing::default()
    };
    stop.cancel();
    outbox.clone().run(recorder.clone(), timing, stop).await;
    recorder.0.lock().clone()
}

fn ids(rows: &[Value]) -> Vec<u128> {
    let ids = rows.iter().filter_map(|row| row["id"].as_str());
    ids.map(|id| u128::from_str_radix(id, 16).unwrap()).collect()
}

fn gaps(rows: &[Value]) -> u64 {
    rows.iter().filter_map(|row| row["count"].as_u64()).sum()
}

#[tokio::test]
async fn rows_outlive_a_crash_at_each_stage() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Outbox::open(directory.path(), 16 << 20);
    let first = open();
    first.add(&connection(1));
    assert_eq!(ids(&drain(&first).await), [1]);
    fs::write(directory.path().join("sealing.jsonl"), connection(2)).unwrap();
    first.add(&connection(3));
    first.add(&connection(4)[..40]);

    let second = open();
    assert_eq!((second.state().waiting, second.state().lost), (3, 0));
    // The first was sent, but never found on the engine's disk.
    assert_eq!(ids(&drain(&second).await), [1, 2, 3]);
}

#[tokio::test]
async fn damaged_files_are_counted_and_block_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Outbox::open(directory.path(), 16 << 20);
    for id in [10, 20, 30] {
        open().add(&[connection(id), connection(id + 1)].concat());
    }
    drop(open());
    let batch = |sequence: u64| directory.path().join(format!("{sequence:020}.batch"));
    let mut bytes = fs::read(batch(0)).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(batch(0), bytes).unwrap();
    fs::write(batch(1), [0; 300]).unwrap();
    let mut broken = connection(40);
    broken[100] = 0;
    fs::write(
        directory.path().join("open.jsonl"),
        [broken, connection(41)].concat(),
    )
    .unwrap();

    let outbox = open();
    let rows = [drain(&outbox).await, drain(&outbox).await].concat();
    assert_eq!(ids(&rows), [30, 31, 41]);
    assert_eq!((outbox.state().lost, gaps(&rows)), (4, 4));
}

#[tokio::test]
async fn full_spool_keeps_its_bound_and_room_for_alerts() {
    let (directory, max_bytes) = (tempfile::tempdir().unwrap(), 1 << 20);
    let outbox = Outbox::open(directory.path(), max_bytes);
    let (mut added, mut rows) = (0, Vec::new());
    while outbox.state().lost == 0 {
        outbox.add(&Vec::from_iter((added..added + 50).flat_map(connection)));
        added += 50;
        rows.extend(drain(&outbox).await);
    }
    outbox.add(&[connection(added), line(alert(u128::MAX, Timestamp::now()))].concat());
    rows.extend(drain(&outbox).await);

    let (state, ids) = (outbox.state(), ids(&rows));
    assert_eq!(ids.last(), Some(&u128::MAX));
    assert_eq!(ids.len() as u128 + u128::from(state.lost), added + 2);
    assert_eq!(
        (gaps(&rows), state.last_loss.unwrap().1),
        (state.lost, Loss::SpoolFull)
    );
    let files = fs::read_dir(directory.path()).unwrap().flatten();
    assert!(
        files
            .map(|file| file.metadata().unwrap().len().next_multiple_of(4096))
            .sum::<u64>()
            <= max_bytes
    );
}

#[tokio::test]
async fn spool_that_cannot_be_written_counts_and_recovers() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spool");
    fs::write(&path, "a file is in the way").unwrap();
    let outbox = Outbox::open(&path, 16 << 20);
    outbox.add(&[connection(1), connection(2)].concat());
    assert_eq!(gaps(&drain(&outbox).await), 2);
    assert_eq!((outbox.state().lost, outbox.state().waiting), (2, 0));

    fs::remove_file(&path).unwrap();
    outbox.add(&connection(3));
    let rows = drain(&outbox).await;
    assert_eq!((ids(&rows), gaps(&rows)), (vec![3], 0));
}

#[tokio::test]
async fn time_that_the_engine_cannot_parse_is_counted_and_not_sent() {
    let directory = tempfile::tempdir().unwrap();
    let outbox = Outbox::open(directory.path(), 16 << 20);
    outbox.add(&line(alert(1, "2300-01-01T00:00:00Z")));
    let rows = drain(&outbox).await;
    assert_eq!((ids(&rows), gaps(&rows)), (vec![], 1));
}

#[test]
fn gaps_of_a_full_spool_leave_the_reserve_to_alerts() {
    let directory = tempfile::tempdir().unwrap();
    let outbox = Outbox::open(directory.path(), 16 << 20);
    for _ in 0..10 {
        outbox.progress.lock().spool_bytes = outbox.batches_bytes;
        outbox.count_lost(Loss::SpoolFull, 1, Span::at(Timestamp::now()));
        outbox.seal_gaps(false);
    }
    assert_eq!(outbox.batches.lock().sequences().len(), 1);
}

#[test]
fn worker_without_an_engine_is_believed_late_once_there_was_one() {
    let directory = tempfile::tempdir().unwrap();
    let outbox = Outbox::open(directory.path(), 16 << 20);
    let may_have_engine_after = |result, no_engine_grace| {
        outbox.set_result(
            &result,
            Timing {
                no_engine_grace,
                ..Timing::default()
            },
        );
        outbox.may_have_engine()
    };
    assert!(!may_have_engine_after(Err(Undelivered::NoEngine), Duration::MAX));
    assert!(may_have_engine_after(Ok(()), Duration::MAX));
    assert!(may_have_engine_after(Err(Undelivered::NoEngine), Duration::MAX));
    assert!(outbox.state().problem.is_some());
    assert!(!may_have_engine_after(Err(Undelivered::NoEngine), Duration::ZERO));
}

use std::fs;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use tempfile::TempDir;
use trawl_fixtures::observations::{CLIENT, SERVER, observation};
use trawl_investigation::Search;
use trawl_search::Filter;
use trawl_search::answer::Records;
use trawl_search::plan::{Detail, Field, Grouping, Key, Measure, Order, Plan, Predicate, RowStore, Shape};

use super::*;

const START: Timestamp = Timestamp::constant(1_800_000_000, 0);
const DAY: i64 = 86_400;

fn at(second: i64) -> Timestamp {
    START + SignedDuration::from_secs(second)
}

fn add(writer: &mut Writer, id: u128, time: Timestamp) {
    let lookup = observation(id, time, json!({"dns": {"query": format!("{id}.example")}}));
    writer.add(&serde_json::from_value(lookup).unwrap());
}

/// One file for each day, with the records `100 * day..` and the day as its position.
fn days(count: u8, records: u128) -> (TempDir, Writer) {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = Writer::open(directory.path()).unwrap();
    (0..count).for_each(|day| add_day(&mut writer, day, records));
    (directory, writer)
}

fn add_day(writer: &mut Writer, day: u8, records: u128) {
    let noon = i64::from(day) * DAY;
    (0..records).for_each(|number| add(writer, 100 * u128::from(day) + number, at(noon + number as i64)));
    writer.commit(&[day], at(noon + 100)).unwrap();
}

async fn search(directory: &Path) -> Result<Records, Error> {
    let store = Store::new(vec![directory.into()]);
    Search::new(&store, at(9 * DAY))
        .records(&Filter::default(), 5000)
        .await
}

fn ids(records: &Records) -> Vec<u128> {
    let ids = records.observations.iter().rev();
    ids.map(|record| u128::from_str_radix(&record.id, 16).unwrap())
        .collect()
}

fn expire_before(writer: &mut Writer, time: Timestamp, max_bytes: u64) -> Usage {
    let is_expired = &|written| written < time;
    writer
        .expire(
            &Limits {
                is_expired,
                max_bytes,
            },
            at(300 * DAY),
        )
        .unwrap()
}

async fn run(directory: &Path, filter: Predicate, shape: Shape) -> Result<trawl_search::plan::Found, Error> {
    let timeout = Duration::from_secs(600);
    Store::new(vec![directory.into()])
        .run(&Plan {
            filter,
            shape,
            timeout,
        })
        .await
}

#[tokio::test]
async fn rows_and_position_are_stored_together() {
    let (directory, mut writer) = days(1, 2);
    add(&mut writer, 7, at(7));
    // As a kill leaves the files.
    std::mem::forget(writer);
    let writer = Writer::open(directory.path()).unwrap();
    assert_eq!(writer.position(), Some(&[0][..]));
    assert_eq!(ids(&search(directory.path()).await.unwrap()), [0, 1]);
    for file in fs::read_dir(directory.path()).unwrap() {
        assert_eq!(
            file.unwrap().metadata().unwrap().permissions().mode() & 0o777,
            0o640
        );
    }
}

#[tokio::test]
async fn many_rows_of_one_instant_keep_their_times_and_order() {
    let (directory, mut writer) = days(0, 0);
    let later = |micros| START + SignedDuration::from_micros(micros);
    for batch in 0..3 {
        (0..2000).for_each(|number| add(&mut writer, 10 + batch * 2000 + number, later(1)));
        writer.commit(b"", START).unwrap();
    }
    for (id, micros) in [(1, 0), (2, 2), (3, 3)] {
        add(&mut writer, id, later(micros));
    }
    writer.commit(b"", START).unwrap();
    let first = async |filter, order, limit| {
        let found = run(directory.path(), filter, Shape::Records { order, limit })
            .await
            .unwrap();
        Vec::from_iter(
            found
                .rows
                .iter()
                .map(|row| u128::from_str_radix(&row["id"], 16).unwrap()),
        )
    };
    assert_eq!(first(Predicate::TRUE, Order::Newest, 2).await, [3, 2]);
    assert_eq!(
        first(Predicate::During(later(2), later(9)), Order::Oldest, 1).await,
        [2]
    );
    assert_eq!(
        first(Predicate::During(later(1), later(2)), Order::Oldest, 9000)
            .await
            .len(),
        6000
    );
}

#[tokio::test]
async fn only_the_newest_whole_seconds_of_too_many_rows_are_grouped() {
    let (directory, mut writer) = days(2, 10);
    add(&mut writer, 999, at(5));
    writer.commit(b"", at(DAY + 100)).unwrap();
    for (most, since, total) in [(21, None, "21"), (15, Some(at(6)), "14"), (16, Some(at(5)), "16")] {
        let grouping = Grouping {
            keys: vec![Key::Field(Field::SourceIp)],
            measures: vec![Measure::Records],
            max_rows: Some(most),
            ..Grouping::default()
        };
        let found = run(directory.path(), Predicate::TRUE, Shape::Groups(grouping))
            .await
            .unwrap();
        assert_eq!((found.since, found.rows[0]["total"].as_str()), (since, total));
    }
}

#[tokio::test]
async fn timeline_of_a_busy_host_knows_names_of_every_file() {
    let (directory, mut writer) = days(1, 1);
    (0..12_000).for_each(|number| add(&mut writer, 1000 + number, at(DAY + number as i64)));
    writer.commit(b"", at(DAY)).unwrap();
    for (id, name) in [(1, "0.example"), (2, "1000.example"), (3, "new.example")] {
        let lookup = observation(id, at(2 * DAY + id as i64), json!({"dns": {"query": name}}));
        writer.add(&serde_json::from_value(lookup).unwrap());
    }
    writer.commit(b"", at(2 * DAY)).unwrap();
    let store = Store::new(vec![directory.path().into()]);
    for host in [CLIENT, SERVER] {
        let timeline = Search::new(&store, at(3 * DAY))
            .timeline(host.parse().unwrap(), at(2 * DAY))
            .await;
        let marks = Vec::from_iter(
            timeline
                .unwrap()
                .entries
                .iter()
                .map(|entry| (entry.new_name, entry.new_peer)),
        );
        assert_eq!(marks, [(false, false), (false, false), (true, false)]);
    }
}

#[tokio::test]
async fn index_finds_the_answers_with_any_of_several_addresses() {
    let (directory, mut writer) = days(0, 0);
    for id in 0..200_u8 {
        let answers = [
            format!("192.0.2.{id}"),
            format!("2001:0db8:0000:0000:0000:0000:0000:{id:04x}"),
        ];
        let details = json!({"dns": {"query": "a.example", "response_code": "NOERROR", "answers": answers}});
        writer.add(&serde_json::from_value(observation(id.into(), at(id.into()), details)).unwrap());
    }
    writer.commit(b"", at(200)).unwrap();
    let wanted = ["192.0.2.7", "2001:db8::9", "192.0.2.250"].map(|address| address.parse().unwrap());
    let filter = Predicate::mentioning([Detail::Addresses(wanted.into())]);
    let shape = Shape::Records {
        order: Order::Oldest,
        limit: 10,
    };
    let rows = run(directory.path(), filter, shape).await.unwrap().rows;
    let ids = rows
        .iter()
        .map(|row| u128::from_str_radix(&row["id"], 16).unwrap());
    assert_eq!(Vec::from_iter(ids), [7, 9]);
}

#[tokio::test]
async fn files_expire_by_age_and_size_but_the_position_stays() {
    let (directory, mut writer) = days(4, 1);
    let all = expire_before(&mut writer, START, u64::MAX);
    assert_eq!(all.written_since, Some(at(100)));
    expire_before(&mut writer, at(DAY), u64::MAX);
    assert_eq!(ids(&search(directory.path()).await.unwrap()), [100, 200, 300]);
    let bytes = expire_before(&mut writer, START, u64::MAX).bytes;
    assert!(expire_before(&mut writer, START, bytes - 1).bytes < bytes);
    assert_eq!(ids(&search(directory.path()).await.unwrap()), [200, 300]);
    writer.commit(b"last", at(5 * DAY)).unwrap();
    expire_before(&mut writer, at(99 * DAY), 0);
    assert_eq!(ids(&search(directory.path()).await.unwrap()), [0; 0]);
    assert_eq!(
        Writer::open(directory.path()).unwrap().position(),
        Some(&b"last"[..])
    );
}

#[tokio::test]
async fn long_connection_does_not_make_expired_days_look_stored() {
    let (directory, mut writer) = days(3, 2);
    add(&mut writer, 5, at(-DAY));
    writer.commit(b"", at(2 * DAY + 200)).unwrap();
    expire_before(&mut writer, at(DAY), u64::MAX);
    let found = search(directory.path()).await.unwrap();
    assert_eq!(ids(&found), [5, 100, 101, 200, 201]);
    assert_eq!(found.coverage.stored_since, Some(at(DAY)));
}

#[tokio::test]
async fn dates_in_the_future_keep_no_file() {
    let (directory, mut writer) = days(0, 0);
    add(&mut writer, 1, "9999-12-30T00:00:00Z".parse().unwrap());
    writer.commit(b"", START).unwrap();
    assert_eq!(ids(&search(directory.path()).await.unwrap()), [1]);
    add(&mut writer, 2, START);
    writer.commit(b"", at(9000 * DAY)).unwrap();
    (1..3).for_each(|day| add_day(&mut writer, day, 1));
    expire_before(&mut writer, at(2 * DAY), u64::MAX);
    let found = search(directory.path()).await.unwrap();
    assert_eq!(
        (ids(&found), found.coverage.stored_since),
        (vec![200], Some(at(2 * DAY)))
    );
}

#[tokio::test]
async fn damaged_file_is_named_and_the_others_are_searched() {
    for page in 0..10 {
        let (directory, writer) = days(3, 50);
        drop(writer);
        let file = fs::File::options()
            .write(true)
            .open(directory.path().join("00000003.sqlite"))
            .unwrap();
        file.write_all_at(&[0x55; 4096], page * 4096).unwrap();
        let mut writer = Writer::open(directory.path()).unwrap();
        // The sensor reads its log again from the position.
        let read_again = writer.position() == Some(&[1]);
        add(&mut writer, 999, at(2 * DAY + 99));
        writer.commit(b"", at(2 * DAY + 200)).unwrap();
        assert!(!read_again || !writer.take_damage().is_empty());
        let found = search(directory.path()).await.unwrap();
        let (ids, damage) = (ids(&found), found.coverage.damage);
        assert!(
            ids.starts_with(&Vec::from_iter((0..50).chain(100..150))),
            "{page}"
        );
        assert!(
            ids.len() == 151 || damage[0].as_str().contains("00000003.sqlite: "),
            "{page}"
        );
        assert!(ids.contains(&999), "{page}");
    }
}

/// The number of records with the client's address, as the index finds them, or the damage that the search names.
async fn count_by_index(directory: &Path) -> Result<usize, String> {
    let of_client = Predicate::address(Field::SourceIp, CLIENT.parse().unwrap());
    let shape = Shape::Rows {
        order: Order::Oldest,
        limit: 9000,
    };
    let found = run(directory, of_client, shape)
        .await
        .map_err(|error| error.to_string())?;
    let is_sound = |row: &trawl_search::row::Fields| {
        let id = u128::from_str_radix(&row["id"], 16).unwrap();
        row["name"] == format!("{id}.example") && row["_msg"].contains(&row["name"])
    };
    match found.damage.first() {
        Some(damage) => Err(damage.clone()),
        None => Ok(found.rows.iter().filter(|row| is_sound(row)).count()),
    }
}

#[tokio::test]
async fn no_damage_of_a_page_changes_an_answer_unnoticed() {
    let (directory, writer) = days(1, 200);
    drop(writer);
    let path = directory.path().join("00000001.sqlite");
    let sound = fs::read(&path).unwrap();
    assert_eq!(count_by_index(directory.path()).await, Ok(200));
    let damages: [fn(&mut Vec<u8>, usize); 6] = [
        |file, page| file[page + 2000] ^= 1,
        |file, page| file[page + 3990] ^= 0x10,
        |file, page| file[page + 3584..page + 4096].fill(0),
        |file, page| file[page..page + 4096].fill(0),
        |file, page| file.copy_within(page.saturating_sub(4096)..page, page),
        |file, page| file.truncate(page + 1000),
    ];
    let mut noticed = 0;
    for page in (0..sound.len()).step_by(4096) {
        for (kind, damage) in damages.iter().enumerate() {
            let mut damaged = sound.clone();
            damage(&mut damaged, page);
            fs::write(&path, damaged).unwrap();
            match count_by_index(directory.path()).await {
                Ok(count) => assert_eq!(count, 200, "damage {kind} at {page}"),
                Err(message) => noticed += usize::from(message.contains("00000001.sqlite: ")),
            }
        }
    }
    assert!(noticed > 50, "{noticed}");
}

#[tokio::test]
async fn damage_in_the_rest_of_a_long_record_is_named() {
    let (directory, mut writer) = days(0, 0);
    let noise = String::from_iter((0..3000u32).map(|n| format!("{:x}", crc32fast::hash(&n.to_le_bytes()))));
    let row = json!({"_time": START, "observation_type": "gap", "_msg": noise});
    writer.add_rows(&trawl_search::row::Sender::Worker, row.to_string().as_bytes());
    writer.commit(b"", START).unwrap();
    drop(writer);
    let read = async || {
        let shape = Shape::Rows {
            order: Order::Any,
            limit: 1,
        };
        run(directory.path(), Predicate::TRUE, shape).await.unwrap()
    };
    assert_eq!(read().await.rows[0]["_msg"], noise);
    let path = directory.path().join("00000001.sqlite");
    let mut file = fs::read(&path).unwrap();
    let in_third_last_page = file.len() - 10_000;
    file[in_third_last_page] ^= 1;
    fs::write(&path, file).unwrap();
    assert_eq!(read().await.damage.len(), 1);
}

#[tokio::test]
async fn rows_lost_with_the_log_are_named_until_they_are_read_again() {
    let damages: [fn(&mut Vec<u8>); 2] = [|log| *log.last_mut().unwrap() ^= 1, Vec::clear];
    for (damage, lost) in damages.into_iter().zip([1, 3]) {
        let (running, mut writer) = days(1, 2);
        add(&mut writer, 2, at(2));
        writer.commit(b"last", at(101)).unwrap();
        // As a kill leaves the files.
        let killed = tempfile::tempdir().unwrap();
        for file in fs::read_dir(running.path()).unwrap().map(Result::unwrap) {
            let mut bytes = fs::read(file.path()).unwrap();
            if file.file_name() == "00000001.sqlite-wal" {
                damage(&mut bytes);
            }
            fs::write(killed.path().join(file.file_name()), bytes).unwrap();
        }
        let found = search(killed.path()).await.unwrap();
        assert_eq!(ids(&found).len(), 3 - lost);
        assert!(
            found.coverage.damage[0]
                .as_str()
                .contains(&format!("its last {lost} records are missing"))
        );
        let mut writer = Writer::open(killed.path()).unwrap();
        assert_ne!(writer.position(), Some(&b"last"[..]));
        assert_eq!(writer.take_damage().len(), 1);
        (3 - lost..3).for_each(|id| add(&mut writer, id as u128, at(id as i64)));
        writer.commit(b"last", at(102)).unwrap();
        let found = search(killed.path()).await.unwrap();
        assert_eq!((ids(&found), found.coverage.damage.len()), (vec![0, 1, 2], 0));
    }
}

#[tokio::test]
async fn lost_row_count_is_named_until_the_writer_starts() {
    let (running, _writer) = days(1, 2);
    // As a kill leaves the files, without two of them.
    let killed = tempfile::tempdir().unwrap();
    for name in ["00000001.sqlite", "00000001.sqlite-shm", "newest"] {
        fs::copy(running.path().join(name), killed.path().join(name)).unwrap();
    }
    let damage = async || search(killed.path()).await.unwrap().coverage.damage;
    assert!(
        damage().await[0]
            .as_str()
            .contains("its last records may be missing")
    );
    let mut writer = Writer::open(killed.path()).unwrap();
    assert_eq!((writer.take_damage().len(), writer.position()), (1, None));
    assert_eq!(damage().await.len(), 0);
}

#[test]
fn new_or_expired_file_has_lost_no_row_count() {
    let directory = tempfile::tempdir().unwrap();
    let file = partition::Partition::create(directory.path(), 1, &partition::State::default()).unwrap();
    assert_eq!(file.read_row_count(), Some(0));
    file.delete().unwrap();
    assert_eq!(file.read_row_count(), Some(0));
}

#[tokio::test]
async fn lost_newest_file_is_named_until_the_writer_starts() {
    let (directory, writer) = days(2, 1);
    drop(writer);
    partition::list(directory.path()).unwrap()[1].delete().unwrap();
    let damage = async || search(directory.path()).await.unwrap().coverage.damage;
    assert!(
        damage().await[0]
            .as_str()
            .ends_with("00000002.sqlite was moved or deleted")
    );
    let mut writer = Writer::open(directory.path()).unwrap();
    assert_eq!(
        (writer.take_damage().len(), writer.position()),
        (1, Some(&[0][..]))
    );
    assert_eq!(damage().await.len(), 0);
}

#[test]
fn writer_notices_a_replaced_log() {
    let (directory, mut writer) = days(1, 1);
    let log = directory.path().join("00000001.sqlite-wal");
    fs::remove_file(&log).unwrap();
    fs::write(&log, "").unwrap();
    assert!(matches!(writer.commit(b"", at(200)), Err(Error::Removed(_))));
}

#[test]
fn writer_leaves_a_file_that_was_truncated_under_it() {
    for length in [0, 4096] {
        let (directory, mut writer) = days(2, 200);
        let file = fs::File::options()
            .write(true)
            .open(directory.path().join("00000002.sqlite"));
        file.unwrap().set_len(length).unwrap();
        assert!(matches!(
            writer.commit(b"", at(DAY + 300)),
            Err(Error::Removed(_))
        ));
        drop(writer);
        let mut writer = Writer::open(directory.path()).unwrap();
        // Either the log of the file has every page, or the rows are read again.
        let is_whole = writer.take_damage().is_empty();
        assert_eq!(writer.position(), Some(&[u8::from(is_whole)][..]), "{length}");
    }
}

#[test]
fn writer_continues_in_no_file_with_a_damaged_page() {
    let (directory, writer) = days(2, 200);
    drop(writer);
    let path = directory.path().join("00000002.sqlite");
    let mut file = fs::read(&path).unwrap();
    *file.last_mut().unwrap() ^= 1;
    fs::write(&path, file).unwrap();
    let mut writer = Writer::open(directory.path()).unwrap();
    assert_eq!(
        (writer.take_damage().len(), writer.position()),
        (1, Some(&[0][..]))
    );
}

#[tokio::test]
async fn follower_names_damage_that_begins_later() {
    let (directory, writer) = days(2, 1);
    drop(writer);
    let mut follower = trawl_investigation::Follower::new(&Filter::default(), None, at(DAY + 100));
    let mut poll = async || {
        let store = Store::new(vec![directory.path().into()]);
        follower.poll(&store, at(DAY + 101)).await.unwrap().damage
    };
    assert_eq!(poll().await.len(), 0);
    fs::write(directory.path().join("00000002.sqlite"), "no database").unwrap();
    assert!(poll().await[0].as_str().contains("00000002.sqlite: "));
}

#[tokio::test]
async fn id_in_a_damaged_file_is_not_called_unknown() {
    let (directory, writer) = days(2, 1);
    drop(writer);
    fs::write(directory.path().join("00000001.sqlite"), "no database").unwrap();
    let store = Store::new(vec![directory.path().into()]);
    let context = async |id| {
        Search::new(&store, START)
            .context(trawl_search::filter::Id(id))
            .await
    };
    assert!(matches!(context(0).await, Err(Error::MayBeInDamage(_))));
    assert_eq!(context(100).await.unwrap().unwrap().coverage.damage.len(), 1);
}

#[tokio::test]
async fn store_without_a_readable_file_is_no_empty_answer() {
    let (directory, writer) = days(1, 1);
    drop(writer);
    let file = directory.path().join("00000001.sqlite");
    checksums::open(&file, rusqlite::OpenFlags::default())
        .unwrap()
        .execute_batch("PRAGMA user_version = 2")
        .unwrap();
    let refused = Writer::open(directory.path()).err().unwrap().to_string();
    assert!(refused.ends_with("has format 2, which only a newer Trawl reads"));
    fs::write(&file, "no database").unwrap();
    let error = search(directory.path()).await.unwrap_err().to_string();
    assert!(
        error.contains("00000001.sqlite: file is not a database"),
        "{error}"
    );
}

#[test]
fn two_readers_during_expiry_get_whole_days() {
    let ((directory, mut writer), is_done) = (days(2, 20), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
                while !is_done.load(Ordering::Relaxed) {
                    let found = runtime.block_on(search(directory.path())).unwrap();
                    assert_eq!(
                        (found.coverage.damage.len(), found.coverage.unreadable),
                        (0, 0),
                        "{:?}",
                        found.coverage
                    );
                    assert!(
                        ids(&found)
                            .chunk_by(|a, b| a / 100 == b / 100)
                            .all(|day| day.len() == 20)
                    );
                }
            });
        }
        for day in 2..40 {
            add_day(&mut writer, day, 20);
            expire_before(&mut writer, at((i64::from(day) - 1) * DAY), u64::MAX);
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

#[tokio::test]
async fn search_ends_at_its_time_limit() {
    let (directory, _writer) = days(1, 1);
    let plan = Plan {
        filter: Predicate::TRUE,
        shape: Shape::Rows {
            order: Order::Any,
            limit: 1,
        },
        timeout: Duration::ZERO,
    };
    let result = Store::new(vec![directory.path().into()]).run(&plan).await;
    assert!(matches!(result, Err(Error::TimedOut(_))));
}

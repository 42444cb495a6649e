//! Round trips of progress records, and directories with wrong contents.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::*;

const UID: &str = "0b5e0f1a-uid";

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_790_000_000 + second).unwrap()
}

fn filter() -> ProgressBody {
    ProgressBody::Filter(FilterVerdict {
        accepted: true,
        rejects_all: false,
        message: None,
    })
}

fn started() -> ProgressBody {
    let (interface, mode) = ("mirror0".into(), "zero-copy".into());
    ProgressBody::Started(CaptureStarted {
        interface,
        mode,
        started_at: at(1),
    })
}

fn ended() -> ProgressBody {
    ProgressBody::Ended(CaptureEnded {
        stop_reason: StopReason::Duration,
        ended_at: at(2),
        packet_count: 1,
        size_bytes: 200,
        sha256: "a".repeat(64),
    })
}

fn result(reason: Option<FailureReason>) -> ProgressBody {
    ProgressBody::Result(CaptureResult {
        outcome: if reason.is_none() {
            Outcome::Succeeded
        } else {
            Outcome::Failed
        },
        reason,
        stop_reason: None,
        packet_count: Some(0),
        size_bytes: None,
        sha256: None,
        store_room_bytes: None,
        exit_code: reason.map_or(0, FailureReason::exit_code),
        message: None,
    })
}

fn written(bodies: &[ProgressBody]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let writer = ProgressWriter::new(directory.path(), UID);
    for (n, body) in bodies.iter().enumerate() {
        writer.write(body.clone(), at(n as i64)).unwrap();
    }
    directory
}

fn read(directory: &Path) -> Result<Vec<ProgressRecord>, ProgressError> {
    ProgressReader::new(directory, UID).read()
}

/// Changes a record on disk.
fn tamper(directory: &Path, file: &str, change: impl FnOnce(&mut Value)) {
    let path = directory.join(file);
    let mut value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    change(&mut value);
    fs::write(&path, value.to_string()).unwrap();
}

#[test]
fn reads_records_in_order_and_leaves_no_other_files() {
    let bodies = [filter(), started(), ended(), result(None)];
    let directory = written(&bodies);
    let read = read(directory.path()).unwrap();
    assert_eq!(read.into_iter().map(|r| r.body).collect::<Vec<_>>(), bodies);
    let mut files: Vec<_> = fs::read_dir(directory.path())
        .unwrap()
        .map(|e| e.unwrap().file_name())
        .collect();
    files.sort();
    assert_eq!(files, RECORD_FILES);
}

#[test]
fn only_the_owner_and_the_group_can_read_a_record() {
    let directory = written(&[filter()]);
    let mode = |name| directory.path().join(name).metadata().unwrap().mode();
    fs::write(directory.path().join("with-umask"), "").unwrap();
    assert_eq!(mode("01-filter.json") & 0o777, mode("with-umask") & 0o640);
}

#[test]
fn empty_and_missing_directories_have_no_records() {
    let directory = tempfile::tempdir().unwrap();
    assert!(read(directory.path()).unwrap().is_empty());
    assert!(read(&directory.path().join("later")).unwrap().is_empty());
}

#[test]
fn never_replaces_a_record() {
    let directory = written(&[filter()]);
    let before = fs::read(directory.path().join("01-filter.json")).unwrap();
    let again = ProgressWriter::new(directory.path(), UID).write(filter(), at(9));
    assert!(
        matches!(
            again,
            Err(ProgressError::AlreadyWritten {
                file: "01-filter.json"
            })
        ),
        "{again:?}"
    );
    assert_eq!(fs::read(directory.path().join("01-filter.json")).unwrap(), before);
}

#[test]
fn ignores_the_partial_record_of_a_killed_writer() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(".tmpAb12Cd"), b"{\"sche").unwrap();
    assert!(read(directory.path()).unwrap().is_empty());
    ProgressWriter::new(directory.path(), UID)
        .write(filter(), at(0))
        .unwrap();
    assert_eq!(read(directory.path()).unwrap().len(), 1);
}

#[test]
fn accepts_a_failure_at_any_time_and_a_success_last() {
    let failed = || result(Some(FailureReason::CaptureFailed));
    for bodies in [
        vec![failed()],
        vec![filter(), failed()],
        vec![filter(), started(), failed()],
        vec![filter(), started(), ended(), failed()],
        vec![filter(), started(), ended(), result(None)],
    ] {
        assert!(read(written(&bodies).path()).is_ok(), "{bodies:?}");
    }
    for bodies in [
        vec![result(None)],
        vec![filter(), result(None)],
        vec![filter(), started(), result(None)],
        vec![started()],
        vec![filter(), ended()],
        vec![ended()],
    ] {
        let read = read(written(&bodies).path());
        assert!(
            matches!(read, Err(ProgressError::WrongOrder { .. })),
            "{bodies:?}: {read:?}"
        );
    }
}

#[test]
fn refuses_a_start_after_a_refused_filter() {
    let refused = FilterVerdict {
        accepted: false,
        rejects_all: true,
        message: Some("never matches".into()),
    };
    let directory = written(&[ProgressBody::Filter(refused), started()]);
    assert!(matches!(
        read(directory.path()),
        Err(ProgressError::WrongOrder { .. })
    ));
}

#[test]
fn refuses_a_record_older_than_its_predecessor() {
    let directory = tempfile::tempdir().unwrap();
    let writer = ProgressWriter::new(directory.path(), UID);
    writer.write(filter(), at(5)).unwrap();
    writer.write(started(), at(4)).unwrap();
    assert!(matches!(
        read(directory.path()),
        Err(ProgressError::WrongOrder { .. })
    ));
}

#[test]
fn refuses_symbolic_links_and_directories() {
    let target = written(&[filter()]);
    let directory = tempfile::tempdir().unwrap();
    symlink(
        target.path().join("01-filter.json"),
        directory.path().join("01-filter.json"),
    )
    .unwrap();
    assert!(matches!(
        read(directory.path()),
        Err(ProgressError::NotRegular { .. })
    ));
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("01-filter.json")).unwrap();
    assert!(matches!(
        read(directory.path()),
        Err(ProgressError::NotRegular { .. })
    ));
}

#[test]
fn refuses_a_record_over_16_kib() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("01-filter.json"), vec![b' '; 16 * 1024 + 1]).unwrap();
    assert!(matches!(
        read(directory.path()),
        Err(ProgressError::TooLarge { .. })
    ));
}

#[test]
fn names_what_is_wrong_with_a_changed_record() {
    type Change = fn(&mut Value);
    type Expected = fn(&ProgressError) -> bool;
    let table: [(Change, Expected); 9] = [
        (
            |v| v["schema"] = json!("trawl.capture-progress/v2"),
            |e| matches!(e, ProgressError::Schema { .. }),
        ),
        (
            |v| v["jobUid"] = json!("another"),
            |e| matches!(e, ProgressError::WrongJob { .. }),
        ),
        (
            |v| v["sequence"] = json!(2),
            |e| matches!(e, ProgressError::WrongSequence { .. }),
        ),
        (
            |v| v["extra"] = json!(1),
            |e| matches!(e, ProgressError::Malformed { .. }),
        ),
        (
            |v| v["body"]["value"]["extra"] = json!(1),
            |e| matches!(e, ProgressError::Malformed { .. }),
        ),
        (
            |v| v["recordedAt"] = json!("yesterday"),
            |e| matches!(e, ProgressError::Malformed { .. }),
        ),
        (
            |v| v["body"]["value"]["message"] = json!("x".repeat(513)),
            |e| matches!(e, ProgressError::Field { .. }),
        ),
        (
            |v| *v = json!([]),
            |e| matches!(e, ProgressError::Malformed { .. }),
        ),
        (
            |v| v["body"] = json!({"type": "Started", "value": {"interface": "a", "mode": "copy", "startedAt": "2026-08-29T19:30:20Z"}}),
            |e| matches!(e, ProgressError::WrongSequence { .. }),
        ),
    ];
    for (n, (change, expected)) in table.into_iter().enumerate() {
        let directory = written(&[filter()]);
        tamper(directory.path(), "01-filter.json", change);
        let error = read(directory.path()).unwrap_err();
        assert!(expected(&error), "change {n}: {error}");
        assert!(error.to_string().starts_with("01-filter.json: "), "{error}");
    }
}

#[test]
fn refuses_a_contradictory_result() {
    for (field, value) in [
        ("exitCode", json!(13)),
        ("reason", json!("UploadFailed")),
        ("outcome", json!("Failed")),
    ] {
        let directory = written(&[filter(), started(), ended(), result(None)]);
        tamper(directory.path(), "09-result.json", |v| {
            v["body"]["value"][field] = value;
        });
        let error = read(directory.path()).unwrap_err();
        assert!(matches!(error, ProgressError::Field { .. }), "{field}: {error}");
    }
}

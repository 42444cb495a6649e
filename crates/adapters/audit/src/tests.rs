use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use trawl_fixtures::wait::blocking;

use crate::*;

pub(crate) fn entry(key: &str) -> Entry {
    Entry {
        recorded_at: jiff::Timestamp::now(),
        action: Action::NetworkTapCreate,
        decision: Decision::Allowed,
        reason: "Accepted".into(),
        message: "NetworkTap mirror may be created".into(),
        actor: Actor {
            username: "alice".into(),
            uid: String::new(),
            groups: vec!["system:authenticated".into()],
        },
        resource: Resource {
            group: "trawl.cloud".into(),
            kind: "NetworkTap".into(),
            namespace: "trawl-system".into(),
            name: "mirror".into(),
            uid: String::new(),
        },
        request_id: key.into(),
        stable_key: format!("admission/{key}"),
        initiated_by: "trawl-operator".into(),
        admission: None,
    }
}

#[test]
fn actions_and_decisions_are_named_as_they_are_serialized() {
    for action in Action::ALL {
        assert_eq!(serde_json::json!(action), action.as_str());
    }
    for decision in Decision::ALL {
        assert_eq!(serde_json::json!(decision), decision.as_str());
    }
}

/// Opens the ledger, after waiting for an earlier one in this process to unlock the file.
fn open(directory: &Path) -> Result<(LocalLedger, Opened), LedgerError> {
    blocking::until_some("the ledger is unlocked", || match LocalLedger::open(directory) {
        Err(LedgerError::Unavailable(why)) if why.contains("another process") => None,
        other => Some(other),
    })
}

#[tokio::test]
async fn a_committed_record_is_in_the_file_and_chained() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    assert_eq!(opened.report, LedgerReport::default());
    let mut records = Vec::new();
    for key in ["a", "b", "c"] {
        records.push(ledger.commit(entry(key)).await.unwrap());
        let text = fs::read_to_string(&opened.path).unwrap();
        let last: Record = serde_json::from_str(text.lines().last().unwrap()).unwrap();
        assert_eq!(Some(&last), records.last());
    }
    assert_eq!(records[0].previous, "");
    assert_eq!((records[1].previous.len(), records[2].previous.len()), (64, 64));
    assert_eq!(records[0].schema, "trawl.audit/v1");
    let mode = fs::metadata(&opened.path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let report = verify(&opened.path).unwrap();
    assert_eq!((report.records, report.unfinished), (3, 0));
}

#[tokio::test]
async fn a_retry_returns_the_first_record_and_other_content_conflicts() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    let first = ledger.commit(entry("a")).await.unwrap();
    ledger.commit(entry("b")).await.unwrap();
    let later = entry("a");
    assert_ne!(later.recorded_at, first.entry.recorded_at);
    assert_eq!(ledger.commit(later).await.unwrap(), first);
    let other = Entry {
        decision: Decision::Denied,
        ..entry("a")
    };
    assert!(matches!(
        ledger.commit(other.clone()).await,
        Err(LedgerError::Conflict)
    ));
    drop(ledger);
    let (ledger, _) = open(directory.path()).unwrap();
    assert_eq!(
        ledger.commit(entry("a")).await.unwrap(),
        first,
        "also after a restart"
    );
    assert!(matches!(ledger.commit(other).await, Err(LedgerError::Conflict)));
    assert_eq!(verify(&opened.path).unwrap().records, 2);
}

#[tokio::test]
async fn concurrent_commits_form_one_chain_without_duplicates() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    let all = (0..500).map(|n| {
        let ledger = ledger.clone();
        tokio::spawn(async move { ledger.commit(entry(&(n % 250).to_string())).await.unwrap() })
    });
    let mut keys: Vec<_> = futures_all(all).await.into_iter().map(|r| r.ledger_key).collect();
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 250);
    assert_eq!(verify(&opened.path).unwrap().records, 250);
}

async fn futures_all<T: Send + 'static>(tasks: impl Iterator<Item = tokio::task::JoinHandle<T>>) -> Vec<T> {
    let tasks: Vec<_> = tasks.collect();
    let mut out = Vec::new();
    for task in tasks {
        out.push(task.await.unwrap());
    }
    out
}

#[tokio::test]
async fn an_unfinished_last_line_is_truncated_and_reported() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    ledger.commit(entry("a")).await.unwrap();
    drop(ledger);
    let whole = fs::read(&opened.path).unwrap();
    for part in [1, whole.len() / 2, whole.len() - 1] {
        let torn = [&whole[..], &whole[..part]].concat();
        fs::write(&opened.path, torn).unwrap();
        assert_eq!(verify(&opened.path).unwrap().unfinished, part as u64);
        let (ledger, opened) = open(directory.path()).unwrap();
        assert_eq!(opened.report.unfinished, part as u64);
        assert_eq!(fs::read(&opened.path).unwrap(), whole);
        drop(ledger);
    }
}

#[tokio::test]
async fn a_tampered_file_is_not_opened_and_not_changed() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    for key in ["a", "b", "c"] {
        ledger.commit(entry(key)).await.unwrap();
    }
    drop(ledger);
    let whole = fs::read_to_string(&opened.path).unwrap();
    let lines: Vec<_> = whole.split_inclusive('\n').collect();
    let changed = whole.replacen("alice", "mallo", 1);
    let removed = [lines[0], lines[2]].concat();
    let inserted = [lines[0], lines[0], lines[1], lines[2]].concat();
    let rubbish = [lines[0], "rubbish\n", lines[1]].concat();
    let headless = [lines[1], lines[2]].concat();
    for (damaged, at) in [
        (changed, "line 2"),
        (removed, "line 2"),
        (inserted, "line 2"),
        (rubbish, "line 2"),
        (headless, "line 1"),
    ] {
        fs::write(&opened.path, &damaged).unwrap();
        let why = open(directory.path()).unwrap_err().to_string();
        assert!(why.contains(at), "{why}");
        assert_eq!(fs::read_to_string(&opened.path).unwrap(), damaged);
        assert!(verify(&opened.path).is_err());
    }
}

#[test]
fn a_ledger_locked_by_another_process_is_not_opened() {
    let directory = tempfile::tempdir().unwrap();
    let _first = open(directory.path()).unwrap();
    let why = LocalLedger::open(directory.path()).unwrap_err().to_string();
    assert!(why.contains("another process"), "{why}");
}

#[tokio::test]
async fn secrets_and_control_characters_are_removed_and_messages_shortened() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    let mut secret = entry("a");
    secret.message = format!("password=hunter2 \u{1b}[31m{}", "x".repeat(2000));
    let kept = ledger.commit(secret.clone()).await.unwrap().entry;
    assert!(kept.message.len() <= 512, "{}", kept.message.len());
    let text = fs::read_to_string(&opened.path).unwrap();
    assert!(!text.contains("hunter2") && !text.contains('\u{1b}'));
    assert_eq!(
        ledger.commit(secret).await.unwrap().entry,
        kept,
        "a retry is still the same"
    );
}

#[tokio::test]
async fn only_the_record_that_is_too_long_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    let mut huge = entry("huge");
    huge.actor.groups = vec!["g".repeat(1 << 20)];
    assert!(matches!(
        ledger.commit(huge).await,
        Err(LedgerError::Unavailable(_))
    ));
    ledger.commit(entry("b")).await.unwrap();
    assert_eq!(verify(&opened.path).unwrap().records, 1);
}

#[tokio::test]
async fn nothing_is_committed_after_the_writes_of_another_program() {
    let directory = tempfile::tempdir().unwrap();
    let (ledger, opened) = open(directory.path()).unwrap();
    ledger.commit(entry("a")).await.unwrap();
    let whole = fs::read(&opened.path).unwrap();
    let touched = [&whole[..], b"x"].concat();
    fs::write(&opened.path, &touched).unwrap();
    let why = ledger.commit(entry("b")).await.unwrap_err().to_string();
    assert!(why.contains("another program"), "{why}");
    assert_eq!(fs::read(&opened.path).unwrap(), touched, "kept as evidence");
    fs::write(&opened.path, &whole).unwrap();
    ledger.commit(entry("b")).await.unwrap();
}

#[tokio::test]
async fn a_replaced_file_closes_the_ledger_and_a_new_one_opens() {
    let moved = |path: &Path| fs::rename(path, path.with_extension("aside")).unwrap();
    let removed = |path: &Path| fs::remove_file(path).unwrap();
    let replaced = |path: &Path| {
        fs::remove_file(path).unwrap();
        fs::write(path, "").unwrap();
    };
    let cut = |path: &Path| {
        fs::File::options()
            .write(true)
            .open(path)
            .unwrap()
            .set_len(0)
            .unwrap();
    };
    let all: [&dyn Fn(&Path); 4] = [&moved, &removed, &replaced, &cut];
    for harm in all {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, opened) = open(directory.path()).unwrap();
        ledger.commit(entry("a")).await.unwrap();
        harm(&opened.path);
        let refused = ledger.commit(entry("b")).await.unwrap_err();
        assert!(matches!(refused, LedgerError::Unavailable(_)), "{refused}");
        while !ledger.is_closed() {
            tokio::task::yield_now().await;
        }
        let (another, opened) = open(directory.path()).unwrap();
        let kept = another.commit(entry("b")).await.unwrap();
        assert_eq!(kept.previous, "");
        assert_eq!(verify(&opened.path).unwrap().records, 1);
    }
}

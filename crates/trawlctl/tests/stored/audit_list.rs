//! Who fetched what: the filters of `trawlctl audit list`, and how it finds the ledger.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use axum::Json;
use axum::http::StatusCode;
use axum::routing::get;
use serde_json::{Value, json};
use tempfile::TempDir;
use trawl_fixtures::stored;

use crate::bucket::TestBucket;

const LEDGER: &str = "d096a22f/ledger.jsonl";
const ANALYST: &str = "system:serviceaccount:trawl-system:demo-analyst";

#[derive(Debug)]
struct Answer {
    code: i32,
    out: String,
    err: String,
}

/// Runs `trawlctl audit` in `directory`, which has its kubeconfig and its programs.
fn audit(directory: &Path, arguments: &[&str]) -> Answer {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trawlctl"));
    command.env_clear().env("PATH", directory);
    command.env("KUBECONFIG", directory.join("kubeconfig"));
    let done = command
        .current_dir(directory)
        .arg("audit")
        .args(arguments)
        .output()
        .unwrap();
    let [out, err] = [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Answer {
        code: done.status.code().unwrap(),
        out,
        err,
    }
}

fn list(arguments: &[&str]) -> Answer {
    let path = stored::path(LEDGER);
    let file = ["list", "--file", path.to_str().unwrap()];
    audit(path.parent().unwrap(), &[&file, arguments].concat())
}

fn assert_selects(arguments: &str, is_wanted: impl Fn(&Value) -> bool) {
    let mut expected = stored::documents(&stored::text(LEDGER));
    expected.retain(is_wanted);
    let answer = list(&Vec::from_iter(arguments.split(' ').chain(["-o", "json"])));
    assert!(
        !expected.is_empty() && answer.code == 0 && answer.err.is_empty(),
        "{arguments}: {answer:?}"
    );
    assert_eq!(stored::documents(&answer.out), expected, "{arguments}");
}

fn is_search(record: &Value) -> bool {
    record["message"].as_str().unwrap().starts_with("search of")
}

#[test]
fn searches_are_apart_from_downloads() {
    assert_selects("--action search", is_search);
    assert_selects("--action download", |record| {
        record["action"] == "artifact.download" && !is_search(record)
    });
    for both in [
        "--action artifact.download",
        "--action Search,download,",
        "--action search --action download",
    ] {
        assert_selects(both, |record| record["action"] == "artifact.download");
    }
}

#[test]
fn selects_by_user_object_and_period() {
    let (capture, id) = ("handover-5a8dfe35-b81cd730", "5a8dfe358b062d217afff367bc3f6904");
    for user in [ANALYST, "demo-analyst", "DEMO-Analyst"] {
        assert_selects(&format!("--user {user}"), |record| {
            record["actor"]["username"] == ANALYST
        });
    }
    for name in [
        capture,
        &format!("{capture}.pcapng"),
        &format!("capturejob/{capture}"),
        "6c721236",
    ] {
        assert_selects(&format!("--name {name}"), |record| {
            record["resource"]["name"] == capture
        });
    }
    for name in [id, "5A8DFE35"] {
        assert_selects(&format!("--name {name}"), |record| {
            record["resource"]["name"] == id
        });
    }
    assert_selects("--since 2027-01-05 --until 2027-01-05", |_| true);
    assert_selects(
        "--since 2027-01-05T10:23:00Z --until 10:24 --user admin",
        |record| {
            record["recordedAt"]
                .as_str()
                .unwrap()
                .starts_with("2027-01-05T10:23")
                && record["actor"]["username"] == "admin"
        },
    );
}

#[test]
fn each_shown_value_finds_its_record() {
    let (all, mut kinds) = (list(&[]).out, BTreeSet::new());
    for row in all.lines() {
        let [time, action, _, user, object, ..] = Vec::from_iter(row.split("  "))[..] else {
            panic!("{row}");
        };
        if kinds.insert((action, user, object.ends_with("/-"))) {
            let found = list(&[
                "--until", time, "--action", action, "--user", user, "--name", object,
            ]);
            assert_eq!(found.out.lines().last(), Some(row), "{found:?}");
        }
    }
    assert!(kinds.len() > 10, "{all}");
}

#[test]
fn empty_answer_says_what_was_searched() {
    for (arguments, words) in [
        ("--user demo", "matches user demo. Searched 108 records in "),
        ("--user demo", "Their users are admin, system:serviceaccount:"),
        ("--name manual --action download", "name manual, action download."),
        (
            "--name 5a8dfe35 --action download",
            "under the name of its capture",
        ),
        (
            "--until 2020-01-01",
            "until 2020-01-02T00:00:00Z. Searched 0 records of that period",
        ),
    ] {
        let answer = list(&Vec::from_iter(arguments.split(' ')));
        assert!(
            answer.code == 0 && answer.out.is_empty() && answer.err.contains(words),
            "{answer:?}"
        );
    }
}

#[test]
fn refuses_values_that_can_match_nothing() {
    for (arguments, words) in [
        (&["--user", ""][..], "--user: the value is empty"),
        (&["--name", "manual-*"], "neither the name"),
        (&["--name", "192.0.2[.]7"], "the ledger has no addresses"),
        (&["--name", "pod/x"], "one of CaptureJob"),
        (
            &["--action", "fetch"],
            "not one of download, search, hunt, networktap.create",
        ),
        (&["--since", "1h", "--until", "2h"], "is after --until"),
        (&["--since", "9000-01-01"], "in the future"),
        (&["--until", "soon"], "not a time"),
    ] {
        let answer = list(arguments);
        assert!(
            answer.code == 2 && answer.out.is_empty() && answer.err.contains(words),
            "{answer:?}"
        );
    }
}

/// A directory with the kubeconfig of an API server that has this configuration, or else denies it.
async fn cluster(configuration: Option<Value>) -> TempDir {
    let answer = match configuration {
        Some(all) => (
            StatusCode::OK,
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {}, "data": {"trawl.yaml": all.to_string()}}),
        ),
        None => (
            StatusCode::FORBIDDEN,
            json!({"kind": "Status", "status": "Failure", "code": 403, "reason": "Forbidden", "message": "forbidden"}),
        ),
    };
    let routes = axum::Router::new().route(
        "/api/v1/namespaces/trawl-system/configmaps/trawl-config",
        get(async move || (answer.0, Json(answer.1))),
    );
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let kubeconfig = json!({
        "current-context": "lab", "contexts": [{"name": "lab", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}],
    });
    tokio::spawn(axum::serve(listener, routes).into_future());
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("kubeconfig"), kubeconfig.to_string()).unwrap();
    directory
}

fn install_kubectl(directory: &Path, script: &str) {
    let path = directory.join("kubectl");
    fs::write(
        &path,
        format!("#!/bin/sh\nPATH=/usr/bin:/bin\necho \"$*\" > arguments\n{script}\n"),
    )
    .unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn default_ledger_is_read_in_the_pod_of_the_operator() {
    let directory = cluster(Some(json!({"sectionOfALaterRelease": 1}))).await;
    let directory = directory.path();
    assert!(audit(directory, &["list"]).err.contains("install kubectl"));
    let print = |lines| {
        format!(
            "head -n {lines} {:?}; echo 'f: 108 records, whole' >&2",
            stored::path(LEDGER)
        )
    };
    install_kubectl(directory, &print(108));
    let answer = audit(directory, &["list", "--action", "search"]);
    assert_eq!((answer.code, answer.out), (0, list(&["--action", "search"]).out));
    assert!(audit(directory, &["verify"]).out.contains("108 records, whole"));
    assert_eq!(
        fs::read_to_string(directory.join("arguments")).unwrap(),
        "--context=lab --namespace=trawl-system exec deployment/trawl-operator -- \
         trawl-operator audit verify --print -- /var/lib/trawl/audit/ledger.jsonl\n"
    );
    for (script, words) in [
        (print(100).as_str(), "only a part of the ledger"),
        (
            "echo 'Error from server (Forbidden): no' >&2; exit 1",
            "create on pods/exec",
        ),
        ("echo 'line 7 is damaged' >&2; exit 1", "line 7 is damaged"),
        (
            "echo 'Error: /var/lib/trawl/audit/ledger.jsonl: line 7' >&2; exit 1",
            "has failed its verification",
        ),
    ] {
        install_kubectl(directory, script);
        let answer = audit(directory, &["list"]);
        assert!(
            answer.code == 1 && answer.out.is_empty() && answer.err.contains(words),
            "{answer:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_of_the_cluster_needs_only_its_credential() {
    let bucket = TestBucket::with("b9d0b08/bucket").await;
    let s3 =
        json!({"endpoint": bucket.endpoint, "bucket": "ledger", "region": "us-east-1", "allowHttp": true});
    let directory = cluster(Some(json!({"audit": {"s3": s3}}))).await;
    let refused = audit(directory.path(), &["list"]);
    assert!(
        refused.code == 2 && refused.err.contains("in the bucket ledger at http"),
        "{refused:?}"
    );
    let credentials = bucket.credentials.path().to_str().unwrap();
    let answer = audit(
        directory.path(),
        &["list", "--until", "2100-01-01", "--credentials-dir", credentials],
    );
    assert_eq!((answer.code, answer.out.lines().count()), (0, 5), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn says_why_no_ledger_is_found() {
    let directory = cluster(None).await;
    let directory = directory.path();
    let denied = audit(directory, &["list"]);
    assert!(
        denied.err.contains("the verb get on the ConfigMap trawl-config"),
        "{denied:?}"
    );
    fs::create_dir(directory.join(".state")).unwrap();
    let local = audit(directory, &["list", "--local=."]);
    assert!(
        local.code == 2 && local.err.contains("no audit ledger") && local.err.contains("journalctl"),
        "{local:?}"
    );
    fs::remove_file(directory.join("kubeconfig")).unwrap();
    let nowhere = audit(directory, &["verify"]);
    assert!(nowhere.code == 2 && nowhere.err.contains("--file"), "{nowhere:?}");
}

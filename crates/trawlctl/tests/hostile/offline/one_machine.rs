//! `--local` with a mock of the sensor.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use serde_json::json;
use trawl_local::{Answer, Reply, Request, SOCKET, STATE};
use trawl_testbed::reports;
use trawl_testbed::ui::TestUi;

use super::*;

const CLUSTER_WORDS: &str = "namespace pod pods node nodes nodeinterface networktap capturejob portmirror kubectl operator worker rbac gateway engine cluster hubble drill";

/// Answers as a sensor with one tap, one policy and one capture, until the test process ends.
fn start_sensor(output: &Path) {
    let mut tap = json!(reports::tap(
        json!({"heartbeatTime": jiff::Timestamp::now(), "search": null})
    ));
    tap["metadata"]["name"] = "eth0".into();
    tap["spec"]["type"] = "NodeInterface".into();
    let sample = |name: &str| {
        serde_saphyr::from_str::<Value>(&fs::read_to_string(samples().join(name)).unwrap()).unwrap()
    };
    let mut policy = sample("capturepolicy-suricata.yaml");
    policy["metadata"]["generation"] = 1.into();
    policy["status"] = json!({"phase": "Armed", "observedGeneration": 1});
    let job = json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": {"name": "stuck", "namespace": "local", "uid": "u", "creationTimestamp": "2020-01-01T00:00:00Z"},
        "spec": {"tapRef": {"name": "eth0"}, "targetNode": "host", "duration": "10s", "maxSize": "1Mi"},
        "status": {"phase": "Capturing"},
    });
    let listener = UnixListener::bind(output.join(SOCKET)).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut line = String::new();
            let _ = BufReader::new(&stream).read_line(&mut line);
            let value = match serde_json::from_str(&line) {
                Ok(Request::Tap) => tap.clone(),
                Ok(Request::Policies) => json!([policy]),
                Ok(Request::JobVersions { .. }) => json!({"stuck": 1}),
                Ok(Request::Jobs { .. }) => json!([job]),
                _ => Value::Null,
            };
            let _ = writeln!(stream, "{}", json!(Answer::Ok(Reply::of(value))));
        }
    });
}

fn local_command(output: &Path, line: &str) -> Command {
    let mut command = trawlctl();
    command
        .arg(format!("--local={}", output.display()))
        .args(line.split(' '));
    command
}

#[track_caller]
fn assert_has_no_cluster_words(source: &str, text: &str) {
    let lower = text.to_lowercase();
    for word in lower.split(|letter: char| !letter.is_alphanumeric()) {
        assert!(
            !CLUSTER_WORDS.split(' ').any(|known| known == word),
            "{source}: {word}: {text}"
        );
    }
}

#[tokio::test]
async fn commands_and_pages_have_no_words_of_a_cluster() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let output = directory.path().join("eth0");
    fs::create_dir_all(output.join(STATE))?;
    for is_running in [false, true] {
        if is_running {
            start_sensor(&output);
        }
        for line in [
            "doctor",
            "tap list -o wide",
            "tap describe eth0",
            "tap describe other",
            "policy list",
            "policy describe on-severe-alert",
            "capture list -o wide",
            "capture describe stuck",
            "alerts",
            "search --type connection",
        ] {
            let done = run(local_command(&output, line)).await;
            assert_ne!(done.code, 2, "{line}: {done:?}");
            assert_has_no_cluster_words(line, &(done.out + &done.err));
        }
        let ui = TestUi::start(local_command(&output, "ui --no-browser")).await?;
        let of_objects = ["capture?name=stuck", "mute?tap=eth0&rule=1"];
        let pages = [
            "",
            "tap?name=eth0",
            "captures",
            "policies",
            "health",
            "alerts",
            "records",
            "mutes",
        ];
        for page in pages
            .into_iter()
            .chain(of_objects.into_iter().filter(|_| is_running))
        {
            assert_has_no_cluster_words(page, &ui.page(page).await?);
        }
    }
    Ok(())
}

#[tokio::test]
async fn hint_repeats_the_flag_that_selects_the_sensor() {
    let output = tempfile::tempdir().unwrap();
    fs::create_dir(output.path().join(STATE)).unwrap();
    let done = run(local_command(output.path(), "tap describe other")).await;
    let hint = format!("trawlctl --local={} tap list", output.path().display());
    assert!(
        done.err.contains("on this machine") && done.err.contains(&hint),
        "{done:?}"
    );
}

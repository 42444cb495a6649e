use tokio::io::AsyncReadExt;
use trawl_fixtures::wait;

use super::*;

async fn supervisor() -> (tempfile::TempDir, Client) {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("socket");
    let client = Client::new(socket.clone());
    tokio::spawn(
        async move { serve(&socket, &socket.with_file_name("scratch"), std::future::pending()).await },
    );
    wait::until(
        "the supervisor listens",
        async || client.status().await,
        Result::is_ok,
    )
    .await
    .unwrap();
    (directory, client)
}

fn shell(script: &str) -> Invocation {
    Vec::from(["sh", "-c", script].map(String::from)).into()
}

async fn next_state(client: &Client) -> ProcessStatus {
    let status = async || client.status().await.unwrap().unwrap();
    wait::until("it no longer runs", status, |status| {
        status.state != ProcessState::Running
    })
    .await
}

#[tokio::test]
async fn reports_how_and_why_the_analyzer_exited() {
    let (_directory, client) = supervisor().await;
    client
        .start(
            shell("echo fatal error >&2; echo bye; exit 3"),
            vec![],
            "first".into(),
        )
        .await
        .unwrap();
    let status = next_state(&client).await;
    assert_eq!(
        (status.label.as_str(), status.state),
        ("first", ProcessState::Exited(Exit::Code(3)))
    );
    assert_eq!(
        status.output,
        Output {
            last_line: "bye".into(),
            errors: vec!["fatal error".into()]
        }
    );
    let missing = client
        .start(vec!["absent-program".to_owned()].into(), vec![], String::new())
        .await;
    assert_eq!(
        missing.unwrap_err().to_string(),
        "cannot find the program absent-program"
    );
}

#[tokio::test]
async fn stopped_analyzer_is_noticed_and_terminates_gracefully() {
    let (directory, client) = supervisor().await;
    client
        .start(
            shell("trap ': >flushed; exit' TERM; kill -STOP $$; sleep 60"),
            vec![],
            String::new(),
        )
        .await
        .unwrap();
    assert_eq!(next_state(&client).await.state, ProcessState::Stopped);
    assert!(!client.terminate().await.unwrap());
    assert!(directory.path().join("flushed").exists());
    assert_eq!(client.status().await.unwrap(), None);
}

#[tokio::test]
async fn run_returns_the_collected_file() {
    let (_directory, client) = supervisor().await;
    let (status, mut file) = client.run(shell("echo rules >out"), Some("out")).await.unwrap();
    let mut text = String::new();
    file.read_to_string(&mut text).await.unwrap();
    assert_eq!(
        (status.state, text.as_str()),
        (ProcessState::Exited(Exit::Code(0)), "rules\n")
    );
}

#[tokio::test]
async fn link_to_another_socket_is_not_followed() {
    let (directory, _) = supervisor().await;
    let link = directory.path().join("link");
    std::os::unix::fs::symlink("socket", &link).unwrap();
    assert_eq!(
        connect_untrusted(&link).await.unwrap_err().to_string(),
        "not a socket"
    );
}

#[tokio::test]
async fn end_of_any_worker_is_the_end_of_the_analyzer() {
    let ((directory, client), second) = (supervisor().await, tempfile::tempdir().unwrap());
    std::fs::write(second.path().join("fails"), "").unwrap();
    let command = Invocation {
        environment: vec![("CODE".into(), "7".into())],
        ..shell("[ -e fails ] && exit $CODE; trap ': >flushed; exit' TERM; : >ready; sleep 60 & wait")
    };
    client
        .start(command, vec![second.path().into()], String::new())
        .await
        .unwrap();
    assert_eq!(
        next_state(&client).await.state,
        ProcessState::Exited(Exit::Code(7))
    );
    wait::until(
        "the first runs",
        async || directory.path().join("ready").exists(),
        |is| *is,
    )
    .await;
    assert!(!client.terminate().await.unwrap());
    assert!(directory.path().join("flushed").exists());
}

#[tokio::test]
async fn analyzer_that_does_not_exit_in_time_is_reported_as_killed() {
    let (directory, mut group) = (tempfile::tempdir().unwrap(), group::Group::default());
    let command = shell("trap '' TERM; : >ready; sleep 60");
    group.start(&command, &[directory.path()], "").await.unwrap();
    wait::until(
        "it ignores signals",
        async || directory.path().join("ready").exists(),
        |is| *is,
    )
    .await;
    group.terminate(std::time::Duration::from_millis(50)).await;
    assert!(group.was_killed && group.status().await.is_none());
}

#[tokio::test]
async fn tells_a_missing_permission_from_a_missing_program() {
    let (directory, client) = supervisor().await;
    let program = directory.path().join("program");
    let start = async || {
        let command = vec![program.display().to_string()].into();
        client.start(command, vec![], String::new()).await.unwrap_err()
    };
    assert!(!start().await.is_permission_denied());
    std::fs::write(&program, "").unwrap();
    assert!(start().await.is_permission_denied());
}

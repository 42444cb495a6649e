//! `trawl-captured attach`.

use rustix::process::Signal;
use trawl_control::{Attach, AttachmentStatus, Client};

use crate::support::*;

fn start_attach(host: &TestHost, arguments: &[&str]) -> Recording {
    let mut command = host.command(PROGRAM);
    command.args(["attach", "-i", NEAR]).args(arguments);
    command.arg("--socket").arg(host.socket());
    Recording::spawn(host, command)
}

async fn attached(client: &Client) -> Option<AttachmentStatus> {
    client.status().await.ok()?.attachments.pop()
}

#[tokio::test(flavor = "multi_thread")]
async fn attach_reports_problems_and_survives_a_restart_of_the_daemon() {
    let host = TestHost::new();
    let (code, printed) = start_attach(&host, &["--node"]).finish();
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("no daemon listens there"), "{printed}");

    let daemon = host.daemon();
    let attach = start_attach(&host, &["--node", "--history", "32Mi"]);
    attach.wait_for("near0 is attached (af-packet, history 32.0 MiB)");
    host.ip(&["link", "set", NEAR, "down"]);
    attach.wait_for("link of near0 is down");
    host.ip(&["link", "set", NEAR, "up"]);
    attach.wait_for("near0 has recovered");

    drop(daemon);
    attach.wait_for("attaching near0 again");
    let _daemon = host.daemon();
    let client = host.client();
    wait::until_some("it is attached again", async || attached(&client).await).await;
    attach.signal(Signal::TERM);
    let (code, printed) = attach.finish();
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("the daemon closes near0 in 30 s"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_history_size_takes_effect_when_nothing_uses_the_attachment() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let request = |mib: u64| Attach {
        history_bytes: Some(mib << 20),
        ..Attach::new(tap("t"), node(NEAR))
    };
    let budget = |a: &trawl_control::Attachment| a.status().history.map(|h| h.budget_bytes >> 20);
    let first = client.attach(request(16)).await.unwrap();
    let second = client.attach(request(32)).await.unwrap();
    assert_eq!((budget(&first), budget(&second)), (Some(16), Some(16)));
    drop((first, second));
    // The daemon may not have seen yet that both have disconnected.
    let third = async || budget(&client.attach(request(32)).await.unwrap());
    wait::until("the size is the new one", third, |mib| *mib == Some(32)).await;
}

#[test]
fn warnings_and_errors_have_their_priority_in_the_journal() {
    let host = TestHost::new();
    let start = || {
        let mut command = host.command("sh");
        let script = r#"JOURNAL_STREAM=$(stat -Lc %d:%i /proc/$$/fd/2) exec "$0" "$@""#;
        command.args(["-c", script, PROGRAM, "attach", "--node", "-i", NEAR, "--socket"]);
        command.arg(host.socket());
        Recording::spawn(&host, command)
    };
    let (_, printed) = start().finish();
    assert!(printed.starts_with("<3>trawl-captured: "), "{printed}");

    let _daemon = host.daemon();
    let attach = start();
    attach.wait_for("near0 is attached");
    host.ip(&["link", "set", NEAR, "down"]);
    attach.wait_for("\n<4>warning: link of near0 is down");
}

//! The limit of open files.

use crate::support::*;

#[tokio::test(flavor = "multi_thread")]
async fn attaches_sixty_four_queues_with_a_low_soft_limit_of_open_files() {
    let host = TestHost::with_queues(64, 1500);
    let mut command = host.command("prlimit");
    command.args(["--nofile=64:4096", PROGRAM, "serve", "--history", "0"]);
    command
        .args(["--socket-group", "0", "--socket"])
        .arg(host.socket());
    let daemon = host.start_daemon(command);
    let client = host.client();
    let open_files = || {
        let files = std::fs::read_dir(format!("/proc/{}/fd", daemon.0.id())).unwrap();
        files.count()
    };
    let before = open_files();
    let attachment = attach(&client, mirror(NEAR)).await;
    assert_eq!(attachment.status().queues.len(), 64);
    let for_queues = open_files() - before;
    assert!(
        (64..=64 * 4).contains(&for_queues),
        "{for_queues} files for 64 queues"
    );
}

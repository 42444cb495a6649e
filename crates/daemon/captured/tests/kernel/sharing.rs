//! Commands share an interface that another program reads.

use std::process::Command;

use rustix::process::Signal;
use trawl_control::Source;

use crate::support::*;

fn spawn(host: &TestHost, arguments: &str) -> Recording {
    spawn_with(host, host.command(PROGRAM), arguments)
}

fn spawn_with(host: &TestHost, mut command: Command, arguments: &str) -> Recording {
    let mut words = arguments.split(' ');
    command
        .args(words.next())
        .args(["-i", NEAR, "--socket"])
        .arg(host.socket())
        .args(words);
    Recording::spawn(host, command)
}

#[test]
fn commands_leave_a_reader_its_frames_and_name_it() {
    for (arguments, listened) in [
        ("record --backend af-xdp -o out", NEAR),
        ("watch --backend af-xdp", "any"),
        ("attach", NEAR),
        ("feed -- sleep 60", NEAR),
    ] {
        let host = TestHost::new();
        let _daemon = host.daemon_with(&["--backend", "af-xdp"]);
        let tcpdump = host.tcpdump(listened, &host.path("theirs"));
        let command = spawn(&host, arguments);
        command.wait_for("sharing near0 with tcpdump (process ");
        let readers = || host.shell("cat /proc/net/packet").matches(" 0003 ").count();
        blocking::until("both read", readers, |count| *count == 2);
        host.send_flows(10);
        tcpdump.finish(10);
        assert_eq!(xdp_programs(&host), 0, "{arguments}");
        command.signal(Signal::TERM);
        command.finish();
    }
}

#[test]
fn exclusive_insists() {
    let host = TestHost::new();
    let _tcpdump = host.tcpdump(NEAR, &host.path("theirs"));
    let record = spawn(&host, "record --backend af-xdp --exclusive -o out");
    record.wait_for("recording near0");
    assert_eq!(xdp_programs(&host), 1);
    assert_eq!(spawn(&host, "attach --node --exclusive").finish().0, Some(2));
}

#[test]
fn record_disregards_other_sockets_and_warns_of_a_later_reader() {
    let host = TestHost::new();
    let (_elsewhere, _sender) = (host.tcpdump(FAR, &host.path("far")), host.sender(NEAR));
    let mut command = host.command("sh");
    command.args([
        "-c",
        "ln -s $(command -v tcpdump) dhclient && exec ./dhclient -Z root -ni near0 port 68",
    ]);
    let dhclient = Recording::spawn(&host, command);
    dhclient.wait_for("listening on");
    let record = spawn(&host, "record --backend af-xdp --duration 1m -o out");
    record.wait_for("recording near0");
    assert_eq!(xdp_programs(&host), 1);
    let _tcpdump = host.tcpdump(NEAR, &host.path("near"));
    record.wait_for("warning: no frame of near0 reaches ");
}

/// As at boot, where its unit has no capabilities and starts sooner than an IDS.
#[tokio::test(flavor = "multi_thread")]
async fn attach_gives_way_to_a_later_reader() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon_with(&["--backend", "af-xdp"]), host.client());
    let start = || {
        let mut command = host.command("setpriv");
        command.args(["--bounding-set=-all", "--inh-caps=-all", PROGRAM]);
        let attach = spawn_with(&host, command, "attach");
        attach.wait_for("near0 is attached");
        attach
    };
    let attach = start();
    let look = host.tcpdump("any", &host.path("look"));
    attach.wait_for("warning: no frame of near0 reaches ");
    drop(look);
    assert_eq!(xdp_programs(&host), 1);
    let tcpdump = host.tcpdump(NEAR, &host.path("theirs"));
    attach.wait_for("sharing near0 with a program of user 0");
    attach.wait_for("near0 is attached (af-packet");
    host.send_flows(10);
    tcpdump.finish(10);
    attach.signal(Signal::TERM);
    attach.finish();
    let source = async || client.status().await.unwrap().attachments.remove(0).source;
    assert!(matches!(source().await, Source::NodeInterface(_)));
    let _attach = start();
    assert!(
        matches!(source().await, Source::MirrorInterface(_)),
        "the daemon is no other reader"
    );
}

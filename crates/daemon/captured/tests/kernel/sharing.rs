//! Commands share an interface unless they are told to take it, and no mirror interface cuts off a container.

use std::os::unix::fs::PermissionsExt;

use rustix::process::Signal;

use crate::support::*;

fn spawn(host: &TestHost, arguments: &str) -> Recording {
    let (mut command, mut words) = (host.command(PROGRAM), arguments.split(' '));
    command
        .args(words.next())
        .args(["-i", NEAR, "--socket"])
        .arg(host.socket())
        .args(words);
    Recording::spawn(host, command)
}

/// Number of AF_PACKET sockets that receive every protocol.
fn packet_readers(host: &TestHost) -> usize {
    host.shell("cat /proc/net/packet").matches(" 0003 ").count()
}

/// A network namespace with a macvlan on the near end, which the far end can reach.
struct Container<'a> {
    host: &'a TestHost,
    _namespace: Recording,
}

impl<'a> Container<'a> {
    fn start(host: &'a TestHost) -> Self {
        let mut command = host.command("unshare");
        command.args(["--net", "sh", "-c", "echo started >&2; exec sleep 600"]);
        let namespace = Recording::spawn(host, command);
        namespace.wait_for("started");
        let id = namespace.child.id();
        host.shell(&format!(
            "ip link add inner0 link {NEAR} netns {id} type macvlan
            nsenter -t {id} -n sh -c 'ip addr add 192.0.2.2/24 dev inner0; ip link set inner0 up'
            ip addr add 192.0.2.1/24 dev {FAR}"
        ));
        Self {
            host,
            _namespace: namespace,
        }
    }

    /// Nothing listens there, so the answer is a reset.
    fn answers(&self) -> bool {
        let attempt = "LC_ALL=C timeout 3 bash -c ': </dev/tcp/192.0.2.2/9' 2>&1 || true";
        self.host.shell(attempt).contains("Connection refused")
    }
}

#[test]
fn commands_leave_a_container_and_a_later_reader_their_frames() {
    for arguments in [
        "record --duration 1m -o out",
        "record --backend af-xdp --duration 1m -o out",
        "watch",
        "attach",
        "feed --user nobody -- sleep 60",
    ] {
        let host = TestHost::new();
        let _daemon = host.daemon_with(&["--backend", "af-xdp"]);
        let container = Container::start(&host);
        let command = spawn(&host, arguments);
        blocking::until("it reads", || packet_readers(&host), |count| *count == 1);
        let tcpdump = host.tcpdump(NEAR, &host.path("theirs"));
        host.send_flows(10);
        tcpdump.finish(10);
        assert!(container.answers(), "{arguments}");
        assert_eq!(xdp_programs(&host), 0, "{arguments}");
        command.signal(Signal::TERM);
        let printed = command.finish().1;
        assert_eq!(
            printed.contains("add --exclusive"),
            arguments.contains("--backend"),
            "{printed}"
        );
    }
}

#[test]
fn exclusive_takes_the_interface_from_a_reader_and_the_file_is_private() {
    let host = TestHost::new();
    let _tcpdump = host.tcpdump(NEAR, &host.path("theirs"));
    let record = spawn(&host, "record --backend af-xdp --exclusive -o out");
    record.wait_for("recording near0");
    assert_eq!(xdp_programs(&host), 1);
    assert_eq!(
        host.path("out").metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    assert_eq!(spawn(&host, "attach --node --exclusive").finish().0, Some(2));
}

#[test]
fn commands_need_node_beside_a_program_that_takes_every_frame() {
    for (name, arguments) in [
        ("record", " --duration 1m -o out"),
        ("watch", ""),
        ("attach", ""),
        ("feed", " --user nobody -- sleep 60"),
    ] {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let first = spawn(
            &host,
            "record --backend af-xdp --exclusive --duration 1m -o first",
        );
        first.wait_for("recording near0");
        let refused = spawn(&host, &format!("{name}{arguments}"));
        refused.wait_for("give --socket");
        assert_eq!(refused.finish().0, Some(1), "{name}");
        assert!(!host.path("out").exists());
        assert_eq!(packet_readers(&host), 0, "{name}");
        let _allowed = spawn(&host, &format!("{name} --node{arguments}"));
        blocking::until(name, || packet_readers(&host), |count| *count == 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn interface_of_a_container_is_no_mirror_interface() {
    let host = TestHost::new();
    let (_daemon, client) = (host.daemon(), host.client());
    let container = Container::start(&host);
    let refused = refusal(
        client
            .attach(trawl_control::Attach::new(tap("t"), mirror(NEAR)))
            .await,
    );
    assert!(refused.message.contains("stacked on near0"), "{refused:?}");
    let (code, printed) = spawn(&host, "record --exclusive -o out").finish();
    assert!(
        code == Some(1) && printed.contains("stacked on near0"),
        "{printed}"
    );
    assert!(container.answers());
}

#[tokio::test(flavor = "multi_thread")]
async fn mirror_interface_gives_way_while_a_later_container_runs() {
    for backend in ["af-xdp", "af-packet"] {
        let host = TestHost::new();
        let (_daemon, client) = (host.daemon_with(&["--backend", backend]), host.client());
        let _attachment = attach(&client, mirror(NEAR)).await;
        let container = Container::start(&host);
        wait_for(&client, "it is released", |status| {
            status.closed
                && status
                    .problem
                    .as_ref()
                    .is_some_and(|problem| problem.contains("stacked on near0"))
        })
        .await;
        blocking::until_true("the container answers", || container.answers());
        drop(container);
        wait_for(&client, "it is open again", |status| !status.closed).await;
    }
}

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use trawl_control::server::REPLY_DEADLINE;
use trawl_control::{Attach, Capture, ErrorCode, ErrorReply, Reply, Request, RequestBody};

use crate::support::*;

/// What the daemon answers to raw bytes.
fn answer(host: &TestHost, bytes: &[u8]) -> ErrorReply {
    let mut stream = UnixStream::connect(host.socket()).unwrap();
    stream.set_read_timeout(Some(wait::TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    let mut reply = Vec::new();
    stream.read_to_end(&mut reply).unwrap();
    match trawl_control::codec::parse(&reply[4..]).unwrap() {
        Reply::Error(refusal) => refusal,
        other => panic!("{other:?}"),
    }
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_filters_are_refused_without_echoing_them() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let cases = [
        ("host secret.example", ErrorCode::InvalidFilter),
        ("tcp port https", ErrorCode::InvalidFilter),
        ("((", ErrorCode::InvalidFilter),
        ("tcp tcp tcp", ErrorCode::InvalidFilter),
        ("caf\u{e9}", ErrorCode::InvalidFilter),
        (
            "ip6 host 2001:db8::1 and host 10.0.0.1",
            ErrorCode::FilterRejectsAll,
        ),
    ];
    for (i, (filter, code)) in cases.into_iter().enumerate() {
        let path = host.path(&format!("f{i}"));
        let refused = start(&client, capture("t", filter, 500), path)
            .await
            .map(|_| ())
            .unwrap_err();
        assert_eq!(
            (refused.code, refused.field.as_deref()),
            (code, Some("filter")),
            "{filter}"
        );
        assert!(
            !refused.message.contains("secret") && !refused.message.contains("https"),
            "{}",
            refused.message
        );
    }
    let long = start(&client, capture("t", &"a".repeat(1025), 500), host.path("long"))
        .await
        .map(|_| ())
        .unwrap_err();
    assert!(long.message.contains("1024"), "{}", long.message);
}

#[tokio::test(flavor = "multi_thread")]
async fn interface_with_ip_address_is_refused_as_mirror() {
    for address in ["10.99.0.1/24", "2001:db8::1/64"] {
        let host = TestHost::new();
        host.shell(&format!("echo 0 > /proc/sys/net/ipv6/conf/{NEAR}/disable_ipv6"));
        host.ip(&["addr", "add", address, "dev", NEAR]);
        let _daemon = host.daemon();
        let client = host.client();
        let request = Attach::new(tap("t"), mirror(NEAR));
        let refused = refusal(client.attach(request).await);
        assert_eq!(refused.code, ErrorCode::InterfaceUnavailable);
        assert!(
            refused.message.contains("as a node interface"),
            "{}",
            refused.message
        );
        let _attachment = attach(&client, node(NEAR)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_interface_is_named_with_what_to_do() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    for source in [mirror("nope0"), node("nope0")] {
        let refused = refusal(client.attach(Attach::new(tap("t"), source)).await);
        assert_eq!(refused.code, ErrorCode::InterfaceUnavailable);
        assert_eq!(refused.field.as_deref(), Some("source.interface"));
        assert!(
            refused.message.contains("nope0") && refused.message.contains("ip link"),
            "{}",
            refused.message
        );
    }
    let refused = refusal(
        client
            .attach(Attach::new(tap("t"), mirror("name-that-is-too-long")))
            .await,
    );
    assert!(refused.message.contains("1 to 15"), "{}", refused.message);
    let refused = start(&client, capture("t", "", 500), host.path("f"))
        .await
        .map(|_| ())
        .unwrap_err();
    assert_eq!(refused.code, ErrorCode::InterfaceUnavailable);
    assert!(refused.message.contains("attach it first"), "{}", refused.message);
    assert!(client.status().await.unwrap().attachments.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_future_triggers_and_oversized_histories() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap();
    let late = Capture {
        trigger_ns: Some(now.as_nanos() as u64 + 60_000_000_000),
        ..capture("t", "", 500)
    };
    let refused = start(&client, late, host.path("f"))
        .await
        .map(|_| ())
        .unwrap_err();
    assert_eq!(
        (refused.code, refused.field.as_deref()),
        (ErrorCode::InvalidBounds, Some("triggerNs"))
    );
    // A moment ahead is what two clocks may differ by, and taken for now.
    let ahead = Capture {
        trigger_ns: Some(now.as_nanos() as u64 + 900_000_000),
        ..capture("t", "", 500)
    };
    start(&client, ahead, host.path("g")).await.unwrap().ended().await;
    let refused = refusal(
        client
            .attach(Attach {
                history_bytes: Some((4 << 30) + 1),
                ..Attach::new(tap("u"), node(NEAR))
            })
            .await,
    );
    assert_eq!(
        (refused.code, refused.field.as_deref()),
        (ErrorCode::InvalidBounds, Some("historyBytes"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_covered_start_when_history_is_shorter_than_requested() {
    for source in both_sources() {
        let host = TestHost::new();
        let _daemon = host.daemon();
        let client = host.client();
        let attached = attach(&client, source).await;
        host.sender(FAR).send(&frame(7, 53, 100)).unwrap();
        wait_for_frames(&client, 1).await;
        let request = Capture {
            pre_trigger_ms: 300_000,
            ..capture("t", "", 500)
        };
        let running = start(&client, request, host.path("f")).await.unwrap();
        let started = running.started.clone();
        let span = started.covered_from_ns - started.requested_from_ns;
        assert!(span > 290_000_000_000, "{started:?}");
        let opened = attached.status().attached_at_ns;
        assert!(
            started.covered_from_ns.abs_diff(opened) < 2_000_000_000,
            "{started:?}"
        );
        let (ended, packets) = running.ended().await;
        assert_eq!(
            (packets.len(), ended.balance.lost_history),
            (1, 0),
            "what was held is in the file"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_feeds_are_refused_by_field() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let ask = |interface: &str, tap_name: &str| trawl_control::Feed {
        tap: tap(tap_name),
        ..feed(interface)
    };
    let namespace = host.namespace.open();
    let refused = refusal(client.feed(ask("mirror0", "t"), &namespace).await);
    assert_eq!(refused.code, ErrorCode::InterfaceUnavailable, "not attached");
    let _attachment = attach(&client, node(NEAR)).await;
    let refused = refusal(client.feed(ask("name-that-is-too-long", "t"), &namespace).await);
    assert_eq!(
        (refused.code, refused.field.as_deref()),
        (ErrorCode::FeedFailed, Some("interface"))
    );
    let refused = refusal(client.feed(ask(FAR, "t"), &namespace).await);
    assert_eq!(refused.code, ErrorCode::FeedFailed);
    assert!(
        refused.message.contains("exists in the analyzer"),
        "{}",
        refused.message
    );
    let no_namespace = File::open("/dev/null").unwrap();
    let refused = refusal(client.feed(ask("mirror0", "t"), &no_namespace).await);
    assert_eq!(refused.code, ErrorCode::FeedFailed);
    assert!(
        refused.message.contains("not a network namespace"),
        "{}",
        refused.message
    );
    assert!(
        !host.shell("ip -o link").contains("trawlf"),
        "nothing is left of what was refused"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_never_read_delay_no_other_client() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let namespace = host.namespace.open();
    let mut silent = Vec::new();
    for i in 0..64 {
        let connect = || async { UnixStream::connect(host.socket()).unwrap() };
        let file = File::create_new(host.path(&format!("s{i}"))).unwrap();
        let request = RequestBody::Capture(capture("t", "", 600_000));
        silent.push(ask_and_never_read(connect().await, request, &file).await);
        let request = RequestBody::Feed(feed(&format!("slow{i}")));
        silent.push(ask_and_never_read(connect().await, request, &namespace).await);
    }
    wait_for(&client, "all are served", |s| {
        s.active_captures == 64 && s.feeds.len() == 64
    })
    .await;
    // A daemon that waits for a client that never reads waits for this long.
    let impatient = host.client().with_answer_timeout(REPLY_DEADLINE);
    impatient.status().await.unwrap();
    let refused = start(&client, capture("t", "", 500), host.path("one-more"))
        .await
        .map(|_| ())
        .unwrap_err();
    assert_eq!(refused.code, ErrorCode::TooManyCaptures);
    drop(silent);
    wait_for(&client, "peers that hung up are let go", |s| {
        s.active_captures == 0 && s.feeds.is_empty()
    })
    .await;
    blocking::until_true("the interfaces of the feeds are gone", || {
        !host.shell("ip -o link").contains("trawlf")
    });
}

async fn ask_and_never_read(stream: UnixStream, body: RequestBody, fd: &File) -> trawl_control::Connection {
    stream.set_nonblocking(true).unwrap();
    let stream = tokio::net::UnixStream::from_std(stream).unwrap();
    let connection = trawl_control::Connection::of_client(stream);
    let request = Request { version: 1, body };
    let fd = std::os::fd::AsFd::as_fd(fd);
    connection.send_with_fd(&request, fd).await.unwrap();
    connection
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_messages_are_refused_and_disturb_no_other_client() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let running = start(&client, capture("t", "", 600_000), host.path("f"))
        .await
        .unwrap();
    let codes = [
        (answer(&host, &framed(b"{")), ErrorCode::MalformedRequest),
        (
            answer(&host, &framed(b"\xff\xfe\x00")),
            ErrorCode::MalformedRequest,
        ),
        (answer(&host, &[0; 4]), ErrorCode::MalformedRequest),
        (answer(&host, &u32::MAX.to_be_bytes()), ErrorCode::MessageTooLarge),
        (
            answer(&host, &framed(br#"{"version":2,"body":{"type":"Status"}}"#)),
            ErrorCode::UnsupportedVersion,
        ),
        (
            answer(&host, &framed(br#"{"version":1,"body":{"type":"Reboot"}}"#)),
            ErrorCode::MalformedRequest,
        ),
        (
            answer(&host, &framed(br#"{"version":1,"body":{"type":"Status"},"x":1}"#)),
            ErrorCode::MalformedRequest,
        ),
        (
            answer(
                &host,
                &framed(
                    &trawl_control::codec::encode(&Request {
                        version: 1,
                        body: RequestBody::Capture(capture("t", "", 500)),
                    })
                    .unwrap()[4..],
                ),
            ),
            ErrorCode::MissingDescriptor,
        ),
    ];
    for (refused, code) in codes {
        assert_eq!(refused.code, code, "{}", refused.message);
        assert!(!refused.message.is_empty());
    }
    let slow: Vec<_> = (0..20)
        .map(|_| {
            let mut stream = UnixStream::connect(host.socket()).unwrap();
            stream.write_all(&[0, 0]).unwrap();
            stream
        })
        .collect();
    client.status().await.unwrap();
    let unanswered = rustix::io::ioctl_fionread(&slow[0]).unwrap() == 0;
    assert!(unanswered, "the status waited until a slow peer was dropped");
    host.sender(FAR).send(&frame(1, 53, 100)).unwrap();
    wait_for_frames(&client, 1).await;
    running.cancel.cancel().unwrap();
    assert_eq!(running.ended().await.1.len(), 1);
    let mut last = slow.into_iter().next().unwrap();
    last.set_read_timeout(Some(wait::TIMEOUT)).unwrap();
    let mut reply = Vec::new();
    last.read_to_end(&mut reply).unwrap();
    assert!(!reply.is_empty(), "a slow peer hears why it is dropped");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_bounds_and_outputs_are_refused_by_field() {
    let host = TestHost::new();
    let _daemon = host.daemon();
    let client = host.client();
    let _attachment = attach(&client, node(NEAR)).await;
    let wrong = [
        (
            "durationMs",
            Capture {
                duration_ms: 0,
                ..capture("t", "", 1)
            },
        ),
        (
            "maxSizeBytes",
            Capture {
                max_size_bytes: 1000,
                ..capture("t", "", 1)
            },
        ),
        (
            "snaplen",
            Capture {
                snaplen: 10,
                ..capture("t", "", 1)
            },
        ),
    ];
    for (i, (field, request)) in wrong.into_iter().enumerate() {
        let refused = start(&client, request, host.path(&format!("b{i}")))
            .await
            .map(|_| ())
            .unwrap_err();
        assert_eq!(
            (refused.code, refused.field.as_deref()),
            (ErrorCode::InvalidBounds, Some(field))
        );
    }
    std::fs::write(host.path("full"), "old").unwrap();
    let outputs = [
        File::open(host.path("full")).unwrap(),
        File::options().write(true).open(host.path("full")).unwrap(),
        File::options().write(true).open("/dev/null").unwrap(),
    ];
    for output in outputs {
        let (mut replies, _cancel) = client.capture(capture("t", "", 500), &output).await.unwrap();
        let refused = refusal(replies.next().await);
        assert_eq!(refused.code, ErrorCode::OutputFailed, "{}", refused.message);
    }
    assert_eq!(std::fs::read(host.path("full")).unwrap(), b"old");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_without_the_group_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let host = TestHost::new();
    let _daemon = host.daemon();
    std::fs::set_permissions(host.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let program = host.path("trawl-captured");
    std::fs::copy(PROGRAM, &program).unwrap();
    let ask = || {
        let mut command = std::process::Command::new("setpriv");
        command
            .args(["--reuid", "4242", "--regid", "4242", "--clear-groups"])
            .arg(&program);
        command
            .arg("status")
            .arg("--socket")
            .arg(host.socket())
            .output()
            .unwrap()
    };
    let output = ask();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("with the group of the socket"));
    // The daemon checks credentials even when the file mode admits everyone.
    std::fs::set_permissions(host.socket(), std::fs::Permissions::from_mode(0o666)).unwrap();
    let output = ask();
    assert!(!output.status.success());
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        printed.contains("user 4242") && printed.contains("may not use this socket"),
        "{printed}"
    );
}

use std::io::{Read, Seek, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::*;
use crate::client::{Client, ClientError};
use crate::codec;
use crate::messages::*;
use crate::{Checksum, ChecksumAlgorithm};

fn capture() -> Capture {
    Capture {
        tap: TapIdentity {
            namespace: "n".into(),
            name: "t".into(),
            uid: "u".into(),
        },
        filter: None,
        filter_tunnels: false,
        drop_duplicates: false,
        duration_ms: 1000,
        max_size_bytes: 1 << 20,
        snaplen: 0,
        trigger_ns: None,
        pre_trigger_ms: 0,
        comments: vec![],
        checksum: ChecksumAlgorithm::default(),
        event: None,
        tunnel_port: None,
        flow_starts: false,
        priority: None,
    }
}

fn ended() -> Ended {
    Ended {
        stop_reason: StopReason::Cancelled,
        started_at_ns: 1,
        ended_at_ns: 2,
        packets: 0,
        bytes: 0,
        checksum: Checksum::Crc32(0),
        first_packet_ns: None,
        last_packet_ns: None,
        truncated_packets: 0,
        balance: LossBalance::default(),
        disk: None,
        clock_source: "kernel-realtime".into(),
        message: None,
        notes: Default::default(),
    }
}

fn socket() -> (tempfile::TempDir, PathBuf, Listener) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("captured.sock");
    let listener = Listener::bind(&path, None).unwrap();
    (dir, path, listener)
}

async fn refusal_of(bytes: &[u8], deadline: Duration) -> ErrorReply {
    let (_dir, path, listener) = socket();
    let mut raw = UnixStream::connect(&path).await.unwrap();
    raw.write_all(bytes).await.unwrap();
    let (mut connection, _) = listener.accept().await.unwrap();
    receive_request(&mut connection, deadline).await.unwrap_err()
}

fn frame(body: &str) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes()[..], body.as_bytes()].concat()
}

#[tokio::test]
async fn capture_receives_summary_after_half_close() {
    let (_dir, path, listener) = socket();
    let served = tokio::spawn(async move {
        let (mut connection, peer) = listener.accept().await.unwrap();
        listener.authorize(peer).unwrap();
        let (request, mut fds) = receive_request(&mut connection, REQUEST_DEADLINE)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(request, RequestBody::Capture(capture()));
        std::fs::File::from(fds.pop().unwrap().take())
            .write_all(b"packets")
            .unwrap();
        connection.send(&Reply::FilterAccepted).await.unwrap();
        assert!(connection.receive_body().await.unwrap().is_none());
        connection.send(&Reply::Ended(ended())).await.unwrap();
    });
    let mut file = tempfile::tempfile().unwrap();
    let (mut replies, cancel) = Client::new(path).capture(capture(), &file).await.unwrap();
    assert_eq!(replies.next().await.unwrap(), Some(Reply::FilterAccepted));
    cancel.cancel().unwrap();
    assert_eq!(replies.next().await.unwrap(), Some(Reply::Ended(ended())));
    assert_eq!(replies.next().await.unwrap(), None);
    served.await.unwrap();
    let mut text = String::new();
    file.rewind().unwrap();
    file.read_to_string(&mut text).unwrap();
    assert_eq!(text, "packets");
}

#[tokio::test]
async fn dropping_replies_disconnects_despite_a_cancel_handle() {
    let (_dir, path, listener) = socket();
    let file = tempfile::tempfile().unwrap();
    let (replies, cancel) = Client::new(path).capture(capture(), &file).await.unwrap();
    let (mut connection, _) = listener.accept().await.unwrap();
    receive_request(&mut connection, REQUEST_DEADLINE)
        .await
        .unwrap()
        .unwrap();
    drop(replies);
    let end = timeout(Duration::from_secs(60), connection.receive_body())
        .await
        .unwrap();
    assert!(end.unwrap().is_none());
    drop(cancel);
}

#[tokio::test]
async fn daemon_that_disconnects_is_an_error_and_not_an_end() {
    let (_dir, path, listener) = socket();
    let file = tempfile::tempfile().unwrap();
    let (mut replies, _cancel) = Client::new(path).capture(capture(), &file).await.unwrap();
    let (mut connection, _) = listener.accept().await.unwrap();
    receive_request(&mut connection, REQUEST_DEADLINE)
        .await
        .unwrap()
        .unwrap();
    drop(connection);
    assert!(matches!(replies.next().await, Err(ClientError::Closed)));
}

#[tokio::test]
async fn a_capture_without_a_descriptor_is_refused() {
    let request = Request {
        version: 1,
        body: RequestBody::Capture(capture()),
    };
    let refusal = refusal_of(&codec::encode(&request).unwrap(), REQUEST_DEADLINE).await;
    assert_eq!(refusal.code, ErrorCode::MissingDescriptor);
}

#[tokio::test]
async fn another_version_is_named_even_when_its_body_is_unknown() {
    let refusal = refusal_of(&frame(r#"{"version":7,"body":{"new":1}}"#), REQUEST_DEADLINE).await;
    assert_eq!(refusal.code, ErrorCode::UnsupportedVersion);
    assert!(refusal.message.contains("version 1"));
}

#[tokio::test]
async fn an_oversized_message_is_refused_with_the_limit() {
    let refusal = refusal_of(&u32::MAX.to_be_bytes(), REQUEST_DEADLINE).await;
    assert_eq!(refusal.code, ErrorCode::MessageTooLarge);
    assert!(refusal.message.contains("65536"));
}

#[tokio::test]
async fn an_unknown_field_is_refused_without_being_echoed() {
    let refusal = refusal_of(
        &frame(r#"{"version":1,"body":{"type":"Status"},"hunter2":1}"#),
        REQUEST_DEADLINE,
    )
    .await;
    assert_eq!(refusal.code, ErrorCode::MalformedRequest);
    assert!(!refusal.message.contains("hunter2"), "{}", refusal.message);
}

#[tokio::test]
async fn unfinished_request_is_refused_at_the_deadline() {
    let refusal = refusal_of(&[0, 0], Duration::from_millis(100)).await;
    assert_eq!(refusal.code, ErrorCode::MalformedRequest);
    assert!(refusal.message.contains("0.1 s"));
}

#[tokio::test]
async fn replaces_stale_socket_and_refuses_live_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("s");
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    let listener = Listener::bind(&path, None).unwrap();
    let mode = std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&path).unwrap());
    assert_eq!(mode & 0o777, 0o660);
    assert!(matches!(Listener::bind(&path, None), Err(BindError::InUse(_))));
    drop(listener);
    std::fs::write(&path, "text").unwrap();
    assert!(matches!(
        Listener::bind(&path, None),
        Err(BindError::NotASocket(_))
    ));
}

#[test]
fn socket_that_cannot_be_created_says_what_to_do() {
    let dir = tempfile::tempdir().unwrap();
    for (path, advice) in [
        ("missing/s".into(), "the directory must exist"),
        ("s".repeat(200), "choose a shorter"),
    ] {
        let error = BoundSocket::new(&dir.path().join(path), None).unwrap_err();
        assert!(error.to_string().contains(advice), "{error}");
        // Programs print the whole chain of an error: the reason must not come twice.
        assert!(std::error::Error::source(&error).is_none());
    }
}

#[tokio::test]
async fn unauthorized_clients_are_refused_with_what_to_do() {
    let (_dir, _path, listener) = socket();
    let unauthorized = Peer {
        uid: 4242,
        gid: 4242,
        pid: None,
    };
    let refusal = listener.authorize(unauthorized).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::NotAuthorized);
    assert!(refusal.message.contains("group"));
}

#[tokio::test]
async fn a_missing_daemon_is_explained_with_the_path() {
    let error = Client::new("/nonexistent/captured.sock")
        .status()
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("/nonexistent/captured.sock"), "{error}");
}

#[tokio::test]
async fn a_large_reply_arrives_whole() {
    let (_dir, path, listener) = socket();
    let mut raw = UnixStream::connect(&path).await.unwrap();
    let (connection, _) = listener.accept().await.unwrap();
    let message = ErrorReply {
        code: ErrorCode::Internal,
        field: None,
        message: "x".repeat(60_000),
    };
    let sender = tokio::spawn(async move { connection.send(&Reply::Error(message)).await.unwrap() });
    let mut all = Vec::new();
    raw.read_to_end(&mut all).await.unwrap();
    sender.await.unwrap();
    assert!(all.len() > 60_000);
}

fn feed() -> Feed {
    Feed {
        tap: capture().tap,
        interface: "mirror0".into(),
        selection: FeedSelection::default(),
    }
}

fn fed() -> FeedStatus {
    FeedStatus {
        interface: "mirror0".into(),
        ..FeedStatus::default()
    }
}

#[tokio::test]
async fn feed_lives_as_long_as_its_guard_and_reports_its_end() {
    let (_dir, path, listener) = socket();
    let served = tokio::spawn(async move {
        let (mut first, _) = listener.accept().await.unwrap();
        let request = receive_request(&mut first, REQUEST_DEADLINE)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(request.0, RequestBody::Feed(feed()));
        let inode = |fd: std::os::fd::BorrowedFd<'_>| rustix::fs::fstat(fd).unwrap().st_ino;
        let own = std::fs::File::open("/proc/self/ns/net").unwrap();
        assert_eq!(inode(request.1[0].as_fd()), inode(own.as_fd()));
        first.send(&Reply::Fed(fed())).await.unwrap();
        assert!(
            first.receive_body().await.unwrap().is_none(),
            "the guard was dropped"
        );
        let (mut second, _) = listener.accept().await.unwrap();
        receive_request(&mut second, REQUEST_DEADLINE).await.unwrap();
        second.send(&Reply::Fed(fed())).await.unwrap();
        let gone = ErrorReply::for_field(ErrorCode::FeedFailed, "interface", "it is gone");
        second.send(&Reply::Error(gone)).await.unwrap();
    });
    let namespace = std::fs::File::open("/proc/self/ns/net").unwrap();
    let client = Client::new(path);
    let guard = client.feed(feed(), &namespace).await.unwrap();
    assert_eq!(guard.status(), &fed());
    drop(guard);
    let mut guard = client.feed(feed(), &namespace).await.unwrap();
    assert!(matches!(guard.closed().await, ClientError::Refused(r) if r.message == "it is gone"));
    served.await.unwrap();
}

#[tokio::test]
async fn a_feed_without_a_descriptor_is_refused() {
    let request = Request {
        version: 1,
        body: RequestBody::Feed(feed()),
    };
    let refusal = refusal_of(&codec::encode(&request).unwrap(), REQUEST_DEADLINE).await;
    assert_eq!(refusal.code, ErrorCode::MissingDescriptor);
    assert!(refusal.message.contains("namespace"), "{}", refusal.message);
}

#[tokio::test]
async fn a_descriptor_beside_any_other_request_is_refused() {
    let (_dir, path, listener) = socket();
    let file = tempfile::tempfile().unwrap();
    let sender = Connection::new(UnixStream::connect(&path).await.unwrap());
    let request = Request {
        version: 1,
        body: RequestBody::Status,
    };
    let fd = AsFd::as_fd(&file);
    sender.send_with_fd(&request, fd).await.unwrap();
    let (mut connection, _) = listener.accept().await.unwrap();
    let refusal = receive_request(&mut connection, REQUEST_DEADLINE)
        .await
        .unwrap_err();
    assert_eq!(refusal.code, ErrorCode::MalformedRequest);
    assert!(
        refusal.message.contains("only a capture or a feed"),
        "{}",
        refusal.message
    );
}

#[tokio::test]
async fn unserved_socket_is_removed_on_drop() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("s");
    let bound = BoundSocket::new(&path, None).unwrap();
    assert!(path.exists());
    drop(bound);
    assert!(!path.exists());
}

/// A TCP socket whose close blocks for this long, because its peer never reads what was sent.
fn lingering(time: Duration) -> (std::net::TcpStream, std::net::TcpListener) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut stream = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    stream.set_nonblocking(true).unwrap();
    while stream.write(&[0; 65536]).is_ok() {}
    stream.set_nonblocking(false).unwrap();
    rustix::net::sockopt::set_socket_linger(&stream, Some(time)).unwrap();
    (stream, listener)
}

#[tokio::test]
async fn closing_a_descriptor_that_hangs_blocks_no_request() {
    // The close ends earlier only when the listener is dropped, after the assertion.
    let linger = Duration::from_secs(120);
    for body in [RequestBody::Status, RequestBody::Capture(capture())] {
        let (_dir, path, listener) = socket();
        let (slow, _never_read) = lingering(linger);
        let raw = Connection::of_client(UnixStream::connect(&path).await.unwrap());
        let request = Request { version: 1, body };
        raw.send_with_fd(&request, slow.as_fd()).await.unwrap();
        drop(slow);
        let (mut connection, _) = listener.accept().await.unwrap();
        let began = std::time::Instant::now();
        drop(receive_request(&mut connection, REQUEST_DEADLINE).await);
        drop(connection);
        assert!(began.elapsed() < linger / 2, "{:?}", began.elapsed());
    }
}

#[test]
fn lingering_descriptor_is_slow_to_close() {
    let linger = Duration::from_secs(1);
    let (slow, _never_read) = lingering(linger);
    let began = std::time::Instant::now();
    drop(slow);
    assert!(began.elapsed() >= linger, "{:?}", began.elapsed());
}

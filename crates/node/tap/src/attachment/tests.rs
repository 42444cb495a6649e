use serde_json::{from_value, json};
use trawl_control::server::{Listener, receive_request};
use trawl_control::{DaemonStatus, Reply, RequestBody};
use trawl_coverage::Kind;

use super::*;

const LIMIT: Duration = Duration::from_secs(10);

fn attachment() -> AttachmentStatus {
    let status = json!({"tap": {"namespace": "n", "name": "t", "uid": "t"}, "ifindex": 1, "mode": "copy", "modeProved": true,
        "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}}, "modeRefusals": [],
        "linkUp": true, "attachedAtNs": 1, "activeCaptures": 0, "counters": {"packets": 1, "bytes": 1}});
    from_value(status).unwrap()
}

fn status(attachment: Option<AttachmentStatus>) -> Reply {
    Reply::Status(DaemonStatus {
        daemon_version: "test".into(),
        started_at_ns: 1,
        attachments: Vec::from_iter(attachment),
        features: (),
    })
}

/// Polls a daemon that gives these replies. Returns the problems, and the daemon's connections.
async fn poll(tap: &mut Tap, daemon: &Listener, replies: &[Reply]) -> (Vec<Kind>, impl Sized + use<>) {
    let answer = async {
        let mut connections = Vec::new();
        for reply in replies {
            let (mut connection, _) = daemon.accept().await.unwrap();
            let (request, _) = receive_request(&mut connection, LIMIT).await.unwrap().unwrap();
            assert_eq!(
                matches!(request, RequestBody::Attach(_)),
                matches!(reply, Reply::Attached(_))
            );
            connection.send(reply).await.unwrap();
            connections.push(connection);
        }
        connections
    };
    let (polled, connections) = tokio::join!(tap.poll(), answer);
    let problems = tap.link_problems(&polled, Timestamp::UNIX_EPOCH);
    (problems.iter().map(|problem| problem.kind).collect(), connections)
}

#[tokio::test]
async fn attaches_again_only_when_the_daemon_has_lost_the_tap() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("socket");
    let daemon = Listener::bind(&socket, None).unwrap();
    let request = Attach::new(attachment().tap, attachment().source);
    let mut tap = Tap::new(Client::new(&socket), request, None);
    let attach = [Reply::Attached(attachment()), status(Some(attachment()))];
    let (problems, _open) = poll(&mut tap, &daemon, &attach).await;
    assert_eq!(problems, []);

    let unexpected = Reply::Detached;
    assert_eq!(
        poll(&mut tap, &daemon, &[unexpected]).await.0,
        [Kind::NoInterface]
    );
    assert_eq!(poll(&mut tap, &daemon, &attach[1..]).await.0, []);

    assert_eq!(
        poll(&mut tap, &daemon, &[status(None)]).await.0,
        [Kind::NoInterface]
    );
    let (problems, open) = poll(&mut tap, &daemon, &attach).await;
    assert_eq!(problems, []);

    drop(open);
    tap.pause(LIMIT).await;
    assert!(!tap.is_attached());
    assert_eq!(poll(&mut tap, &daemon, &attach).await.0, []);
}

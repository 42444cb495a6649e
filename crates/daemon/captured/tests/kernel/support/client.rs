//! Requests to the daemon.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use trawl_control::{
    Attach, Attachment, AttachmentStatus, CancelHandle, Capture, ChecksumAlgorithm, Client, ClientError,
    Ended, ErrorReply, Feed, InterfaceSpec, Replies, Reply, Source, Started, TapIdentity,
};
use trawl_fixtures::wait::Wait;
use trawl_traffic::test_support::NEAR;

use super::{Packet, check_file};

pub fn tap(name: &str) -> TapIdentity {
    TapIdentity {
        namespace: "trawl-system".into(),
        name: name.into(),
        uid: format!("uid-{name}"),
    }
}

pub fn mirror(interface: &str) -> Source {
    Source::MirrorInterface(InterfaceSpec {
        interface: interface.into(),
        promiscuous: true,
    })
}

pub fn node(interface: &str) -> Source {
    Source::NodeInterface(InterfaceSpec {
        interface: interface.into(),
        promiscuous: true,
    })
}

/// The near end by AF_XDP and by AF_PACKET, for tests that hold for both.
pub fn both_sources() -> [Source; 2] {
    [mirror(NEAR), node(NEAR)]
}

pub fn capture(tap_name: &str, filter: &str, duration_ms: u64) -> Capture {
    Capture {
        tap: tap(tap_name),
        filter: Some(filter.into()),
        filter_tunnels: false,
        drop_duplicates: false,
        duration_ms,
        max_size_bytes: 64 << 20,
        snaplen: 0,
        trigger_ns: None,
        pre_trigger_ms: 0,
        comments: vec!["job one".into()],
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        tunnel_port: None,
        flow_starts: false,
        priority: None,
    }
}

/// A feed of tap `t`.
pub fn feed(interface: &str) -> Feed {
    Feed {
        tap: tap("t"),
        interface: interface.into(),
        selection: Default::default(),
    }
}

/// Attaches a source for tap `t`.
pub async fn attach(client: &Client, source: Source) -> Attachment {
    client.attach(Attach::new(tap("t"), source)).await.unwrap()
}

/// A capture that has started.
pub struct Running {
    pub replies: Replies,
    pub cancel: CancelHandle,
    pub started: Started,
    pub path: PathBuf,
    /// Shares its flags with the descriptor of the daemon.
    pub file: File,
}

pub async fn start(client: &Client, request: Capture, path: PathBuf) -> Result<Running, ErrorReply> {
    let file = File::options().write(true).create_new(true).open(&path).unwrap();
    let (mut replies, cancel) = client.capture(request, &file).await.unwrap();
    let refused = |e| match e {
        ClientError::Refused(refusal) => refusal,
        other => panic!("{other}"),
    };
    assert_eq!(
        replies.next().await.map_err(refused)?,
        Some(Reply::FilterAccepted)
    );
    match replies.next().await.map_err(refused)? {
        Some(Reply::Started(started)) => Ok(Running {
            replies,
            cancel,
            started,
            path,
            file,
        }),
        other => panic!("{other:?}"),
    }
}

impl Running {
    /// Waits for the summary, and checks the file against it.
    pub async fn ended(self) -> (Ended, Vec<Packet>) {
        self.ended_with(1).await
    }

    /// As [`Running::ended`], for a file that had no room for its statistics block.
    pub async fn ended_without_statistics(self) -> (Ended, Vec<Packet>) {
        self.ended_with(0).await
    }

    async fn ended_with(mut self, statistics: usize) -> (Ended, Vec<Packet>) {
        let ended = self.summary().await;
        let packets = check_file(&self.path, &ended, statistics);
        (ended, packets)
    }

    /// Waits for the summary.
    pub async fn summary(&mut self) -> Ended {
        loop {
            match self.replies.next().await.unwrap() {
                Some(Reply::Progress(_)) => {}
                Some(Reply::Ended(ended)) => return ended,
                other => panic!("{other:?}"),
            }
        }
    }
}

/// Waits until a condition holds for the status of tap `t`.
pub async fn wait_for(
    client: &Client,
    condition: &str,
    is_met: impl Fn(&AttachmentStatus) -> bool,
) -> AttachmentStatus {
    let wait = Wait::new(condition).every(Duration::from_millis(20));
    wait.until(async || status_of(client, "t").await, is_met)
        .await
        .unwrap()
}

/// Waits until tap `t` has received this many frames, or has counted them as lost.
pub async fn wait_for_frames(client: &Client, sent: u64) {
    wait_for(client, &format!("{sent} frames are counted"), |status| {
        status.counters.packets + status.counters.dropped_ring.unwrap_or(0) >= sent
    })
    .await;
}

/// The status of a tap's attachment.
pub async fn status_of(client: &Client, tap_name: &str) -> AttachmentStatus {
    let status = client.status().await.unwrap();
    let is_tap = |a: &AttachmentStatus| a.tap == tap(tap_name);
    status.attachments.into_iter().find(is_tap).unwrap()
}

/// The refusal of a request that must not succeed.
pub fn refusal<T: std::fmt::Debug>(result: Result<T, ClientError>) -> ErrorReply {
    match result {
        Err(ClientError::Refused(refusal)) => refusal,
        other => panic!("{other:?}"),
    }
}

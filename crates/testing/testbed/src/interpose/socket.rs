//! A proxy in front of captured's control socket. Forwards messages with their file descriptors.

use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use trawl_control::{Checksum, Connection, ErrorCode, ErrorReply, PeerFd, Reply, Request, RequestBody};

use super::rule::{Action, Rules, Side, Verdict};

/// The peer; dropping it puts the daemon's own socket back.
pub struct SocketProxy {
    pub rules: Arc<Rules>,
    path: PathBuf,
    hidden: PathBuf,
    task: JoinHandle<()>,
}

impl SocketProxy {
    /// Takes the place of the socket at `path`, for clients of `group` as before.
    pub fn insert(path: &Path, group: u32) -> Result<Self> {
        let hidden = path.with_extension("behind");
        std::fs::rename(path, &hidden).context("no socket of captured")?;
        let listener = UnixListener::bind(path)?;
        chown(path, None, Some(group))?;
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660))?;
        let rules = Arc::new(Rules::default());
        let task = tokio::spawn(accept(listener, Arc::clone(&rules), hidden.clone()));
        Ok(Self {
            rules,
            path: path.into(),
            hidden,
            task,
        })
    }
}

impl Drop for SocketProxy {
    /// Restores the socket of a running daemon. Removes that of a stopped one, because its successor refuses to start
    /// while the socket accepts connections.
    fn drop(&mut self) {
        self.task.abort();
        if std::os::unix::net::UnixStream::connect(&self.hidden).is_ok() {
            let _ = std::fs::rename(&self.hidden, &self.path);
        } else {
            let _ = std::fs::remove_file(&self.path);
            let _ = std::fs::remove_file(&self.hidden);
        }
    }
}

async fn accept(listener: UnixListener, rules: Arc<Rules>, daemon: PathBuf) {
    while let Ok((client, _)) = listener.accept().await {
        let (rules, daemon) = (Arc::clone(&rules), daemon.clone());
        tokio::spawn(async move {
            // Whichever side breaks off, the other sees its connection close.
            let _ = session(client, &rules, &daemon).await;
        });
    }
}

async fn session(client: UnixStream, rules: &Rules, daemon: &Path) -> Result<()> {
    let mut client = Connection::new(client);
    let request: Request = client.receive().await?.context("no request")?;
    let told = serde_json::to_vec(&request)?;
    let fds = client.take_fds();
    if let Some(rule) = rules.find("", name_of(&request.body), "", &told) {
        match rule.action {
            Action::Stall(Side::Before) if rule.stall().await == Verdict::Drop => return Ok(()),
            Action::Delay(by) => tokio::time::sleep(by).await,
            Action::Refuse(_) => return Ok(client.send(&refusal()).await?),
            Action::Reset => return Ok(()),
            _ => {}
        }
    }
    // The daemon closes a connection on which no request arrives in time, so this follows the delay.
    let mut daemon = Connection::of_client(UnixStream::connect(daemon).await?);
    daemon.send_with_fds(&request, &borrowed(&fds)).await?;
    drop(fds);
    let mut open = true;
    loop {
        tokio::select! {
            more = client.receive_body(), if open => match more? {
                // A half-closed connection cancels a capture.
                None => {
                    rustix::net::shutdown(daemon.stream(), rustix::net::Shutdown::Write)?;
                    open = false;
                }
                Some(_) => return Ok(()),
            },
            reply = daemon.receive::<Reply>() => {
                let Some(reply) = reply? else { return Ok(()) };
                let Some(reply) = interfere(rules, reply, &told).await else { return Ok(()) };
                client.send_with_fds(&reply, &borrowed(&daemon.take_fds())).await?;
            }
        }
    }
}

fn borrowed(fds: &[PeerFd]) -> Vec<BorrowedFd<'_>> {
    fds.iter().map(AsFd::as_fd).collect()
}

/// The reply as the client gets it; nothing closes the connection.
async fn interfere(rules: &Rules, mut reply: Reply, told: &[u8]) -> Option<Reply> {
    let name = match &reply {
        Reply::FilterAccepted => "FilterAccepted",
        Reply::Started(_) => "Started",
        Reply::Ended(_) => "Ended",
        _ => return Some(reply),
    };
    let Some(rule) = rules.find("", name, "", told) else {
        return Some(reply);
    };
    match rule.action {
        Action::Stall(_) if rule.stall().await == Verdict::Drop => return None,
        Action::Delay(by) => tokio::time::sleep(by).await,
        Action::Reset | Action::Cut => return None,
        Action::Refuse(_) => return Some(refusal()),
        Action::WrongBytes | Action::Short => lie(&mut reply, rule.action),
        _ => {}
    }
    Some(reply)
}

/// Another checksum, or another number of packets.
fn lie(reply: &mut Reply, action: Action) {
    if let Reply::Ended(ended) = reply {
        match action {
            Action::Short => ended.packets += 1,
            _ => {
                ended.checksum = match &ended.checksum {
                    Checksum::Sha256(hex) => Checksum::Sha256("0".repeat(hex.len())),
                    Checksum::Crc32(value) => Checksum::Crc32(!value),
                }
            }
        }
    }
}

fn name_of(request: &RequestBody) -> &'static str {
    match request {
        RequestBody::Attach(_) => "Attach",
        RequestBody::Detach(_) => "Detach",
        RequestBody::Status => "Status",
        RequestBody::Capture(_) => "Capture",
        RequestBody::Feed(_) => "Feed",
        RequestBody::SharedFeed(_) => "SharedFeed",
        RequestBody::SampleAddresses(_) => "SampleAddresses",
        RequestBody::Reserve(_) => "Hold",
        RequestBody::Join(_) => "Join",
        RequestBody::ArchiveFlows(_) => "ArchiveFlows",
        RequestBody::ExportFlow(_) => "ExportFlow",
        RequestBody::ListArchive(_) => "ListArchive",
        RequestBody::DescribeContext(_) => "DescribeContext",
        RequestBody::ShareDisk(_) => "ShareDisk",
        RequestBody::ReadPast(_) => "ReadPast",
    }
}

fn refusal() -> Reply {
    Reply::Error(ErrorReply {
        code: ErrorCode::Internal,
        field: None,
        message: "no".into(),
    })
}

//! The daemon of this machine, for commands that also work without it.

use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use rustix::process::{Gid, getgroups};
use rustix::thread::set_thread_groups;
use trawl_control::{AttachmentStatus, Client, ClientError};
use trawl_dataplane::sys::device;

use crate::attachment::interfaces::Interfaces;

const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// The daemon that listens at a socket of this machine, if one does.
pub(crate) struct LocalDaemon {
    pub client: Client,
    /// Whether it runs in another network namespace, where the same name is another interface.
    elsewhere: bool,
}

impl LocalDaemon {
    /// Joins the group of the socket, because root needs CAP_DAC_OVERRIDE to use it otherwise. Must run before capabilities
    /// are dropped and before the first thread, because threads inherit groups.
    pub fn new(socket: &Path) -> Self {
        join_group_of(socket);
        Self {
            client: Client::new(socket),
            elsewhere: in_another_namespace(socket),
        }
    }

    /// As [`Self::attachment_of`], for commands that can also open the interface themselves.
    pub async fn attachment_or_advice(
        &self,
        wanted: &Interfaces,
    ) -> anyhow::Result<Option<AttachmentStatus>> {
        let found = self.attachment_of(wanted).await;
        found.map_err(|error| anyhow!("{error}; or open {wanted} without the daemon: --alone"))
    }

    /// The daemon's attachment that has all these interfaces, and as few others as possible. `None` when no daemon listens,
    /// when it has none, and when it runs in another network namespace.
    ///
    /// # Errors
    /// A daemon may listen, and it is not known whether it has them: it may not be asked, or does not answer.
    pub async fn attachment_of(&self, wanted: &Interfaces) -> Result<Option<AttachmentStatus>, ClientError> {
        let links = wanted
            .names()
            .iter()
            .map(|name| Some((name.as_str(), device::link(name).ok()??.index)));
        let Some(links) = links.collect::<Option<Vec<_>>>().filter(|_| !self.elsewhere) else {
            return Ok(None);
        };
        let client = self.client.clone().with_answer_timeout(STATUS_TIMEOUT);
        let status = match client.status().await {
            Err(error) if error.is_not_running() => return Ok(None),
            status => status?,
        };
        let has_all = |a: &AttachmentStatus| links.iter().all(|link| a.links().any(|own| own == *link));
        Ok(status
            .attachments
            .into_iter()
            .filter(has_all)
            .min_by_key(|a| a.interfaces.len()))
    }
}

/// Does nothing when it is not permitted: the request to the daemon then fails with the reason.
fn join_group_of(socket: &Path) {
    if let Ok(found) = std::fs::metadata(socket)
        && let Ok(mut groups) = getgroups()
    {
        groups.push(Gid::from_raw(found.gid()));
        let _ = set_thread_groups(&groups);
    }
}

/// False also when it is unknown: the daemon's process may be invisible, in another PID namespace.
fn in_another_namespace(socket: &Path) -> bool {
    let daemon_namespace = || {
        let peer = rustix::net::sockopt::socket_peercred(connect(socket)?).ok()?;
        namespace(&format!("/proc/{}/ns/net", peer.pid.as_raw_nonzero()))
    };
    match (daemon_namespace(), namespace("/proc/self/ns/net")) {
        (Some(daemon), Some(own)) => daemon != own,
        _ => false,
    }
}

/// Never waits, even when the daemon hangs and its queue of connections is full.
fn connect(socket: &Path) -> Option<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let stream = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None).ok()?;
    rustix::net::connect(&stream, &SocketAddrUnix::new(socket).ok()?).ok()?;
    Some(stream)
}

/// Identifies a network namespace.
#[derive(PartialEq, Eq)]
struct NamespaceId {
    device: u64,
    inode: u64,
}

fn namespace(path: &str) -> Option<NamespaceId> {
    let found = std::fs::metadata(path).ok()?;
    Some(NamespaceId {
        device: found.dev(),
        inode: found.ino(),
    })
}

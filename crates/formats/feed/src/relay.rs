//! Passes rings to their readers, so that an analyzer never reaches the socket of the daemon.
//!
//! A reader connects and names the ring that it had before. It keeps its ring for as long as the connection is open, and
//! gets a new [`Grant`] on it whenever the feed is replaced.

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags};
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use crate::format::{Geometry, Grant};
use crate::memory::FeedFiles;

/// Readers that may wait for a ring, beside as many as there are rings.
const MAX_WAITING: usize = 64;

/// What the readers of a feed need.
#[derive(Debug)]
pub struct Rings {
    pub files: FeedFiles,
    pub doorbells: Vec<OwnedFd>,
    pub geometry: Geometry,
}

/// Serves the readers of one analyzer. Dropping it closes their connections, and they try to connect again.
#[derive(Debug)]
pub struct Relay {
    shared: Arc<Shared>,
    _task: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    feed: watch::Sender<Option<Arc<Rings>>>,
    is_taken: Mutex<Vec<bool>>,
    free: Semaphore,
}

impl Relay {
    /// Listens at `socket` for the readers of so many rings. Whoever can enter its directory can read the feed.
    ///
    /// # Errors
    /// The socket cannot be bound.
    pub fn bind(socket: &Path, rings: u32) -> io::Result<Self> {
        let _ = std::fs::remove_file(socket);
        let listener = UnixListener::bind(socket)?;
        std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o666))?;
        let shared = Arc::new(Shared {
            feed: watch::Sender::new(None),
            is_taken: Mutex::new(vec![false; rings as usize]),
            free: Semaphore::new(rings as usize),
        });
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&shared).accept(listener, rings as usize + MAX_WAITING));
        Ok(Self { shared, _task: task })
    }

    /// Gives every reader its ring of this feed, once it has read the one before. `None` frees the last feed.
    pub fn set_feed(&self, rings: Option<Arc<Rings>>) {
        self.shared.feed.send_replace(rings);
    }

    /// The number of rings that have a reader.
    pub fn readers(&self) -> usize {
        self.shared.is_taken.lock().iter().filter(|taken| **taken).count()
    }
}

impl Shared {
    async fn accept(self: Arc<Self>, listener: UnixListener, limit: usize) {
        let mut readers = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept(), if readers.len() < limit => match accepted {
                    Ok((stream, _)) => drop(readers.spawn(Arc::clone(&self).serve(stream))),
                    // The process is out of descriptors.
                    Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
                },
                Some(_) = readers.join_next() => {}
            }
        }
    }

    /// Returns when the reader closes its connection or breaks the protocol.
    async fn serve(self: Arc<Self>, mut stream: UnixStream) -> Option<()> {
        let mut wanted = [0; 4];
        stream.read_exact(&mut wanted).await.ok()?;
        let _permit = tokio::select! {
            permit = self.free.acquire() => permit.ok()?,
            _ = stream.read_u8() => return None,
        };
        let lease = self.lease(u32::from_ne_bytes(wanted) as usize)?;
        let mut feed = self.feed.subscribe();
        loop {
            if let Some(rings) = &*feed.borrow_and_update() {
                grant(&stream, rings, lease.ring)?;
            }
            tokio::select! {
                changed = feed.changed() => changed.ok()?,
                _ = stream.read_u8() => return None,
            }
        }
    }

    fn lease(&self, wanted: usize) -> Option<Lease<'_>> {
        let mut is_taken = self.is_taken.lock();
        let ring = match is_taken.get(wanted) {
            Some(false) => wanted,
            _ => is_taken.iter().position(|taken| !taken)?,
        };
        is_taken[ring] = true;
        Some(Lease { shared: self, ring })
    }
}

struct Lease<'a> {
    shared: &'a Shared,
    ring: usize,
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.shared.is_taken.lock()[self.ring] = false;
    }
}

fn grant(stream: &UnixStream, rings: &Rings, ring: usize) -> Option<()> {
    let message = Grant::new(rings.geometry, ring as u32);
    let words = [message.version, message.ring, message.rings, message.blocks].map(u32::to_ne_bytes);
    let descriptors = [
        &rings.files.data,
        &rings.files.cursors,
        rings.doorbells.get(ring)?,
    ]
    .map(AsFd::as_fd);
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
    let sent = rustix::net::sendmsg(stream, &[IoSlice::new(words.as_flattened())], &mut control, flags);
    sent.ok().map(drop)
}

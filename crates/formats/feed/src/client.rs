//! Asks the capture daemon for a feed through shared memory.

use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;

use trawl_control::{Client, ClientError, Feed, FeedGuard, SharedFeed};

use crate::format::Geometry;
use crate::memory::FeedFiles;
use crate::relay::Rings;

/// Why a feed could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum FeedError {
    #[error("cannot allocate {mib} MiB for the rings of the feed: {source}")]
    Memory { mib: usize, source: io::Error },
    #[error(transparent)]
    Daemon(#[from] ClientError),
}

/// A feed that the daemon writes. Dropping the guard ends it.
#[derive(Debug)]
pub struct OpenFeed {
    pub guard: FeedGuard,
    pub rings: Arc<Rings>,
}

impl OpenFeed {
    /// Allocates the rings and passes them to the daemon.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub async fn request(daemon: &Client, feed: Feed, geometry: Geometry) -> Result<Self, FeedError> {
        let allocated = tokio::task::spawn_blocking(move || FeedFiles::allocate(geometry)).await;
        let files = allocated
            .unwrap_or_else(|panic| Err(panic.into()))
            .map_err(|source| FeedError::Memory {
                mib: geometry.data_bytes() >> 20,
                source,
            })?;
        let request = SharedFeed {
            feed,
            rings: geometry.rings(),
            ring_bytes: geometry.ring_bytes(),
        };
        let memory = [files.data.as_fd(), files.cursors.as_fd()];
        let (guard, doorbells) = daemon.shared_feed(request, memory).await?;
        let rings = Arc::new(Rings {
            files,
            doorbells,
            geometry,
        });
        Ok(Self { guard, rings })
    }
}

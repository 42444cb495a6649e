//! The control protocol of captured: messages, framing, descriptor passing, client and server.
//!
//! One Unix stream socket, one request per connection. Each message is a 4-byte big-endian length
//! followed by that many bytes of JSON (at most [`MAX_MESSAGE_BYTES`], in replies [`MAX_REPLY_BYTES`]). The client sends one [`Request`];
//! the daemon answers with one or more [`Reply`] messages. `docs/contributing/formats/protocol.md` describes the whole exchange.
//! The socket needs Linux. On other systems, trawlctl uses the messages alone.
#![forbid(unsafe_code)]

pub mod checksum;
#[cfg(target_os = "linux")]
pub mod client;
pub mod codec;
#[cfg(target_os = "linux")]
pub mod connection;
pub mod messages;
#[cfg(target_os = "linux")]
mod peer_fd;
#[cfg(target_os = "linux")]
pub mod server;
pub mod validation;

pub use checksum::{Checksum, ChecksumAlgorithm};
#[cfg(target_os = "linux")]
pub use client::{Attachment, CancelHandle, Client, ClientError, FeedGuard, Replies};
#[cfg(target_os = "linux")]
pub use connection::{Connection, ConnectionError};
pub use messages::*;
#[cfg(target_os = "linux")]
pub use peer_fd::PeerFd;

/// How a client's message for a missing reply begins. Stored periods are recognised by it, so it must not change.
pub const TIMED_OUT: &str = "timed out: trawl-captured did not answer";

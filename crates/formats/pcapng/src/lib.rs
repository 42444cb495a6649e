//! Writes, checks and reads pcapng files (draft-ietf-opsawg-pcapng); reads classic pcap files.
//!
//! - [`mod@write`] builds the blocks of a capture file, for the capture path.
//! - [`Checker`] checks every block of a file without looking at packet bytes, for proof and salvage.
//! - [`PacketReader`] returns the packets of a file, for filters and statistics.
#![forbid(unsafe_code)]

mod block;
pub mod check;
pub mod comment;
mod interface;
pub mod read;
pub mod write;

pub use check::{CheckError, Checker, FileSummary, TimeSpan};
pub use interface::{Interface, TimestampResolution};
pub use read::{Packet, PacketReader, ReadError};

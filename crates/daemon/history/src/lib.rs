//! The packet history on disk: a ring of segments for each tap, with an index by time and flow.
//!
//! A [`Writer`] packs the [`Run`]s of all queues into blocks, and appends them to the newest segment of a [`DiskRing`]. Each block says which
//! period it covers, what was lost, and in a Bloom filter which addresses, ports and protocols it has. A [`Walk`]
//! reads a [`Snapshot`] of the ring, and skips the segments and blocks whose index shows no wanted frame.
//! The [`archive`] keeps the flows of alerts in the same segments.
//! `docs/contributing/daemon/history.md` describes the files. Times are nanoseconds since the epoch.
#![forbid(unsafe_code)]

pub mod archive;
mod archive_key;
mod block;
mod bloom;
mod directory;
mod encryption;
mod envelope;
mod file_system;
mod flow_ring;
mod gather;
mod huge_pages;
mod loss;
mod outages;
mod pages;
mod reader;
mod record;
mod ring;
mod run;
mod segment;
pub mod sieve;
mod snapshot;
mod spool;
#[cfg(test)]
mod tests;
mod writer;

pub use archive_key::ArchiveKey;
pub use block::Packet;
pub use directory::{Directory, RingOwner, StoredRing};
pub use encryption::{EncryptionKey, cipher_cpu_time};
pub use file_system::{DiskSpace, FileSystem};
pub use flow_ring::GaveWay;
pub use huge_pages::HugePages;
pub use loss::{Loss, Stage};
pub use pages::PAGE;
pub use reader::{Keys, Progress, Reader, RingAndNic, Step, Totals, Walk};
pub use record::RecordHeader;
pub use ring::{DiskRing, FlowStartLimits, Settings};
pub use run::{Cut, Run, SharedBytes};
pub use segment::Segment;
pub use snapshot::Snapshot;
pub use spool::{Spool, Spooled};
pub use writer::{RunLimits, Writer};

const SECOND_NS: u64 = 1_000_000_000;
/// How long the status has damage that no list of losses records.
const DAMAGE_SHOWN_FOR: std::time::Duration = std::time::Duration::from_secs(3600);
/// How long after a window a block may still report its losses: their counters are read five times a second.
pub const LOSS_DELAY_NS: u64 = SECOND_NS / 2;

//! Passes received frames to captures, analyzer feeds, the history on disk and the archive.
//!
//! An [`Engine`] runs a receive thread for each queue, up to one per core. It applies each distinct filter once per frame and
//! passes copies of the matches to the writers of captures and the senders of feeds. It never waits for a disk or an analyzer.
//!
//! Modules use only those below them: [`Engine`], captures, feeds, the archive and the history on disk, the reader of the
//! [`Past`], [`buffers`], and the modules of `trawl-receive`, which this crate re-exports.
#![forbid(unsafe_code)]

mod archive;
pub mod automatic_size;
pub mod buffers;
mod capture;
mod disk_history;
mod engine;
pub mod feed;
mod flow_tag;
mod gaps;
mod host_filter;
mod kernel_cut;
mod overload;
mod past;
mod worker;

pub use archive::{ExportedContext, export_flow, read_context};
pub use capture::backfill::{Exported, export};
pub use capture::event::EventSpec;
pub use capture::reservation::ReservationLimits;
pub use capture::{CaptureSpec, OnEnd, Outages, RunningCapture, Written};
pub use engine::{Engine, EngineError, FeedHandle, SteppedEngine};
pub use feed::{FeedOutput, SendReport};
pub use interface::{InterfaceName, MirrorInterface, NodeInterface};
pub use past::{ArchiveTarget, Past};
pub use ring::OpenError;
pub use ring::history::History;
pub use trawl_receive::{clock, cpu, interface, nic, ring, sys, threads};
pub use worker::init_file_thread;

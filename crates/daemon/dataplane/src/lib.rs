//! Packet capture: AF_XDP and AF_PACKET rings, history, captures into pcapng files, analyzer feeds, and the NIC
//! check.
//!
//! A [`ring::Ring`] receives the frames of one queue and copies them into the [`History`], which all queues of a tap
//! share. An [`Engine`] runs a receive thread for each queue, up to one per core. It applies each distinct filter once per frame and
//! passes copies of the matches to the writers of captures and the senders of feeds. It never waits for a disk or an analyzer.
//!
//! Modules use only those below them: [`Engine`], captures, feeds, the archive and the history on disk, [`buffers`], [`ring`], [`sys`]. `unsafe` is
//! allowed in [`ring`] and [`sys`] alone.
#![deny(unsafe_code)]

mod archive;
pub mod automatic_size;
pub mod buffers;
mod capture;
pub mod clock;
pub mod cpu;
mod disk_history;
mod engine;
pub mod feed;
pub mod interface;
pub mod nic;
#[allow(unsafe_code, reason = "rings are memory that the kernel shares")]
pub mod ring;
#[allow(unsafe_code, reason = "system calls that no safe library offers")]
pub mod sys;

pub use archive::{ArchiveTarget, ExportedFlow, export_flow};
pub use capture::event::EventSpec;
pub use capture::reservation::ReservationLimits;
pub use capture::{CaptureSpec, OnEnd, RunningCapture, Written};
pub use disk_history::export;
pub use engine::{Engine, EngineError, FeedHandle};
pub use feed::{FeedOutput, SendReport};
pub use interface::{InterfaceName, MirrorInterface, NodeInterface};
pub use ring::OpenError;
pub use ring::history::History;

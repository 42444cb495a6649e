//! Receives frames from the kernel: AF_XDP and AF_PACKET rings, the histories in memory that they fill, and the NIC check.
//!
//! A [`ring::Ring`] receives the frames of one queue and copies them into the [`ring::history::History`], which all queues
//! of a tap share. `trawl-dataplane` decides where they go from there.
//!
//! `unsafe` is allowed in [`ring`] and [`sys`] alone. The release profile has no LTO, so a small function that
//! `trawl-dataplane` calls for each frame needs `#[inline]`.
#![deny(unsafe_code)]

pub mod clock;
pub mod cpu;
pub mod interface;
pub mod nic;
#[allow(unsafe_code, reason = "rings are memory that the kernel shares")]
pub mod ring;
#[allow(unsafe_code, reason = "system calls that no safe library offers")]
pub mod sys;
pub mod threads;

//! Searches for observations through the gateway, for the command line and the pages.

mod client;
pub mod command;
pub mod completeness;
pub mod decisions;
pub mod describe;
pub mod fields;
pub mod files;
mod follow;
mod layout;
mod local;
pub mod packets;
mod print;
mod rules;
pub mod timeline;

pub use client::{Client, PERMISSION_HINT, Updates, unknown_id};
pub use print::{json_line, row};

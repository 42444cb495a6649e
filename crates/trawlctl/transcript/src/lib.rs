//! One flow of a capture file as a conversation, in bounded memory.
//!
//! [`Transcript::find`] reads the file to choose a connection and its trigger packet. Each output reads it again, and
//! passes the packets through these steps until its consumer has enough:
//!
//! | Module | Step |
//! |---|---|
//! | `capture`, `fragments`, `packet` | from a file to whole IP packets, inside their tunnels |
//! | `flow`, `connections`, `select` | which packets belong to the conversation |
//! | `tcp`, `byte_map` | from segments to [`Piece`]s in the order of the streams |
//! | `http` | removes chunking and compression |
//! | `layout`, `page` | from pieces to printable [`Row`]s |
#![forbid(unsafe_code)]

mod byte_map;
mod capture;
mod connections;
mod flow;
mod fragments;
mod http;
mod layout;
mod packet;
mod page;
mod piece;
mod select;
mod tcp;
#[cfg(test)]
mod tests;
mod transcript;

pub use capture::Capture;
pub use flow::FlowPattern;
pub use layout::{Format, Line, Row};
pub use page::Page;
pub use piece::{Content, Note, Origin, Piece, Side};
pub use select::{Error, Event, Selection};
pub use transcript::{Transcript, Trigger};

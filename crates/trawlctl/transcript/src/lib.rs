//! One flow of a capture file as a conversation, in bounded memory.
//!
//! [`Transcript::find`] reads the file to choose a connection and its trigger packet. Each output reads it again, and
//! passes the packets through these steps until its consumer has enough:
//!
//! | Module | Step |
//! |---|---|
//! | `capture`, `fragments`, `packet` | from a file to whole IP packets, inside their tunnels, without those that a wrong checksum voids |
//! | `flow`, `connections`, `select` | which packets belong to the conversation, by the model of TCP in `trawl_proof` |
//! | `tcp`, `byte_map` | from segments to [`Piece`]s in the order of the streams |
//! | `highlight`, `rule` | marks what the alert has matched |
//! | `http` | removes chunking and compression |
//! | `readable` | converts charsets, and sums up binary bodies |
//! | `layout`, `page` | from pieces to printable [`Row`]s |
//! | `text` | from rows to the text of a terminal |
//!
//! [`list_connections`] takes the first two steps for all flows of a file.
#![forbid(unsafe_code)]

mod byte_map;
mod capture;
mod connections;
mod extract;
mod flow;
mod fragments;
mod highlight;
mod http;
mod layout;
mod listing;
mod packet;
mod page;
mod piece;
mod readable;
mod rule;
mod select;
mod tcp;
#[cfg(test)]
mod tests;
mod text;
mod transaction;
mod transcript;

pub use capture::Capture;
pub use extract::Extract;
pub use flow::FlowPattern;
pub use layout::{Format, Line, Row};
pub use listing::{ListedConnection, list_connections};
pub use page::Page;
pub use piece::{BinaryBody, Content, Note, Origin, Piece, Side};
pub use select::{Error, Event, Selection};
pub use text::write_text;
pub use transaction::{Matched, TransactionField};
pub use transcript::{Transcript, Trigger};
pub use trawl_proof::ConnectionState;

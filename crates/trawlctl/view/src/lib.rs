//! What a capture file holds: protocols, flows, a timeline and losses, on one screen or as JSON.
//!
//! [`View::read`] reads the file once in bounded memory, hashes it and compares it with its manifest, if there is one.
#![forbid(unsafe_code)]

mod caveats;
mod claims;
mod ether_types;
mod fields;
pub mod flow;
mod flow_page;
mod flow_table;
mod flows;
pub mod link;
mod mirror;
mod report;
pub mod table;
mod tally;
mod text;
mod timeline;
mod verdict;
mod view;
mod warnings;

pub use caveats::{Caveats, header_comments};
pub use ether_types::UnknownEtherTypes;
pub use fields::{Field, other_flows_from};
pub use flow_page::{FlowId, FlowPage};
pub use flow_table::FlowTable;
pub use flows::Count;
pub use timeline::Slices;
pub use view::{Compressed, Error, LoadedManifest, SignatureCheck, View};

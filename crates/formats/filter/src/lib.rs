//! Filter text to a checked BPF program, without name resolution.
//!
//! The [`lexer`] refuses every name that libpcap would have to look up (hosts, services) and every number that it would
//! silently read as something wider. libpcap generates the code, for an Ethernet file, on a thread with a deadline; what
//! its optimizer makes is used only if it is equivalent. The parser reads the same text into a syntax tree, from which the
//! analysis finds the headers that the filter tests itself, the positions of errors, and warnings. A [`Program`]
//! interprets the checked code without `unsafe`, on frames without their VLAN tags, IPv6 extension headers, ERSPAN and TZSP, and on
//! every packet that [`decode`] finds in them. Errors name a position and what to do, and never repeat the text.
//! Only an [`Ambiguity`] has a filter in its message.
#![forbid(unsafe_code)]

mod addresses;
mod analysis;
mod compile;
mod conversation;
mod deadline;
pub mod decode;
mod disassembly;
mod equivalence;
mod error;
mod exclusion;
mod expansion;
mod fast_path;
mod filter_set;
mod flow;
pub mod flow_table;
mod index;
mod interpreter;
pub mod lexer;
mod libpcap;
mod negations;
mod parser;
mod program;
mod selection;
pub mod summary;
mod syntax_tree;
#[cfg(test)]
mod test_support;
pub mod timeouts;
mod trace;
mod unwrap;
mod view;

pub use compile::{COMPILE_DEADLINE, compile, compile_with};
pub use conversation::{Conversation, ConversationHash, Datagram, Fragment, Segment, Tcp};
pub use decode::mirrored_frame;
pub use error::FilterError;
pub use exclusion::{Ambiguity, Cause, Exclusion, ExclusionError};
pub use expansion::{Compiled, Expansion, Layer, LeftOut, Options, Warning};
pub use filter_set::{CachedVerdicts, FilterSet, Matches};
pub use flow::{Endpoint, Flow, Role, names_transport, protocol_name};
pub use index::{IndexKey, KeyCondition};
pub use program::Program;
pub use selection::Selection;
pub use trace::{Trace, TracedTest, Tracer};
pub use unwrap::{MirroredFrame, TzspUnwrapper, Unwrapped};

/// Longest filter text, in bytes.
pub const MAX_FILTER_BYTES: usize = 1024;

/// What a capture keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    /// Every frame: the text was absent, empty or only spaces.
    Everything,
    /// The frames that the program accepts.
    Program(Program),
}

impl Filter {
    /// Whether a frame is kept. `wire_length` is its length on the wire, of which `frame` may be the beginning.
    #[must_use]
    #[inline]
    pub fn matches(&self, frame: &[u8], wire_length: u32) -> bool {
        match self {
            Self::Everything => true,
            Self::Program(program) => program.matches(frame, wire_length),
        }
    }

    /// Whether it also judges the packets inside tunnels and other encapsulations.
    #[must_use]
    #[inline]
    pub fn opens_tunnels(&self) -> bool {
        matches!(self, Self::Program(program) if program.skipped_layers().tunnels)
    }

    /// Whether it judges the carrier of ERSPAN and TZSP, and not the mirrored frame.
    #[must_use]
    pub fn tests_carriers(&self) -> bool {
        matches!(self, Self::Program(program) if !program.skipped_layers().erspan)
    }

    /// What an index may use to skip frames.
    #[must_use]
    pub fn key_condition(&self) -> &KeyCondition {
        match self {
            Self::Everything => &KeyCondition::Always,
            Self::Program(program) => &program.key_condition,
        }
    }
}

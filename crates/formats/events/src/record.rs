//! What the parsers make of one line.

use jiff::Timestamp;

use crate::details::Details;
use crate::eve::{AlertPayload, Blindness};
use crate::observation::Flow;
use crate::zeek::reporter::Diagnostic;

pub(crate) enum Record {
    Event {
        /// `None` stands for the time of reading.
        time: Option<Timestamp>,
        flow: Option<Flow>,
        details: Details,
    },
    Alert {
        time: Timestamp,
        flow: Option<Flow>,
        details: Details,
        payload: AlertPayload,
    },
    Statistics(Statistics),
    CaptureLoss {
        gaps: u64,
        acks: u64,
    },
    Diagnostic(Diagnostic),
    /// A line of the header or footer of a file, or one that only informs.
    Header,
}

/// The counters of an analyzer. `None` is "not measured".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Packets that the kernel had for the analyzer, including `drops`.
    pub packets: Option<u64>,
    /// Packets that the kernel dropped because the analyzer was too slow.
    pub drops: Option<u64>,
    /// With it, the counters are totals of so many seconds (Suricata). Without it, they count since the previous record (Zeek).
    pub uptime: Option<u64>,
    pub rules_loaded: Option<u64>,
    pub rules_failed: Option<u64>,
    pub blindness: Blindness,
}

/// Why a line is no observation. Never repeats its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The only rejection of a well-formed record.
    #[error("no type of observation exists for this record")]
    Unsupported,
    #[error("neither one JSON object nor a row with the columns of its header")]
    Syntax,
    #[error("field {0} is missing, invalid, or repeated with another value")]
    Field(&'static str),
    #[error("rule {0} needs a priority of 1 or more")]
    Priority(u32),
    #[error("the record has no IP addresses")]
    NoAddresses,
}

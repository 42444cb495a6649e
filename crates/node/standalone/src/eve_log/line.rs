//! Parses one line of the log, and decides whether a record was lost with that line.

use std::fmt;

use jiff::Timestamp;
use trawl_events::{Format, Normalized, Normalizer, Rejection};
use trawl_tail::Line;

/// Why a record of Suricata is unusable.
#[derive(Clone, Copy, Debug)]
pub enum LineFault {
    Incomplete,
    Torn,
    Rejected(Rejection),
}

impl fmt::Display for LineFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Incomplete => f.write_str("incomplete, or longer than 1 MiB"),
            Self::Torn => f.write_str("torn, or invalid JSON"),
            Self::Rejected(rejection) => write!(f, "{rejection}"),
        }
    }
}

/// A line can have both a fault and a record, if a whole record follows a torn one.
pub fn parse(
    normalizer: &mut Normalizer,
    line: Line<'_>,
    now: Timestamp,
) -> (Result<Normalized, Rejection>, Option<LineFault>) {
    let Line::Complete(bytes) = line else {
        normalizer.count_incomplete();
        return (Err(Rejection::Syntax), Some(LineFault::Incomplete));
    };
    let damaged = normalizer.counters.damaged;
    let result = normalizer.normalize(&mut Format::Eve, bytes, now);
    let fault = match &result {
        // A syslog file also has the lines of other programs.
        Ok(_) | Err(Rejection::Unsupported | Rejection::Syntax) => {
            (normalizer.counters.damaged > damaged).then_some(LineFault::Torn)
        }
        Err(rejection) => Some(LineFault::Rejected(*rejection)),
    };
    (result, fault)
}

//! Text for statuses, logs, errors and records: bounded, printable, without secrets, and with stable names.
#![forbid(unsafe_code)]

mod digest;
mod duration;
mod limits;
mod network;
mod pasted;
mod plural;
mod sanitize;
mod time;
mod wire_names;

pub use digest::{is_sha256, sha256_from_hex, short_digest};
pub use duration::{format_duration, parse_duration};
pub use limits::{MAX_MESSAGE_BYTES, clean};
pub use network::{parse_cidr, parse_network};
pub use pasted::{refang, split_list, unwrap_pasted};
pub use plural::{counted, counted_with_verb};
pub use sanitize::{REDACTED, sanitize};
pub use time::{TypedTime, shift};

//! Records as JSON: limits, hashes and comparison.

use sha2::{Digest, Sha256};
use trawl_text::sanitize;
use trawl_text::{MAX_MESSAGE_BYTES, clean};

use crate::{Entry, Record, SCHEMA};

/// Longest line in bytes, without its end. A user in very many groups needs far less.
pub const MAX_LINE_BYTES: usize = 1 << 20;
/// Longest reason in bytes.
const MAX_REASON_BYTES: usize = 64;
/// Longest stable key, request identity and program name in bytes.
const MAX_KEY_BYTES: usize = 256;

/// Removes secrets and control characters and shortens long texts. The names and groups of the actor are not shortened:
/// a truncated name could be that of another user.
pub fn normalize(mut entry: Entry) -> Entry {
    entry.message = clean(&sanitize(&entry.message), MAX_MESSAGE_BYTES);
    entry.reason = clean(&entry.reason, MAX_REASON_BYTES);
    for text in [
        &mut entry.stable_key,
        &mut entry.request_id,
        &mut entry.initiated_by,
    ] {
        *text = clean(text, MAX_KEY_BYTES);
    }
    entry
}

/// Whether two entries have the same content; the time of the decision does not count.
pub fn is_same_content(a: &Entry, b: &Entry) -> bool {
    let timeless = Entry {
        recorded_at: b.recorded_at,
        ..a.clone()
    };
    timeless == *b
}

/// SHA-256 in lower-case hex.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(sha256(bytes))
}

/// SHA-256.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Parses a record without the end of its line.
pub fn parse_record(line: &[u8]) -> Result<Record, String> {
    if line.len() > MAX_LINE_BYTES {
        return Err(format!("longer than {MAX_LINE_BYTES} bytes"));
    }
    let record: Record = serde_json::from_slice(line).map_err(|e| format!("not a record: {e}"))?;
    if record.schema != SCHEMA {
        return Err(format!("its schema is not {SCHEMA}"));
    }
    Ok(record)
}

//! SHA-256 digests as hexadecimal text.

use hex::FromHex;
use sha2::{Digest, Sha256};

/// The first 16 hex digits of the SHA-256 of `bytes`.
pub fn short_digest(bytes: impl AsRef<[u8]>) -> String {
    hex::encode(&Sha256::digest(bytes)[..8])
}

/// Whether `text` is the lower-case hex of a SHA-256.
pub fn is_sha256(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

/// Parses the lower-case hex of a SHA-256.
pub fn sha256_from_hex(text: &str) -> Option<[u8; 32]> {
    FromHex::from_hex(text).ok().filter(|_| is_sha256(text))
}

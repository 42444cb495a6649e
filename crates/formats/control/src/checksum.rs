//! The checksum of a capture file: captured computes it while it writes, and the client compares the file with it.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// How the checksum in [`Ended`](crate::Ended) is computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChecksumAlgorithm {
    /// Costs ten times as much as a CRC while the capture is written.
    #[default]
    Sha256,
    /// CRC-32 of IEEE 802.3, as in gzip.
    Crc32,
}

impl ChecksumAlgorithm {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The checksum of a capture file as it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Checksum {
    /// Lower-case hex.
    Sha256(String),
    Crc32(u32),
}

impl Checksum {
    /// The checksum of these bytes.
    #[must_use]
    pub fn of(bytes: &[u8], algorithm: ChecksumAlgorithm) -> Self {
        let mut hasher = Hasher::new(algorithm);
        hasher.update(bytes);
        hasher.finish()
    }

    #[must_use]
    pub fn algorithm(&self) -> ChecksumAlgorithm {
        match self {
            Self::Sha256(_) => ChecksumAlgorithm::Sha256,
            Self::Crc32(_) => ChecksumAlgorithm::Crc32,
        }
    }
}

/// The value in lower-case hex.
impl fmt::Display for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sha256(hex) => f.write_str(hex),
            Self::Crc32(value) => write!(f, "{value:08x}"),
        }
    }
}

/// A checksum in the making, of bytes that arrive in pieces of any size.
#[derive(Clone, Debug)]
pub enum Hasher {
    Sha256(Sha256),
    Crc32(crc32fast::Hasher),
}

impl Hasher {
    #[must_use]
    pub fn new(algorithm: ChecksumAlgorithm) -> Self {
        match algorithm {
            ChecksumAlgorithm::Sha256 => Self::Sha256(Sha256::new()),
            ChecksumAlgorithm::Crc32 => Self::Crc32(crc32fast::Hasher::new()),
        }
    }

    pub fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Sha256(hash) => hash.update(bytes),
            Self::Crc32(hash) => hash.update(bytes),
        }
    }

    #[must_use]
    pub fn finish(self) -> Checksum {
        match self {
            Self::Sha256(hash) => Checksum::Sha256(hex::encode(hash.finalize())),
            Self::Crc32(hash) => Checksum::Crc32(hash.finalize()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The check values of both algorithms for the nine digits.
    #[test]
    fn computes_the_published_check_values() {
        for (algorithm, wanted) in [
            (ChecksumAlgorithm::Crc32, Checksum::Crc32(0xCBF4_3926)),
            (
                ChecksumAlgorithm::Sha256,
                Checksum::Sha256("15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225".into()),
            ),
        ] {
            let mut hasher = Hasher::new(algorithm);
            hasher.update(b"1234");
            hasher.update(b"56789");
            let checksum = hasher.finish();
            assert_eq!((checksum.algorithm(), checksum), (algorithm, wanted));
        }
    }
}

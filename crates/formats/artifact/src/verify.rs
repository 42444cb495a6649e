//! Compares a capture file with its manifest, in one pass that hashes the file, checks its blocks and counts its packets.

use jiff::Timestamp;
use sha2::{Digest, Sha256};
use trawl_pcapng::{CheckError, Checker, FileSummary, TimeSpan};

use crate::manifest::Manifest;

/// How far before `coveredFrom` a time stamp may lie, in nanoseconds: frames get their time stamp before they are queued,
/// so that those at the start of the window may arrive out of order.
const MAX_QUEUEING_NS: i128 = 100_000_000;

/// Measures a capture file that arrives in pieces of any size. Memory use does not depend on the file.
#[derive(Debug, Default)]
pub struct Verifier {
    hash: Sha256,
    checker: Checker,
    bytes: u64,
}

/// Measurements of a capture file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measured {
    /// Lower-case hex.
    pub sha256: String,
    pub size_bytes: u64,
    /// What the blocks hold, or why the file is not well-formed.
    pub contents: Result<FileSummary, CheckError>,
    /// Whole blocks and packets at the start of the file: equal to `contents` when that is `Ok`.
    pub salvageable: FileSummary,
}

impl Verifier {
    pub fn new() -> Self {
        Self::default()
    }

    /// Measures the next bytes of the file. Bytes after a format error are still hashed.
    pub fn push(&mut self, bytes: &[u8]) {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        // The checker returns its error again in `measure`.
        let _ = self.checker.push(bytes);
    }

    /// Ends the pass and returns the measurements.
    pub fn measure(self) -> Measured {
        let salvageable = self.checker.summary().clone();
        Measured {
            sha256: hex::encode(self.hash.finalize()),
            size_bytes: self.bytes,
            contents: self.checker.finish(),
            salvageable,
        }
    }

    /// Ends the pass and compares with `manifest`.
    pub fn finish(self, manifest: &Manifest) -> Result<VerifyReport, VerifyError> {
        compare(manifest, self.measure())
    }
}

/// A file that matches its manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyReport {
    pub sha256: String,
    pub size_bytes: u64,
    pub packet_count: u64,
    /// Sections, interfaces, stamps and comments found in the file.
    pub file: FileSummary,
}

/// All differences between file and manifest; never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .mismatches.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
pub struct VerifyError {
    pub mismatches: Vec<Mismatch>,
}

/// A difference between a file and its manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("sha256: the manifest says {manifest}, the file has {file}")]
    Sha256 { manifest: String, file: String },
    #[error("sizeBytes: the manifest says {manifest}, the file has {file}")]
    Size { manifest: u64, file: u64 },
    #[error("packetCount: the manifest says {manifest}, the file contains {file}")]
    Packets { manifest: u64, file: u64 },
    #[error("truncatedPackets: the manifest says {manifest}, the file contains {file}")]
    TruncatedPackets { manifest: u64, file: u64 },
    #[error("firstPacket: the manifest says {}, the file says {}", stamp(.manifest), stamp(.file))]
    FirstPacket {
        manifest: Option<Timestamp>,
        file: Option<Timestamp>,
    },
    #[error("lastPacket: the manifest says {}, the file says {}", stamp(.manifest), stamp(.file))]
    LastPacket {
        manifest: Option<Timestamp>,
        file: Option<Timestamp>,
    },
    #[error(
        "lossBalance: seen is not matched + filtered + lostHistory, or matched is not written + duplicates + lostWriter"
    )]
    Balance,
    #[error("lossBalance: written says {balance}, the file contains {file}")]
    Written { balance: u64, file: u64 },
    #[error("coveredFrom: the manifest says {covered_from}, the earliest packet is from {earliest}")]
    Early {
        covered_from: Timestamp,
        earliest: Timestamp,
    },
    #[error("endedAt: the capture window ends at {end}, the latest packet is from {latest}")]
    Late { end: Timestamp, latest: Timestamp },
    #[error("the file cannot be read as pcapng: {0}")]
    Unreadable(CheckError),
}

/// Compares the measurements with the manifest.
pub fn compare(manifest: &Manifest, measured: Measured) -> Result<VerifyReport, VerifyError> {
    use Mismatch as M;
    let mut found = Vec::new();
    if manifest.sha256 != measured.sha256 {
        found.push(M::Sha256 {
            manifest: manifest.sha256.clone(),
            file: measured.sha256.clone(),
        });
    }
    if manifest.size_bytes != measured.size_bytes {
        found.push(M::Size {
            manifest: manifest.size_bytes,
            file: measured.size_bytes,
        });
    }
    let file = match measured.contents {
        Ok(file) => {
            found.extend(compare_packets(manifest, &file));
            found.extend(compare_balance(manifest, &file));
            found.extend(compare_window(manifest, &file));
            file
        }
        Err(error) => {
            found.push(M::Unreadable(error));
            return Err(VerifyError { mismatches: found });
        }
    };
    if !found.is_empty() {
        return Err(VerifyError { mismatches: found });
    }
    Ok(VerifyReport {
        sha256: measured.sha256,
        size_bytes: measured.size_bytes,
        packet_count: file.packets,
        file,
    })
}

fn compare_packets(manifest: &Manifest, file: &FileSummary) -> Vec<Mismatch> {
    use Mismatch as M;
    let mut found = Vec::new();
    if manifest.packet_count != file.packets {
        found.push(M::Packets {
            manifest: manifest.packet_count,
            file: file.packets,
        });
    }
    if manifest.truncated_packets != file.truncated_packets {
        let (manifest, file) = (manifest.truncated_packets, file.truncated_packets);
        found.push(M::TruncatedPackets { manifest, file });
    }
    let first = file.first_packet_ns.and_then(timestamp);
    if manifest.first_packet != first {
        found.push(M::FirstPacket {
            manifest: manifest.first_packet,
            file: first,
        });
    }
    let last = file.last_packet_ns.and_then(timestamp);
    if manifest.last_packet != last {
        found.push(M::LastPacket {
            manifest: manifest.last_packet,
            file: last,
        });
    }
    found
}

fn compare_balance(manifest: &Manifest, file: &FileSummary) -> Option<Mismatch> {
    let balance = manifest.loss_balance.as_ref()?;
    if !balance.adds_up() {
        return Some(Mismatch::Balance);
    }
    let (balance, file) = (balance.written, file.packets);
    (balance != file).then_some(Mismatch::Written { balance, file })
}

/// Checks that all packets are from the time that the capture covers.
fn compare_window(manifest: &Manifest, file: &FileSummary) -> Option<Mismatch> {
    let TimeSpan { earliest, latest } = file.span_ns?;
    let covered_from = manifest.covered_from;
    if i128::from(earliest) < covered_from.as_nanosecond() - MAX_QUEUEING_NS {
        let earliest = timestamp(earliest)?;
        return Some(Mismatch::Early {
            covered_from,
            earliest,
        });
    }
    let end = window_end(manifest);
    if i128::from(latest) > end.as_nanosecond() {
        let latest = timestamp(latest)?;
        return Some(Mismatch::Late { end, latest });
    }
    None
}

/// Latest end of the window. The queues of an interface do not stop at the same moment, and the clock may be set back, so
/// packets up to the requested end are always valid.
fn window_end(manifest: &Manifest) -> Timestamp {
    manifest.requested_until().max(manifest.ended_at)
}

/// Converts nanoseconds since the epoch.
pub fn timestamp(ns: u64) -> Option<Timestamp> {
    Timestamp::from_nanosecond(i128::from(ns)).ok()
}

fn stamp(value: &Option<Timestamp>) -> String {
    value.map_or_else(|| "none".into(), |t| t.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::manifest;

    fn file() -> Vec<u8> {
        // Section, one nanosecond interface, one packet of 4 bytes that had 60.
        let block = |kind: u32, body: &[u8]| {
            let length = (body.len() as u32 + 12).to_le_bytes();
            [&kind.to_le_bytes()[..], &length, body, &length].concat()
        };
        let section = [&0x1A2B_3C4Du32.to_le_bytes()[..], &[1, 0, 0, 0], &[0xFF; 8]].concat();
        let words = [0u32, 0, 5, 4, 60]
            .iter()
            .flat_map(|w| w.to_le_bytes())
            .chain([1, 2, 3, 4])
            .collect::<Vec<_>>();
        [
            block(0x0A0D_0D0A, &section),
            block(1, &[1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0, 9, 0, 0, 0]),
            block(6, &words),
        ]
        .concat()
    }

    fn verified(manifest: &Manifest, bytes: &[u8]) -> Result<VerifyReport, VerifyError> {
        let mut verifier = Verifier::new();
        bytes.chunks(7).for_each(|chunk| verifier.push(chunk));
        verifier.finish(manifest)
    }

    fn matching() -> Manifest {
        Manifest {
            sha256: hex::encode(Sha256::digest(file())),
            size_bytes: file().len() as u64,
            ended_at: timestamp(5).unwrap(),
            packet_count: 1,
            truncated_packets: 1,
            first_packet: timestamp(5),
            last_packet: timestamp(5),
            ..manifest()
        }
    }

    #[test]
    fn accepts_a_file_that_matches_its_manifest() {
        let report = verified(&matching(), &file()).unwrap();
        assert_eq!((report.packet_count, report.size_bytes), (1, file().len() as u64));
    }

    #[test]
    fn names_each_difference_by_its_field() {
        type Change = fn(&mut Manifest);
        let table: [(Change, &str); 6] = [
            (|m| m.sha256 = "0".repeat(64), "sha256: the manifest says 000"),
            (
                |m| m.size_bytes += 1,
                "sizeBytes: the manifest says 93, the file has 92",
            ),
            (
                |m| m.packet_count = 9,
                "packetCount: the manifest says 9, the file contains 1",
            ),
            (
                |m| m.truncated_packets = 0,
                "truncatedPackets: the manifest says 0",
            ),
            (
                |m| m.first_packet = None,
                "firstPacket: the manifest says none, the file says 1970-01-01T00:00:00.000000005Z",
            ),
            (|m| m.last_packet = timestamp(6), "lastPacket: the manifest says"),
        ];
        for (change, expected) in table {
            let mut manifest = matching();
            change(&mut manifest);
            let error = verified(&manifest, &file()).unwrap_err();
            assert_eq!(error.mismatches.len(), 1, "{error}");
            assert!(error.to_string().starts_with(expected), "{error}");
        }
    }

    fn balanced(balance: [u64; 6]) -> Manifest {
        let [seen, matched, filtered, written, lost_writer, lost_history] = balance;
        Manifest {
            loss_balance: Some(crate::manifest::LossBalance {
                seen,
                matched,
                filtered,
                written,
                duplicates: None,
                lost_writer,
                lost_history,
                lost_ring: None,
                lost_nic: None,
            }),
            ..matching()
        }
    }

    #[test]
    fn loss_balance_must_account_for_every_packet() {
        verified(&balanced([10, 4, 5, 1, 3, 1]), &file()).unwrap();
        for wrong in [
            [11, 4, 5, 1, 3, 1],
            [10, 4, 5, 1, 2, 1],
            [u64::MAX, 1, u64::MAX, 1, 0, 1],
        ] {
            let error = verified(&balanced(wrong), &file()).unwrap_err();
            assert_eq!(error.mismatches, [Mismatch::Balance]);
        }
        let mut with_duplicates = balanced([10, 5, 4, 1, 3, 1]);
        with_duplicates.loss_balance.as_mut().unwrap().duplicates = Some(1);
        verified(&with_duplicates, &file()).unwrap();
        let error = verified(&balanced([2, 2, 0, 2, 0, 0]), &file()).unwrap_err();
        assert_eq!(error.mismatches, [Mismatch::Written { balance: 2, file: 1 }]);
    }

    #[test]
    fn refuses_packets_from_outside_the_covered_time() {
        let at = |ns: i128| Timestamp::from_nanosecond(ns).unwrap();
        let windowed = |from: i128, until: i128, stop_reason| Manifest {
            requested_from: at(from),
            covered_from: at(from),
            ended_at: at(until),
            stop_reason,
            bounds: crate::manifest::Bounds {
                duration_ms: 1,
                ..matching().bounds
            },
            ..matching()
        };
        use crate::outcome::StopReason as S;
        // The packet is stamped 5 ns after the epoch.
        for (from, until, stop) in [
            (0, 5, S::Duration),
            (5, 5, S::Cancelled),
            (5 + MAX_QUEUEING_NS, 5 + MAX_QUEUEING_NS, S::Duration),
            (0, 4, S::Size),
            (0, 4, S::Cancelled),
            (0, 4, S::Error),
        ] {
            verified(&windowed(from, until, stop), &file()).unwrap();
        }
        for (from, until, stop, named) in [
            (-1_000_000, 4, S::Duration, "endedAt"),
            (-1_000_000, 4, S::Error, "endedAt"),
            (-1_000_000, 4, S::Size, "endedAt"),
            (
                6 + MAX_QUEUEING_NS,
                6 + MAX_QUEUEING_NS,
                S::Duration,
                "coveredFrom",
            ),
        ] {
            let error = verified(&windowed(from, until, stop), &file()).unwrap_err();
            assert!(error.to_string().starts_with(named), "{error}");
        }
    }

    #[test]
    fn detects_every_changed_byte() {
        for at in 0..file().len() {
            let mut damaged = file();
            damaged[at] ^= 0x40;
            assert!(verified(&matching(), &damaged).is_err(), "byte {at}");
        }
    }

    #[test]
    fn hashes_a_file_that_is_not_pcapng_to_its_end() {
        let mut verifier = Verifier::new();
        verifier.push(b"not a");
        verifier.push(b" capture");
        let measured = verifier.measure();
        assert_eq!(measured.sha256, hex::encode(Sha256::digest(b"not a capture")));
        assert_eq!((measured.size_bytes, measured.contents.is_err()), (13, true));
    }
}

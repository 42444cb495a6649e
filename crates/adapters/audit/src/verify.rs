//! Verifies the file of a local ledger: every line is a record, and each contains the hash of the one before it.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use crate::{Record, encoding};

/// What a valid ledger file contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerReport {
    /// Number of records.
    pub records: u64,
    /// Bytes of complete lines.
    pub bytes: u64,
    /// Bytes after the last complete line: a record that is being written, or whose writer was killed. Its commit was
    /// never acknowledged.
    pub unfinished: u64,
    /// SHA-256 of the last line, which the next record will contain; empty without records.
    pub last_hash: String,
}

/// Why a ledger file is not valid.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Read(#[from] std::io::Error),
    /// A line is no record.
    #[error("line {line} is damaged: {why}")]
    Damaged {
        /// Number of the line, from 1.
        line: u64,
        /// What is wrong with it.
        why: String,
    },
    /// A record does not contain the hash of the one before it.
    #[error("line {line} does not follow from the one before it: a record was changed, removed or inserted")]
    Chain {
        /// Number of the line, from 1.
        line: u64,
    },
}

/// Verifies a ledger file from its first line to its last.
///
/// # Errors
/// The first line that is damaged or breaks the chain.
pub fn verify(path: &Path) -> Result<LedgerReport, VerifyError> {
    verify_reader(BufReader::new(File::open(path)?))
}

/// Verifies the content of `reader` as [`verify`] does.
///
/// # Errors
/// The first line that is damaged or breaks the chain.
pub fn verify_reader(reader: impl BufRead) -> Result<LedgerReport, VerifyError> {
    scan(reader, |_, _, _| ())
}

/// Verifies the content of `reader` as [`verify`] does, and calls `each` with every record.
///
/// # Errors
/// The first line that is damaged or breaks the chain; `each` was called for the records before it.
pub fn read_records(reader: impl BufRead, each: &mut dyn FnMut(Record)) -> Result<LedgerReport, VerifyError> {
    scan(reader, |record, _, _| each(record))
}

/// Calls `each` with every record, its offset and the length of its line.
pub fn scan(
    mut reader: impl BufRead,
    mut each: impl FnMut(Record, u64, usize),
) -> Result<LedgerReport, VerifyError> {
    let mut report = LedgerReport::default();
    let mut text = Vec::new();
    loop {
        text.clear();
        // One byte more than the longest line with its end, to detect longer ones.
        let limit = encoding::MAX_LINE_BYTES as u64 + 2;
        let length = reader.by_ref().take(limit).read_until(b'\n', &mut text)?;
        let number = report.records + 1;
        match text.last() {
            None => return Ok(report),
            Some(b'\n') => {}
            Some(_) if (length as u64) < limit => {
                report.unfinished = length as u64;
                return Ok(report);
            }
            Some(_) => {
                let why = format!("longer than {} bytes", encoding::MAX_LINE_BYTES);
                return Err(VerifyError::Damaged { line: number, why });
            }
        }
        let text = &text[..length - 1];
        let record =
            encoding::parse_record(text).map_err(|why| VerifyError::Damaged { line: number, why })?;
        if record.previous != report.last_hash {
            return Err(VerifyError::Chain { line: number });
        }
        each(record, report.bytes, text.len());
        report.last_hash = encoding::sha256_hex(text);
        report.records = number;
        report.bytes += length as u64;
    }
}

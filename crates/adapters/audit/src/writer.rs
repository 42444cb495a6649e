//! The thread that writes to the ledger file. Queued entries are written together and made durable by one `fdatasync`.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use jiff::Timestamp;
use tokio::sync::{mpsc, oneshot};

use crate::index::{Index, LinePosition};
use crate::verify::scan;
use crate::{Entry, LedgerError, LedgerReport, Record, SCHEMA, VerifyError, encoding};

/// Most entries in one batch.
const MAX_BATCH: usize = 512;

/// A request to the writer thread.
pub enum Request {
    Commit {
        entry: Box<Entry>,
        reply: oneshot::Sender<Result<Record, LedgerError>>,
    },
    Contains {
        stable_key: String,
        reply: oneshot::Sender<bool>,
    },
}

/// Appends to a file whose first `length` bytes are complete, durable lines.
pub struct Writer {
    file: File,
    path: PathBuf,
    length: u64,
    last_hash: String,
    index: Index,
    /// Bytes after `length` may remain from a failed write; their commits were never acknowledged.
    has_remains: bool,
    /// The file was moved, removed or truncated by another program. Nothing is written any more.
    replaced: bool,
}

/// How an entry of a batch is answered.
enum Outcome {
    /// With the record of this index in the batch, once that is written.
    Written(usize),
    /// With this result; nothing is written for it.
    Known(Box<Result<Record, LedgerError>>),
}

impl Outcome {
    fn known(result: Result<Record, LedgerError>) -> Self {
        Self::Known(Box::new(result))
    }
}

impl Writer {
    /// Verifies the file and truncates an unfinished last line.
    pub fn open(file: File, path: PathBuf) -> Result<(Self, LedgerReport), VerifyError> {
        let mut index = Index::default();
        let report = scan(BufReader::new(&file), |record, offset, length| {
            let length = length as u32;
            index.insert(&record.entry.stable_key, LinePosition { offset, length });
        })?;
        let mut writer = Self {
            file,
            path,
            length: report.bytes,
            last_hash: report.last_hash.clone(),
            index,
            has_remains: report.unfinished > 0,
            replaced: false,
        };
        writer.truncate_remains()?;
        Ok((writer, report))
    }

    /// Handles requests until every sender is dropped or the file was replaced.
    pub fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let mut batch = Vec::with_capacity(MAX_BATCH);
        while requests.blocking_recv_many(&mut batch, MAX_BATCH) > 0 {
            let (mut entries, mut replies) = (Vec::new(), Vec::new());
            // Replies fail when the caller has timed out.
            for request in batch.drain(..) {
                match request {
                    Request::Commit { entry, reply } => {
                        entries.push(*entry);
                        replies.push(reply);
                    }
                    Request::Contains { stable_key, reply } => {
                        let _ = reply.send(self.index.get(&stable_key).is_some());
                    }
                }
            }
            for (reply, result) in replies.into_iter().zip(self.commit(entries)) {
                let _ = reply.send(result);
            }
            if self.replaced {
                return;
            }
        }
    }

    fn commit(&mut self, entries: Vec<Entry>) -> Vec<Result<Record, LedgerError>> {
        let mut batch = Batch::new(self.length, self.last_hash.clone());
        let outcomes: Vec<_> = entries
            .into_iter()
            .map(|entry| self.add_to_batch(&mut batch, encoding::normalize(entry)))
            .collect();
        let written = self.write(&batch).map_err(|e| e.to_string());
        let records = batch.records;
        if written.is_ok() {
            for (record, position) in records.iter().zip(&batch.positions) {
                self.index.insert(&record.entry.stable_key, *position);
            }
            (self.length, self.last_hash) = (batch.end, batch.last_hash);
        }
        let result = |outcome| match (outcome, &written) {
            (Outcome::Known(result), _) => *result,
            (Outcome::Written(n), Ok(())) => Ok(records[n].clone()),
            (Outcome::Written(_), Err(why)) => Err(LedgerError::Unavailable(why.clone())),
        };
        outcomes.into_iter().map(result).collect()
    }

    /// Adds the entry unless its stable key is in the batch or in the file already.
    fn add_to_batch(&self, batch: &mut Batch, entry: Entry) -> Outcome {
        if let Some(&n) = batch.keys.get(&entry.stable_key) {
            return match encoding::is_same_content(&batch.records[n].entry, &entry) {
                true => Outcome::Written(n),
                false => Outcome::known(Err(LedgerError::Conflict)),
            };
        }
        if let Some(position) = self.index.get(&entry.stable_key) {
            let known = self.read(position).and_then(|record| {
                match encoding::is_same_content(&record.entry, &entry) {
                    true => Ok(record),
                    false => Err(LedgerError::Conflict),
                }
            });
            return Outcome::known(known);
        }
        match batch.add(entry) {
            Ok(n) => Outcome::Written(n),
            Err(error) => Outcome::known(Err(error)),
        }
    }

    fn read(&self, position: LinePosition) -> Result<Record, LedgerError> {
        let mut text = vec![0; position.length as usize];
        self.file
            .read_exact_at(&mut text, position.offset)
            .map_err(|e| LedgerError::Unavailable(e.to_string()))?;
        encoding::parse_record(&text).map_err(LedgerError::Unavailable)
    }

    /// Makes the whole batch durable, or nothing of it.
    fn write(&mut self, batch: &Batch) -> io::Result<()> {
        if batch.bytes.is_empty() {
            return Ok(());
        }
        self.replaced = !self.is_in_place();
        if self.replaced {
            return Err(io::Error::other(
                "the file was moved, removed or truncated while it was open",
            ));
        }
        self.truncate_remains()?;
        self.check_length()?;
        self.has_remains = true;
        let written = self
            .file
            .write_all_at(&batch.bytes, self.length)
            .and_then(|()| self.file.sync_data());
        self.has_remains = written.is_err();
        if written.is_err() {
            // Frees the space at once. A failure is retried before the next write.
            let _ = self.truncate_remains();
        }
        written
    }

    /// Whether the path still leads to the open file, with every acknowledged byte.
    fn is_in_place(&self) -> bool {
        let (Ok(open), Ok(named)) = (self.file.metadata(), std::fs::metadata(&self.path)) else {
            return false;
        };
        (open.dev(), open.ino()) == (named.dev(), named.ino()) && open.len() >= self.length
    }

    /// Fails when another program has appended to the file.
    fn check_length(&self) -> io::Result<()> {
        if self.file.metadata()?.len() != self.length {
            return Err(io::Error::other(
                "another program wrote to the file; move it aside and keep it as evidence: the operator then creates a new one",
            ));
        }
        Ok(())
    }

    /// Truncates what a failed write left after the last acknowledged line.
    fn truncate_remains(&mut self) -> io::Result<()> {
        if self.has_remains {
            self.file.set_len(self.length)?;
            self.file.sync_data()?;
            self.has_remains = false;
        }
        Ok(())
    }
}

/// Lines that are written together.
struct Batch {
    records: Vec<Record>,
    positions: Vec<LinePosition>,
    /// Index in `records` by stable key.
    keys: HashMap<String, usize>,
    bytes: Vec<u8>,
    /// Length of the file after the batch.
    end: u64,
    last_hash: String,
    now: Timestamp,
}

impl Batch {
    /// An empty batch for the end of a file with this length and this hash of its last line.
    fn new(length: u64, last_hash: String) -> Self {
        Self {
            records: Vec::new(),
            positions: Vec::new(),
            keys: HashMap::new(),
            bytes: Vec::new(),
            end: length,
            last_hash,
            now: Timestamp::now(),
        }
    }

    /// Adds a record of `entry` and returns its index.
    fn add(&mut self, entry: Entry) -> Result<usize, LedgerError> {
        let n = self.records.len();
        let record = Record {
            schema: SCHEMA.into(),
            ledger_key: format!("ledger.jsonl@{}", self.end),
            committed_at: self.now,
            previous: self.last_hash.clone(),
            writer: String::new(),
            entry,
        };
        let text = serde_json::to_vec(&record).map_err(|e| LedgerError::Unavailable(e.to_string()))?;
        if text.len() > encoding::MAX_LINE_BYTES {
            let why = format!("the record is longer than {} bytes", encoding::MAX_LINE_BYTES);
            return Err(LedgerError::Unavailable(why));
        }
        let length = text.len() as u32;
        self.positions.push(LinePosition {
            offset: self.end,
            length,
        });
        self.last_hash = encoding::sha256_hex(&text);
        self.bytes.extend_from_slice(&text);
        self.bytes.push(b'\n');
        self.end += u64::from(length) + 1;
        self.keys.insert(record.entry.stable_key.clone(), n);
        self.records.push(record);
        Ok(n)
    }
}

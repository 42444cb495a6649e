//! The rows that wait for the next transaction.

use std::hash::Hash;

use ahash::HashMap;
use jiff::Timestamp;
use rusqlite::{Connection, Statement};
use trawl_search::plan::{Field, Row};

use crate::columns::{self, Encoded, FIRST_ENCODED};
use crate::partition::State;
use crate::section::Section;
use crate::stream::{self, KeyBytes, Stream};
use crate::terms;

/// In microseconds. Keys count from this long before the first row of a file, because a negative key takes nine bytes.
const BASE_MARGIN: i64 = 3_600_000_000;

#[derive(Default)]
pub struct Batch {
    rows: Vec<Waiting>,
    streams: Vec<Stream>,
    /// The index in `streams` by day and fields.
    known: HashMap<Vec<u8>, usize>,
    key: KeyBytes,
    pub bytes: usize,
}

struct Waiting {
    time: Timestamp,
    stream: usize,
    columns: Encoded,
    terms: String,
}

impl Batch {
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        self.streams.clear();
        self.known.clear();
        self.bytes = 0;
    }

    pub fn add(&mut self, row: &impl Row, time: Timestamp) {
        self.key.0.clear();
        stream::day(time).hash(&mut self.key);
        stream::FIELDS
            .iter()
            .for_each(|field| stream::value(row, *field).hash(&mut self.key));
        let stream = self.known.get(&self.key.0).copied().unwrap_or_else(|| {
            self.known.insert(self.key.0.clone(), self.streams.len());
            self.streams.push(Stream::of(row, time));
            self.streams.len() - 1
        });
        self.streams[stream].count(time);
        let terms = terms::of_row(row);
        let details = row
            .get(Field::Details)
            .and_then(|details| Some(details.text()?.len()));
        self.bytes += size_of::<Waiting>() + terms.capacity() + details.unwrap_or(0);
        self.rows.push(Waiting {
            time,
            stream,
            columns: columns::encode(row, time),
            terms,
        });
    }

    /// Inserts the rows in the caller's transaction, and notes them in `state`.
    pub fn write(&self, connection: &Connection, state: &mut State, receipt: i64) -> rusqlite::Result<()> {
        let mut by_time = Vec::from_iter(&self.rows);
        by_time.sort_by_key(|row| row.time);
        let Some(oldest) = by_time.first() else {
            return Ok(());
        };
        let base = *state
            .base
            .get_or_insert(oldest.time.as_microsecond() - BASE_MARGIN);
        let (least, greatest) = state.receipts.unwrap_or((receipt, receipt));
        state.receipts = Some((least.min(receipt), greatest.max(receipt)));
        let stream_ids = self.streams.iter().map(|stream| stream.write(connection));
        let stream_ids = stream_ids.collect::<rusqlite::Result<Vec<_>>>()?;
        for section in Section::ALL {
            let rows = by_time
                .iter()
                .filter(|row| self.streams[row.stream].section == section);
            let rows = Vec::from_iter(rows.map(|row| (*row, stream_ids[row.stream])));
            if !rows.is_empty() {
                state.max_early = state
                    .max_early
                    .max(insert(connection, section, &rows, base, receipt)?);
            }
        }
        Ok(())
    }
}

/// Takes the rows in the order of time, each with the ID of its stream. Returns the most that a row is older than its key.
fn insert(
    connection: &Connection,
    section: Section,
    rows: &[(&Waiting, i64)],
    base: i64,
    receipt: i64,
) -> rusqlite::Result<i64> {
    let table = section.table();
    let mut insert = connection.prepare_cached(&format!(
        "INSERT OR IGNORE INTO {table} VALUES (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?)"
    ))?;
    insert.raw_bind_parameter(4, receipt - base)?;
    let (mut keys, mut max_early) = (Vec::with_capacity(rows.len()), 0);
    for (row, stream) in rows {
        insert.raw_bind_parameter(3, stream)?;
        for (index, column) in row.columns.iter().enumerate() {
            insert.raw_bind_parameter(FIRST_ENCODED + index + 1, column)?;
        }
        let after = keys.last().copied().unwrap_or(i64::MIN);
        let (key, early) = insert_at_free_key(&mut insert, row.time, base, after)?;
        max_early = max_early.max(early);
        keys.push(key);
    }
    // The keys ascend, so FTS5 writes all terms as one segment.
    let mut index =
        connection.prepare_cached(&format!("INSERT INTO {table}_terms (rowid, text) VALUES (?, ?)"))?;
    let mut text = String::new();
    for (key, (row, stream)) in keys.into_iter().zip(rows) {
        text.clone_from(&row.terms);
        terms::push_place(&mut text, *stream, receipt);
        index.execute((key, &text))?;
    }
    Ok(max_early)
}

/// Takes the key of the row's time, or a later one if that is taken. Returns the key, and how much older the row is.
fn insert_at_free_key(
    insert: &mut Statement,
    time: Timestamp,
    base: i64,
    after: i64,
) -> rusqlite::Result<(i64, i64)> {
    let own = columns::first_key(time) - base;
    let (mut key, mut step) = (own.max(after.saturating_add(1)), 1);
    loop {
        let early = (key - own) * 1000 + i64::from(-time.subsec_nanosecond()).rem_euclid(1000);
        insert.raw_bind_parameter(1, key)?;
        insert.raw_bind_parameter(2, early)?;
        if insert.raw_execute()? == 1 {
            return Ok((key, early));
        }
        (key, step) = (key + step, step * 2);
    }
}

//! Reads the rows of a predicate from each file. A file that cannot be read is named, and the others are still searched.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::Mutex;
use rusqlite::{Connection, ErrorCode, Params};
use trawl_search::plan::{Order, Predicate, Row};
use trawl_search::row::Fields;

use super::newest::Threshold;
use crate::Error;
use crate::columns::{StoredRow, first_key};
use crate::partition::{self, Partition, State};
use crate::section::Section;
use crate::stream::Stream;
use crate::terms::{Candidates, Lookup};

/// For each thread. A file takes three descriptors, and a process may have several stores.
const MAX_OPEN_FILES: usize = 16;
const ROWS_PER_TIME_CHECK: u64 = 4096;
/// The candidates of the cheap terms that are tested before the index is asked for all terms.
const FIRST_CANDIDATES: u64 = 2000;
/// Values with more rows than this are not rare.
const RARE_CANDIDATES: u64 = 500;

/// The open files of one thread.
pub type Connections = HashMap<Partition, Connection>;
/// As they were last read.
pub type Summaries = Mutex<HashMap<Partition, Arc<Summary>>>;

pub struct Summary {
    state: State,
    committed_rows: Option<u64>,
    streams: Arc<Vec<Stream>>,
    /// Whether a later file existed, so that this one no longer changes.
    is_final: bool,
}

impl Summary {
    /// Takes the streams of the `known` summary if no row has come since.
    fn read(
        partition: &Partition,
        connection: &Connection,
        known: Option<&Self>,
        is_final: bool,
    ) -> rusqlite::Result<Self> {
        // First, so that the streams have the committed rows.
        let committed_rows = partition.read_row_count();
        let snapshot = connection.unchecked_transaction()?;
        let state = State::read(&snapshot)?;
        let rows = Stream::read_total_rows(&snapshot)?;
        let streams = match known.filter(|known| Stream::total_rows(known.streams.iter()) == rows) {
            Some(known) => known.streams.clone(),
            None => Arc::new(Stream::read_all(&snapshot)?),
        };
        Ok(Self {
            state,
            committed_rows,
            streams,
            is_final,
        })
    }
}

/// One section of one file.
#[derive(Clone)]
pub struct FileSection {
    partition: Arc<Partition>,
    section: Section,
    summary: Arc<Summary>,
    /// As the newest file of its directory states it.
    pub whole_since: Option<Timestamp>,
}

impl FileSection {
    pub fn streams(&self) -> impl Iterator<Item = &Stream> + Clone {
        self.numbered_streams().map(|(stream, _)| stream)
    }

    fn numbered_streams(&self) -> impl Iterator<Item = (&Stream, u64)> + Clone {
        let all = self.summary.streams.iter().zip(1..);
        all.filter(|(stream, _)| stream.section == self.section)
    }
}

/// Where a row is: the index of its part, and its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(pub usize, pub i64);

pub struct Scan<'a> {
    pub parts: Vec<FileSection>,
    connections: &'a mut Connections,
    damage: BTreeMap<PathBuf, String>,
    /// A file could not be opened, for a cause that is not in the file.
    failure: Option<Error>,
    timeout: Duration,
    began: Instant,
}

impl<'a> Scan<'a> {
    pub fn new(
        directories: &[PathBuf],
        summaries: &Summaries,
        connections: &'a mut Connections,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let mut scan = Self {
            parts: Vec::new(),
            connections,
            damage: BTreeMap::new(),
            failure: None,
            timeout,
            began: Instant::now(),
        };
        for directory in directories {
            let mut whole_since = None;
            let (partitions, lost) = partition::list_and_find_loss(directory)?;
            scan.damage
                .extend(lost.map(|error| (directory.clone(), error.to_string())));
            for (age, partition) in partitions.into_iter().rev().enumerate() {
                let known = summaries.lock().get(&partition).cloned();
                let read = |connection: &Connection| {
                    Summary::read(&partition, connection, known.as_deref(), age > 0).map(Arc::new)
                };
                let unchanged = known.clone().filter(|known| known.is_final);
                let Some(summary) = unchanged.or_else(|| scan.read(&partition, read)) else {
                    continue;
                };
                if let Err(error) = partition.check_row_count(summary.committed_rows, &summary.streams) {
                    scan.damage.insert(partition.path.clone(), error.to_string());
                }
                summaries.lock().insert(partition.clone(), summary.clone());
                whole_since = whole_since.max(summary.state.whole_since);
                let partition = Arc::new(partition);
                scan.parts.extend(Section::ALL.map(|section| FileSection {
                    partition: partition.clone(),
                    section,
                    summary: summary.clone(),
                    whole_since,
                }));
            }
        }
        if let Some(cause) = scan.damage.values().next().filter(|_| scan.parts.is_empty()) {
            return Err(Error::Unreadable(cause.clone()));
        }
        let is_listed = |partition: &Partition| scan.parts.iter().any(|part| *part.partition == *partition);
        scan.connections.retain(|partition, _| is_listed(partition));
        Ok(scan)
    }

    pub fn into_damage(self) -> Result<Vec<String>, Error> {
        self.failure.map_or(Ok(self.damage.into_values().collect()), Err)
    }

    /// `None` if the file cannot be read, or has expired meanwhile.
    fn read<T>(
        &mut self,
        partition: &Partition,
        read: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Option<T> {
        let open = self
            .connections
            .remove(partition)
            .map_or_else(|| partition.open_to_read(), Ok);
        let result = open.and_then(|connection| {
            let result = read(&connection).map_err(partition.error());
            if self.connections.len() < MAX_OPEN_FILES {
                self.connections.insert(partition.clone(), connection);
            }
            result
        });
        match result {
            Ok(value) => return Some(value),
            Err(_) if partition.path.try_exists().is_ok_and(|exists| !exists) => {}
            Err(Error::Database { path, source })
                if source.sqlite_error_code() == Some(ErrorCode::CannotOpen) =>
            {
                self.failure = Some(Error::Database { path, source });
            }
            Err(error) => drop(self.damage.insert(partition.path.clone(), error.to_string())),
        }
        None
    }

    /// The parts that may have matching rows, the best first.
    pub fn parts(&self, filter: &Predicate, order: Order) -> Vec<usize> {
        Vec::from_iter(
            self.ranked_parts(filter, order)
                .into_iter()
                .map(|(_, index)| index),
        )
    }

    /// Each with the best time that a matching row can have.
    fn ranked_parts(&self, filter: &Predicate, order: Order) -> Vec<(Timestamp, usize)> {
        let best_time = |part: &FileSection| {
            let streams = part
                .streams()
                .filter(|stream| stream.judge(filter) != Some(false));
            match order {
                Order::Oldest => streams.map(|stream| stream.oldest).min(),
                Order::Newest | Order::Any => streams.map(|stream| stream.newest).max(),
            }
        };
        let ranked = self.parts.iter().enumerate();
        let mut ranked = Vec::from_iter(ranked.filter_map(|(index, part)| Some((best_time(part)?, index))));
        ranked.sort_unstable();
        if order != Order::Oldest {
            ranked.reverse();
        }
        ranked
    }

    /// Offers at least the rows that `threshold` wants. `take` says whether a row counts.
    pub fn in_order(
        &mut self,
        filter: &Predicate,
        threshold: &mut Threshold,
        mut take: impl FnMut(&StoredRow, Place) -> bool,
    ) -> Result<(), Error> {
        let order = threshold.order;
        for (best_time, index) in self.ranked_parts(filter, order) {
            if threshold.excludes(best_time.as_microsecond()) {
                break;
            }
            let state = &self.parts[index].summary.state;
            // No row is newer than its key, or older by more than `max_early`.
            let slack = if order == Order::Newest {
                0
            } else {
                state.max_early / 1000 + 1
            };
            let offset = state.base.unwrap_or(0).saturating_sub(slack);
            self.part(index, filter, order, |row| {
                if take(row, Place(index, row.key)) {
                    threshold.add(row.time);
                }
                match threshold.excludes(row.key.saturating_add(offset)) {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })?;
        }
        Ok(())
    }

    /// Offers the matching rows of one part, in the order of their keys.
    pub fn part(
        &mut self,
        index: usize,
        filter: &Predicate,
        order: Order,
        take: impl FnMut(&StoredRow) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let lookups = candidates(filter, &self.parts[index]);
        self.among(index, lookups, filter, order, take)
    }

    /// The same in any order, for a `filter` that has a term with many rows and a `rare` part. The index joins those slowly,
    /// so it is first asked for the rare part alone.
    pub fn part_by_rare_values(
        &mut self,
        index: usize,
        filter: &Predicate,
        rare: &Predicate,
        take: impl FnMut(&StoredRow) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let part = &self.parts[index];
        let alone = candidates(rare, part)
            .into_iter()
            .take(1)
            .map(|(rows, _)| (rows, RARE_CANDIDATES));
        let lookups = alone.chain(candidates(filter, part)).collect();
        self.among(index, lookups, filter, Order::Any, take)
    }

    /// Each of the `lookups` continues where the one before has reached its number of rows.
    fn among(
        &mut self,
        index: usize,
        lookups: Vec<(Candidates, u64)>,
        filter: &Predicate,
        order: Order,
        mut take: impl FnMut(&StoredRow) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let part = &self.parts[index];
        let (table, (mut first, mut last)) = (part.section.table(), key_range(filter, &part.summary.state));
        let direction = if order == Order::Newest { "DESC" } else { "" };
        for (candidates, most) in lookups {
            let next = match candidates {
                Candidates::None => None,
                Candidates::All => {
                    let query =
                        format!("SELECT * FROM {table} WHERE key BETWEEN ? AND ? ORDER BY key {direction}");
                    self.select(index, (&query, (first, last)), most, filter, &mut take)?
                }
                Candidates::Terms(terms) => {
                    let query = format!(
                        "SELECT {table}.* FROM {table}_terms AS terms CROSS JOIN {table} ON key = terms.rowid \
                         WHERE {table}_terms MATCH ? AND terms.rowid BETWEEN ? AND ? ORDER BY terms.rowid {direction}"
                    );
                    self.select(index, (&query, (terms, first, last)), most, filter, &mut take)?
                }
            };
            match (next, order) {
                (None, _) => break,
                (Some(key), Order::Newest) => last = key,
                (Some(key), _) => first = key,
            }
        }
        Ok(())
    }

    /// `None` if the file cannot be read, or has expired meanwhile.
    pub fn fetch(&mut self, Place(index, key): Place) -> Result<Option<Fields>, Error> {
        let mut fields = None;
        let query = format!(
            "SELECT * FROM {} WHERE key = ?",
            self.parts[index].section.table()
        );
        self.select(index, (&query, [key]), 1, &Predicate::TRUE, |row| {
            fields = Some(row.to_fields());
            ControlFlow::Continue(())
        })?;
        Ok(fields)
    }

    /// Tests at `most` this number of the statement's rows. Returns the key of the next one, if it has more.
    fn select(
        &mut self,
        index: usize,
        (query, values): (&str, impl Params),
        most: u64,
        filter: &Predicate,
        mut take: impl FnMut(&StoredRow) -> ControlFlow<()>,
    ) -> Result<Option<i64>, Error> {
        let FileSection {
            partition, summary, ..
        } = self.parts[index].clone();
        // For each stream that is met, the parts of the filter that it does not decide. `None` if no row of it matches.
        let undecided = vec![OnceCell::new(); summary.streams.len()];
        let judge = |stream: &Stream| {
            let parts = filter
                .parts()
                .iter()
                .filter(|part| stream.judge(part) != Some(true));
            (stream.judge(filter) != Some(false)).then(|| Vec::from_iter(parts))
        };
        let (deadline, mut has_damaged_row) = (self.began + self.timeout, false);
        let next = self.read(&partition, |connection| {
            let mut statement = connection.prepare_cached(query)?;
            let (mut rows, mut count) = (statement.query(values)?, 0);
            while let Some(columns) = rows.next()? {
                count += 1;
                if count > most {
                    return columns.get(0).map(Some);
                }
                if count % ROWS_PER_TIME_CHECK == 0 && Instant::now() > deadline {
                    break;
                }
                let stream = (columns.get::<_, i64>(2)? as usize).wrapping_sub(1);
                // An unknown stream was written after the summary was read.
                let parts = undecided
                    .get(stream)
                    .map(|parts| parts.get_or_init(|| judge(&summary.streams[stream])));
                let Some(Some(parts)) = parts else { continue };
                let Some(row) =
                    StoredRow::new(columns, &summary.streams[stream], summary.state.base.unwrap_or(0))
                else {
                    has_damaged_row = true;
                    continue;
                };
                // So was a row beyond the times of its stream, for which nothing is decided.
                let is_known =
                    (summary.streams[stream].oldest..=summary.streams[stream].newest).contains(&row.time);
                let is_done =
                    is_known && parts.iter().all(|part| part.matches(&row)) && take(&row).is_break();
                has_damaged_row |= row.is_damaged.get();
                if is_done {
                    break;
                }
            }
            Ok(None)
        });
        if has_damaged_row {
            let message = format!("{}: a record is damaged", partition.path.display());
            self.damage.entry(partition.path.clone()).or_insert(message);
        }
        match Instant::now() > deadline {
            true => Err(Error::TimedOut(self.timeout)),
            false => Ok(next.flatten()),
        }
    }
}

fn key_range(filter: &Predicate, state: &State) -> (i64, i64) {
    let base = state.base.unwrap_or(0);
    filter
        .parts()
        .iter()
        .fold((i64::MIN, i64::MAX), |(first, last), part| match part {
            Predicate::During(since, until) => (
                first.max(since.as_microsecond().saturating_sub(base)),
                last.min((first_key(*until) + state.max_early / 1000 + 1).saturating_sub(base)),
            ),
            _ => (first, last),
        })
}

/// What to ask the index in turn, each with the most rows to take of it. Terms with many rows are slow to combine with others,
/// and most scans end before they are needed.
fn candidates(filter: &Predicate, part: &FileSection) -> Vec<(Candidates, u64)> {
    let selected = Vec::from_iter(
        part.numbered_streams()
            .filter(|(stream, _)| stream.judge(filter) != Some(false)),
    );
    let rows = Stream::total_rows(selected.iter().map(|(stream, _)| *stream));
    let all_rows = Stream::total_rows(part.streams());
    let receipts = part.summary.state.receipts.unwrap_or_default();
    let [cheap, all] = [false, true].map(|is_thorough| {
        let lookup = Lookup {
            rows,
            receipts,
            uses_prefixes: is_thorough,
        };
        let of_values = lookup.candidates(filter);
        // Asking for the streams pays only if it leaves out most rows.
        let share = if is_thorough || of_values == Candidates::All {
            2
        } else {
            20
        };
        match rows > all_rows / share {
            true => of_values,
            false => Candidates::in_all([
                of_values,
                Candidates::of_streams(selected.iter().map(|(_, id)| *id)),
            ]),
        }
    });
    match cheap == all {
        true => vec![(all, u64::MAX)],
        false => vec![(cheap, FIRST_CANDIDATES), (all, u64::MAX)],
    }
}

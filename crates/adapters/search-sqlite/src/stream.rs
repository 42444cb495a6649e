//! The rows of one day that agree in the fields with few values. A file stores those fields once for all of them.

use std::hash::Hasher;

use jiff::Timestamp;
use rusqlite::Connection;
use rusqlite::types::Type;
use trawl_search::plan::{Field, Predicate, Row, Value};
use trawl_search::row::Fields;

use crate::section::Section;

pub const DAY_SECONDS: u32 = 86_400;
/// A stream has a port only if it is one of these. Users exclude them, which then leaves out whole streams.
const COMMON_PORTS: [u64; 7] = [22, 53, 80, 123, 443, 445, 5353];
const PORTS: [Field; 2] = [Field::SourcePort, Field::DestinationPort];
pub const FIELDS: [Field; 14] = [
    Field::Type,
    Field::Subtype,
    Field::Severity,
    Field::Protocol,
    Field::Sender,
    Field::SourceKind,
    Field::SourceVersion,
    Field::TapNamespace,
    Field::TapName,
    Field::TapUid,
    Field::Node,
    Field::Interface,
    Field::SourcePort,
    Field::DestinationPort,
];

pub struct Stream {
    /// In the order of [`FIELDS`].
    values: [Option<Value<'static>>; FIELDS.len()],
    pub section: Section,
    pub oldest: Timestamp,
    pub newest: Timestamp,
    pub rows: i64,
}

/// Collects the bytes that values hash, as the key of a map.
#[derive(Default)]
pub struct KeyBytes(pub Vec<u8>);

impl Hasher for KeyBytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn write_isize(&mut self, variant: isize) {
        self.0.push(variant as u8);
    }

    fn finish(&self) -> u64 {
        unreachable!("only the bytes are used")
    }
}

/// What the stream of a row has of one of the [`FIELDS`].
pub fn value(row: &impl Row, field: Field) -> Option<Value<'_>> {
    let is_common = |port: &Value| port.number().is_some_and(|port| COMMON_PORTS.contains(&port));
    row.get(field)
        .filter(|value| !PORTS.contains(&field) || is_common(value))
}

/// Whether every stream tells this field of its rows.
pub fn has(field: Field) -> bool {
    FIELDS.contains(&field) && !PORTS.contains(&field)
}

pub fn day(time: Timestamp) -> i64 {
    time.as_second().div_euclid(DAY_SECONDS.into())
}

impl Stream {
    /// The stream of this row, still without rows.
    pub fn of(row: &impl Row, time: Timestamp) -> Self {
        Self {
            values: FIELDS.map(|field| value(row, field).map(Value::into_owned)),
            section: Section::of(row),
            oldest: time,
            newest: time,
            rows: 0,
        }
    }

    pub fn count(&mut self, time: Timestamp) {
        (self.oldest, self.newest) = (self.oldest.min(time), self.newest.max(time));
        self.rows += 1;
    }

    /// Adds its rows to the same stream in the file, and returns that stream's ID.
    pub fn write(&self, connection: &Connection) -> rusqlite::Result<i64> {
        let upsert = "INSERT INTO streams (fields, day, oldest, newest, rows) VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET \
                      oldest = min(oldest, excluded.oldest), newest = max(newest, excluded.newest), rows = rows + excluded.rows \
                      RETURNING id";
        // With all digits, times compare as text.
        let [oldest, newest] = [self.oldest, self.newest].map(|time| format!("{time:.9}"));
        let values = (
            to_json(self, &FIELDS),
            day(self.oldest),
            oldest,
            newest,
            self.rows,
        );
        connection
            .prepare_cached(upsert)?
            .query_row(values, |row| row.get(0))
    }

    /// The stream with the ID 1 is the first.
    pub fn read_all(connection: &Connection) -> rusqlite::Result<Vec<Self>> {
        let mut query =
            connection.prepare_cached("SELECT id, fields, oldest, newest, rows FROM streams ORDER BY id")?;
        let mut expected_id = 0;
        let streams = query.query_map([], |row| {
            expected_id += 1;
            let read = || {
                let text = |column| row.get_ref(column).ok()?.as_str().ok();
                let fields: Fields = serde_json::from_str(text(1)?).ok()?;
                let value = |field: Field| Some(field.parse(fields.get(field.name())?)?.into_owned());
                (row.get(0) == Ok(expected_id)).then_some(Self {
                    values: FIELDS.map(value),
                    section: Section::of(&fields),
                    oldest: text(2)?.parse().ok()?,
                    newest: text(3)?.parse().ok()?,
                    rows: row.get(4).ok()?,
                })
            };
            read().ok_or_else(|| rusqlite::Error::InvalidColumnType(1, "streams".into(), Type::Text))
        })?;
        streams.collect()
    }

    /// The same as [`Self::total_rows`] of all streams, without parsing them.
    pub fn read_total_rows(connection: &Connection) -> rusqlite::Result<i64> {
        let mut query = connection.prepare_cached("SELECT coalesce(sum(rows), 0) FROM streams")?;
        query.query_row([], |row| row.get(0))
    }

    pub fn total_rows<'a>(streams: impl IntoIterator<Item = &'a Self>) -> i64 {
        streams.into_iter().map(|stream| stream.rows).sum()
    }

    /// Whether all of its rows match, or none. `None` if that depends on the row.
    pub fn judge(&self, predicate: &Predicate) -> Option<bool> {
        let combine = |parts: &[Predicate], decisive: bool| {
            let mut verdict = Some(!decisive);
            for part in parts {
                match self.judge(part) {
                    Some(found) if found == decisive => return Some(decisive),
                    Some(_) => {}
                    None => verdict = None,
                }
            }
            verdict
        };
        match predicate {
            Predicate::All(parts) => combine(parts, false),
            Predicate::Any(alternatives) => combine(alternatives, true),
            Predicate::Not(inner) => self.judge(inner).map(|matches| !matches),
            Predicate::During(since, until) if self.newest < *since || *until <= self.oldest => Some(false),
            Predicate::During(since, until) => {
                (*since <= self.oldest && self.newest < *until).then_some(true)
            }
            Predicate::OneOf(field, _) | Predicate::Present(field) | Predicate::Between(field, _) => {
                (has(*field) || self.get(*field).is_some()).then(|| predicate.matches(self))
            }
            Predicate::FoundLater if Predicate::Log(vec!["alert"]).matches(self) => None,
            Predicate::Log(_) | Predicate::Answered | Predicate::FoundLater => Some(predicate.matches(self)),
            _ => None,
        }
    }
}

impl Row for Stream {
    fn get(&self, field: Field) -> Option<Value<'_>> {
        let index = FIELDS.iter().position(|own| *own == field)?;
        self.values[index].as_ref().map(Value::borrowed)
    }
}

/// These fields of a row as an object of strings. `None` if the row has none of them.
pub fn to_json(row: &impl Row, fields: &[Field]) -> Option<String> {
    let present = fields
        .iter()
        .filter_map(|field| Some((field.name().into(), row.get(*field)?.to_string())));
    let present = Some(Fields::from_iter(present)).filter(|present| !present.is_empty())?;
    serde_json::to_string(&present).ok()
}

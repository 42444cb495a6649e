//! How a row becomes the columns of a table of rows, and comes back.

use std::cell::{Cell, OnceCell};
use std::net::IpAddr;
use std::sync::LazyLock;

use jiff::{SignedDuration, Timestamp};
use rusqlite::types::{Value as Column, ValueRef};
use trawl_search::filter::Id;
use trawl_search::plan::{Field, Row, Value};
use trawl_search::row::Fields;

use crate::stream::{self, Stream};

/// The fields that have a column of their own. They follow `key`, `early`, `stream` and `receipt`.
const OWN: [Field; 9] = [
    Field::Id,
    Field::SourceIp,
    Field::SourcePort,
    Field::DestinationIp,
    Field::DestinationPort,
    Field::RuleId,
    Field::Name,
    Field::Bytes,
    Field::CommunityId,
];
/// The index of the first column that [`encode`] returns.
pub const FIRST_ENCODED: usize = 4;
const DELAY: usize = FIRST_ENCODED + OWN.len();
const REST: usize = DELAY + 1;
const DETAILS: usize = REST + 1;
/// No line of a log is longer.
const MAX_DETAILS_BYTES: usize = 1 << 20;

/// What the details of most records repeat. It is a part of the format.
const DICTIONARY: &[u8] = br#"{"signature":{"rule_id":,"severity":,"category":"","message":"","revision":1,"generator_id":1,"application_protocol":"{"file":{"file_id":"","protocol":"HTTP","name":"/","seen_bytes":,"from_source":true,"sha256":"{"http":{"method":"GET","host":"www.","path":"/","user_agent":"Mozilla/5.0 ","status_code":200,"response_bytes":{"tls":{"version":"TLSv13","server_name":"www..com","ja4":"t13d1516h2_8daaf6152771_{"dns":{"query":"www..com","query_type":"AAAA"}}","query_type":"A","response_code":"NOERROR","answers":[""]}}{"connection":{"service":"dns","duration_seconds":0.0,"state":"closed","source_bytes":,"destination_bytes":,"source_packets":1,"destination_packets":1}}{"connection":{"service":"tls","duration_seconds":0.0,"state":"established","source_bytes":"#;

/// The fields that share the column `rest`, because few rows have them.
static RARE: LazyLock<Vec<Field>> = LazyLock::new(|| {
    let others = [Field::Time, Field::Receipt, Field::ObservedAt, Field::Details];
    let is_placed =
        |field: &Field| OWN.contains(field) || stream::FIELDS.contains(field) || others.contains(field);
    Field::ALL
        .iter()
        .copied()
        .filter(|field| !is_placed(field))
        .collect()
});

pub type Encoded = [Column; DETAILS + 1 - FIRST_ENCODED];

pub fn encode(row: &impl Row, time: Timestamp) -> Encoded {
    std::array::from_fn(|index| match FIRST_ENCODED + index {
        DELAY => {
            let observed = row.get(Field::ObservedAt).and_then(|value| value.time());
            // This reaches 292 years in each direction.
            let delay = observed.map(|observed| observed.duration_since(time).as_nanos());
            delay
                .map(|delay| delay.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
                .into()
        }
        REST => stream::to_json(row, &RARE).into(),
        DETAILS => {
            let details = row.get(Field::Details);
            details.as_ref().and_then(Value::text).map(compress).into()
        }
        _ => match row.get(OWN[index]) {
            Some(Value::Number(number)) => Column::Integer(number.cast_signed()),
            Some(Value::Address(IpAddr::V4(address))) => Column::Blob(address.octets().into()),
            Some(Value::Address(IpAddr::V6(address))) => Column::Blob(address.octets().into()),
            Some(Value::Id(id)) => Column::Blob(id.0.to_be_bytes().into()),
            Some(Value::Text(text)) => Column::Text(text.into_owned()),
            Some(Value::Time(_)) | None => Column::Null,
        },
    })
}

fn compress(details: &str) -> Vec<u8> {
    let mut compressed = lz4_flex::block::compress_prepend_size_with_dict(details.as_bytes(), DICTIONARY);
    compressed.shrink_to_fit();
    compressed
}

fn decompress(compressed: &[u8]) -> Option<String> {
    let (size, block) = lz4_flex::block::uncompressed_size(compressed).ok()?;
    let size = Some(size).filter(|size| *size <= MAX_DETAILS_BYTES)?;
    String::from_utf8(lz4_flex::block::decompress_with_dict(block, size, DICTIONARY).ok()?).ok()
}

/// The first key that a row of this time can have, as microseconds since the epoch.
pub fn first_key(time: Timestamp) -> i64 {
    time.as_microsecond() + i64::from(time.subsec_nanosecond() % 1000 > 0)
}

/// A row that a statement has selected with all of its columns.
pub struct StoredRow<'a> {
    columns: &'a rusqlite::Row<'a>,
    stream: &'a Stream,
    base: i64,
    pub key: i64,
    pub time: Timestamp,
    details: OnceCell<Option<String>>,
    rest: OnceCell<Option<Fields>>,
    /// Set when a column that was asked for cannot be decoded.
    pub is_damaged: Cell<bool>,
}

impl<'a> StoredRow<'a> {
    /// `None` if the row has no valid time.
    pub fn new(columns: &'a rusqlite::Row<'a>, stream: &'a Stream, base: i64) -> Option<Self> {
        let (key, early): (i64, i64) = (columns.get(0).ok()?, columns.get(1).ok()?);
        let of_key = Timestamp::from_microsecond(base.checked_add(key)?).ok()?;
        Some(Self {
            columns,
            stream,
            base,
            key,
            time: match early {
                0 => of_key,
                _ => of_key.checked_sub(SignedDuration::from_nanos(early)).ok()?,
            },
            details: OnceCell::new(),
            rest: OnceCell::new(),
            is_damaged: Cell::new(false),
        })
    }

    fn decode<T>(&self, column: usize, decode: impl FnOnce(ValueRef<'a>) -> Option<T>) -> Option<T> {
        let decoded = match self.columns.get_ref(column) {
            Ok(ValueRef::Null) => return None,
            value => value.ok().and_then(decode),
        };
        self.is_damaged.set(self.is_damaged.get() || decoded.is_none());
        decoded
    }
}

impl Row for StoredRow<'_> {
    fn get(&self, field: Field) -> Option<Value<'_>> {
        if let Some(index) = OWN.iter().position(|own| *own == field) {
            return self.decode(FIRST_ENCODED + index, |column| match column {
                ValueRef::Integer(number) => Some(Value::Number(number.cast_unsigned())),
                ValueRef::Blob(id) if field == Field::Id => {
                    Some(Value::Id(Id(u128::from_be_bytes(id.try_into().ok()?))))
                }
                ValueRef::Blob(&[a, b, c, d]) => Some(Value::Address([a, b, c, d].into())),
                ValueRef::Blob(octets) => Some(Value::Address(<[u8; 16]>::try_from(octets).ok()?.into())),
                other => other.as_str().ok().map(Value::from),
            });
        }
        match field {
            Field::Time => Some(Value::Time(self.time)),
            Field::Receipt => self.decode(3, |column| {
                Some(Value::Number(
                    column.as_i64().ok()?.checked_add(self.base)?.cast_unsigned(),
                ))
            }),
            Field::ObservedAt => self.decode(DELAY, |column| {
                let delay = SignedDuration::from_nanos(column.as_i64().ok()?);
                self.time.checked_add(delay).ok().map(Value::Time)
            }),
            Field::Details => {
                let read = || self.decode(DETAILS, |column| decompress(column.as_blob().ok()?));
                self.details.get_or_init(read).as_deref().map(Value::from)
            }
            _ if stream::FIELDS.contains(&field) => self.stream.get(field),
            _ => {
                let read = || self.decode(REST, |column| serde_json::from_str(column.as_str().ok()?).ok());
                Row::get(self.rest.get_or_init(read).as_ref()?, field)
            }
        }
    }
}

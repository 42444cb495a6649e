//! Groups rows in a hash table, which is several times faster than the sorting of `GROUP BY`, and spans files.

mod order;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;

use ahash::{HashMap, HashSet};
use jiff::Timestamp;
use trawl_events::details::ObservationType::{Dns, Http, Signature, Tls};
use trawl_search::filter::Id;
use trawl_search::plan::{Field, Found, Grouping, HASH, Key, Measure, Order, PATH, Predicate, Row, Value};
use trawl_search::row::Fields;

use super::newest::Threshold;
use super::scan::{Place, Scan};
use crate::Error;
use crate::stream::{self, DAY_SECONDS, KeyBytes, Stream};

/// Bounds the memory for finding repeats. A row is stored twice only after damage, so later ones are taken to be new.
pub const MAX_SEEN: usize = 200_000;

/// The value of a key in a row. For [`Key::EitherAddress`] it is the source.
pub fn value(key: Key, row: &impl Row) -> Option<Value<'_>> {
    match key {
        Key::Field(field) => row.get(field),
        Key::Bucket(seconds) => {
            let second = row.get(Field::Time)?.time()?.as_second();
            Timestamp::from_second(second - second.rem_euclid(seconds.into()))
                .ok()
                .map(Value::Time)
        }
        Key::EitherAddress => row.get(Field::SourceIp),
        Key::Peer(host) => match row.get(Field::SourceIp)? {
            Value::Address(source) if source == host => row.get(Field::DestinationIp),
            source => Some(source),
        },
        Key::Service => {
            let ports = [Field::SourcePort, Field::DestinationPort].map(|port| row.get(port)?.number());
            ports.into_iter().flatten().min().map(Value::Number)
        }
        Key::OwnType if row.is(Field::Type, "log") && row.is(Field::SourceKind, "Suricata") => {
            let own = [Dns, Tls, Http]
                .into_iter()
                .find(|type_| row.is(Field::Subtype, type_.as_str()));
            Some(own.map_or("log", |type_| type_.as_str()).into())
        }
        Key::OwnType => row.get(Field::Type),
        Key::NameUnlessAlert => row
            .get(Field::Name)
            .filter(|_| !row.is(Field::Type, Signature.as_str())),
        Key::Path => PATH.of(row),
        Key::Hash => HASH.of(row),
    }
}

/// What one row adds to its group.
#[derive(Clone, Copy)]
struct Hit {
    group: usize,
    time: Timestamp,
    /// Equal for the repeats of a row.
    identity: u128,
    place: Place,
    summed: Option<u64>,
    least: Option<u64>,
    greatest: Option<u64>,
}

struct Group {
    keys: Vec<Option<Value<'static>>>,
    rows: u64,
    records: u64,
    summed: Option<u64>,
    least: Option<u64>,
    greatest: Option<u64>,
    /// With the identity of that row.
    earliest: (Timestamp, u128),
    latest: (Timestamp, Place),
}

struct Table<'a> {
    grouping: &'a Grouping,
    groups: Vec<Group>,
    /// The index in `groups` by the bytes of the keys.
    known: HashMap<Vec<u8>, usize>,
    key: KeyBytes,
    /// Absent if no measure needs it.
    seen: Option<HashSet<(u128, usize)>>,
}

pub fn run(scan: &mut Scan, filter: &Predicate, grouping: &Grouping) -> Result<Found, Error> {
    let counts_once = |measure: &Measure| {
        matches!(
            measure,
            Measure::Records | Measure::RecordsUpTo(_) | Measure::Sum(_)
        )
    };
    let mut table = Table {
        grouping,
        groups: Vec::new(),
        known: HashMap::default(),
        key: KeyBytes::default(),
        seen: grouping.measures.iter().any(counts_once).then(HashSet::default),
    };
    let since = match grouping.max_rows {
        Some(most) => table.add_newest(scan, filter, most as usize)?,
        None => table.add_all(scan, filter).map(|()| None)?,
    };
    table.groups.retain(|group| group.rows > 0);
    let (groups, is_cut) = order::choose(table.groups, grouping);
    let rows = groups.iter().map(|group| group.to_fields(grouping, scan));
    Ok(Found {
        rows: rows.filter_map(Result::transpose).collect::<Result<_, _>>()?,
        is_cut,
        since,
        ..Found::default()
    })
}

impl Table<'_> {
    fn add_all(&mut self, scan: &mut Scan, filter: &Predicate) -> Result<(), Error> {
        for index in scan.parts(filter, Order::Any) {
            let part = &scan.parts[index];
            if self.needs_only_streams() && part.streams().all(|stream| stream.judge(filter).is_some()) {
                let matching = part.streams().filter(|stream| stream.judge(filter) == Some(true));
                matching
                    .for_each(|stream| self.add_stream(stream, part.whole_since.unwrap_or(Timestamp::MIN)));
                continue;
            }
            scan.part(index, filter, Order::Any, |row| {
                self.hits(row, row.time, Place(index, row.key))
                    .into_iter()
                    .flatten()
                    .for_each(|hit| self.add(hit));
                ControlFlow::Continue(())
            })?;
        }
        Ok(())
    }

    fn needs_only_streams(&self) -> bool {
        let is_of_stream = |key: &Key| match key {
            Key::Field(field) => stream::has(*field),
            other => *other == Key::Bucket(DAY_SECONDS),
        };
        let is_time = |measure: &Measure| matches!(measure, Measure::Earliest | Measure::Latest);
        self.grouping.keys.iter().all(is_of_stream) && self.grouping.measures.iter().all(is_time)
    }

    fn add_stream(&mut self, stream: &Stream, whole_since: Timestamp) {
        struct At<'a>(&'a Stream, Timestamp);
        impl Row for At<'_> {
            fn get(&self, field: Field) -> Option<Value<'_>> {
                self.0
                    .get(field)
                    .or((field == Field::Time).then_some(Value::Time(self.1)))
            }
        }
        if stream.newest >= whole_since {
            for time in [stream.oldest.max(whole_since), stream.newest] {
                self.hits(&At(stream, time), time, Place(0, 0))
                    .into_iter()
                    .flatten()
                    .for_each(|hit| self.add(hit));
            }
        }
    }

    /// Returns the first second that was grouped, if older rows are left out.
    fn add_newest(
        &mut self,
        scan: &mut Scan,
        filter: &Predicate,
        most: usize,
    ) -> Result<Option<Timestamp>, Error> {
        let mut hits = Vec::new();
        scan.in_order(
            filter,
            &mut Threshold::new(Order::Newest, most + 1),
            |row, place| {
                hits.extend(self.hits(row, row.time, place).into_iter().flatten());
                true
            },
        )?;
        let since = (hits.len() > most).then(|| {
            let (_, beyond, _) = hits.select_nth_unstable_by_key(most, |hit| std::cmp::Reverse(hit.time));
            Timestamp::from_second(beyond.time.as_second() + 1).unwrap_or(Timestamp::MAX)
        });
        hits.into_iter()
            .filter(|hit| since <= Some(hit.time))
            .for_each(|hit| self.add(hit));
        Ok(since)
    }

    fn hits(&mut self, row: &impl Row, time: Timestamp, place: Place) -> [Option<Hit>; 2] {
        let mut hit = Hit {
            group: self.group(|key| value(key, row)),
            time,
            identity: if self.seen.is_some() { identity(row) } else { 0 },
            place,
            summed: None,
            least: None,
            greatest: None,
        };
        for measure in &self.grouping.measures {
            let number = |field: &Field| row.get(*field)?.number();
            match measure {
                Measure::Sum(field) => hit.summed = number(field),
                Measure::Least(field) => hit.least = number(field),
                Measure::Greatest(field) => hit.greatest = number(field),
                Measure::FirstId => hit.identity = identity(row),
                _ => {}
            }
        }
        let of_destination = (self.grouping.keys == [Key::EitherAddress]).then(|| Hit {
            group: self.group(|_| row.get(Field::DestinationIp)),
            ..hit
        });
        [Some(hit), of_destination]
    }

    fn group<'r>(&mut self, value: impl Fn(Key) -> Option<Value<'r>>) -> usize {
        let keys = &self.grouping.keys;
        self.key.0.clear();
        keys.iter().for_each(|key| value(*key).hash(&mut self.key));
        self.known.get(&self.key.0).copied().unwrap_or_else(|| {
            self.known.insert(self.key.0.clone(), self.groups.len());
            self.groups.push(Group {
                keys: keys
                    .iter()
                    .map(|key| value(*key).map(Value::into_owned))
                    .collect(),
                rows: 0,
                records: 0,
                summed: None,
                least: None,
                greatest: None,
                earliest: (Timestamp::MAX, 0),
                latest: (Timestamp::MIN, Place(0, 0)),
            });
            self.groups.len() - 1
        })
    }

    fn add(&mut self, hit: Hit) {
        let group = &mut self.groups[hit.group];
        group.rows += 1;
        let is_repeat = |seen: &mut HashSet<_>| match seen.len() < MAX_SEEN {
            true => !seen.insert((hit.identity, hit.group)),
            false => seen.contains(&(hit.identity, hit.group)),
        };
        if self.seen.as_mut().is_some_and(is_repeat) {
            return;
        }
        let merge =
            |own: Option<u64>, new, merge: fn(u64, u64) -> u64| own.into_iter().chain(new).reduce(merge);
        group.records += 1;
        group.summed = merge(group.summed, hit.summed, u64::saturating_add);
        group.least = merge(group.least, hit.least, u64::min);
        group.greatest = merge(group.greatest, hit.greatest, u64::max);
        group.earliest = group.earliest.min((hit.time, hit.identity));
        group.latest = group.latest.max((hit.time, hit.place));
    }
}

/// The `id`, or for a row without one a hash of its content.
pub fn identity(row: &impl Row) -> u128 {
    if let Some(Value::Id(id)) = row.get(Field::Id) {
        return id.0;
    }
    let mut hash = DefaultHasher::new();
    let content = Field::ALL.iter().filter(|field| **field != Field::Receipt);
    content.for_each(|field| row.get(*field).hash(&mut hash));
    hash.finish().into()
}

impl Group {
    fn number(&self, measure: Measure) -> Option<u64> {
        match measure {
            Measure::Rows => Some(self.rows),
            Measure::Records | Measure::RecordsUpTo(_) => Some(self.records),
            Measure::Sum(_) => self.summed,
            Measure::Least(_) => self.least,
            Measure::Greatest(_) => self.greatest,
            Measure::Earliest | Measure::Latest | Measure::FirstId | Measure::NewestRow => None,
        }
    }

    /// `None` if its newest row has expired meanwhile.
    fn to_fields(&self, grouping: &Grouping, scan: &mut Scan) -> Result<Option<Fields>, Error> {
        let keys = grouping.keys.iter().zip(&self.keys);
        let mut fields = Fields::from_iter(
            keys.filter_map(|(key, value)| Some((key.name().into(), value.as_ref()?.to_string()))),
        );
        for &measure in &grouping.measures {
            let text = match measure {
                Measure::Earliest => Some(self.earliest.0.to_string()),
                Measure::Latest => Some(self.latest.0.to_string()),
                Measure::FirstId => Some(Id(self.earliest.1).to_string()),
                Measure::NewestRow => match scan.fetch(self.latest.1)? {
                    Some(row) => serde_json::to_string(&row).ok(),
                    None => return Ok(None),
                },
                _ => self.number(measure).map(|number| number.to_string()),
            };
            fields.extend(text.map(|text| (measure.name().into(), text)));
        }
        Ok(Some(fields))
    }
}

//! The terms under which a row is indexed, and the terms that the rows of a predicate must have.
//!
//! A term is a letter and digits, so no value is syntax of FTS5. Different values may share a term.

use std::net::IpAddr;

use trawl_search::filter::{Id, Name, Network};
use trawl_search::plan::{Detail, Field, Hint, Mention, Predicate, Row, Value, indicators, mentions};

/// The fields with one term for their value.
const INDEXED: [Field; 8] = [
    Field::Id,
    Field::SourceIp,
    Field::DestinationIp,
    Field::SourcePort,
    Field::DestinationPort,
    Field::RuleId,
    Field::CommunityId,
    Field::ZeekUid,
];
/// A name has a term for each of its endings with up to so many labels.
const MAX_LABELS: usize = 4;
/// The term of a path has so many of its first bytes.
const PATH_BYTES: usize = 24;
/// Receipts that agree in all but these bits share a term. That is four seconds.
const RECEIPT_BITS: u32 = 22;
const MAX_RECEIPT_TERMS: i64 = 64;
/// Looking a term up takes as long as testing so many rows.
const ROWS_PER_TERM: i64 = 20;

fn push_hex(terms: &mut String, bytes: &[u8]) {
    for digit in bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]) {
        terms.push(b"0123456789abcdef"[usize::from(digit)].into());
    }
}

fn push(terms: &mut String, letter: char, bytes: &[u8]) {
    terms.extend([' ', letter]);
    push_hex(terms, bytes);
}

fn push_number(terms: &mut String, letter: char, number: u64) {
    push(
        terms,
        letter,
        &number.to_be_bytes()[(number | 1).leading_zeros() as usize / 8..],
    );
}

fn push_text(terms: &mut String, letter: char, text: &str) {
    push(terms, letter, &crc32fast::hash(text.as_bytes()).to_be_bytes());
}

fn push_path(terms: &mut String, path: &str) {
    terms.push_str(" u");
    let plain = |byte: u8| {
        if byte.is_ascii_alphanumeric() {
            char::from(byte)
        } else {
            '0'
        }
    };
    terms.extend(path.bytes().take(PATH_BYTES).map(plain));
}

fn push_mentioned(terms: &mut String, address: IpAddr) {
    match address {
        IpAddr::V4(address) => push(terms, 'a', &address.octets()),
        IpAddr::V6(address) => push(terms, 'a', &address.octets()),
    }
}

fn push_value(terms: &mut String, field: Field, value: &Value) {
    let is_source = field == Field::SourceIp;
    match value {
        Value::Id(id) => push(terms, 'i', &id.0.to_be_bytes()[..4]),
        Value::Address(IpAddr::V4(address)) => {
            push(terms, if is_source { 's' } else { 'd' }, &address.octets());
        }
        Value::Address(IpAddr::V6(address)) => {
            push(terms, if is_source { 'x' } else { 'y' }, &address.octets());
        }
        Value::Number(number) => push_number(terms, if field == Field::RuleId { 'g' } else { 'p' }, *number),
        Value::Text(name) if field == Field::Name => {
            push_text(terms, 'n', endings(name).last().unwrap_or_default());
        }
        Value::Text(text) => push_text(terms, 'c', text),
        Value::Time(_) => {}
    }
}

fn push_name(terms: &mut String, name: &str) {
    endings(name).for_each(|ending| push_text(terms, 'n', ending));
}

/// The shortest first.
fn endings(name: &str) -> impl Iterator<Item = &str> {
    let below_dots = name.rmatch_indices('.').map(|(dot, _)| &name[dot + 1..]);
    below_dots.chain([name]).take(MAX_LABELS)
}

/// The terms of a row, apart from those of [`push_place`].
pub fn of_row(row: &impl Row) -> String {
    let mut terms = String::with_capacity(128);
    for field in INDEXED {
        if let Some(value) = row.get(field) {
            push_value(&mut terms, field, &value);
        }
    }
    if let Some(Value::Text(name)) = row.get(Field::Name) {
        push_name(&mut terms, &name);
    }
    if let Some(Value::Text(details)) = row.get(Field::Details) {
        for (is_path, text) in indicators(&details) {
            match is_path {
                true => push_path(&mut terms, text),
                false => push_text(&mut terms, 'h', text),
            }
        }
        for mention in mentions(row, &details) {
            match mention {
                Mention::Address(address) => push_mentioned(&mut terms, address),
                Mention::Name(name) => push_name(&mut terms, &Name::canonical(name)),
            }
        }
    }
    terms
}

pub fn push_place(terms: &mut String, stream: i64, receipt: i64) {
    push_number(terms, 't', stream.cast_unsigned());
    push_number(terms, 'r', (receipt >> RECEIPT_BITS).cast_unsigned());
}

/// Rows among which are all that match.
#[derive(Debug, PartialEq, Eq)]
pub enum Candidates {
    All,
    None,
    /// An expression for `MATCH`.
    Terms(String),
}

impl Candidates {
    fn term(write: impl FnOnce(&mut String)) -> Self {
        let mut term = String::new();
        write(&mut term);
        Self::Terms(term)
    }

    fn mentioning(address: IpAddr) -> Self {
        Self::term(|term| push_mentioned(term, address))
    }

    pub fn in_all(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::combine(parts, " AND", Self::All, Self::None)
    }

    fn in_any(alternatives: impl IntoIterator<Item = Self>) -> Self {
        Self::combine(alternatives, " OR", Self::None, Self::All)
    }

    fn combine(parts: impl IntoIterator<Item = Self>, operator: &str, neutral: Self, decisive: Self) -> Self {
        let mut terms = Vec::new();
        for part in parts {
            match part {
                Self::Terms(part) => terms.push(part),
                _ if part == decisive => return decisive,
                _ => {}
            }
        }
        terms.dedup();
        match terms.len() {
            0 => neutral,
            1 => Self::Terms(terms.concat()),
            _ => Self::Terms(format!(" ({})", terms.join(operator))),
        }
    }

    pub fn of_streams(ids: impl IntoIterator<Item = u64>) -> Self {
        Self::in_any(
            ids.into_iter()
                .map(|id| Self::term(|term| push_number(term, 't', id))),
        )
    }
}

/// What the index of one file is asked.
pub struct Lookup {
    /// How many rows would have to be tested without the index.
    pub rows: i64,
    /// The least and the greatest of the file.
    pub receipts: (i64, i64),
    /// Whether to ask for the starts of terms, all of whose rows FTS5 collects before it returns the first.
    pub uses_prefixes: bool,
}

impl Lookup {
    pub fn candidates(&self, predicate: &Predicate) -> Candidates {
        match predicate {
            Predicate::All(parts) => Candidates::in_all(parts.iter().map(|part| self.candidates(part))),
            Predicate::Any(alternatives) => {
                Candidates::in_any(alternatives.iter().map(|one| self.candidates(one)))
            }
            Predicate::OneOf(field, values) => self.values(*field, values.iter()),
            Predicate::Among(field, listed) => self.values(*field, listed.values.iter()),
            Predicate::Between(Field::Receipt, range) => self.receipts_since(*range.start()),
            Predicate::InNetwork(field, network) => self.network(*field, *network),
            Predicate::Ids(range) => Self::ids(Id(*range.start()), Id(*range.end())),
            Predicate::NameOrBelow(name) => {
                self.values(Field::Name, [&Value::from(name.as_str())].into_iter())
            }
            Predicate::Details(pattern) => match pattern.detail.hint() {
                Some(Hint::Word(word)) => Candidates::term(|term| push_text(term, 'h', &word)),
                Some(Hint::PathStart(path)) if path.len() > 1 => self.prefix(|term| push_path(term, &path)),
                Some(Hint::Address(address)) => Candidates::mentioning(address),
                Some(Hint::Domains(domains)) => Candidates::in_any(
                    domains
                        .into_iter()
                        .map(|domain| self.candidates(&Predicate::NameOrBelow(domain))),
                ),
                _ => match &pattern.detail {
                    Detail::Addresses(all) if self.pays_for(all.len()) => {
                        Candidates::in_any(all.iter().copied().map(Candidates::mentioning))
                    }
                    _ => Candidates::All,
                },
            },
            _ => Candidates::All,
        }
    }

    /// Whether looking up this number of terms is faster than testing the rows.
    fn pays_for(&self, terms: usize) -> bool {
        terms as i64 <= self.rows / ROWS_PER_TERM
    }

    fn values<'a>(&self, field: Field, values: impl ExactSizeIterator<Item = &'a Value<'a>>) -> Candidates {
        let is_indexed = INDEXED.contains(&field) || field == Field::Name;
        if !is_indexed || !self.pays_for(values.len()) {
            return Candidates::All;
        }
        Candidates::in_any(values.map(|value| match value.text() {
            // An empty text selects the rows that lack the field.
            Some("") => Candidates::All,
            _ => Candidates::term(|term| push_value(term, field, value)),
        }))
    }

    /// Few rows share even four digits of an ID, so this prefix is cheap.
    fn ids(least: Id, greatest: Id) -> Candidates {
        let common = (least.0 ^ greatest.0).leading_zeros() as usize / 4;
        if common < 4 {
            return Candidates::All;
        }
        Candidates::term(|term| {
            push_value(term, Field::Id, &Value::Id(least));
            if " i".len() + common < term.len() {
                term.truncate(" i".len() + common);
                term.push('*');
            }
        })
    }

    fn network(&self, field: Field, network: Network) -> Candidates {
        self.prefix(|term| {
            push_value(term, field, &Value::Address(network.get().network()));
            term.truncate(" s".len() + usize::from(network.get().prefix_len() / 4));
        })
    }

    fn prefix(&self, write: impl FnOnce(&mut String)) -> Candidates {
        match self.uses_prefixes {
            false => Candidates::All,
            true => Candidates::term(|term| {
                write(term);
                term.push('*');
            }),
        }
    }

    fn receipts_since(&self, first: u64) -> Candidates {
        let first = i64::try_from(first).unwrap_or(i64::MAX);
        let terms = first >> RECEIPT_BITS..=self.receipts.1 >> RECEIPT_BITS;
        if first <= self.receipts.0 || terms.end() - terms.start() > MAX_RECEIPT_TERMS {
            return Candidates::All;
        }
        Candidates::in_any(
            terms.map(|number| Candidates::term(|term| push_number(term, 'r', number.cast_unsigned()))),
        )
    }
}

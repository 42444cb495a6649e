//! What searches find in names, and in the JSON text of details. The patterns mean the same in Rust and in Go.
//!
//! No text can imitate a key, because JSON escapes the quotes in a string.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::{LazyLock, OnceLock};

use regex::{Regex, escape};
use trawl_events::details::EVE_DNS_RESPONSES;
use trawl_events::details::ObservationType::{self, Dns, File, Http, Log, Notice, Signature};

use super::{Field, Predicate, Row, Value};
use crate::filter::Name;

const HASH_KEYS: &str = "md5|sha1|sha256";
/// Go takes 15 ms to compile a wide class that has both cases of each letter, so `A` stands apart.
const IN_STRING: &str = r#"(?:[^"\\A]|A+|\\.)*"#;
/// The keys of the lists of names in DNS answers, and of single names there and in DHCP.
const NAME_LIST_KEYS: &str = "answers|CNAME|PTR|MX|NS";
const NAME_KEYS: &str = "rdata|hostname|host_name|client_fqdn";
/// Any part of a name, but none of an IPv6 address.
const IN_NAME: &str = "[ !#-9;-~]*";
/// A further `*` in a path or a message stands for itself, so that the pattern fits into a query.
const MAX_WILDCARDS: usize = 3;
/// An alert without addresses has its message under `signature`.
const MESSAGE_KEYS: &str = "message|signature";
const JA4_KEY: &str = "ja4";
/// Suricata's own record has the path under `url`.
const PATH_KEYS: &str = "path|url";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detail {
    Hash(String),
    Ja4(String),
    /// The start of the path of an HTTP request. Here and in `Message`, a `*` stands for any text.
    Path(String),
    /// The message of an alert or a notice contains one of the parts, in any case.
    Message(Vec<String>),
    /// The number under the key is one of these.
    Number(&'static str, Vec<u32>),
    /// Any string is one of these addresses. Stores index it only in records of DNS and DHCP.
    Addresses(Vec<IpAddr>),
    /// A DNS answer or a DHCP client has one of these names, or a name below it. Stores index it only in those records.
    Names(Vec<Name>),
    /// The `type` that Suricata gives a DNS response.
    DnsResponse,
}

impl Detail {
    pub fn pattern(&self) -> String {
        let literal = |text: &str| escape(&in_json(text));
        let glob = |text: &str, flags: &str| {
            let parts = text.trim_end_matches('*').splitn(MAX_WILDCARDS + 1, '*');
            Vec::from_iter(parts.map(|part| format!("(?{flags}:{})", literal(part)))).join(IN_STRING)
        };
        match self {
            Self::Hash(hash) => format!(r#""(?:{HASH_KEYS})":"{}""#, literal(hash)),
            Self::Ja4(fingerprint) => format!(r#""{JA4_KEY}":"{}""#, literal(fingerprint)),
            Self::Path(start) => format!(r#""(?:{PATH_KEYS})":"{}"#, glob(start, "")),
            Self::Message(parts) => {
                let parts = Vec::from_iter(parts.iter().map(|part| glob(part, "i"))).join("|");
                format!(r#""(?:{MESSAGE_KEYS})":"{IN_STRING}(?:{parts})"#)
            }
            Self::Number(key, numbers) => {
                let numbers = Vec::from_iter(numbers.iter().map(u32::to_string)).join("|");
                format!(r#""{key}":(?:{numbers})[,}}]"#)
            }
            Self::Addresses(all) => {
                let all = Vec::from_iter(all.iter().map(address_pattern));
                format!(r#""(?:{})""#, all.join("|"))
            }
            Self::Names(all) => {
                let glob = |name: &Name| Vec::from_iter(name.as_str().split('*').map(literal)).join(IN_NAME);
                let all = Vec::from_iter(all.iter().map(glob)).join("|");
                let before = format!(r#""(?:{NAME_LIST_KEYS})":\[(?:"{IN_STRING}",)*|"(?:{NAME_KEYS})":"#);
                format!(r#"(?:{before})"(?:{IN_STRING}\.)?(?i:{all})\.*""#)
            }
            Self::DnsResponse => format!(r#""type":"(?:{})""#, EVE_DNS_RESPONSES.join("|")),
        }
    }

    /// What a store can look up before it tests the pattern.
    pub fn hint(&self) -> Option<Hint> {
        match self {
            Self::Hash(text) | Self::Ja4(text) => Some(Hint::Word(in_json(text))),
            Self::Path(text) => text.split('*').next().map(in_json).map(Hint::PathStart),
            Self::Addresses(all) if all.len() == 1 => Some(Hint::Address(all[0])),
            Self::Names(all) => {
                let is_plain = |domain: &Name| in_json(domain.as_str()) == domain.as_str();
                let domains = all.iter().map(|name| name.domain().filter(is_plain));
                domains.collect::<Option<_>>().map(Hint::Domains)
            }
            _ => None,
        }
    }
}

/// A value that the details of every match of a [`Detail`] have.
#[derive(Debug)]
pub enum Hint {
    /// A hash or a JA4.
    Word(String),
    PathStart(String),
    /// An IPv6 address may be spelled with all of its zeros.
    Address(IpAddr),
    /// A name ends with one of these, in any case.
    Domains(Vec<Name>),
}

/// Suricata writes every zero of an IPv6 address.
fn address_pattern(address: &IpAddr) -> String {
    let text = address.to_string();
    if address.is_ipv4() {
        return escape(&text);
    }
    let group = |(place, group): (usize, &str)| match (place, group.len()) {
        (_, 1..4) | (0, 0) => format!("0*{group}"),
        _ => group.into(),
    };
    let groups = Vec::from_iter(text.split(':').enumerate().map(group));
    groups.join(":").replace("::", ":[0:]*")
}

/// An address or a name in a record of DNS or DHCP.
#[derive(Debug, PartialEq, Eq)]
pub enum Mention<'a> {
    Address(IpAddr),
    Name(&'a str),
}

/// The values in the `details` of a row that [`Detail::Addresses`] and [`Detail::Names`] can match.
pub fn mentions<'a>(row: &impl Row, details: &'a str) -> impl Iterator<Item = Mention<'a>> {
    static DNS_AND_DHCP: LazyLock<Predicate> = LazyLock::new(Predicate::dns_and_dhcp);
    let mut pieces = if DNS_AND_DHCP.matches(row) { details } else { "" }
        .split('"')
        .peekable();
    let mut has_names = false;
    std::iter::from_fn(move || {
        while let Some(piece) = pieces.next() {
            let is_word = !piece.is_empty()
                && piece
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if is_word && pieces.peek().is_some_and(|next| next.starts_with(':')) {
                has_names = NAME_LIST_KEYS
                    .split('|')
                    .chain(NAME_KEYS.split('|'))
                    .any(|key| key == piece);
            } else if let Ok(address) = piece.parse() {
                return Some(Mention::Address(address));
            } else if has_names && piece.contains(|c| !":,[]{}".contains(c)) {
                return Some(Mention::Name(piece));
            }
        }
        None
    })
}

/// An address as one word, by which the engine can skip blocks.
pub fn mention_word(address: IpAddr) -> String {
    address.to_string().replace(['.', ':'], "_")
}

/// The text as it stands in a string of JSON. Details have no control characters.
pub(crate) fn in_json(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#)
}

/// Matches a name with a `*`, and the names below it.
#[derive(Clone, Debug)]
pub struct NamePattern(pub Regex);

impl NamePattern {
    pub(super) fn new(name: &Name) -> Self {
        let pattern = Vec::from_iter(name.as_str().split('*').map(escape)).join(".*");
        Self(
            Regex::new(&format!(r"(?:^|\.){pattern}$"))
                .expect("the name is escaped, and its size is limited"),
        )
    }
}

/// A [`Detail`] that is compiled at its first use.
#[derive(Clone, Debug)]
pub struct DetailPattern {
    pub detail: Detail,
    regex: OnceLock<Regex>,
}

impl DetailPattern {
    pub(super) fn new(detail: Detail) -> Self {
        Self {
            detail,
            regex: OnceLock::new(),
        }
    }

    pub(super) fn is_match(&self, details: &str) -> bool {
        let compile =
            || Regex::new(&self.detail.pattern()).expect("values are escaped, and their size is limited");
        self.regex.get_or_init(compile).is_match(details)
    }
}

/// The strings of details that [`Detail::Hash`], [`Detail::Ja4`] and [`Detail::Path`] can match, each with whether it is a path.
pub fn indicators(details: &str) -> impl Iterator<Item = (bool, &str)> {
    static PAIR: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(&format!(
            r#""(?:{HASH_KEYS}|{JA4_KEY}|{PATH_KEYS})":"(?:[^"\\]|\\.)*"#
        ))
        .expect("a fixed pattern")
    });
    PAIR.find_iter(details).filter_map(|pair| {
        let (key, value) = pair.as_str()[1..].split_once(r#"":""#)?;
        Some((PATH_KEYS.split('|').any(|path| path == key), value))
    })
}

/// The keys of the strings that [`indicators`] returns.
pub fn indicator_keys() -> impl Iterator<Item = &'static str> {
    [HASH_KEYS, JA4_KEY, PATH_KEYS]
        .into_iter()
        .flat_map(|keys| keys.split('|'))
}

/// A value that rows of some types have in their details.
#[derive(Debug)]
pub struct Extraction {
    pub types: &'static [ObservationType],
    /// A pattern for what precedes the value, which ends at the next quote.
    pub before: &'static str,
    regex: OnceLock<Regex>,
}

/// For [`Field::Subtype`].
pub static SUBTYPES: [Extraction; 3] = [
    Extraction::new(&[Log, Notice], r#"^\{"\w+":\{"name":""#),
    Extraction::new(&[Dns], r#""response_code":""#),
    Extraction::new(&[Signature], r#","found_"#),
];
pub static PATH: Extraction = Extraction::new(&[Http, Log], r#""(?:path|url)":""#);
pub static HASH: Extraction = Extraction::new(&[File, Log], r#""sha256":""#);

impl Extraction {
    const fn new(types: &'static [ObservationType], before: &'static str) -> Self {
        Self {
            types,
            before,
            regex: OnceLock::new(),
        }
    }

    pub fn of<'a>(&self, row: &'a (impl Row + ?Sized)) -> Option<Value<'a>> {
        let type_ = row.get(Field::Type)?;
        self.types.iter().find(|own| type_.text() == Some(own.as_str()))?;
        let Value::Text(Cow::Borrowed(details)) = row.get(Field::Details)? else {
            return None;
        };
        let compile = || Regex::new(&format!("(?-u){}", self.before)).expect("a fixed pattern");
        let rest = &details[self.regex.get_or_init(compile).find(details)?.end()..];
        Field::Details.parse(rest.split('"').next()?)
    }
}

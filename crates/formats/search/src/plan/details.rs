//! What searches find in names, and in the JSON text of details. The patterns mean the same in Rust and in Go.
//!
//! No text can imitate a key, because JSON escapes the quotes in a string.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::{LazyLock, OnceLock};

use regex::{Regex, escape};
use trawl_events::details::EVE_DNS_RESPONSES;
use trawl_events::details::ObservationType::{self, Dns, File, Http, Log, Notice};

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
    /// Any string is one of these addresses. Only for [`Predicate::answers_with`](super::Predicate::answers_with).
    Addresses(Vec<IpAddr>),
    /// An answer or the name of a client is one of these names, or below it. The same holds.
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

    /// Text that the details of every match have as whole words, or for a path as the start of a string.
    pub fn literal(&self) -> Option<String> {
        match self {
            Self::Hash(text) | Self::Ja4(text) => Some(in_json(text)),
            Self::Path(text) => text.split('*').next().map(in_json),
            Self::Addresses(all) if all.len() == 1 && all[0].is_ipv4() => Some(all[0].to_string()),
            _ => None,
        }
    }

    /// Names of which the details of every match have one as whole labels, in any case.
    pub fn domains(&self) -> Option<Vec<Name>> {
        let Self::Names(all) = self else { return None };
        let is_plain = |domain: &Name| in_json(domain.as_str()) == domain.as_str();
        all.iter().map(|name| name.domain().filter(is_plain)).collect()
    }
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

/// A value that [`Detail::Addresses`] or [`Detail::Names`] can match.
#[derive(Debug, PartialEq, Eq)]
pub enum Answer {
    Address(IpAddr),
    /// In the form of [`Name::canonical`].
    Name(String),
}

/// Those values of a row, and perhaps more.
pub fn answers(row: &impl Row) -> Vec<Answer> {
    static HAS_ANSWERS: LazyLock<Predicate> = LazyLock::new(Predicate::lookups_and_leases);
    let details = HAS_ANSWERS
        .matches(row)
        .then(|| row.get(Field::Details))
        .flatten();
    let details = details.as_ref().and_then(Value::text).unwrap_or_default();
    let names_begin = match row.is(Field::Type, Dns.as_str()) {
        true => details.find(r#""answers":["#).unwrap_or(details.len()),
        false => 0,
    };
    let (before, rest) = details.split_at(names_begin);
    let address = |text: &str| text.parse().ok().map(Answer::Address);
    let values = rest.split('"').zip(rest.split('"').skip(1));
    // A colon follows a key, and punctuation is between strings.
    let values = values.filter(|(text, next)| !next.starts_with(':') && text.contains(char::is_alphanumeric));
    let values = values.map(|(text, _)| address(text).unwrap_or_else(|| Answer::Name(Name::canonical(text))));
    before.split('"').filter_map(address).chain(values).collect()
}

/// The text as it stands in a string of JSON. Details have no control characters.
fn in_json(text: &str) -> String {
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

/// A value that rows of some types have in their details.
#[derive(Debug)]
pub struct Extraction {
    pub types: &'static [ObservationType],
    /// A pattern for what precedes the value, which ends at the next quote.
    pub before: &'static str,
    regex: OnceLock<Regex>,
}

/// For [`Field::Subtype`].
pub static SUBTYPES: [Extraction; 2] = [
    Extraction::new(&[Log, Notice], r#"^\{"\w+":\{"name":""#),
    Extraction::new(&[Dns], r#""response_code":""#),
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

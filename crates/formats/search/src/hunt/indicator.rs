//! One value of a report on a threat.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::filter::{FileHash, Name, Network, Url, Word};
use crate::typed;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Indicator {
    /// An address, or a network.
    Network(Network),
    /// With the names below it.
    Name(Name),
    /// Always with a host.
    Url(Url),
    Hash(FileHash),
    Ja4(Word),
}

/// The kind of value that a record needs to match an indicator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Address,
    Name,
    Md5,
    Sha1,
    Sha256,
    Ja4,
}

impl Kind {
    /// The kind of a hash or a JA4, by its length.
    pub fn of_word(word: &str) -> Self {
        match word.len() {
            32 => Self::Md5,
            40 => Self::Sha1,
            64 => Self::Sha256,
            _ => Self::Ja4,
        }
    }

    /// With its article.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Address => "an address",
            Self::Name => "a name",
            Self::Md5 => "an MD5 hash",
            Self::Sha1 => "a SHA-1 hash",
            Self::Sha256 => "a SHA-256 hash",
            Self::Ja4 => "a JA4",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an address, a network, a name with a dot, a URL, an MD5, SHA-1 or SHA-256 hash, or a JA4")]
pub struct NoIndicator;

impl Indicator {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Network(_) => Kind::Address,
            Self::Name(_) | Self::Url(_) => Kind::Name,
            Self::Hash(hash) => Kind::of_word(&hash.to_string()),
            Self::Ja4(_) => Kind::Ja4,
        }
    }
}

/// A name on the wire whose last label can be a top-level domain, so that a wrong address is no name.
fn name(text: &str) -> Option<Name> {
    let name = typed::in_ascii(text)?;
    let (_, last) = name.as_str().rsplit_once('.')?;
    let is_plain = !name.as_str().contains('*') && !name.as_str().split('.').any(str::is_empty);
    (is_plain && last.len() > 1 && last.starts_with(|c: char| c.is_ascii_alphabetic())).then_some(name)
}

fn url(text: &str) -> Option<Url> {
    let url: Url = text.parse().ok()?;
    let host = url.host?;
    let is_address = host
        .as_str()
        .trim_matches(['[', ']'])
        .parse::<std::net::IpAddr>()
        .is_ok();
    let host = if is_address { host } else { name(host.as_str())? };
    Some(Url {
        host: Some(host),
        ..url
    })
}

/// Takes a value that is not defanged. A URL needs its scheme.
impl FromStr for Indicator {
    type Err = NoIndicator;

    fn from_str(text: &str) -> Result<Self, NoIndicator> {
        if text.contains("://") {
            return url(text).map(Self::Url).ok_or(NoIndicator);
        }
        (text.parse().ok().map(Self::Hash))
            .or_else(|| text.parse().ok().map(Self::Network))
            .or_else(|| name(text).map(Self::Name))
            .or_else(|| typed::ja4(text).ok().map(Self::Ja4))
            .ok_or(NoIndicator)
    }
}

impl fmt::Display for Indicator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(network) => network.fmt(f),
            Self::Name(name) => name.fmt(f),
            Self::Url(url) => url.fmt(f),
            Self::Hash(hash) => hash.fmt(f),
            Self::Ja4(ja4) => ja4.fmt(f),
        }
    }
}

impl TryFrom<String> for Indicator {
    type Error = NoIndicator;

    fn try_from(text: String) -> Result<Self, NoIndicator> {
        text.parse()
    }
}

impl From<Indicator> for String {
    fn from(indicator: Indicator) -> Self {
        indicator.to_string()
    }
}

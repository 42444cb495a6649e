//! What a search selects. Every value is parsed into a type, so none can become syntax of the engine.

mod ends;
mod ids;
mod indicators;
mod predicate;

use std::fmt;
use std::str::FromStr;

use jiff::{SignedDuration, Timestamp};
use trawl_events::Observation;
use trawl_events::details::ObservationType;
use trawl_events::pod::Pod;
use trawl_events::text::Text;

pub use ends::{End, Network, Ports};
pub use ids::{Id, IdPrefix, Position};
pub use indicators::{FileHash, Url};

/// Most values of one field of a [`Filter`].
pub const MAX_VALUES: usize = 16;
/// Most rules of [`Exclusions`].
pub const MAX_EXCLUDED_RULES: usize = 32;

/// An observation must match one value of each field that has values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The earliest `event_time`. For a connection that is its start.
    pub since: Option<Timestamp>,
    /// The first `event_time` that is too late.
    pub until: Option<Timestamp>,
    /// The last record of the page before.
    pub before: Option<Position>,
    pub id: Option<IdPrefix>,
    /// Names of NetworkTaps.
    pub taps: Vec<Word>,
    pub nodes: Vec<Word>,
    pub types: Vec<ObservationType>,
    pub severities: Vec<u8>,
    pub rules: Vec<u32>,
    /// Either end of the flow. Without `peers`, a single address without a port also matches in DNS answers and DHCP.
    pub addresses: Vec<End>,
    /// The end that `addresses` does not match; either end without `addresses`.
    pub peers: Vec<End>,
    /// Either end of the flow.
    pub ports: Vec<Ports>,
    /// The DNS query or answer, TLS server name, HTTP host or DHCP client: this name, or one below it. A `*` stands for any text.
    pub names: Vec<Name>,
    pub community_ids: Vec<Word>,
    /// Either end of the flow.
    pub pods: Vec<Pod>,
    /// A part of the message of an alert or a notice, in any case.
    pub messages: Vec<Word>,
    pub hashes: Vec<FileHash>,
    pub urls: Vec<Url>,
    /// The JA4 fingerprint of a TLS or QUIC client.
    pub ja4: Vec<Word>,
    pub excluded: Exclusions,
}

/// An observation that matches any of these values is left out. They match as those of a [`Filter`] do, but
/// ignore DNS answers and DHCP. So excluding a CDN keeps the lookups of other names that point to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exclusions {
    pub rules: Vec<u32>,
    pub addresses: Vec<End>,
    pub ports: Vec<Ports>,
    pub names: Vec<Name>,
    pub messages: Vec<Word>,
}

/// The types that policies decide on: alerts and drops.
pub const EVENT_TYPES: [ObservationType; 2] = [ObservationType::Signature, ObservationType::ClusterFlow];
/// The types that archives have. An alert without addresses has the type `log`.
pub const ARCHIVED_TYPES: [ObservationType; 3] = [EVENT_TYPES[0], EVENT_TYPES[1], ObservationType::Log];
/// The types that have a message.
pub const MESSAGE_TYPES: [ObservationType; 2] = [ObservationType::Signature, ObservationType::Notice];

impl Filter {
    /// The first time that is too late for this page.
    pub fn end(&self) -> Option<Timestamp> {
        let of_page = self
            .before
            .map(|last| trawl_text::shift(last.time, SignedDuration::from_nanos(1)));
        self.until.into_iter().chain(of_page).min()
    }

    /// Whether this type is searched.
    pub fn includes(&self, type_: ObservationType) -> bool {
        self.types.is_empty() || self.types.contains(&type_)
    }

    /// Converts a `log` record of Suricata that was found under its own type. So an answer has only the searched types.
    pub fn convert(&self, record: &mut Observation) {
        if !self.includes(record.observation_type) {
            record.convert_to_own_type();
        }
    }

    /// Whether it selects by details that the archives of sensors do not index.
    pub fn needs_engine(&self) -> bool {
        !(self.names.is_empty()
            && self.pods.is_empty()
            && self.hashes.is_empty()
            && self.urls.is_empty()
            && self.ja4.is_empty())
    }

    /// Whether this analyzer writes observations that can match. `None` stands for any analyzer of a sensor.
    pub fn depends_on(&self, analyzer: Option<&str>) -> bool {
        use ObservationType::{ClusterFlow, Connection, Log, Signature, Weird};
        let types = match self.types.as_slice() {
            [] => ObservationType::ALL,
            types => types,
        };
        let needs_alerts = !self.severities.is_empty() || !self.rules.is_empty();
        types.iter().any(|type_| match type_ {
            Signature => analyzer != Some("Zeek"),
            _ if needs_alerts => false,
            ClusterFlow => false,
            Connection | Weird | Log => true,
            _ if type_.eve_log().is_some() => true,
            _ => analyzer != Some("Suricata"),
        })
    }
}

/// Whether the taps or the nodes of a [`Filter`] include this name.
pub fn selects(words: &[Word], name: &str) -> bool {
    words.is_empty() || words.iter().any(|word| word.as_str() == name)
}

/// Why a text is no value of a filter. It does not repeat the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    #[error("not an IP address, an address with its port, or a network such as 192.0.2.0/24")]
    Network,
    #[error("not a port from 1 to 65535, or a range such as 9000-9100")]
    Port,
    #[error("not the number of a rule")]
    Rule,
    #[error("not a number from 1 to 255")]
    Severity,
    #[error("not a JA4 fingerprint such as t13d1516h2_8daaf6152771_e5627efa2ab1; records have no JA3")]
    Ja4,
    #[error("not a community ID such as 1:LQU9qZlK+B5F3KDmev6m5PMibrg=")]
    CommunityId,
    #[error("not a pod in the form NAMESPACE/NAME")]
    Pod,
    #[error("must have 1 to 256 bytes")]
    Length,
    #[error("not an MD5, SHA-1 or SHA-256 hash, which has 32, 40 or 64 hex digits")]
    Hash,
    #[error(
        "not a URL such as http://example.com/a, or a path such as /a, with at most 256 bytes in each part"
    )]
    Url,
    #[error("not the id of an observation, which has 32 hex digits")]
    Id,
    #[error("not the id of a record, which has 32 hex digits, or at least its first 4")]
    IdPrefix,
    #[error("not the place of a record, as the page before has stated it")]
    Position,
    #[error(
        "not one of signature, connection, dns, http, tls, certificate, file, notice, weird, cluster_flow and log"
    )]
    Type,
}

/// Parses the name of a type. `alert` stands for `signature`.
///
/// # Errors
/// [`ValueError::Type`].
pub fn parse_type(text: &str) -> Result<ObservationType, ValueError> {
    let name = if text == "alert" { "signature" } else { text };
    let mut types = ObservationType::ALL.iter().copied();
    types.find(|type_| type_.as_str() == name).ok_or(ValueError::Type)
}

/// Any text that is compared as a whole. Control characters become spaces, as they do in observations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word(Text);

impl Word {
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

impl FromStr for Word {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        match text.len() {
            1..=256 => Ok(Self(text.into())),
            _ => Err(ValueError::Length),
        }
    }
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The name of a host, in the form of [`Name::canonical`]. It may have any characters, since names on the wire do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name(Word);

impl Name {
    /// In lower case, and without dots at its end.
    pub fn canonical(name: &str) -> String {
        name.trim_end_matches('.').to_ascii_lowercase()
    }

    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// The whole labels after its last `*`.
    pub fn domain(&self) -> Option<Self> {
        match self.as_str().rsplit_once('*') {
            None => Some(self.clone()),
            Some((_, end)) => end.split_once('.')?.1.parse().ok(),
        }
    }
}

impl FromStr for Name {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        Self::canonical(text).parse().map(Self)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_about_types_names_them_all() {
        for type_ in ObservationType::ALL {
            assert_eq!(parse_type(type_.as_str()), Ok(*type_));
            assert!(ValueError::Type.to_string().contains(type_.as_str()));
        }
    }
}

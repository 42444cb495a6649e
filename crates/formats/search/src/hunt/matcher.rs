//! Finds the indicators of a row, in a time that does not depend on their number.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use ahash::HashMap;
use ipnet::IpNet;
use trawl_events::details::ObservationType::{Connection, Log, Tls};

use super::{Indicator, Kind};
use crate::filter::Name;
use crate::plan::{self, Field, Mention, Row, Value};

/// An indicator that a row has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Match {
    /// Its place in the list.
    pub place: usize,
    /// For an `https` URL: the row has only its host, in a TLS handshake.
    pub is_only_host: bool,
}

#[derive(Default)]
pub struct Matcher {
    indicators: Vec<Indicator>,
    kinds: BTreeSet<Kind>,
    networks: HashMap<IpNet, usize>,
    /// The lengths of their prefixes, for IPv4 and for IPv6.
    prefixes: [BTreeSet<u8>; 2],
    names: HashMap<String, usize>,
    /// By their hosts.
    urls: HashMap<String, Vec<usize>>,
    /// The `https` URLs whose host is an address, to which a client sends no server name.
    url_addresses: HashMap<IpAddr, Vec<usize>>,
    /// Hashes and JA4.
    words: HashMap<String, usize>,
}

/// Leaves out the indicators, which are search terms.
impl fmt::Debug for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} indicators", self.indicators.len())
    }
}

impl Matcher {
    /// A repeated indicator matches only once.
    pub fn new(indicators: Vec<Indicator>) -> Self {
        let (mut own, mut urls) = (Self::default(), ahash::HashSet::default());
        for (place, indicator) in indicators.iter().enumerate() {
            own.kinds.insert(indicator.kind());
            match indicator {
                Indicator::Network(network) => {
                    let network = network.get();
                    own.prefixes[usize::from(network.addr().is_ipv6())].insert(network.prefix_len());
                    own.networks.insert(network.trunc(), place);
                }
                Indicator::Name(name) => own.names.extend([(name.to_string(), place)]),
                Indicator::Url(url) if urls.insert(url.to_string()) => {
                    let host = url.host.as_ref().map_or("", Name::as_str);
                    own.urls.entry(host.into()).or_default().push(place);
                    if let (true, Ok(address)) = (url.is_https, host.trim_matches(['[', ']']).parse()) {
                        own.url_addresses.entry(address).or_default().push(place);
                    }
                }
                Indicator::Url(_) => {}
                Indicator::Hash(_) | Indicator::Ja4(_) => own.words.extend([(indicator.to_string(), place)]),
            }
        }
        Self { indicators, ..own }
    }

    pub fn indicator(&self, place: usize) -> &Indicator {
        &self.indicators[place]
    }

    pub fn needs(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind) || (kind == Kind::Address && !self.url_addresses.is_empty())
    }

    pub fn has_urls(&self) -> bool {
        !self.urls.is_empty()
    }

    fn networks_of(&self, address: IpAddr) -> impl Iterator<Item = usize> {
        let lengths = self.prefixes[usize::from(address.is_ipv6())].iter();
        lengths.filter_map(move |length| {
            self.networks
                .get(&IpNet::new(address, *length).ok()?.trunc())
                .copied()
        })
    }

    fn domains_of(&self, name: &str) -> impl Iterator<Item = usize> {
        let below_dots = name.match_indices('.').map(|(dot, _)| &name[dot + 1..]);
        let endings = below_dots.chain([name]);
        endings.filter_map(|ending| self.names.get(ending).copied())
    }

    /// The indicators that a row can match because it has this value as an end, as its name, or as a hash or a JA4.
    pub fn candidates(&self, kind: Kind, value: &str) -> Vec<usize> {
        let listed = |places: Option<&Vec<usize>>| places.cloned().unwrap_or_default();
        match (kind, value.parse()) {
            (Kind::Address, Ok(address)) => {
                let of_urls = listed(self.url_addresses.get(&address));
                self.networks_of(address).chain(of_urls).collect()
            }
            (Kind::Name, _) => self
                .domains_of(value)
                .chain(listed(self.urls.get(value)))
                .collect(),
            _ => Vec::from_iter(self.words.get(value).copied()),
        }
    }

    /// Adds the matches of a row, each once, and tells `seen` the kinds of values that the row has.
    pub fn find(&self, row: &impl Row, found: &mut Vec<Match>, mut seen: impl FnMut(Kind)) {
        let whole = |place| Match {
            place,
            is_only_host: false,
        };
        let ends = ends(row);
        for address in ends.into_iter().flatten() {
            seen(Kind::Address);
            found.extend(self.networks_of(address).map(whole));
        }
        if !row.is(Field::Type, Connection.as_str()) {
            let (name, details) = (row.get(Field::Name), row.get(Field::Details));
            let [name, details] = [&name, &details].map(|value| value.as_ref().and_then(Value::text));
            let (details, mut path) = (details.unwrap_or_default(), None);
            if let Some(name) = name {
                seen(Kind::Name);
                found.extend(self.domains_of(name).map(whole));
            }
            for mention in plan::mentions(row, details) {
                match mention {
                    Mention::Address(address) => found.extend(self.networks_of(address).map(whole)),
                    Mention::Name(name) => {
                        seen(Kind::Name);
                        found.extend(self.domains_of(&Name::canonical(name)).map(whole));
                    }
                }
            }
            let urls = name.and_then(|name| self.urls.get(name));
            let needs_pairs = urls.is_some() || !self.words.is_empty();
            for (is_path, text) in plan::indicators(if needs_pairs { details } else { "" }) {
                if is_path {
                    path = Some(text);
                } else {
                    seen(Kind::of_word(text));
                    found.extend(self.words.get(text).copied().map(whole));
                }
            }
            let of_server = ends[1].and_then(|server| self.url_addresses.get(&server));
            let urls = urls.into_iter().chain(of_server).flatten();
            found.extend(urls.filter_map(|place| self.match_url(*place, row, name, path)));
        }
        found.sort_unstable();
        found.dedup_by_key(|found| found.place);
    }

    fn match_url(
        &self,
        place: usize,
        row: &impl Row,
        name: Option<&str>,
        path: Option<&str>,
    ) -> Option<Match> {
        let Indicator::Url(url) = &self.indicators[place] else {
            return None;
        };
        let start = url.path.as_ref().map_or("/", |path| path.as_str());
        let has_path = name == url.host.as_ref().map(Name::as_str)
            && path.is_some_and(|path| path.starts_with(&plan::in_json(start)));
        let is_handshake = || {
            row.is(Field::Type, Tls.as_str())
                || (row.is(Field::Type, Log.as_str())
                    && (row.is(Field::Subtype, "tls") || row.is(Field::Subtype, "quic")))
        };
        (has_path || (url.is_https && is_handshake())).then_some(Match {
            place,
            is_only_host: !has_path,
        })
    }
}

/// The source and the destination.
pub(super) fn ends(row: &impl Row) -> [Option<IpAddr>; 2] {
    [Field::SourceIp, Field::DestinationIp].map(|end| match row.get(end)? {
        Value::Address(address) => Some(address),
        _ => None,
    })
}

//! The meaning of a filter, for every store and for the archives of sensors.

use trawl_events::details::ObservationType;
use trawl_events::pod::Pod;
use trawl_events::values::Severity;

use super::{End, Filter, MESSAGE_TYPES, Name, Ports, Position, Url, Word};
use crate::plan::{Detail, Field, Predicate};

const SOURCE: [Field; 2] = [Field::SourceIp, Field::SourcePort];
const DESTINATION: [Field; 2] = [Field::DestinationIp, Field::DestinationPort];

/// A field of a filter without values selects everything.
fn if_given<T>(values: &[T], select: impl FnOnce(&[T]) -> Predicate) -> Predicate {
    match values {
        [] => Predicate::TRUE,
        _ => select(values),
    }
}

fn any_of<T>(values: &[T], select: impl Fn(&T) -> Predicate) -> Predicate {
    if_given(values, |values| Predicate::any(values.iter().map(select)))
}

fn words(field: Field, words: &[Word]) -> Predicate {
    if_given(words, |words| {
        Predicate::texts(field, words.iter().map(Word::as_str))
    })
}

impl Filter {
    /// The observations that match.
    pub fn predicate(&self) -> Predicate {
        let direction = |first, second| {
            let at = |side, wanted| if_given(wanted, |wanted| ends(side, wanted));
            Predicate::all([at(first, &self.addresses), at(second, &self.peers)])
        };
        Predicate::all([
            self.readable_types(),
            Predicate::period(self.since, self.end()),
            any_of(self.before.as_slice(), older_than),
            any_of(self.id.as_slice(), |prefix| Predicate::Ids(prefix.range())),
            self.sensors(),
            words(Field::CommunityId, &self.community_ids),
            if_given(&self.rules, rules),
            if_given(&self.severities, severities),
            Predicate::any([
                direction(SOURCE, DESTINATION),
                direction(DESTINATION, SOURCE),
                self.mentioned_addresses(),
            ]),
            if_given(&self.ports, ports),
            self.pods(),
            if_given(&self.names, |wanted| {
                Predicate::any([names(wanted), mentioned_names(wanted)])
            }),
            if_given(&self.messages, messages_with),
            any_of(&self.hashes, |hash| {
                Predicate::details(Detail::Hash(hash.to_string()))
            }),
            any_of(&self.urls, url),
            any_of(&self.ja4, |ja4| Predicate::details(Detail::Ja4(ja4.to_string()))),
            self.exclusions().negated(),
        ])
    }

    /// A record of DNS or DHCP names one of its single addresses.
    fn mentioned_addresses(&self) -> Predicate {
        let alone = self
            .addresses
            .iter()
            .filter(|end| end.port.is_none() && self.peers.is_empty());
        Predicate::mentioning(alone.filter_map(|end| Some(Detail::Addresses(vec![end.network.host()?]))))
    }

    /// The rows of its taps and nodes.
    pub fn sensors(&self) -> Predicate {
        Predicate::all([words(Field::TapName, &self.taps), words(Field::Node, &self.nodes)])
    }

    /// One of its pods is at either end.
    pub fn pods(&self) -> Predicate {
        let ends = [
            (Field::SourcePod, Field::SourcePodNamespace),
            (Field::DestinationPod, Field::DestinationPodNamespace),
        ];
        any_of(&self.pods, |pod: &Pod| {
            Predicate::any(ends.map(|(name, namespace)| {
                Predicate::texts(name, [pod.name.as_str()])
                    .and(Predicate::texts(namespace, [pod.namespace.as_str()]))
            }))
        })
    }

    /// The rows of its types, and Suricata's `log` records that can be read as them.
    fn readable_types(&self) -> Predicate {
        let types = match self.types.as_slice() {
            [] => ObservationType::ALL,
            types => types,
        };
        let log = |type_: &ObservationType| {
            type_
                .eve_log()
                .or((*type_ == ObservationType::Signature).then_some("alert"))
        };
        let logs = Vec::from_iter(types.iter().filter_map(log));
        if logs.is_empty() || types.contains(&ObservationType::Log) {
            return Predicate::types(types);
        }
        Predicate::types(&[types, &[ObservationType::Log]].concat()).and(Predicate::any([
            Predicate::types(types),
            Predicate::eve_logs(logs),
        ]))
    }

    fn exclusions(&self) -> Predicate {
        let excluded = &self.excluded;
        Predicate::any([
            rules(&excluded.rules),
            ends(SOURCE, &excluded.addresses),
            ends(DESTINATION, &excluded.addresses),
            ports(&excluded.ports),
            names(&excluded.names),
            messages_with(&excluded.messages),
        ])
    }
}

fn messages_with(parts: &[Word]) -> Predicate {
    if parts.is_empty() {
        return Predicate::FALSE;
    }
    let parts = parts.iter().map(Word::to_string).collect();
    Predicate::any([Predicate::types(&MESSAGE_TYPES), Predicate::addressless_alerts()])
        .and(Predicate::details(Detail::Message(parts)))
}

fn older_than(last: &Position) -> Predicate {
    let lower_id = last
        .id
        .0
        .checked_sub(1)
        .map(|greatest| Predicate::Ids(0..=greatest));
    Predicate::any(
        [Predicate::period(None, Some(last.time))]
            .into_iter()
            .chain(lower_id),
    )
}

fn rules(rules: &[u32]) -> Predicate {
    Predicate::numbers(Field::RuleId, rules.iter().copied())
}

/// The lowest severity includes every priority below it.
fn severities(wanted: &[u8]) -> Predicate {
    let below = wanted
        .contains(&Severity::LOWEST_LEVEL)
        .then(|| Predicate::Between(Field::Severity, Severity::LOWEST_LEVEL.into()..=u64::MAX));
    Predicate::any(
        below
            .into_iter()
            .chain([Predicate::numbers(Field::Severity, wanted.iter().copied())]),
    )
}

fn ends([address, port]: [Field; 2], ends: &[End]) -> Predicate {
    Predicate::any(ends.iter().map(|end| {
        let at_port = any_of(end.port.as_slice(), |number| Predicate::numbers(port, [*number]));
        Predicate::in_network(address, end.network).and(at_port)
    }))
}

fn ports(ports: &[Ports]) -> Predicate {
    let (single, ranges): (Vec<Ports>, Vec<Ports>) =
        ports.iter().partition(|ports| ports.first == ports.last);
    Predicate::any(
        [Field::SourcePort, Field::DestinationPort]
            .into_iter()
            .flat_map(|field| {
                let ranges = ranges
                    .iter()
                    .map(move |range| Predicate::Between(field, range.first.into()..=range.last.into()));
                ranges.chain([Predicate::numbers(field, single.iter().map(|port| port.first))])
            }),
    )
}

fn names(names: &[Name]) -> Predicate {
    Predicate::any(names.iter().map(Predicate::name))
}

/// A DNS answer or a DHCP client has one of the names. Skips a name that could match an address.
fn mentioned_names(names: &[Name]) -> Predicate {
    let is_name = |name: &&Name| {
        !name.as_str().contains(':') && name.as_str().contains(|c| !"0123456789.*".contains(c))
    };
    let names = Vec::from_iter(names.iter().filter(is_name).cloned());
    Predicate::mentioning((!names.is_empty()).then_some(Detail::Names(names)))
}

/// An HTTP request, or an alert on one.
fn url(Url { host, path, is_https }: &Url) -> Predicate {
    let of_host = any_of(host.as_slice(), |host| match host.as_str().contains('*') {
        true => Predicate::name(host),
        false => Predicate::texts(Field::Name, [host.as_str()]),
    });
    let request = Predicate::details(Detail::Path(path.as_ref().map_or("/", Word::as_str).into()));
    let handshake = Predicate::any([
        Predicate::types(&[ObservationType::Tls]),
        Predicate::types(&[ObservationType::Log]).and(Predicate::Log(vec!["tls", "quic"])),
        Predicate::types(&[ObservationType::Signature])
            .and(Predicate::details(Detail::Path(String::new())).negated()),
    ]);
    // A client sends no server name to an address.
    let address = host
        .as_ref()
        .and_then(|host| host.as_str().trim_matches(['[', ']']).parse().ok());
    match (is_https, address) {
        (false, _) => of_host.and(request),
        (true, None) => of_host.and(Predicate::any([handshake, request])),
        (true, Some(address)) => Predicate::any([
            of_host.and(request),
            Predicate::address(Field::DestinationIp, address).and(handshake),
        ]),
    }
}

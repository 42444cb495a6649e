//! The meaning of a filter, for every store and for the archives of sensors.

use trawl_events::details::ObservationType;
use trawl_events::pod::Pod;
use trawl_events::values::Severity;

use super::{Filter, MESSAGE_TYPES, Name, Network, Url, Word};
use crate::plan::{Detail, Field, Predicate};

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
            let at = |field, wanted| if_given(wanted, |wanted| networks(field, wanted));
            Predicate::all([at(first, &self.addresses), at(second, &self.peers)])
        };
        Predicate::all([
            self.readable_types(),
            Predicate::period(self.since, self.until),
            self.sensors(),
            words(Field::CommunityId, &self.community_ids),
            if_given(&self.rules, rules),
            if_given(&self.severities, severities),
            Predicate::any([
                direction(Field::SourceIp, Field::DestinationIp),
                direction(Field::DestinationIp, Field::SourceIp),
            ]),
            if_given(&self.ports, ports),
            self.pods(),
            if_given(&self.names, names),
            if_given(&self.messages, |parts| self.messages_with(parts)),
            any_of(&self.hashes, |hash| {
                Predicate::details(Detail::Hash(hash.to_string()))
            }),
            any_of(&self.urls, url),
            any_of(&self.ja4, |ja4| Predicate::details(Detail::Ja4(ja4.to_string()))),
            self.exclusions().negated(),
        ])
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
        let logs = Vec::from_iter(types.iter().filter_map(|type_| type_.eve_log()));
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
        let of_addressless = match excluded.rules.is_empty() {
            true => Predicate::FALSE,
            false => self.addressless(Detail::Number("signature_id", excluded.rules.clone())),
        };
        Predicate::any([
            rules(&excluded.rules),
            of_addressless,
            networks(Field::SourceIp, &excluded.addresses),
            networks(Field::DestinationIp, &excluded.addresses),
            ports(&excluded.ports),
            names(&excluded.names),
            self.messages_with(&excluded.messages),
        ])
    }

    fn messages_with(&self, parts: &[Word]) -> Predicate {
        if parts.is_empty() {
            return Predicate::FALSE;
        }
        let under = |key| Detail::Contains(key, parts.iter().map(Word::to_string).collect());
        Predicate::any([
            Predicate::types(&MESSAGE_TYPES).and(Predicate::details(under("message"))),
            self.addressless(under("signature")),
        ])
    }

    /// An alert without addresses is a `log` record, with the field names of EVE.
    fn addressless(&self, detail: Detail) -> Predicate {
        match self.includes(ObservationType::Log) {
            true => Predicate::eve_logs(["alert"]).and(Predicate::details(detail)),
            false => Predicate::FALSE,
        }
    }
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

fn networks(field: Field, networks: &[Network]) -> Predicate {
    Predicate::any(
        networks
            .iter()
            .map(|network| Predicate::in_network(field, *network)),
    )
}

fn ports(ports: &[u16]) -> Predicate {
    Predicate::any(
        [Field::SourcePort, Field::DestinationPort]
            .map(|field| Predicate::numbers(field, ports.iter().copied())),
    )
}

fn names(names: &[Name]) -> Predicate {
    Predicate::any(names.iter().cloned().map(Predicate::NameOrBelow))
}

/// An HTTP request, or an alert on one.
fn url(Url { host, path }: &Url) -> Predicate {
    let path = path.as_ref().map_or("/", Word::as_str);
    any_of(host.as_slice(), |host| {
        Predicate::texts(Field::Name, [host.as_str()])
    })
    .and(Predicate::details(Detail::Path(path.into())))
}

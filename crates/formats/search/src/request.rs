//! The requests of the gateway's search API: `GET /api/v1/namespaces/{namespace}/search/{kind}?{parameters}`.

use std::fmt::Display;
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::str::FromStr;

use jiff::Timestamp;

use crate::filter::{Exclusions, Filter, Id, MAX_EXCLUDED_RULES, MAX_VALUES, ValueError, Word, parse_type};

/// The segment of the path between the namespace and the [`Kind`].
pub const PATH_SEGMENT: &str = "search";
/// Records in an answer when the request names no limit.
pub const DEFAULT_LIMIT: usize = 100;
/// Most records in an answer.
pub const MAX_LIMIT: usize = 5000;
/// Most bytes of the parameters, apart from `before`. With it, every request fits into one query of the engine.
pub const MAX_QUERY_BYTES: usize = 1024;

/// The last segment of the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    Records,
    Alerts,
    Context,
    Host,
    Follow,
    Timeline,
}

trawl_text::wire_names! {
    Kind: Records = "records", Alerts = "alerts", Context = "context", Host = "host", Follow = "follow", Timeline = "timeline"
}

/// One search, with the type of its answer in [`crate::answer`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// The newest observations that match: [`Records`](crate::answer::Records).
    Records { filter: Filter, limit: usize },
    /// Counts of the alerts that match: [`AlertSummary`](crate::answer::AlertSummary). Without `since`, of one day.
    Alerts { filter: Filter },
    /// One observation and what belongs to it: [`Context`](crate::answer::Context).
    Context { id: Id },
    /// What a host did: [`HostSummary`](crate::answer::HostSummary). Without `since`, in one day.
    Host {
        address: IpAddr,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    },
    /// Observations as they reach the engine: one [`Update`](crate::answer::Update) a line. `cursor` is that of the last
    /// update of an earlier request.
    Follow { filter: Filter, cursor: Option<u64> },
    /// What a host did in the minutes around a time: [`HostTimeline`](crate::timeline::HostTimeline).
    Timeline {
        address: IpAddr,
        time: Timestamp,
        /// The archived alert whose context is looked up. Without it, that is the nearest one.
        alert: Option<Id>,
    },
}

/// What is wrong with a request. It repeats no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{parameter}: {problem}")]
pub struct InvalidRequest {
    pub parameter: String,
    pub problem: String,
    /// Whether the request has no parameter with this name.
    pub is_unknown: bool,
}

pub fn invalid(parameter: &str, problem: impl Display) -> InvalidRequest {
    InvalidRequest {
        parameter: trawl_text::clean(parameter, 32),
        problem: problem.to_string(),
        is_unknown: false,
    }
}

impl Request {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Records { .. } => Kind::Records,
            Self::Alerts { .. } => Kind::Alerts,
            Self::Context { .. } => Kind::Context,
            Self::Host { .. } => Kind::Host,
            Self::Follow { .. } => Kind::Follow,
            Self::Timeline { .. } => Kind::Timeline,
        }
    }

    /// Parses the query of a URL. An unknown parameter is refused, since ignoring it would widen the search.
    ///
    /// # Errors
    /// Names the first parameter that is wrong.
    pub fn parse(kind: Kind, query: &str) -> Result<Self, InvalidRequest> {
        let mut parameters = Parameters(form_urlencoded::parse(query.as_bytes()).into_owned().collect());
        let request = match kind {
            Kind::Records => Self::Records {
                filter: parameters.filter()?,
                limit: parameters.one("limit", limit)?.unwrap_or(DEFAULT_LIMIT),
            },
            Kind::Alerts => Self::Alerts {
                filter: parameters.filter()?,
            },
            Kind::Context => Self::Context {
                id: parameters.required("id", str::parse)?,
            },
            Kind::Host => {
                let Filter { since, until, .. } = parameters.period()?;
                let address = parameters.required("address", IpAddr::from_str)?.to_canonical();
                Self::Host {
                    address,
                    since,
                    until,
                }
            }
            Kind::Follow => Self::Follow {
                filter: parameters.filter()?,
                cursor: parameters.one("cursor", str::parse)?,
            },
            Kind::Timeline => Self::Timeline {
                address: parameters.required("address", IpAddr::from_str)?.to_canonical(),
                time: parameters.required("time", time)?,
                alert: parameters.one("alert", str::parse)?,
            },
        };
        if let Some((name, _)) = parameters.0.first() {
            return Err(InvalidRequest {
                is_unknown: true,
                ..invalid(name, format_args!("not a parameter of {kind}"))
            });
        }
        // The next page of a search must fit too.
        let query = request.query();
        let of_page = query.split('&').find(|pair| pair.starts_with("before="));
        match query.len() <= MAX_QUERY_BYTES + of_page.map_or(0, |pair| pair.len() + 1) {
            true => Ok(request),
            false => Err(invalid(
                "query",
                format_args!("longer than {MAX_QUERY_BYTES} bytes; search for fewer values"),
            )),
        }
    }

    /// The query of the URL.
    pub fn query(&self) -> String {
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(self.parameters())
            .finish()
    }

    /// The names and values in the query, not encoded.
    pub fn parameters(&self) -> Vec<(&'static str, String)> {
        let mut query = Query(Vec::new());
        match self {
            Self::Records { filter, limit } => query.filter(filter).add("limit", [limit]),
            Self::Alerts { filter } => query.filter(filter),
            Self::Context { id } => query.add("id", [id]),
            Self::Host {
                address,
                since,
                until,
            } => query
                .add("address", [address])
                .add("since", since)
                .add("until", until),
            Self::Follow { filter, cursor } => query.filter(filter).add("cursor", cursor),
            Self::Timeline { address, time, alert } => query
                .add("address", [address])
                .add("time", [time])
                .add("alert", alert),
        };
        query.0
    }
}

struct Query(Vec<(&'static str, String)>);

impl Query {
    fn add(&mut self, name: &'static str, values: impl IntoIterator<Item = impl Display>) -> &mut Self {
        for value in values {
            self.0.push((name, value.to_string()));
        }
        self
    }

    fn filter(&mut self, filter: &Filter) -> &mut Self {
        self.add("since", filter.since)
            .add("until", filter.until)
            .add("before", filter.before)
            .add("id", filter.id)
            .add("tap", &filter.taps)
            .add("node", &filter.nodes)
            .add("type", &filter.types)
            .add("severity", &filter.severities)
            .add("rule", &filter.rules)
            .add("address", &filter.addresses)
            .add("peer", &filter.peers)
            .add("port", &filter.ports)
            .add("name", &filter.names)
            .add("community_id", &filter.community_ids)
            .add("pod", &filter.pods)
            .add("message", &filter.messages)
            .add("hash", &filter.hashes)
            .add("url", &filter.urls)
            .add("ja4", &filter.ja4)
            .add("exclude_rule", &filter.excluded.rules)
            .add("exclude_address", &filter.excluded.addresses)
            .add("exclude_port", &filter.excluded.ports)
            .add("exclude_name", &filter.excluded.names)
            .add("exclude_message", &filter.excluded.messages)
    }
}

/// The parameters that are not taken yet.
struct Parameters(Vec<(String, String)>);

impl Parameters {
    fn all<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, InvalidRequest> {
        let values: Vec<_> = self.0.extract_if(.., |(key, _)| key == name).collect();
        let most = if name == "exclude_rule" {
            MAX_EXCLUDED_RULES
        } else {
            MAX_VALUES
        };
        if values.len() > most {
            return Err(invalid(name, format_args!("more than {most} values")));
        }
        let parsed = values.iter().map(|(_, value)| parse(value));
        parsed
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(name, error))
    }

    fn one<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, InvalidRequest> {
        let mut values = self.all(name, parse)?;
        match values.len() {
            0 | 1 => Ok(values.pop()),
            _ => Err(invalid(name, "given more than once")),
        }
    }

    fn required<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<T, InvalidRequest> {
        self.one(name, parse)?.ok_or_else(|| invalid(name, "required"))
    }

    fn period(&mut self) -> Result<Filter, InvalidRequest> {
        let (since, until) = (self.one("since", time)?, self.one("until", time)?);
        if since.zip(until).is_some_and(|(since, until)| since >= until) {
            return Err(invalid("until", "must be later than since"));
        }
        Ok(Filter {
            since,
            until,
            ..Filter::default()
        })
    }

    fn filter(&mut self) -> Result<Filter, InvalidRequest> {
        let severity = |text: &str| text.parse().map(NonZeroU8::get).or(Err(ValueError::Severity));
        let rule = |text: &str| text.parse().or(Err(ValueError::Rule));
        Ok(Filter {
            before: self.one("before", str::parse)?,
            id: self.one("id", str::parse)?,
            taps: self.all("tap", str::parse)?,
            nodes: self.all("node", str::parse)?,
            types: self.all("type", parse_type)?,
            severities: self.all("severity", severity)?,
            rules: self.all("rule", rule)?,
            addresses: self.all("address", str::parse)?,
            peers: self.all("peer", str::parse)?,
            ports: self.all("port", str::parse)?,
            names: self.all("name", str::parse)?,
            community_ids: self.all("community_id", community_id)?,
            pods: self.all("pod", str::parse)?,
            messages: self.all("message", str::parse)?,
            hashes: self.all("hash", str::parse)?,
            urls: self.all("url", str::parse)?,
            ja4: self.all("ja4", str::parse)?,
            excluded: Exclusions {
                rules: self.all("exclude_rule", rule)?,
                addresses: self.all("exclude_address", str::parse)?,
                ports: self.all("exclude_port", str::parse)?,
                names: self.all("exclude_name", str::parse)?,
                messages: self.all("exclude_message", str::parse)?,
            },
            ..self.period()?
        })
    }
}

/// A `+` that was pasted into a URL arrives as a space, and would silently match nothing.
fn community_id(text: &str) -> Result<Word, ValueError> {
    // Parsing turns control characters into spaces too, so it comes first.
    text.parse::<Word>()?.as_str().replace(' ', "+").parse()
}

fn limit(text: &str) -> Result<usize, String> {
    let limit = text.parse().ok().filter(|limit| (1..=MAX_LIMIT).contains(limit));
    limit.ok_or_else(|| format!("not a number from 1 to {MAX_LIMIT}"))
}

fn time(text: &str) -> Result<Timestamp, &'static str> {
    text.parse().or(Err("not a time such as 2026-08-29T12:00:00Z"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_parameter_survives_the_url() {
        let filter = "since=2026-08-29T10%3A00%3A00Z&until=2026-08-29T11%3A00%3A00.5Z&id=0a0a&tap=a&tap=b&node=n&type=dns\
            &severity=1&rule=7&address=10.0.0.0%2F8&peer=2001%3Adb8%3A%3A1&peer=%5B%3A%3A1%5D%3A80&port=53&port=1-9&name=example.com&community_id=1%3Aa%2Bb%3D\
            &pod=a%2Fb&message=a+b&exclude_rule=8&exclude_address=10.0.0.1&exclude_port=22&exclude_name=a.example&exclude_message=c";
        for (kind, query) in [
            (Kind::Records, format!("{filter}&limit=5")),
            (Kind::Alerts, filter.into()),
            (Kind::Follow, format!("{filter}&cursor=9")),
            (Kind::Context, format!("id={}", "0a".repeat(16))),
            (
                Kind::Host,
                "address=192.0.2.7&since=2026-08-29T10%3A00%3A00Z".into(),
            ),
        ] {
            let request = Request::parse(kind, &query).unwrap();
            assert_eq!((request.kind(), request.query()), (kind, query));
        }
    }

    #[test]
    fn refusal_names_the_parameter() {
        let (many, long) = (
            "port=1&".repeat(17),
            format!("name={}&", "a".repeat(250)).repeat(5),
        );
        for (query, parameter) in [
            ("query=*", "query"),
            ("adress=10.0.0.1", "adress"),
            ("limit=0", "limit"),
            ("limit=5001", "limit"),
            ("limit=1&limit=2", "limit"),
            ("severity=0", "severity"),
            ("port=65536", "port"),
            ("name=", "name"),
            ("since=yesterday", "since"),
            ("since=2026-01-02T00:00:00Z&until=2026-01-01T00:00:00Z", "until"),
            ("message=", "message"),
            ("exclude_rule=x", "exclude_rule"),
            (&"exclude_rule=1&".repeat(33), "exclude_rule"),
            (&many, "port"),
            (&long, "query"),
        ] {
            assert_eq!(
                Request::parse(Kind::Records, query).unwrap_err().parameter,
                parameter
            );
        }
        assert_eq!(
            Request::parse(Kind::Context, "").unwrap_err().to_string(),
            "id: required"
        );
    }

    #[test]
    fn community_id_with_a_control_character_survives_a_second_parse() {
        let request = Request::parse(Kind::Alerts, "community_id=1:a%00b=").unwrap();
        assert_eq!(Request::parse(Kind::Alerts, &request.query()), Ok(request));
    }

    #[test]
    fn unencoded_plus_of_a_community_id_is_kept() {
        let request = Request::parse(Kind::Alerts, "community_id=1:a+b=").unwrap();
        assert_eq!(request.query(), "community_id=1%3Aa%2Bb%3D");
    }

    proptest! {
        #[test]
        fn any_name_stays_one_value(name in "\\PC{1,40}x") {
            let filter = Filter { names: vec![name.parse().unwrap()], ..Filter::default() };
            let request = Request::Alerts { filter };
            prop_assert_eq!(Request::parse(Kind::Alerts, &request.query()), Ok(request));
        }
    }
}

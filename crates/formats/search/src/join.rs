//! Finds the records that belong to an alert or a connection.
//!
//! A community ID is a hash of addresses and ports, so a later connection from the same port has it too. Zeek writes it in
//! its connection record only, and that record only after the connection has ended. So the connection is chosen by
//! community ID and time, and its other records by its uid. Until it has ended, they are joined by their endpoints.

use std::collections::HashSet;

use jiff::SignedDuration;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_events::observation::{Endpoint, Flow};
use trawl_events::text::TextList;
use trawl_events::values::Address;
use trawl_text::shift;

use crate::answer::{Join, Related};
use crate::delivery::Span;

/// How far the times of two analyzers or nodes may differ for one packet.
pub const TOLERANCE: SignedDuration = SignedDuration::from_secs(2);
/// How far from a flow's known times its other records are looked for, and how long a DNS answer counts as its cause.
pub const JOIN_WINDOW: SignedDuration = SignedDuration::from_mins(10);

/// The times at which the flow of an observation is known to have existed.
pub fn lifetime(observation: &Observation) -> Span {
    let time = observation.event_time;
    match &observation.details {
        Details::Signature(alert) => Span::at(time).union(Span::at(alert.flow_start.unwrap_or(time))),
        Details::Connection(connection) => {
            let seconds = connection.duration_seconds.unwrap_or(0.0).max(0.0);
            let duration = SignedDuration::try_from_secs_f64(seconds).unwrap_or_default();
            Span::at(time).union(Span::at(shift(time, duration)))
        }
        _ => Span::at(time),
    }
}

/// The times at which the flow of `observation` and of `others` is known to have existed.
pub fn joint_lifetime<'a>(
    observation: &Observation,
    others: impl IntoIterator<Item = &'a Observation>,
) -> Span {
    others
        .into_iter()
        .map(lifetime)
        .fold(lifetime(observation), Span::union)
}

fn overlap(a: Span, b: Span) -> bool {
    a.first <= shift(b.last, TOLERANCE) && b.first <= shift(a.last, TOLERANCE)
}

fn uid(observation: &Observation) -> Option<&str> {
    Some(observation.flow.as_ref()?.zeek_uid.as_ref()?.as_str())
}

fn is_same_id(a: &Flow, b: &Flow) -> bool {
    a.community_id.is_some() && a.community_id == b.community_id
}

/// In either direction. Many of Zeek's logs name no protocol.
fn is_same_endpoints(a: &Flow, b: &Flow) -> bool {
    let sorted = |flow: &Flow| -> [Endpoint; 2] {
        [
            flow.source.min(flow.destination),
            flow.source.max(flow.destination),
        ]
    };
    sorted(a) == sorted(b)
        && a.protocol
            .as_ref()
            .zip(b.protocol.as_ref())
            .is_none_or(|(a, b)| a == b)
}

/// Whether `record` is a DNS answer that gave one end of `flow` the address of the other.
fn resolves(record: &Observation, flow: &Flow) -> bool {
    let details = record.typed_details();
    let (Details::Dns(dns), Some(lookup)) = (&*details, &record.flow) else {
        return false;
    };
    let asker = if record.is_from_resolver() {
        lookup.destination
    } else {
        lookup.source
    };
    let answers = dns.answers.iter().flat_map(TextList::as_slice);
    let mut addresses = answers.filter_map(|answer| Address::parse(answer.as_str()).ok());
    addresses.any(|address| {
        [(flow.source, flow.destination), (flow.destination, flow.source)]
            .iter()
            .any(|(client, server)| client.ip == asker.ip && server.ip == address)
    })
}

/// The candidates that belong to `subject`, each once and the oldest first.
pub fn related(subject: &Observation, candidates: Vec<Observation>) -> Vec<Related> {
    let Some(flow) = &subject.flow else {
        return Vec::new();
    };
    let connections = Connections::among(subject, flow, &candidates);
    let mut seen = HashSet::from([subject.id.clone()]);
    let mut related: Vec<_> = candidates
        .into_iter()
        .filter(|record| seen.insert(record.id.clone()))
        .filter_map(|observation| {
            let join = connections.join(flow, &observation)?;
            Some(Related { join, observation })
        })
        .collect();
    related.sort_by_key(|related| related.observation.event_time);
    related
}

/// Zeek's connections between the endpoints of the subject, by their uids.
struct Connections {
    /// Those that have the subject's uid, or its community ID and its time.
    own: HashSet<String>,
    /// Those of another time.
    other: HashSet<String>,
    /// The times of the subject and of its connections.
    span: Span,
    has_ended: bool,
}

impl Connections {
    fn among(subject: &Observation, flow: &Flow, candidates: &[Observation]) -> Self {
        let own_span = lifetime(subject);
        let mut connections = Self {
            own: uid(subject).map(str::to_owned).into_iter().collect(),
            other: HashSet::new(),
            span: own_span,
            has_ended: false,
        };
        for record in candidates.iter().chain([subject]) {
            let (Details::Connection(_), Some(own), Some(id)) = (&record.details, &record.flow, uid(record))
            else {
                continue;
            };
            let is_simultaneous = overlap(lifetime(record), own_span);
            if uid(subject) == Some(id) || is_same_id(own, flow) && is_simultaneous {
                connections.own.insert(id.into());
                connections.span = connections.span.union(lifetime(record));
                connections.has_ended = true;
            } else if !is_simultaneous {
                connections.other.insert(id.into());
            }
        }
        connections
    }

    fn join(&self, flow: &Flow, record: &Observation) -> Option<Join> {
        let own = record.flow.as_ref()?;
        let is_simultaneous = overlap(lifetime(record), self.span);
        match uid(record) {
            Some(id) if self.own.contains(id) => return Some(Join::Exact),
            _ if resolves(record, flow) => return Some(Join::Approximate),
            Some(id) if self.other.contains(id) => return None,
            _ => {}
        }
        if is_same_id(own, flow) && is_simultaneous {
            return Some(Join::Exact);
        }
        let may_belong = is_simultaneous || !self.has_ended;
        (is_same_endpoints(own, flow) && may_belong).then_some(Join::Approximate)
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};
    use trawl_fixtures::observations::{COMMUNITY_ID, alert, observation};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap()
    }

    /// A record of Zeek between the endpoints of the alert.
    fn zeek(id: u128, second: i64, uid: &str, details: Value) -> Value {
        let has_id = details.get("connection").is_some();
        let mut record = observation(id, at(second), details);
        record["flow"]["zeek_uid"] = uid.into();
        record["flow"]["community_id"] = has_id.then_some(COMMUNITY_ID).into();
        record
    }

    fn connection(id: u128, second: i64, uid: &str) -> Value {
        zeek(id, second, uid, json!({"connection": {"duration_seconds": 20.0}}))
    }

    fn joins(subject: Value, candidates: Vec<Value>) -> Vec<(u128, Join)> {
        let parse = |value| serde_json::from_value::<Observation>(value).unwrap();
        let related = related(&parse(subject), candidates.into_iter().map(parse).collect());
        let id = |related: &Related| u128::from_str_radix(&related.observation.id, 16).unwrap();
        related
            .iter()
            .map(|related| (id(related), related.join))
            .collect()
    }

    #[test]
    fn records_of_the_ended_connection_are_exact() {
        let http = zeek(3, -5, "C1", json!({"http": {}}));
        let candidates = vec![
            http.clone(),
            connection(2, -10, "C1"),
            alert(1, at(0)),
            alert(4, at(8)),
            http,
        ];
        assert_eq!(
            joins(alert(1, at(0)), candidates),
            [2, 3, 4].map(|id| (id, Join::Exact))
        );
    }

    #[test]
    fn records_of_an_open_connection_are_approximate() {
        let candidates = vec![zeek(3, -30, "C1", json!({"tls": {}}))];
        assert_eq!(joins(alert(1, at(0)), candidates), [(3, Join::Approximate)]);
    }

    #[test]
    fn earlier_connection_from_the_same_port_is_left_out() {
        let earlier = vec![
            connection(5, -300, "C0"),
            zeek(6, -299, "C0", json!({"http": {}})),
        ];
        assert_eq!(joins(alert(1, at(0)), earlier.clone()), []);
        let all = [earlier, vec![alert(7, at(-298)), connection(2, -10, "C1")]].concat();
        assert_eq!(joins(alert(1, at(0)), all), [(2, Join::Exact)]);
    }

    #[test]
    fn connection_without_a_community_id_is_approximate() {
        let mut record = connection(2, -10, "C1");
        record["flow"]["community_id"] = Value::Null;
        assert_eq!(joins(alert(1, at(0)), vec![record]), [(2, Join::Approximate)]);
    }

    #[test]
    fn lookup_of_the_server_is_approximate() {
        let lookup = |id, answer: &str| {
            let mut record = zeek(
                id,
                -12,
                "D1",
                json!({"dns": {"answers": ["cdn.example", answer]}}),
            );
            record["flow"]["destination"] = json!({"ip": "192.168.1.1", "port": 53});
            record
        };
        let candidates = vec![lookup(8, "203.0.113.10"), lookup(9, "203.0.113.100")];
        assert_eq!(
            joins(connection(2, -10, "C1"), candidates),
            [(8, Join::Approximate)]
        );
    }
}

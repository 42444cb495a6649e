//! The rows of the engine, in the format `trawl.search/v1`: `docs/contributing/cluster/sensor-worker.md`.
//!
//! The engine flattens objects, turns every value into text and drops empty ones. So the envelope of an observation is
//! stored as fields, and its `details` as one JSON text in `_msg`, from which they come back exactly. What searches need of
//! the details is repeated in fields of its own.

mod observation;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use serde_json::{Value, json};
use trawl_artifact::archive::{ArchiveOutcome, ArchiveRequest};
use trawl_events::Observation;
use trawl_events::details::{Details, Log, ObservationType};
use trawl_events::observation::{Duplication, Flow, SchemaVersion, Source, Tap};
use trawl_text::shift;

use crate::answer::{Archived, BlindPeriod, Decision};
use crate::delivery::Span;
use crate::filter::{Id, Name};
use crate::plan::{self, Field, Mention};
pub use observation::ObservationFields;

/// Value of the field `format`, which sets Trawl's rows apart in an engine that has others.
pub const FORMAT: &str = "trawl.search/v1";
/// The `observation_type` of the rows that are no observations.
pub const DECISION: &str = "decision";
pub const ARCHIVED: &str = "archived";
pub const GAP: &str = "gap";
pub const BLIND: &str = "blind";

/// The `sender` of the rows that the worker writes.
pub const WORKER: &str = "worker";
/// A row that is older than this is rare, and may come from a wrong clock.
pub const FAR_PAST: SignedDuration = SignedDuration::from_hours(31 * 24);

/// How often a sensor stores a blind period that lasts.
pub const BLIND_RENEWAL: SignedDuration = SignedDuration::from_secs(60);
/// A blind period that is neither renewed nor ended counts for so long after its last row.
pub const BLIND_LEASE: SignedDuration = SignedDuration::from_secs(90);

/// A row as the engine returns it.
pub type Fields = BTreeMap<String, String>;

/// [`Head::of`] relies on the order of the first two fields, here and in the other rows.
#[derive(Serialize)]
struct ObservationRow<'a> {
    _time: Timestamp,
    observation_type: ObservationType,
    id: &'a str,
    observed_at: Timestamp,
    source: &'a Source,
    #[serde(skip_serializing_if = "Option::is_none")]
    tap: Option<&'a Tap>,
    #[serde(rename = "target.node", skip_serializing_if = "Option::is_none")]
    node: Option<&'a str>,
    #[serde(rename = "target.interface")]
    interface: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    flow: Option<&'a Flow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    duplication: Option<Duplication>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_id: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    severity: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    /// The addresses and names in DNS answers and DHCP. The rows of 0.4.0 lack them, and so lack `has_mentions`.
    #[serde(skip_serializing_if = "String::is_empty")]
    mentions: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    has_mentions: Option<u8>,
    _msg: String,
}

#[derive(Serialize)]
struct DecisionRow {
    _time: Timestamp,
    observation_type: &'static str,
    id: String,
    _msg: String,
}

#[derive(Serialize)]
struct ArchivedRow<'a> {
    _time: Timestamp,
    observation_type: &'static str,
    id: &'a str,
    expires_at: Timestamp,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_context: bool,
    _msg: ArchiveOutcome,
}

#[derive(Serialize)]
struct GapRow<'a> {
    _time: Timestamp,
    observation_type: &'static str,
    /// Seconds since the epoch, rounded outwards.
    from: i64,
    to: i64,
    count: u64,
    _msg: &'a str,
}

#[derive(Serialize)]
struct BlindRow<'a> {
    _time: Timestamp,
    observation_type: &'static str,
    kind: &'a str,
    analyzer: &'a str,
    /// Seconds since the epoch, rounded outwards.
    from: i64,
    to: i64,
    ongoing: bool,
    intermittent: bool,
    _msg: &'a str,
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
}

fn write(row: &impl Serialize, output: &mut Vec<u8>) {
    serde_json::to_writer(&mut *output, row).expect("all keys are strings, and a vector takes every write");
    output.push(b'\n');
}

/// Appends the row of an observation as one line.
pub fn write_observation(observation: &Observation, output: &mut Vec<u8>) {
    let row = ObservationRow {
        tap: Some(&observation.tap),
        node: Some(observation.target.node.as_str()),
        ..sensor_row(observation)
    };
    write(&row, output);
}

/// The same without tap and node, which the worker sets for the rows of a sensor.
pub fn write_sensor_observation(observation: &Observation, output: &mut Vec<u8>) {
    write(&sensor_row(observation), output);
}

fn sensor_row(observation: &Observation) -> ObservationRow<'_> {
    let details = &observation.details;
    let (alert, json) = (observation.alert(), to_json(details));
    let fields = ObservationFields::new(observation);
    let mentions = plan::mentions(&fields, &json).map(|mention| match mention {
        Mention::Address(address) => plan::mention_word(address),
        Mention::Name(name) => Name::canonical(name),
    });
    ObservationRow {
        mentions: Vec::from_iter(mentions).join(" "),
        has_mentions: matches!(details, Details::Dns(_) | Details::Log(_)).then_some(1),
        _time: observation.event_time,
        observation_type: observation.observation_type,
        id: &observation.id,
        observed_at: observation.observed_at,
        source: &observation.source,
        tap: None,
        node: None,
        interface: observation.target.interface.as_str(),
        flow: observation.flow.as_ref(),
        duplication: observation.duplication,
        rule_id: alert.as_ref().map(|alert| alert.rule_id),
        severity: alert.as_ref().map(|alert| alert.severity.get()),
        name: host_name(details).map(Name::canonical),
        bytes: payload_bytes(details),
        _msg: json,
    }
}

/// Appends the row of the decision on the event `id`, which happened at `event_time`.
pub fn write_decision(id: Id, event_time: Timestamp, decision: &Decision, output: &mut Vec<u8>) {
    let row = DecisionRow {
        _time: event_time,
        observation_type: DECISION,
        id: id.to_string(),
        _msg: to_json(decision),
    };
    write(&row, output);
}

/// Appends the row that says what a sensor has archived for an event. The worker sets its tap and node.
pub fn write_archived(request: &ArchiveRequest, outcome: ArchiveOutcome, output: &mut Vec<u8>) {
    let row = ArchivedRow {
        _time: request.time,
        observation_type: ARCHIVED,
        id: &request.id,
        expires_at: request
            .time
            .checked_add(request.retention)
            .unwrap_or(Timestamp::MAX),
        has_context: request.context_of_each_host,
        _msg: outcome,
    };
    write(&row, output);
}

/// The content of such a row; `None` when it is invalid.
pub fn read_archived(fields: &Fields) -> Option<Archived> {
    Some(Archived {
        tap: fields.get("tap.name")?.as_str().into(),
        outcome: serde_json::from_value(json!(fields.get("_msg")?)).ok()?,
        expires_at: fields.get("expires_at")?.parse().ok()?,
        context_periods: None,
        has_context: fields.get("has_context").is_some_and(|text| text == "true"),
    })
}

/// Appends the row that tells searches of `count` lost observations. Its time tells it from the sender's other gaps.
pub fn write_gap(now: Timestamp, span: Span, count: u64, cause: &str, output: &mut Vec<u8>) {
    let row = GapRow {
        _time: now,
        observation_type: GAP,
        from: span.first.as_second(),
        to: span.last.as_second() + 1,
        count,
        _msg: cause,
    };
    write(&row, output);
}

/// Appends the row with the state of a blind period at `time`, which is not before its `to`. The worker sets its tap and
/// node.
pub fn write_blind_period(time: Timestamp, period: &BlindPeriod, output: &mut Vec<u8>) {
    let row = BlindRow {
        _time: time,
        observation_type: BLIND,
        kind: period.kind.as_str(),
        analyzer: period.analyzer.as_ref().map_or("", |name| name.as_str()),
        from: period.from.as_second(),
        to: period.to.as_second() + i64::from(period.to.subsec_nanosecond() > 0),
        ongoing: period.ongoing,
        intermittent: period.intermittent,
        _msg: period.message.as_str(),
    };
    write(&row, output);
}

/// The period whose newest row this is; `None` when the row is invalid.
pub fn read_blind_period(fields: &Fields, now: Timestamp) -> Option<BlindPeriod> {
    let text = |name: &str| {
        fields
            .get(name)
            .map(String::as_str)
            .filter(|text| !text.is_empty())
    };
    let time = |name| Timestamp::from_second(text(name)?.parse().ok()?).ok();
    let (to, is_open) = (time("to")?, text("ongoing") == Some("true"));
    let expires = if is_open { shift(to, BLIND_LEASE) } else { to };
    Some(BlindPeriod {
        tap: text("tap.name")?.into(),
        node: text("target.node")?.into(),
        kind: text("kind")?.into(),
        analyzer: text("analyzer").map(Into::into),
        message: text("_msg").unwrap_or_default().into(),
        from: time("from").filter(|from| *from <= to)?,
        to: now.clamp(to, expires),
        ongoing: is_open && now < expires,
        intermittent: text("intermittent") == Some("true"),
    })
}

/// The DNS query, TLS server name or HTTP host of an observation.
pub fn host_name(details: &Details) -> Option<&str> {
    match details {
        Details::Dns(dns) => Some(dns.query.as_ref()?.as_str()),
        Details::Tls(tls) => Some(tls.server_name.as_ref()?.as_str()),
        Details::Http(http) => Some(without_port(http.host.as_ref()?.as_str())),
        Details::Signature(alert) => Some(without_port(alert.host.as_ref()?.as_str())),
        Details::Log(log) => logged_name(log).map(without_port),
        _ => None,
    }
}

/// Zeek's quic.log has the name at its top, and a record of EVE in an object named after its type.
fn logged_name(log: &Log) -> Option<&str> {
    let pointers: &[&str] = match log.name.as_str() {
        "quic" | "tls" => &["/sni"],
        "http" => &["/hostname"],
        // Suricata 8 has a list of queries.
        "dns" => &["/rrname", "/queries/0/rrname"],
        _ => return None,
    };
    let of_eve = log.fields.get(log.name.as_str());
    let of_eve = of_eve.and_then(|body| pointers.iter().find_map(|pointer| body.pointer(pointer)));
    of_eve.or(log.fields.get("server_name"))?.as_str()
}

pub(crate) fn without_port(host: &str) -> &str {
    let is_host = |name: &str| name.ends_with(']') || !name.contains(':');
    match host.rsplit_once(':') {
        Some((name, port)) if is_host(name) && port.parse::<u16>().is_ok() => name,
        _ => host,
    }
}

fn payload_bytes(details: &Details) -> Option<u64> {
    let Details::Connection(connection) = details else {
        return None;
    };
    let directions = [connection.source_bytes, connection.destination_bytes];
    directions.into_iter().flatten().reduce(u64::saturating_add)
}

/// The observation of a row; `None` when it is invalid.
pub fn read_observation(fields: &Fields) -> Option<Observation> {
    let text = |name: &str| fields.get(name).map_or("", String::as_str);
    let optional = |name: &str| Some(text(name)).filter(|text| !text.is_empty());
    let number = |name: &str| optional(name).and_then(|text| text.parse::<u16>().ok());
    let endpoint = |side: &str| json!({"ip": text(&format!("flow.{side}.ip")), "port": number(&format!("flow.{side}.port"))});
    let pod = |side: &str| {
        let field = |name: &str| optional(&format!("flow.pods.{side}.{name}"));
        Some(json!({"namespace": field("namespace")?, "name": field("name")?, "workload": field("workload")}))
    };
    let pods = optional("flow.pods.lookup")
        .map(|lookup| json!({"lookup": lookup, "source": pod("source"), "destination": pod("destination")}));
    let flow = optional("flow.source.ip").map(|_| {
        json!({
            "source": endpoint("source"), "destination": endpoint("destination"),
            "protocol": optional("flow.protocol"), "vlan": number("flow.vlan"), "pods": pods,
            "community_id": optional("flow.community_id"), "zeek_uid": optional("flow.zeek_uid"),
        })
    });
    let observation: Observation = serde_json::from_value(json!({
        "schema_version": SchemaVersion::V1Alpha1,
        "id": text("id"),
        "event_time": text("_time"),
        "observed_at": text("observed_at"),
        "source": {"kind": text("source.kind"), "version": optional("source.version")},
        "tap": {"namespace": text("tap.namespace"), "name": text("tap.name"), "uid": text("tap.uid")},
        "target": {"node": text("target.node"), "interface": text("target.interface")},
        "observation_type": text("observation_type"),
        "details": serde_json::from_str::<Value>(text("_msg")).ok()?,
        "flow": flow,
        "duplication": optional("duplication"),
    }))
    .ok()?;
    observation.validate().ok().map(|()| observation)
}

/// Who wrote some rows.
#[derive(Clone, Debug)]
pub enum Sender {
    /// As the worker has authenticated it.
    Sensor {
        tap: Tap,
        node: String,
    },
    Worker,
}

impl Sender {
    pub fn name(&self) -> String {
        match self {
            Self::Sensor { tap, node } => format!("{}/{node}", tap.uid.as_str()),
            Self::Worker => WORKER.into(),
        }
    }

    /// A store puts these in place of the fields of the rows, so a sensor cannot speak for another, or for the worker.
    pub fn fields(&self) -> Vec<(Field, String)> {
        let mut fields = vec![(Field::Sender, self.name())];
        if let Self::Sensor { tap, node } = self {
            fields.extend([
                (Field::TapNamespace, tap.namespace.as_str().into()),
                (Field::TapName, tap.name.as_str().into()),
                (Field::TapUid, tap.uid.as_str().into()),
                (Field::Node, node.clone()),
            ]);
        }
        fields
    }
}

/// What a spool needs to know of a row, from the start of its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    pub time: Timestamp,
    /// Whether it is an alert, a decision or an archive outcome, for which a spool keeps a reserve.
    pub is_essential: bool,
}

impl Head {
    /// `None` for a line that this module did not write, or not to its end.
    pub fn of(line: &[u8]) -> Option<Self> {
        let rest = line
            .strip_prefix(br#"{"_time":""#)
            .filter(|_| line.ends_with(b"}\n"))?;
        let (time, rest) = rest.split_at(rest.iter().position(|byte| *byte == b'"')?);
        let type_ = rest.strip_prefix(br#"","observation_type":""#)?;
        let type_ = str::from_utf8(type_.split(|byte| *byte == b'"').next()?).ok()?;
        Some(Self {
            time: str::from_utf8(time).ok()?.parse().ok()?,
            is_essential: matches!(type_, "signature" | DECISION | ARCHIVED),
        })
    }
}

#[cfg(test)]
mod tests {
    use trawl_fixtures::observations::{alert, observation};

    use super::*;

    fn line_of(observation: Value) -> Vec<u8> {
        let mut line = Vec::new();
        write_observation(&serde_json::from_value(observation).unwrap(), &mut line);
        line
    }

    #[test]
    fn head_tells_time_and_alerts_and_refuses_cut_lines() {
        let time: Timestamp = "2026-08-29T12:00:00.25Z".parse().unwrap();
        let lookalike = json!({"dns": {"query": r#"","observation_type":"signature""#}});
        for (observation, is_essential) in [(alert(1, time), true), (observation(1, time, lookalike), false)]
        {
            let line = line_of(observation);
            assert_eq!(Head::of(&line), Some(Head { time, is_essential }));
            assert!((0..line.len()).all(|length| Head::of(&line[..length]).is_none()));
        }
    }

    proptest::proptest! {
        #[test]
        fn blind_period_of_any_row_never_ends_before_it_begins(
            from in "-?[0-9]{1,13}|.{0,3}", to in "-?[0-9]{1,13}|253402207200", ongoing in "true|.{0,3}",
        ) {
            let row = json!({"tap.name": "t", "target.node": "n", "kind": "k", "from": from, "to": to, "ongoing": ongoing});
            let period = read_blind_period(&serde_json::from_value(row).unwrap(), Timestamp::UNIX_EPOCH);
            assert!(period.is_none_or(|period| period.from <= period.to));
        }
    }

    #[test]
    fn names_are_stored_in_one_form() {
        let of_eve = |name: &str, body| json!({"log": {"name": name, "fields": {name: body}}});
        for (details, name) in [
            (json!({"dns": {"query": "WWW.Example.COM."}}), "www.example.com"),
            (json!({"http": {"host": "example.com:8080"}}), "example.com"),
            (json!({"http": {"host": "[2001:db8::1]"}}), "[2001:db8::1]"),
            (json!({"tls": {"server_name": "Example.com"}}), "example.com"),
            (of_eve("dns", json!({"rrname": "a.example"})), "a.example"),
            (
                of_eve("dns", json!({"queries": [{"rrname": "b.example"}]})),
                "b.example",
            ),
            (of_eve("tls", json!({"sni": "c.example"})), "c.example"),
            (of_eve("http", json!({"hostname": "d.example"})), "d.example"),
            (
                json!({"log": {"name": "quic", "fields": {"server_name": "q.example"}}}),
                "q.example",
            ),
        ] {
            let row: Value =
                serde_json::from_slice(&line_of(observation(1, Timestamp::MAX, details))).unwrap();
            assert_eq!(row["name"], name);
        }
    }
}

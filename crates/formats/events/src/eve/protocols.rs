//! Reads Suricata's records of flows, DNS, HTTP, TLS and files as the types that Zeek's have.

use std::mem::swap;

use jiff::Timestamp;
use serde_json::{Map, Value};

use crate::details::{Connection, Details, Log, eve_logs};
use crate::extra_logs::Retained;
use crate::extra_logs::sensitive::{Disclosure, disclosure};
use crate::fields::{Fields, Raw};
use crate::observation::SourceKind;
use crate::record::{Record, Rejection};

/// The EVE types that a Suricata logs in the place of Zeek. `dhcp` has no type of its own, and becomes a `log` record.
pub const PROTOCOL_LOGS: [&str; 6] = ["dhcp", "dns", "fileinfo", "flow", "http", "tls"];
const DNS_PORT: u16 = 53;
/// The fields of these records that can quote a credential.
const FREE_TEXT: [&str; 4] = [
    "http.url",
    "http.hostname",
    "http.http_user_agent",
    "fileinfo.filename",
];

/// The EVE types that are read in the place of Zeek's logs.
#[derive(Default)]
pub(crate) struct Protocols(Vec<&'static str>);

impl Protocols {
    /// All but the `retained` ones, which stay `log` records because their consumers rely on that.
    pub fn without(retained: &Retained) -> Self {
        let names = PROTOCOL_LOGS.into_iter().chain(["http2"]);
        Self(names.filter(|name| !retained.includes(name, &[])).collect())
    }

    pub fn includes(&self, name: &str) -> bool {
        self.0.contains(&name)
    }

    /// The time of the line's record, if it has one of these types. The line is not parsed, which would take too long.
    /// Traffic cannot imitate a key, because the quotes in a string are escaped.
    pub fn time_of(&self, line: &[u8]) -> Option<Timestamp> {
        let line = str::from_utf8(line).ok()?;
        let value = |key| Some(line.split_once(key)?.1.split_once('"')?.0);
        let name = value(r#""event_type":""#).filter(|name| self.includes(name))?;
        crate::time::from_iso(value(match name {
            "flow" => r#""start":""#,
            _ => r#""timestamp":""#,
        })?)
    }
}

/// `None` for another type of event.
pub(super) fn parse(name: &str, time: Timestamp, record: &Fields) -> Option<Result<Record, Rejection>> {
    let (name, members): (_, &[&str]) = match name {
        "flow" => return Some(connection(record)),
        "dns" => ("dns", &["dns"]),
        "http" | "http2" => ("http", &["http"]),
        "tls" => ("tls", &["tls"]),
        "fileinfo" => ("fileinfo", &["fileinfo", "http", "app_proto"]),
        _ => return None,
    };
    Some(transaction(name, members, time, record))
}

fn transaction(
    name: &'static str,
    members: &[&str],
    time: Timestamp,
    record: &Fields,
) -> Result<Record, Rejection> {
    let decode = |(member, raw): (&str, Raw)| match raw {
        Raw::Json(text) if members.contains(&member) => {
            Some((member.into(), serde_json::from_str(text).ok()?))
        }
        _ => None,
    };
    let mut fields = Map::<String, Value>::from_iter(record.iter().filter_map(decode));
    super::mark_limited_file(&mut fields);
    for path in FREE_TEXT {
        let (member, key) = path.split_once('.').expect("a path has two parts");
        if let Some(value) = fields.get_mut(member).and_then(|body| body.get_mut(key))
            && let Disclosure::Part(shown) = disclosure(SourceKind::Suricata, name, path, value)
        {
            *value = shown.into();
        }
    }
    let is_response = fields.get(name).ok_or(Rejection::Field(name))?["type"] == "response";
    let mut flow = super::flow(record)?;
    // Suricata 8 makes the resolver the source of a response.
    if let Some(flow) = flow.as_mut().filter(|_| is_response)
        && flow
            .ports()
            .is_none_or(|[source, destination]| source == DNS_PORT || destination != DNS_PORT)
    {
        swap(&mut flow.source, &mut flow.destination);
    }
    let log = Log {
        name: name.into(),
        fields,
        truncated: None,
        redacted: None,
    };
    Ok(Record::Event {
        time: Some(time),
        flow,
        details: eve_logs::convert(&log).ok_or(Rejection::Unsupported)?,
    })
}

fn connection(record: &Fields) -> Result<Record, Rejection> {
    let totals: Fields = record.required("flow")?;
    let start: Timestamp = totals.required("start")?;
    let end: Option<Timestamp> = totals.if_valid("end");
    let service = record.if_valid::<crate::text::Text>("app_proto");
    Ok(Record::Event {
        time: Some(start),
        flow: super::flow(record)?,
        details: Details::Connection(Connection {
            service: service.filter(|name| name.as_str() != "failed"),
            duration_seconds: end.map(|end| end.duration_since(start).as_micros().max(0) as f64 / 1e6),
            state: totals.if_valid("state"),
            history: None,
            source_bytes: totals.if_valid("bytes_toserver"),
            destination_bytes: totals.if_valid("bytes_toclient"),
            source_packets: totals.if_valid("pkts_toserver"),
            destination_packets: totals.if_valid("pkts_toclient"),
            missed_bytes: None,
            tunnel_parents: None,
        }),
    })
}

//! Parses Suricata's EVE, versions 7 and 8: alerts, anomalies, statistics and the retained further types.

mod addresses;
mod alert;
mod blindness;
mod packet;
mod payload;
mod protocols;

use std::borrow::Cow;

use jiff::Timestamp;
use serde_json::{Map, Value};

pub use self::blindness::Blindness;
pub use self::packet::LoggedFrame;
pub use self::payload::AlertPayload;
pub use self::protocols::PROTOCOL_LOGS;
pub(crate) use self::protocols::Protocols;
use crate::details::{Details, Weird};
use crate::extra_logs::Retained;
use crate::extra_logs::bounded::LogBuilder;
use crate::fields::Fields;
use crate::observation::{Endpoint, Flow, SourceKind};
use crate::record::{Record, Rejection, Statistics};
use crate::time;
use crate::values::Protocol;

/// Longest text before a record. The header of a syslog line takes about 100 bytes.
const MAX_PREFIX_BYTES: usize = 1024;
const RECORD_START: &str = r#"{"timestamp":""#;

/// The JSON object of a line that begins with a syslog header, a byte order mark, or the `prefix` of Suricata's
/// `eve-log`, such as `@cee: `. Any other line is returned whole.
pub fn without_prefix(line: &[u8]) -> &[u8] {
    let begins_object = |rest: &&[u8]| {
        rest.strip_prefix(b"{")
            .is_some_and(|fields| fields.trim_ascii_start().starts_with(b"\""))
    };
    let mut rests = (0..line.len().min(MAX_PREFIX_BYTES)).map(|at| &line[at..]);
    rests.find(begins_object).unwrap_or(line)
}

/// Whether a line begins as every record of EVE does.
pub fn begins_record(line: &[u8]) -> bool {
    without_prefix(line).starts_with(RECORD_START.as_bytes())
}

/// The whole record at the end of a line that begins with a torn one, as a full disk leaves it. Traffic cannot imitate
/// the start of a record, because the quotes in a string are escaped.
pub fn after_torn_record(line: &str) -> Option<&str> {
    let rest = &line[line.rfind(RECORD_START).filter(|start| *start > 0)?..];
    Fields::from_json(rest).is_ok().then_some(rest)
}

pub(crate) fn parse(line: &str, retained: &Retained, protocols: &Protocols) -> Result<Record, Rejection> {
    let record = Fields::from_json(&line[line.len() - without_prefix(line.as_bytes()).len()..])?;
    let time =
        time::from_iso(&record.required::<Cow<str>>("timestamp")?).ok_or(Rejection::Field("timestamp"))?;
    let name = record.required::<Cow<str>>("event_type")?;
    let is_protocol = protocols.includes(&name);
    if is_protocol && let Some(parsed) = protocols::parse(&name, time, &record) {
        return parsed;
    }
    let details = match name.as_ref() {
        "alert" => return alert::parse(&record, time),
        "anomaly" => Details::Weird(anomaly(&record.required("anomaly")?)),
        "stats" => return statistics(&record.required("stats")?).map(Record::Statistics),
        name if is_protocol || retained.includes(name, &[]) => {
            return Ok(extra_log(name, time, &record, retained));
        }
        _ => return Err(Rejection::Unsupported),
    };
    Ok(Record::Event {
        time: Some(time),
        flow: flow(&record)?,
        details,
    })
}

fn extra_log(name: &str, time: Timestamp, record: &Fields, retained: &Retained) -> Record {
    const IN_FLOW: [&str; 6] = [
        "src_ip",
        "src_port",
        "dest_ip",
        "dest_port",
        "proto",
        "community_id",
    ];
    let flow = flow(record).ok().flatten();
    let mut log = LogBuilder::new(SourceKind::Suricata, name, retained.sensitive);
    for (field, raw) in record.iter() {
        let is_in_envelope =
            matches!(field, "timestamp" | "event_type") || flow.is_some() && IN_FLOW.contains(&field);
        if !is_in_envelope {
            log.add(field, raw, "");
        }
    }
    let mut log = log.finish();
    mark_limited_file(&mut log.fields);
    Record::Event {
        time: Some(time),
        flow,
        details: Details::Log(log),
    }
}

/// Suricata calls a file whole, and hashes its beginning, if it ends just beyond the limit on the bodies of HTTP.
fn mark_limited_file(fields: &mut Map<String, Value>) {
    /// As in Trawl's `suricata.yaml` and in Suricata's own.
    const BODY_LIMIT: u64 = 100 << 10;
    let may_be_longer = fields
        .get("http")
        .is_some_and(|http| http["length"] != BODY_LIMIT);
    if let Some(Value::Object(file)) = fields.get_mut("fileinfo")
        && may_be_longer
        && file.get("size").is_some_and(|size| *size == BODY_LIMIT)
    {
        file.retain(|name, _| !["md5", "sha1", "sha256"].contains(&name.as_str()));
        file.insert("state".into(), "TRUNCATED".into());
    }
}

fn flow(record: &Fields) -> Result<Option<Flow>, Rejection> {
    // For a packet that it could not decode, Suricata writes no address or an empty one.
    if record
        .optional::<Cow<str>>("src_ip")?
        .is_none_or(|ip| ip.is_empty())
    {
        return Ok(None);
    }
    let name = record.optional::<Cow<str>>("proto")?;
    let known = name.as_ref().and_then(|name| Protocol::parse(name).ok());
    let has_ports = known.is_some_and(Protocol::has_ports);
    let endpoint = |ip, port| {
        Ok(Endpoint::new(
            record.required(ip)?,
            record.optional(port)?.filter(|_| has_ports),
        ))
    };
    Ok(Some(Flow {
        source: endpoint("src_ip", "src_port")?,
        destination: endpoint("dest_ip", "dest_port")?,
        protocol: known
            .map(|known| known.name().into())
            .or_else(|| Some(name?.to_lowercase().into())),
        community_id: record.optional("community_id")?,
        zeek_uid: None,
        pods: None,
        vlan: record
            .optional::<Vec<u16>>("vlan")?
            .and_then(|tags| tags.first().copied()),
    }))
}

fn anomaly(anomaly: &Fields) -> Weird {
    Weird {
        name: anomaly.if_valid("event").unwrap_or_else(|| "unknown".into()),
        layer: anomaly.if_valid("app_proto").or(anomaly.if_valid("type")),
        detail: None,
    }
}

fn statistics(stats: &Fields) -> Result<Statistics, Rejection> {
    let capture: Option<Fields> = stats.optional("capture")?;
    let counter = |name| {
        capture
            .as_ref()
            .map_or(Ok(None), |capture| capture.optional(name))
    };
    let detect: Option<Fields> = stats.if_valid("detect");
    let engines: Option<Vec<Fields>> = detect.as_ref().and_then(|detect| detect.if_valid("engines"));
    let rules = |name| engines.as_ref()?.first()?.if_valid(name);
    Ok(Statistics {
        packets: counter("kernel_packets")?,
        drops: counter("kernel_drops")?,
        uptime: Some(stats.required("uptime")?),
        rules_loaded: rules("rules_loaded"),
        rules_failed: rules("rules_failed"),
        blindness: Blindness::from_stats(stats, detect.as_ref()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn file_that_ends_just_beyond_the_limit_has_no_hash() {
        for (size, length, is_whole) in [(102_400, 102_500, false), (102_400, 102_400, true), (9, 0, true)] {
            let mut record = json!({"http": {"length": length}, "fileinfo": {"size": size, "state": "CLOSED", "sha256": "a"}});
            mark_limited_file(record.as_object_mut().unwrap());
            let file = &record["fileinfo"];
            assert_eq!(
                (file["state"] == "CLOSED", file["sha256"] == "a"),
                (is_whole, is_whole)
            );
        }
    }
}

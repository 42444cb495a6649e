//! Parses Suricata's EVE, versions 7 and 8: alerts, anomalies, statistics and the retained further types.

mod blindness;

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use trawl_artifact::trigger_packet;

pub use self::blindness::Blindness;
use crate::details::{Details, Signature, Weird};
use crate::extra_logs::Retained;
use crate::extra_logs::bounded::LogBuilder;
use crate::fields::Fields;
use crate::observation::{Endpoint, Flow, SourceKind};
use crate::record::{Record, Rejection, Statistics};
use crate::text::{Text, http_path};
use crate::time;
use crate::values::{Protocol, Severity};

pub fn parse(line: &str, retained: &Retained) -> Result<Record, Rejection> {
    let record = Fields::from_json(line)?;
    let time =
        time::from_iso(&record.required::<Cow<str>>("timestamp")?).ok_or(Rejection::Field("timestamp"))?;
    let details = match record.required::<Cow<str>>("event_type")?.as_ref() {
        "alert" => Details::Signature(signature(&record)?),
        "anomaly" => Details::Weird(anomaly(&record.required("anomaly")?)?),
        "stats" => return statistics(&record.required("stats")?).map(Record::Statistics),
        name if retained.includes(name, &[]) => return Ok(extra_log(name, time, &record, retained)),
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
    Record::Event {
        time: Some(time),
        flow,
        details: Details::Log(log.finish()),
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
            .map(|known| known.word().into())
            .or_else(|| Some(name?.to_lowercase().into())),
        community_id: record.optional("community_id")?,
        zeek_uid: None,
        vlan: record
            .optional::<Vec<u16>>("vlan")?
            .and_then(|tags| tags.first().copied()),
    }))
}

fn signature(record: &Fields) -> Result<Signature, Rejection> {
    let alert: Fields = record.required("alert")?;
    let http: Option<Fields> = record.if_valid("http");
    let rule_id = alert.required("signature_id")?;
    Ok(Signature {
        rule_id,
        severity: Severity::new(alert.required("severity")?).map_err(|_| Rejection::Priority(rule_id))?,
        category: alert.optional("category")?.unwrap_or_default(),
        message: alert.optional("signature")?.unwrap_or_default(),
        revision: alert.optional("rev")?,
        generator_id: alert.optional("gid")?,
        application_protocol: record
            .if_valid("app_proto")
            .filter(|name: &Text<64>| name.as_str() != "failed"),
        host: http
            .as_ref()
            .map_or_else(|| server_name(record), |http| http.if_valid("hostname")),
        path: http.and_then(|http| http_path(&http.if_valid::<Cow<str>>("url")?)),
        packet_digest: packet_digest(record),
        drill: record.if_valid("trawl_drill"),
        metadata: alert.if_valid("metadata"),
    })
}

fn packet_digest(record: &Fields) -> Option<Text<16>> {
    let encoded: Cow<str> = record.if_valid("packet")?;
    // 96 bytes are more than the digest reads.
    let head = BASE64_STANDARD
        .decode(encoded.get(..128).unwrap_or(&encoded))
        .ok()?;
    (!head.is_empty()).then(|| trigger_packet::digest(&head).into())
}

fn server_name(record: &Fields) -> Option<Text> {
    if let Some(tls) = record.if_valid::<Fields>("tls") {
        return tls.if_valid("sni");
    }
    let dns: Fields = record.if_valid("dns")?;
    // Suricata 8 renamed the list.
    let queries: Vec<Fields> = dns.if_valid("queries").or_else(|| dns.if_valid("query"))?;
    queries.first()?.if_valid("rrname")
}

fn anomaly(anomaly: &Fields) -> Result<Weird, Rejection> {
    Ok(Weird {
        name: anomaly.optional("event")?.unwrap_or_else(|| "unknown".into()),
        layer: anomaly.optional("app_proto")?.or(anomaly.optional("type")?),
        detail: None,
    })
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

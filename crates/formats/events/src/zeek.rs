//! Parses the logs of Zeek, in JSON or in TSV with the default separators.
//!
//! An invalid value of an optional field is left out and costs no record, because a host may have chosen it.

pub mod reporter;

use std::borrow::Cow;

use jiff::Timestamp;

use crate::details::{Certificate, Connection, Details, Dns, File, Http, Notice, Tls, Weird};
use crate::extra_logs::bounded::LogBuilder;
use crate::extra_logs::{DEFAULT_ZEEK_LOGS, Retained};
use crate::fields::{Fields, Raw};
use crate::observation::{Endpoint, Flow, SourceKind};
use crate::record::{Record, Rejection, Statistics};
use crate::text::{Text, authority, http_path, sanitized};
use crate::time;
use crate::values::{Address, Protocol};

/// Most bytes of the names of all columns, which are kept for as long as their file is read.
const MAX_HEADER_BYTES: usize = 4096;
const IPPROTO_SCTP: u8 = 132;

/// Parses a line of the log named `log`. A header line sets `columns` or their `types`.
pub fn parse(
    log: &str,
    columns: &mut Vec<String>,
    types: &mut Vec<String>,
    line: &str,
    retained: &Retained,
) -> Result<Record, Rejection> {
    if let Some(header) = line.strip_prefix('#') {
        let split = |list: &str| list.split('\t').map(str::to_owned).collect();
        match header
            .split_once('\t')
            .filter(|(_, list)| list.len() <= MAX_HEADER_BYTES)
        {
            Some(("fields", names)) => (*columns, *types) = (split(names), Vec::new()),
            Some(("types", names)) => *types = split(names),
            _ => {}
        }
        return Ok(Record::Header);
    }
    let fields = || match line.starts_with('{') {
        // The first cell of a row can begin like that too.
        true => Fields::from_json(line).or_else(|_| Fields::from_tsv(columns, line)),
        false => Fields::from_tsv(columns, line),
    };
    let details: fn(&Fields) -> Result<Details, Rejection> = match log {
        "conn" => |record| Ok(connection(record)),
        "dns" => |record| Ok(dns(record)),
        "http" => |record| Ok(http(record)),
        "ssl" => |record| Ok(tls(record)),
        "x509" => certificate,
        "files" => file,
        "notice" => notice,
        "weird" => weird,
        "stats" => return statistics(&fields()?),
        "capture_loss" => return capture_loss(&fields()?),
        "reporter" => return reporter::parse(&fields()?),
        _ if retained.includes(log, DEFAULT_ZEEK_LOGS) => {
            return Ok(extra_log(log, &fields()?, columns, types, retained));
        }
        _ => return Err(Rejection::Unsupported),
    };
    let record = fields()?;
    Ok(Record::Event {
        time: event_time(&record)?,
        flow: flow(&record)?,
        details: details(&record)?,
    })
}

/// Scripts define these logs freely, so a time or flow that cannot be read stays among the fields.
fn extra_log(
    name: &str,
    record: &Fields,
    columns: &[String],
    types: &[String],
    retained: &Retained,
) -> Record {
    const IN_FLOW: [&str; 8] = [
        "uid",
        "id.orig_h",
        "id.orig_p",
        "id.resp_h",
        "id.resp_p",
        "proto",
        "community_id",
        "vlan",
    ];
    let (time, flow) = (record.if_valid("ts"), flow(record).ok().flatten());
    let mut log = LogBuilder::new(SourceKind::Zeek, name, retained.sensitive);
    for (field, raw) in record.iter() {
        let is_in_envelope = time.is_some() && field == "ts" || flow.is_some() && IN_FLOW.contains(&field);
        if !is_in_envelope {
            let column = columns.iter().zip(types).find(|(column, _)| *column == field);
            log.add(field, raw, column.map_or("", |(_, type_)| type_));
        }
    }
    Record::Event {
        time,
        flow,
        details: Details::Log(log.finish()),
    }
}

fn capture_loss(record: &Fields) -> Result<Record, Rejection> {
    Ok(Record::CaptureLoss {
        gaps: record.required("gaps")?,
        acks: record.required("acks")?,
    })
}

/// Zeek's clock stands at 0 until the first packet, for example in `zeek_init`.
fn event_time(record: &Fields) -> Result<Option<Timestamp>, Rejection> {
    let is_zero =
        |(name, Raw::Json(text) | Raw::Tsv(text))| name == "ts" && time::is_zero(text.trim_matches('"'));
    match record.required("ts") {
        Err(_) if record.iter().any(is_zero) => Ok(None),
        time => time.map(Some),
    }
}

/// A list that is left out when it is empty, as most are.
fn items<const MAX: usize>(record: &Fields, name: &'static str) -> Option<Vec<Text<MAX>>> {
    record.if_valid(name).filter(|items: &Vec<_>| !items.is_empty())
}

fn flow(record: &Fields) -> Result<Option<Flow>, Rejection> {
    let addresses = match record.optional::<Address>("id.orig_h")? {
        Some(source) => Some((source, record.required("id.resp_h")?)),
        // A notice about several connections.
        None => record.optional("src")?.zip(record.optional("dst")?),
    };
    let Some((source, destination)) = addresses else {
        return Ok(None);
    };
    let name = record.if_valid::<Cow<str>>("proto");
    let protocol: Option<Text<32>> = match name.as_deref() {
        Some("icmp") if source.get().is_ipv6() => Some("icmp6".into()),
        Some("unknown_transport") => record.if_valid::<u8>("ip_proto").map(|number| match number {
            IPPROTO_SCTP => Protocol::Sctp.name().into(),
            _ => number.to_string().into(),
        }),
        name => name.map(Text::from),
    };
    // For ICMP these fields hold type and code. weird.log names the analyzer and no protocol.
    let is_icmp = match name {
        Some(name) => name == "icmp",
        None => record
            .if_valid::<Cow<str>>("source")
            .is_some_and(|analyzer| analyzer == "ICMP"),
    };
    let port = |name| record.if_valid(name).filter(|_| !is_icmp);
    Ok(Some(Flow {
        source: Endpoint::new(source, port("id.orig_p")),
        destination: Endpoint::new(destination, port("id.resp_p")),
        protocol,
        community_id: record.if_valid("community_id"),
        zeek_uid: record.if_valid("uid"),
        vlan: record.if_valid("vlan"),
        pods: None,
    }))
}

fn connection(record: &Fields) -> Details {
    Details::Connection(Connection {
        service: record.if_valid("service"),
        duration_seconds: record.if_valid("duration"),
        state: record.if_valid("conn_state"),
        history: record.if_valid("history"),
        source_bytes: record.if_valid("orig_bytes"),
        destination_bytes: record.if_valid("resp_bytes"),
        source_packets: record.if_valid("orig_pkts"),
        destination_packets: record.if_valid("resp_pkts"),
        missed_bytes: record.if_valid("missed_bytes"),
        tunnel_parents: items(record, "tunnel_parents"),
    })
}

fn dns(record: &Fields) -> Details {
    Details::Dns(Dns {
        query: record.if_valid("query"),
        query_type: record.if_valid("qtype_name"),
        response_code: record.if_valid("rcode_name"),
        answers: record.if_valid("answers"),
    })
}

fn http(record: &Fields) -> Details {
    let method: Option<Text<32>> = record.if_valid("method");
    let target: Option<Cow<str>> = record.if_valid("uri");
    let is_connect = method.as_ref().is_some_and(|method| method.as_str() == "CONNECT");
    Details::Http(Http {
        method,
        host: record.if_valid("host"),
        path: target.as_deref().and_then(http_path),
        user_agent: record.if_valid("user_agent"),
        status_code: record.if_valid("status_code"),
        request_bytes: record.if_valid("request_body_len"),
        response_bytes: record.if_valid("response_body_len"),
        connect_target: target
            .filter(|_| is_connect)
            .map(|target| authority(&target).into()),
        request_file_ids: items(record, "orig_fuids"),
        response_file_ids: items(record, "resp_fuids"),
    })
}

fn tls(record: &Fields) -> Details {
    Details::Tls(Tls {
        version: record.if_valid("version"),
        cipher: record.if_valid("cipher"),
        server_name: record.if_valid("server_name"),
        established: record.if_valid("established"),
        resumed: record.if_valid("resumed"),
        validation_status: record.if_valid("validation_status"),
        certificate_fingerprints: record.if_valid("cert_chain_fps"),
        client_certificate_fingerprints: items(record, "client_cert_chain_fps"),
        last_alert: record.if_valid("last_alert"),
        ja4: record.if_valid("ja4"),
    })
}

fn certificate(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Certificate(Certificate {
        fingerprint: record.required("fingerprint")?,
        serial: record.if_valid("certificate.serial"),
        subject: record.if_valid("certificate.subject"),
        issuer: record.if_valid("certificate.issuer"),
        // The issuer of a certificate chooses these freely.
        not_before: record.if_valid("certificate.not_valid_before"),
        not_after: record.if_valid("certificate.not_valid_after"),
        dns_names: record.if_valid("san.dns"),
    }))
}

fn file(record: &Fields) -> Result<Details, Rejection> {
    let (seen_bytes, total_bytes) = (record.if_valid("seen_bytes"), record.if_valid("total_bytes"));
    let (missing_bytes, timed_out) = (record.if_valid("missing_bytes"), record.if_valid("timedout"));
    // When the end of a file was lost, Zeek reports no missing bytes and the hashes of the part.
    let is_whole = (total_bytes.is_none() || total_bytes == seen_bytes)
        && missing_bytes.unwrap_or(0) == 0
        && timed_out != Some(true);
    Ok(Details::File(File {
        file_id: record.required("fuid")?,
        protocol: record.if_valid("source"),
        name: record.if_valid("filename"),
        mime_type: record.if_valid("mime_type"),
        seen_bytes,
        total_bytes,
        missing_bytes,
        timed_out,
        from_source: record.if_valid("is_orig"),
        md5: record.if_valid("md5").filter(|_| is_whole),
        sha1: record.if_valid("sha1").filter(|_| is_whole),
        sha256: record.if_valid("sha256").filter(|_| is_whole),
        truncated: (!is_whole).then_some(true),
    }))
}

fn notice(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Notice(Notice {
        name: record.required("note")?,
        // Scripts quote URLs.
        message: record.if_valid("msg").as_ref().map(sanitized),
        detail: record.if_valid("sub").as_ref().map(sanitized),
        source_ip: record.if_valid("src"),
    }))
}

fn weird(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Weird(Weird {
        name: record.required("name")?,
        layer: record.if_valid("source"),
        detail: record.if_valid("addl").as_ref().map(sanitized),
    }))
}

fn statistics(record: &Fields) -> Result<Record, Rejection> {
    record.required::<u64>("pkts_proc")?;
    Ok(Record::Statistics(Statistics {
        packets: record.optional("pkts_link")?,
        drops: record.optional("pkts_dropped")?,
        ..Statistics::default()
    }))
}

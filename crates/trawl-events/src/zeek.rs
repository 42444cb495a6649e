//! Parses the logs of Zeek, in JSON or in TSV with the default separators.

mod reporter;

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
        true => Fields::from_json(line),
        false => Fields::from_tsv(columns, line),
    };
    let details = match log {
        "conn" => connection,
        "dns" => dns,
        "http" => http,
        "ssl" => tls,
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
    let name = record.optional::<Cow<str>>("proto")?;
    let protocol: Option<Text<32>> = match name.as_deref() {
        Some("icmp") if source.get().is_ipv6() => Some("icmp6".into()),
        Some("unknown_transport") => record.if_valid::<u8>("ip_proto").map(|number| match number {
            IPPROTO_SCTP => Protocol::Sctp.word().into(),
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
    let port = |name| Ok(record.optional(name)?.filter(|_| !is_icmp));
    Ok(Some(Flow {
        source: Endpoint::new(source, port("id.orig_p")?),
        destination: Endpoint::new(destination, port("id.resp_p")?),
        protocol,
        community_id: record.optional("community_id")?,
        zeek_uid: record.optional("uid")?,
        vlan: record.optional("vlan")?,
    }))
}

fn connection(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Connection(Connection {
        service: record.optional("service")?,
        duration_seconds: record.optional("duration")?,
        state: record.optional("conn_state")?,
        history: record.optional("history")?,
        source_bytes: record.optional("orig_bytes")?,
        destination_bytes: record.optional("resp_bytes")?,
        source_packets: record.optional("orig_pkts")?,
        destination_packets: record.optional("resp_pkts")?,
        missed_bytes: record.optional("missed_bytes")?,
        tunnel_parents: items(record, "tunnel_parents"),
    }))
}

fn dns(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Dns(Dns {
        query: record.optional("query")?,
        query_type: record.optional("qtype_name")?,
        response_code: record.optional("rcode_name")?,
        answers: record.optional("answers")?,
    }))
}

fn http(record: &Fields) -> Result<Details, Rejection> {
    let method: Option<Text<32>> = record.optional("method")?;
    let target: Option<Cow<str>> = record.optional("uri")?;
    let is_connect = method.as_ref().is_some_and(|method| method.as_str() == "CONNECT");
    Ok(Details::Http(Http {
        method,
        host: record.optional("host")?,
        path: target.as_deref().and_then(http_path),
        user_agent: record.optional("user_agent")?,
        status_code: record.optional("status_code")?,
        request_bytes: record.optional("request_body_len")?,
        response_bytes: record.optional("response_body_len")?,
        connect_target: target
            .filter(|_| is_connect)
            .map(|target| authority(&target).into()),
        request_file_ids: items(record, "orig_fuids"),
        response_file_ids: items(record, "resp_fuids"),
    }))
}

fn tls(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Tls(Tls {
        version: record.optional("version")?,
        cipher: record.optional("cipher")?,
        server_name: record.optional("server_name")?,
        established: record.optional("established")?,
        resumed: record.optional("resumed")?,
        validation_status: record.optional("validation_status")?,
        certificate_fingerprints: record.optional("cert_chain_fps")?,
        client_certificate_fingerprints: items(record, "client_cert_chain_fps"),
        last_alert: record.if_valid("last_alert"),
    }))
}

fn certificate(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Certificate(Certificate {
        fingerprint: record.required("fingerprint")?,
        serial: record.optional("certificate.serial")?,
        subject: record.optional("certificate.subject")?,
        issuer: record.optional("certificate.issuer")?,
        // The issuer of a certificate chooses these freely.
        not_before: record.if_valid("certificate.not_valid_before"),
        not_after: record.if_valid("certificate.not_valid_after"),
        dns_names: record.optional("san.dns")?,
    }))
}

fn file(record: &Fields) -> Result<Details, Rejection> {
    let (seen_bytes, total_bytes) = (record.optional("seen_bytes")?, record.optional("total_bytes")?);
    let (missing_bytes, timed_out) = (record.if_valid("missing_bytes"), record.if_valid("timedout"));
    // When the end of a file was lost, Zeek reports no missing bytes and the hashes of the part.
    let is_whole = (total_bytes.is_none() || total_bytes == seen_bytes)
        && missing_bytes.unwrap_or(0) == 0
        && timed_out != Some(true);
    Ok(Details::File(File {
        file_id: record.required("fuid")?,
        protocol: record.optional("source")?,
        name: record.optional("filename")?,
        mime_type: record.optional("mime_type")?,
        seen_bytes,
        total_bytes,
        missing_bytes,
        timed_out,
        from_source: record.if_valid("is_orig"),
        md5: record.optional("md5")?.filter(|_| is_whole),
        sha1: record.optional("sha1")?.filter(|_| is_whole),
        sha256: record.optional("sha256")?.filter(|_| is_whole),
    }))
}

fn notice(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Notice(Notice {
        name: record.required("note")?,
        // Scripts quote URLs.
        message: record.optional("msg")?.as_ref().map(sanitized),
        detail: record.if_valid("sub").as_ref().map(sanitized),
        source_ip: record.optional("src")?,
    }))
}

fn weird(record: &Fields) -> Result<Details, Rejection> {
    Ok(Details::Weird(Weird {
        name: record.required("name")?,
        layer: record.optional("source")?,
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

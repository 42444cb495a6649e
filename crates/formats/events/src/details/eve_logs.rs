//! Reads Suricata's DNS, HTTP, TLS and file records as the types that Zeek's have.
//!
//! Sensors print and store these records with the type `log`, on which consumers rely. So they are converted when they
//! are read, which also covers the stored ones. A converted record never has more than its redacted fields had.

use std::borrow::Cow;
use std::mem::swap;

use serde_json::Value;

use super::Signature;
use super::{Details, Dns, File, Http, Log, ObservationType, Tls};
use crate::AddresslessAlert;
use crate::Observation;
use crate::observation::SourceKind;
use crate::text::{Text, authority, http_path};

/// The values of `dns.type` in a response, of Suricata 7 and 8.
pub const EVE_DNS_RESPONSES: [&str; 2] = ["answer", "response"];
/// The answers that are names or addresses. Others, such as TXT, can carry payload.
const ANSWER_TYPES: [&str; 6] = ["CNAME", "A", "AAAA", "PTR", "MX", "NS"];

impl ObservationType {
    /// The name of Suricata's `log` records that can be read as this type.
    pub fn eve_log(self) -> Option<&'static str> {
        match self {
            Self::Dns | Self::Http | Self::Tls => Some(self.as_str()),
            Self::File => Some("fileinfo"),
            _ => None,
        }
    }
}

impl Observation {
    /// The details, with a `log` record of Suricata converted to its own type if it has one.
    pub fn typed_details(&self) -> Cow<'_, Details> {
        let converted = match (&self.details, self.source.kind) {
            (Details::Log(log), SourceKind::Suricata) => {
                convert(log).or_else(|| AddresslessAlert::signature(log).map(Details::Signature))
            }
            _ => None,
        };
        converted.map_or(Cow::Borrowed(&self.details), Cow::Owned)
    }

    /// Gives the record its [`Self::typed_details`]. The source of a DNS record is then the client, as for Zeek.
    pub fn convert_to_own_type(&mut self) {
        let Cow::Owned(details) = self.typed_details() else {
            return;
        };
        // The schema has no alert without a flow.
        if self.flow.is_none() && details.observation_type().needs_flow() {
            return;
        }
        if self.is_from_resolver()
            && let Some(flow) = &mut self.flow
        {
            swap(&mut flow.source, &mut flow.destination);
            if let Some(pods) = flow.pods.as_deref_mut() {
                swap(&mut pods.source, &mut pods.destination);
            }
        }
        self.observation_type = details.observation_type();
        self.details = details;
    }

    /// The details of an alert, with or without addresses.
    pub fn alert(&self) -> Option<Cow<'_, Signature>> {
        match &self.details {
            Details::Signature(alert) => Some(Cow::Borrowed(alert)),
            Details::Log(log) if self.source.kind == SourceKind::Suricata => {
                AddresslessAlert::signature(log).map(Cow::Owned)
            }
            _ => None,
        }
    }

    /// Whether it is a DNS response whose source is the resolver, as Suricata 8 logs it.
    pub fn is_from_resolver(&self) -> bool {
        matches!(&self.details, Details::Log(log) if field(log, "dns")["type"] == "response")
    }

    /// The type of [`Self::typed_details`].
    pub fn shown_type(&self) -> ObservationType {
        self.typed_details().observation_type()
    }
}

pub(crate) fn convert(log: &Log) -> Option<Details> {
    let body = field(log, log.name.as_str());
    Some(match log.name.as_str() {
        "dns" => Details::Dns(dns(body)),
        "http" => Details::Http(http(body)),
        "tls" => Details::Tls(tls(body)),
        "fileinfo" => Details::File(file(body, log)),
        _ => return None,
    })
}

fn field<'a>(log: &'a Log, name: &str) -> &'a Value {
    log.fields.get(name).unwrap_or(&Value::Null)
}

fn text<const MAX: usize>(value: &Value) -> Option<Text<MAX>> {
    value.as_str().map(Text::from)
}

fn dns(body: &Value) -> Dns {
    // Suricata 8 has a list of queries, and states NOERROR also for a request.
    let query = body.pointer("/queries/0").unwrap_or(body);
    let is_response = EVE_DNS_RESPONSES.iter().any(|type_| body["type"] == *type_);
    let groups = ANSWER_TYPES
        .iter()
        .filter_map(|type_| body["grouped"][type_].as_array());
    let mut answers: Vec<Text> = groups.flatten().filter_map(text).collect();
    // A log with `formats: [detailed]` has no groups.
    if answers.is_empty() {
        let detailed = body["answers"].as_array().into_iter().flatten();
        let detailed = detailed.filter(|answer| ANSWER_TYPES.iter().any(|type_| answer["rrtype"] == *type_));
        answers.extend(detailed.filter_map(|answer| text(&answer["rdata"])));
    }
    Dns {
        query: text(&query["rrname"]),
        query_type: text(&query["rrtype"]),
        response_code: text(&body["rcode"]).filter(|_| is_response),
        answers: (!answers.is_empty()).then(|| answers.into()),
    }
}

fn http(body: &Value) -> Http {
    let target = body["url"].as_str();
    let connect_target = target.filter(|_| body["http_method"] == "CONNECT");
    let status_code = body["status"].as_u64();
    Http {
        method: text(&body["http_method"]),
        host: text(&body["hostname"]),
        path: target.and_then(http_path),
        user_agent: text(&body["http_user_agent"]),
        status_code,
        request_bytes: None,
        // Suricata states 0 when it saw no response.
        response_bytes: status_code.and(body["length"].as_u64()),
        connect_target: connect_target.map(|target| authority(target).into()),
        request_file_ids: None,
        response_file_ids: None,
    }
}

fn tls(body: &Value) -> Tls {
    let version = body["version"].as_str().filter(|name| *name != "UNDETERMINED");
    let fingerprint = body["fingerprint"]
        .as_str()
        .map(|hex| Text::from(hex.replace(':', "")));
    Tls {
        // As Zeek spells it.
        version: version.map(|name| match name {
            "TLSv1" => "TLSv10".into(),
            _ => name.replace("TLS 1.", "TLSv1").into(),
        }),
        cipher: None,
        server_name: text(&body["sni"]),
        established: None,
        resumed: body["session_resumed"].as_bool(),
        validation_status: None,
        certificate_fingerprints: fingerprint.map(|sha1| vec![sha1].into()),
        client_certificate_fingerprints: None,
        last_alert: None,
        ja4: text(&body["ja4"]),
    }
}

fn file(body: &Value, log: &Log) -> File {
    let is_whole = body["state"] == "CLOSED" && body["gaps"] != true;
    // Suricata names a file of HTTP by its URL.
    let name = |name: &str| http_path(name).as_ref().map_or(name, Text::as_str).into();
    File {
        // Suricata numbers only the files that it stores.
        file_id: body["file_id"]
            .as_u64()
            .map(|id| id.to_string().into())
            .unwrap_or_default(),
        protocol: field(log, "app_proto")
            .as_str()
            .map(|name| name.to_uppercase().into()),
        name: body["filename"].as_str().map(name),
        // Zeek's comes from the content, while Suricata has only what a header claims.
        mime_type: None,
        seen_bytes: body["size"].as_u64(),
        total_bytes: None,
        missing_bytes: None,
        timed_out: None,
        // The flow of the record has the direction of the file.
        from_source: Some(true),
        md5: text(&body["md5"]).filter(|_| is_whole),
        sha1: text(&body["sha1"]).filter(|_| is_whole),
        sha256: text(&body["sha256"]).filter(|_| is_whole),
        truncated: (!is_whole).then_some(true),
    }
}

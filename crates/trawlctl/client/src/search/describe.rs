//! Observations as one line of text. Their text comes from the network, so it must not steer a terminal or a reader.

use std::fmt::{Display, Write};

use serde_json::Value;
use trawl_events::Observation;
use trawl_events::details::{Connection, Details, Log};
use trawl_events::text::{Text, TextList};
use trawl_events::values::Severity;
use trawl_view::table::{bytes, duration_ns};

use super::fields::{self, Field};

/// Fields of EVE that say nothing about the traffic.
const EVE_BOOKKEEPING: [&str; 6] = ["flow_id", "in_iface", "ip_v", "pcap_cnt", "pkt_src", "tx_id"];
/// Most characters of a summary.
const MAX_CHARS: usize = 300;

/// What an observation says, without its time and its flow.
pub fn summary(observation: &Observation) -> String {
    let is_found_later = observation
        .alert()
        .is_some_and(|alert| alert.found_later.is_some());
    let mark = if is_found_later { " (found later)" } else { "" };
    unmarked_summary(observation) + mark
}

fn unmarked_summary(observation: &Observation) -> String {
    let parts = parts(&observation.typed_details()).into_iter().flatten();
    let mut line = Vec::from_iter(parts.filter(|part| !part.is_empty())).join(" ");
    if let Some((end, _)) = line.char_indices().nth(MAX_CHARS) {
        line.replace_range(end.., "...");
    }
    if matches!(&observation.details, Details::Log(log) if log.truncated == Some(true)) {
        line += " (truncated record)";
    }
    visible(&line)
}

fn parts(details: &Details) -> Vec<Option<String>> {
    let word = |text: &str| Some(text.to_owned());
    let flag = |is_set: bool, text: &str| is_set.then(|| text.to_owned());
    match details {
        Details::Signature(alert) => alert_parts(alert.rule_id, alert.severity, &alert.message),
        Details::Connection(connection) => vec![Some(connection_summary(connection))],
        Details::Dns(dns) => vec![
            text(&dns.query_type),
            text(&dns.query),
            text(&dns.response_code),
            list(&dns.answers).map(|answers| format!("-> {answers}")),
        ],
        Details::Http(http) => vec![
            text(&http.method),
            text(&http.connect_target).or_else(|| {
                Some(text(&http.host).unwrap_or_default() + &text(&http.path).unwrap_or_default())
            }),
            http.status_code.map(|code| format!("-> {code}")),
        ],
        Details::Tls(tls) => vec![
            text(&tls.server_name),
            text(&tls.version),
            flag(tls.established == Some(false), "not established"),
            text(&tls.last_alert),
        ],
        Details::Certificate(certificate) => vec![
            text(&certificate.subject).or_else(|| word(certificate.fingerprint.as_str())),
            text(&certificate.issuer).map(|issuer| format!("issued by {issuer}")),
        ],
        Details::File(file) => vec![
            text(&file.name).or_else(|| word(file.file_id.as_str())),
            text(&file.mime_type),
            file.seen_bytes.map(bytes),
            (file.truncated == Some(true)).then(|| "truncated".into()),
        ],
        Details::Notice(notice) => vec![word(notice.name.as_str()), text(&notice.message)],
        Details::Weird(weird) => vec![word(weird.name.as_str()), text(&weird.detail)],
        Details::ClusterFlow(flow) => vec![
            word(flow.verdict.as_str()),
            text(&flow.drop_reason),
            text(&flow.source_namespace).map(|name| format!("from namespace {name}")),
            text(&flow.destination_namespace).map(|name| format!("to namespace {name}")),
        ],
        Details::Log(log) => log_parts(log),
    }
}

fn alert_parts(rule: u32, severity: Severity, message: &Text<512>) -> Vec<Option<String>> {
    vec![
        Some(format!("rule {rule}, severity {}:", severity.get())),
        Some(message.as_str().into()),
    ]
}

fn text<const MAX: usize>(value: &Option<Text<MAX>>) -> Option<String> {
    value.as_ref().map(|text| text.as_str().to_owned())
}

fn list(items: &Option<TextList>) -> Option<String> {
    let items = Vec::from_iter(items.as_ref()?.as_slice().iter().map(Text::as_str));
    (!items.is_empty()).then(|| items.join(", "))
}

fn connection_summary(connection: &Connection) -> String {
    let amount =
        |count: Option<u64>, verb: &dyn Display| count.map(|count| format!("{} {verb}", bytes(count)));
    let parts = [
        Some(
            text(&connection.service).map_or("connection".into(), |service| format!("{service} connection")),
        ),
        text(&connection.state).map(|state| format!("state {state}")),
        connection
            .duration_seconds
            .map(|seconds| format!("lasted {}", duration_ns((seconds * 1e9) as u64))),
        amount(connection.source_bytes, &"sent"),
        amount(connection.destination_bytes, &"received"),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}

fn log_parts(log: &Log) -> Vec<Option<String>> {
    let object = Value::Object(log.fields.clone());
    let mut fields = fields::flatten(&object, &EVE_BOOKKEEPING);
    // A record of EVE has its content in an object named after its type.
    let prefix = format!("{}.", log.name.as_str());
    fields.sort_by_key(|field| !field.name.starts_with(&prefix));
    let fields = fields.into_iter().map(|Field { name, values }| {
        let values = Vec::from_iter(values.into_iter().map(fields::text)).join(",");
        format!("{}={values}", name.strip_prefix(&prefix).unwrap_or(&name))
    });
    std::iter::once(format!("{}:", log.name.as_str()))
        .chain(fields)
        .map(Some)
        .collect()
}

/// Control characters, and those that are invisible or change the direction of the text around them.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// `text` with each control character, bidi override and zero-width character written as `\u{202e}`.
pub fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match is_hidden(c) {
            true => shown.extend(c.escape_unicode()),
            false => shown.push(c),
        }
    }
    shown
}

/// One line of JSON with the same characters as escapes of JSON, so that its value is unchanged.
pub fn visible_json(line: &str) -> String {
    let mut shown = String::with_capacity(line.len());
    for c in line.chars() {
        if !is_hidden(c) {
            shown.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            write!(shown, "\\u{unit:04x}").expect("a string takes every write");
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trawl_events::details::ObservationType;
    use trawl_fixtures::observations::observation;

    use super::*;

    fn record(details: Value) -> Observation {
        serde_json::from_value(observation(1, "2026-03-01T12:00:00Z", details)).unwrap()
    }

    #[test]
    fn summarizes_every_type() {
        let cases = json!([
            [{"signature": {"rule_id": 7, "severity": 2, "category": "", "message": "Bad"}}, "rule 7, severity 2: Bad"],
            [{"connection": {"service": "ssl", "state": "SF", "duration_seconds": 1.5, "source_bytes": 0, "destination_bytes": 2048}},
                "ssl connection, state SF, lasted 1.5s, 0 B sent, 2.0 KiB received"],
            [{"dns": {"query": "a.test", "query_type": "A", "answers": ["192.0.2.1", "192.0.2.2"]}}, "A a.test -> 192.0.2.1, 192.0.2.2"],
            [{"http": {"method": "GET", "host": "a.test", "path": "/x", "status_code": 404}}, "GET a.test/x -> 404"],
            [{"tls": {"server_name": "a.test", "established": false}}, "a.test not established"],
            [{"certificate": {"fingerprint": "ab", "subject": "CN=a", "issuer": "CN=b"}}, "CN=a issued by CN=b"],
            [{"file": {"file_id": "F1", "mime_type": "text/html", "seen_bytes": 9}}, "F1 text/html 9 B"],
            [{"notice": {"name": "Scan", "message": "20 ports"}}, "Scan 20 ports"],
            [{"weird": {"name": "bad_checksum"}}, "bad_checksum"],
            [{"cluster_flow": {"verdict": "DROPPED", "source_namespace": "shop"}}, "DROPPED from namespace shop"],
            [{"log": {"name": "ssh", "fields": {"client": "x", "version": 2}}}, "ssh: client=x version=2"],
        ]);
        let cases = cases.as_array().unwrap();
        assert_eq!(cases.len(), ObservationType::ALL.len());
        for case in cases {
            assert_eq!(summary(&record(case[0].clone())), case[1]);
        }
    }

    #[test]
    fn logs_of_suricata_are_summarized_without_json() {
        for (name, body, expected) in [
            (
                "http",
                json!({"http_method": "GET", "hostname": "a.test", "url": "/x", "status": 404}),
                "GET a.test/x -> 404",
            ),
            (
                "ssh",
                json!({"client": {"software_version": "x"}}),
                "ssh: client.software_version=x",
            ),
            (
                "alert",
                json!({"signature_id": 7, "severity": 3, "signature": "STP", "category": "", "rule": "alert"}),
                "rule 7, severity 3: STP",
            ),
        ] {
            let mut log = record(json!({"log": {"name": name, "fields": {"flow_id": 1, name: body}}}));
            log.source.kind = trawl_events::observation::SourceKind::Suricata;
            assert_eq!(summary(&log), expected);
        }
    }

    #[test]
    fn connection_with_only_a_duration_says_what_it_is() {
        let bare = record(json!({"connection": {"duration_seconds": 1.5}}));
        assert_eq!(summary(&bare), "connection, lasted 1.5s");
    }

    #[test]
    fn escapes_and_overrides_stay_text() {
        let hostile = "a\u{1b}[2J\u{9b}1m\u{202e}\n\u{7f}\u{e0041}é";
        let log = record(json!({"log": {"name": "ssh", "fields": {"client": hostile}}}));
        assert_eq!(
            summary(&log),
            r"ssh: client=a\u{1b}[2J\u{9b}1m\u{202e}\u{a}\u{7f}\u{e0041}é"
        );
        let line = visible_json(&json!(log).to_string());
        assert!(!line.chars().any(is_hidden), "{line}");
        assert_eq!(serde_json::from_str::<Observation>(&line).unwrap(), log);
    }

    #[test]
    fn cuts_a_long_summary_and_says_so() {
        let line = summary(&record(json!({"http": {"path": "é".repeat(500)}})));
        assert_eq!(line, "é".repeat(MAX_CHARS) + "...");
    }
}

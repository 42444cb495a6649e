//! Keeps credentials and payload out of further logs.
//!
//! Names alone do not show them: FTP's password is in `arg`, and SNMP's is in `community`. So a log that is known to carry
//! them has a list of allowed fields, and only the other logs are judged by the names of their fields.

use serde_json::Value;

use crate::observation::SourceKind;
use crate::text::{authority, sanitized};

/// How much of a value may be printed.
pub enum Disclosure {
    Whole,
    Part(String),
    Nothing,
}

/// The only fields that pass in these logs of Zeek. A name also allows the fields nested in it.
const ZEEK_ALLOWED: &[(&str, &str)] = &[
    ("analyzer", "analyzer_kind analyzer_name fuid cause"),
    (
        "ftp",
        "user command mime_type file_size reply_code data_channel fuid",
    ),
    (
        "irc",
        "nick user command dcc_file_name dcc_file_size dcc_mime_type fuid",
    ),
    ("ldap", "message_id version opcode result object"),
    (
        "ldap_search",
        "message_id scope deref_aliases base_object result_count result attributes",
    ),
    (
        "mqtt_connect",
        "proto_name proto_version client_id connect_status will_topic",
    ),
    ("mqtt_publish", "from_client retain qos status topic payload_len"),
    ("mysql", "cmd success rows"),
    (
        "postgresql",
        "user database application_name frontend backend success rows",
    ),
    (
        "radius",
        "username mac framed_addr tunnel_client connect_info result ttl",
    ),
    ("redis", "cmd.name success"),
    (
        "signatures",
        "src_addr src_port dst_addr dst_port note sig_id event_msg sig_count host_count",
    ),
    (
        "sip",
        "trans_depth method uri date call_id seq user_agent status_code status_msg request_body_len response_body_len content_type",
    ),
    (
        "smtp",
        "trans_depth helo mailfrom rcptto date from to cc reply_to msg_id in_reply_to x_originating_ip path user_agent fuids",
    ),
    (
        "snmp",
        "duration version get_requests get_bulk_requests get_responses set_requests display_string up_since",
    ),
    ("socks", "version user status request request_p bound bound_p"),
    ("syslog", "facility severity"),
    (
        "unknown_protocols",
        "analyzer protocol_id protocol_id_num analyzer_history",
    ),
    // Clients send tokens as subprotocols, and servers repeat them.
    (
        "websocket",
        "host uri user_agent client_extensions server_extensions",
    ),
];

/// The same for the objects of EVE. One record can hold several: `fileinfo` comes with `http` or `email`.
const EVE_ALLOWED: &[(&str, &str)] = &[
    (
        "dns",
        "version type id tx_id flags opcode rcode rrname rrtype query queries \
         answers.rrname answers.rrtype answers.ttl authorities.rrname authorities.rrtype authorities.ttl authorities.soa \
         grouped.A grouped.AAAA grouped.CNAME grouped.MX grouped.NS grouped.PTR grouped.SOA grouped.SRV",
    ),
    (
        "email",
        "status from to cc date message_id x_mailer attachment body_md5 subject_md5",
    ),
    (
        "fileinfo",
        "filename magic md5 sha1 sha256 sid size start end state file_id tx_id",
    ),
    ("ftp", "command completion_code dynamic_port mode reply_received"),
    ("ftp_data", "command filename"),
    (
        "http",
        "hostname http_port url http_user_agent http_content_type http_method protocol status length redirect xff",
    ),
    (
        "ldap",
        "request.message_id request.operation request.bind_request.name responses.message_id responses.operation",
    ),
    (
        "mdns",
        "type id flags opcode rcode queries answers.rrname answers.a answers.aaaa answers.cname answers.ptr answers.srv \
         additionals.rrname additionals.a additionals.aaaa additionals.srv authorities.rrname",
    ),
    (
        "mqtt",
        "connect.client_id connect.username connect.protocol_version connack.return_code publish.topic publish.qos subscribe.topics unsubscribe.topics",
    ),
    (
        "pgsql",
        "tx_id request.protocol_version request.startup_parameters.user response.code response.command_completed response.data_rows response.data_size",
    ),
    ("pop3", "request.command response.status"),
    (
        "rfb",
        "client_protocol_version server_protocol_version authentication.security_type authentication.security_result framebuffer",
    ),
    ("sip", "method uri version code reason"),
    ("smtp", "helo mail_from rcpt_to"),
    (
        "snmp",
        "version pdu_type usm vars trap_type trap_oid trap_address",
    ),
    ("websocket", "opcode"),
];

/// Fields whose names only look sensitive. The cookie of RDP is a user name.
const HARMLESS: &[(&str, &str)] = &[
    ("dhcp", "msg_types"),
    ("dnp3", "fc_request fc_reply"),
    ("kerberos", "error_msg"),
    ("krb5", "msg_type ticket_encryption"),
    ("modbus", "request.function_code response.function_code"),
    ("rdp", "cookie client.cookie"),
    ("smb", "command"),
    ("ssh", "auth_attempts host_key host_key_alg host_key_fingerprint"),
    ("tftp", "packet"),
    ("tls", "subject"),
];

/// Parts of names that mark a secret.
const SECRET_PARTS: &str =
    "pass pwd secret token cookie credential authoriz apikey sessionid session_id community";
/// Words of names that mark a secret.
const SECRET_WORDS: &str = "auth key keys pin pw psk otp nonce challenge ticket jwt bearer";
/// Parts of names that mark text as payload.
const PAYLOAD_PARTS: &str = "payload body data content message header packet banner";
/// Words of names that mark text as payload.
const PAYLOAD_WORDS: &str = "arg args argument arguments value values msg raw hex bytes text line query sql param params vars \
                             cmd command reply request response subject";
const URL_WORDS: &str = "url urls uri uris referer referrer redirect location";

/// Judges the value at `path` of a record of `log`.
pub fn disclosure(source: SourceKind, log: &str, path: &str, value: &Value) -> Disclosure {
    let (allowed, (section, field)) = match source {
        SourceKind::Zeek => (ZEEK_ALLOWED, (log, path)),
        _ => (EVE_ALLOWED, path.split_once('.').unwrap_or(("", path))),
    };
    let text = value.as_str();
    let is_allowed = match (section, field) {
        _ if value.is_boolean() => true,
        // Zeek writes a URL for commands on files. Other arguments and descriptions can be passwords and subjects.
        ("ftp", "arg") => text.is_some_and(|text| text.starts_with("ftp://")),
        ("intel", "file_desc") => {
            text.is_some_and(|text| text.starts_with("http://") || text.starts_with("ftp://"))
        }
        // These remain among the fields when a record has no flow.
        (_, "uid" | "proto" | "community_id") => true,
        _ => lists(allowed, section, field).unwrap_or_else(|| {
            lists(HARMLESS, section, field) == Some(true) || !is_sensitive_name(path, text.is_some())
        }),
    };
    match text {
        _ if !is_allowed => Disclosure::Nothing,
        Some(text) => {
            // Zeek's indicators of the type URL have no scheme.
            // Suricata names a file of HTTP by its URL.
            let is_url = has_word(path, URL_WORDS)
                || field == "seen.indicator" && text.contains('/')
                || path == "fileinfo.filename" && text.starts_with('/');
            Some(redact(text, is_url))
                .filter(|shown| shown != text)
                .map_or(Disclosure::Whole, Disclosure::Part)
        }
        None => Disclosure::Whole,
    }
}

/// Whether the table lists a field. `None` when it does not know the section.
fn lists(table: &[(&str, &str)], section: &str, field: &str) -> Option<bool> {
    let (_, names) = table.iter().find(|(name, _)| *name == section)?;
    let covers = |name| {
        field
            .strip_prefix(name)
            .is_some_and(|rest: &str| rest.is_empty() || rest.starts_with('.'))
    };
    Some(names.split(' ').any(covers))
}

fn is_sensitive_name(path: &str, is_text: bool) -> bool {
    let name = path.to_ascii_lowercase();
    let has_part = |parts: &str| parts.split(' ').any(|part| name.contains(part));
    let is_category = name.ends_with("_type");
    has_part(SECRET_PARTS)
        || has_word(&name, SECRET_WORDS)
        || is_text && !is_category && (has_part(PAYLOAD_PARTS) || has_word(&name, PAYLOAD_WORDS))
}

fn has_word(name: &str, words: &str) -> bool {
    name.split(|c: char| !c.is_ascii_alphabetic())
        .any(|word| words.split(' ').any(|listed| listed.eq_ignore_ascii_case(word)))
}

fn redact(text: &str, is_url: bool) -> String {
    let shown = if is_url {
        bare_url(text)
    } else {
        let word = |word: &str| {
            if word.contains("://") {
                bare_url(word)
            } else {
                word.into()
            }
        };
        text.split(' ').map(word).collect::<Vec<_>>().join(" ")
    };
    // Sanitizing is slow, and nearly all values are one plain word.
    match shown.contains(['=', ':', ' ']) || shown.contains("eyJ") {
        true => sanitized::<2048>(&shown.into()).as_str().into(),
        false => shown,
    }
}

/// A URL, with or without a scheme, less its user information, query, parameters and fragment.
fn bare_url(url: &str) -> String {
    let scheme_end = url
        .find("://")
        .filter(|at| !url[..*at].contains(['/', '?', '#', ';', '@']));
    let (scheme, rest) = url.split_at(scheme_end.map_or(0, |at| at + 3));
    let path = &rest[rest.find(['/', '?', '#']).unwrap_or(rest.len())..];
    let mut bare = format!("{scheme}{}{path}", authority(rest));
    bare.truncate(bare.find(['?', '#', ';']).unwrap_or(bare.len()));
    bare
}

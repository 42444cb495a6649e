//! The types of observations and their bodies.

pub(crate) mod eve_logs;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::eve_logs::EVE_DNS_RESPONSES;
use crate::metadata::RuleMetadata;
use crate::observation::object;
use crate::text::{MAX_ITEMS, Text, TextList};
use crate::values::{Address, Severity};

macro_rules! observation_types {
    ($($body:ident = $name:literal,)*) => {
        /// Names the body in `details`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
        pub enum ObservationType {
            $(#[serde(rename = $name)] $body,)*
        }

        trawl_text::wire_names!(ObservationType: $($body = $name),*);

        /// Exactly one body.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
        pub enum Details {
            $(#[serde(rename = $name)] $body($body),)*
        }

        impl Details {
            pub fn observation_type(&self) -> ObservationType {
                match self {
                    $(Self::$body(_) => ObservationType::$body,)*
                }
            }
        }
    };
}

observation_types! {
    Signature = "signature",
    Connection = "connection",
    Dns = "dns",
    Http = "http",
    Tls = "tls",
    Certificate = "certificate",
    File = "file",
    Notice = "notice",
    Weird = "weird",
    ClusterFlow = "cluster_flow",
    Log = "log",
}

impl ObservationType {
    pub(crate) fn needs_flow(self) -> bool {
        !matches!(
            self,
            Self::Certificate | Self::File | Self::Notice | Self::Weird | Self::Log
        )
    }
}

object! {
    /// An alert: a rule of Suricata matched.
    Signature {
        rule_id: u32,
        severity: Severity,
        /// Description of the rule's classtype; empty when it has none.
        category: Text<128>,
        message: Text<512>,
        /// The VLAN ids of the packet, the outermost first.
        #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "bounded_vlans")]
        #[schemars(length(max = MAX_VLANS))]
        vlan: Vec<u16>,
    } optional {
        revision: u32,
        generator_id: u32,
        application_protocol: Text<64>,
        /// HTTP host, TLS server name or DNS query of the transaction that matched.
        host: Text,
        /// Path of the HTTP request that matched, without its query.
        path: Text<1024>,
        /// JA4 fingerprint of the client, for TLS and QUIC.
        ja4: Text<64>,
        /// Hash of the headers of the packet that matched, by which a capture finds it.
        packet_digest: Text<16>,
        /// Id of the drill that made the alert up. Such an alert goes to the worker only.
        drill: Text<32>,
        /// The `metadata` of the rule, such as `cve` and `mitre_technique_id`.
        metadata: RuleMetadata,
        /// The `reference` options of the rule, each as scheme and value, such as `cve,2021-44228` or `url,example.com/a`.
        #[schemars(length(max = MAX_ITEMS))]
        references: Vec<Text>,
        /// The text of the rule, if Suricata logged it.
        rule: Text<MAX_RULE_BYTES>,
        /// Present when `rule` has only the start of the rule.
        rule_truncated: bool,
        /// When the flow began.
        #[schemars(with = "Option<String>", extend("format" = "date-time"))]
        flow_start: Timestamp,
        /// Present when Suricata raised the alert at the timeout of the flow, and so later than its packets.
        late: bool,
        /// Present when `trawlctl capture analyze` or a hunt found bytes of the connection missing before the alert.
        after_gap: bool,
        /// Present when a hunt raised the alert from stored packets, at `observed_at`. It starts no capture.
        found_later: bool,
        /// The interface that Suricata read the packet from.
        interface: Text<64>,
        /// Present when the packets may be IPv6 packets that carry the IPv4 addresses of the flow as `::ffff:a.b.c.d`.
        ipv4_mapped: bool,
        /// The address that Suricata took from an X-Forwarded-For header. The flow has the address of the packet.
        forwarded_for: Address,
        /// An address of the flow that may come from an X-Forwarded-For header, in an alert without its packet.
        unverified_ip: Address,
        /// The UDP destination port of the tunnel that the packet arrived in.
        tunnel_port: u16,
    }
}

/// Most bytes of the text of a rule.
pub const MAX_RULE_BYTES: usize = 4096;
/// Most VLAN ids of an alert. Suricata decodes no more.
pub const MAX_VLANS: usize = 3;

fn bounded_vlans<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<u16>, D::Error> {
    let ids = Vec::<u16>::deserialize(deserializer)?;
    Ok(ids[..ids.len().min(MAX_VLANS)].to_vec())
}

object! {
    /// A connection that has ended or timed out (conn.log, or a flow of Suricata). Zeek counts bytes of payload, and
    /// Suricata those of the frames that it was given.
    Connection {} optional {
        service: Text,
        duration_seconds: f64,
        state: Text<16>,
        history: Text,
        source_bytes: u64,
        destination_bytes: u64,
        source_packets: u64,
        destination_packets: u64,
        missed_bytes: u64,
        /// The `zeek_uid` of each tunnel that carried the connection.
        #[schemars(length(max = MAX_ITEMS))]
        tunnel_parents: Vec<Text<64>>,
    }
}

object! {
    /// A DNS query and its answers (dns.log).
    Dns {} optional {
        query: Text,
        query_type: Text<32>,
        response_code: Text<32>,
        answers: TextList,
    }
}

object! {
    /// An HTTP request and its response (http.log), without query, credentials and referrer.
    Http {} optional {
        method: Text<32>,
        host: Text,
        path: Text<1024>,
        user_agent: Text<512>,
        status_code: u64,
        request_bytes: u64,
        response_bytes: u64,
        /// Host and port that a CONNECT request asked for.
        connect_target: Text,
        /// The `file_id` of each file in the request.
        #[schemars(length(max = MAX_ITEMS))]
        request_file_ids: Vec<Text<64>>,
        /// The `file_id` of each file in the response.
        #[schemars(length(max = MAX_ITEMS))]
        response_file_ids: Vec<Text<64>>,
    }
}

object! {
    /// A TLS handshake (ssl.log).
    Tls {} optional {
        version: Text<32>,
        cipher: Text<128>,
        server_name: Text,
        established: bool,
        resumed: bool,
        /// Only when the content loads `policy/protocols/ssl/validate-certs`.
        validation_status: Text,
        /// Fingerprints of the server's chain. TLS 1.3 hides it.
        certificate_fingerprints: TextList,
        /// Fingerprints of the client's chain. TLS 1.3 hides it.
        #[schemars(length(max = MAX_ITEMS))]
        client_certificate_fingerprints: Vec<Text<128>>,
        /// The last TLS alert of the connection, such as `unknown_ca`.
        last_alert: Text<64>,
        /// JA4 fingerprint of the client. Zeek logs it only with a package that computes it.
        ja4: Text<64>,
    }
}

object! {
    /// An X.509 certificate (x509.log). Zeek logs each one once a day.
    Certificate {
        fingerprint: Text<128>,
    } optional {
        serial: Text<128>,
        subject: Text<1024>,
        issuer: Text<1024>,
        #[schemars(with = "Option<String>", extend("format" = "date-time"))]
        not_before: Timestamp,
        #[schemars(with = "Option<String>", extend("format" = "date-time"))]
        not_after: Timestamp,
        dns_names: TextList,
    }
}

object! {
    /// A file in a connection (files.log). It has no hashes when it timed out or a part is known to be missing.
    File {
        file_id: Text<64>,
    } optional {
        protocol: Text<64>,
        name: Text,
        mime_type: Text<128>,
        seen_bytes: u64,
        total_bytes: u64,
        /// Bytes of the file that Zeek did not see, for example because packets were lost.
        missing_bytes: u64,
        /// Whether Zeek stopped waiting for the rest of the file.
        timed_out: bool,
        /// True when the source of the flow sent the file (an upload), false for a download.
        from_source: bool,
        md5: Text<32>,
        sha1: Text<40>,
        sha256: Text<64>,
        /// True when the analyzer has seen only a part of the file. The record then has no hashes.
        truncated: bool,
    }
}

object! {
    /// What a script of Zeek found worth attention (notice.log).
    Notice {
        name: Text,
    } optional {
        message: Text<1024>,
        /// Zeek's `sub`, such as the subject of an invalid certificate.
        detail: Text<1024>,
        source_ip: Address,
    }
}

object! {
    /// A violation of a protocol (weird.log, or an anomaly of Suricata).
    Weird {
        name: Text,
    } optional {
        layer: Text<64>,
        /// Zeek's `addl`, such as the unknown method of an HTTP request.
        detail: Text,
    }
}

object! {
    /// A flow that the network of the cluster reported.
    ClusterFlow {
        verdict: Text<32>,
    } optional {
        drop_reason: Text<128>,
        source_namespace: Text,
        destination_namespace: Text,
    }
}

object! {
    /// A record of a further Zeek log or EVE type that the tap retains.
    Log {
        /// The Zeek log or EVE event type, such as `ssh`.
        name: Text<64>,
        /// The fields that are not in the envelope, under the analyzer's names. About 4 KiB at most.
        fields: serde_json::Map<String, serde_json::Value>,
    } optional {
        /// True when a limit shortened or removed a field.
        truncated: bool,
        /// True when a field was shortened or removed because it may hold credentials or payload.
        redacted: bool,
    }
}

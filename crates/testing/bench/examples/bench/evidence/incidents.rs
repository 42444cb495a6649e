//! The flows that are planted in the mix, and the rules that match them.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;

use serde::Serialize;
use trawl_traffic::conversation::Side::{Client, Server};

use super::flows::Ending::{Close, HalfClose, Reset};
use super::flows::FlowBuilder;

/// Each incident has its own server in 100.64.0.0/10, which the mix does not use.
const FIRST_SERVER: u32 = 0x6440_0000;
const SERVERS: u32 = 1 << 22;
/// Clients are numbered. Those of the mix come before the scanner, and those of the incidents after it.
const SCANNER: u32 = 10_000;
const CLIENTS: u32 = 499;
/// Each intrusion has a host of its own.
const FIRST_VICTIM: u32 = 20_000;
const VICTIMS: u32 = 50_000;
pub const PORTS_PER_CLIENT: u32 = 50_000;
/// Where a frame has its source and its destination address.
const ADDRESS_OFFSETS: [usize; 2] = [26, 30];
const DOWNLOAD_BYTES: Range<f64> = 250e3..8e6;
/// The default of `maxFlowSize`.
const FLOW_LIMIT_BYTES: usize = 4 << 20;
const WITHOUT_LENGTH: &str = "HTTP/1.0 200 OK\r\nContent-Type: text/plain";
const LONG_RESPONSE: &str = "HTTP/1.1 200 OK\r\nContent-Length: 100000";
const LONG_UPLOAD: &str = "POST /upload HTTP/1.1\r\nHost: www.example.org\r\nContent-Length: 100000";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Kind {
    FirstRequest,
    FiftiethRequest,
    IdleConnection,
    TenthDatagram,
    BulkTransfer,
    Timeout,
    DuringScan,
    ResponseClosed,
    ResponseReset,
    ResponseTruncated,
    ResponseHalfClosed,
    UploadClosed,
    UploadReset,
    RequestReset,
    RequestHalfClosed,
    TlsDownload,
    /// The only step of an intrusion that raises an alert.
    Beacon,
    /// The other steps of an intrusion, and the noise around `DuringScan`, are in no total.
    Lookup,
    Download,
    NextVictim,
    ScanProbe,
}

impl Kind {
    /// Those that take turns.
    pub const ALERTS: [Self; 16] = [
        Self::FirstRequest,
        Self::FiftiethRequest,
        Self::IdleConnection,
        Self::TenthDatagram,
        Self::BulkTransfer,
        Self::Timeout,
        Self::DuringScan,
        Self::ResponseClosed,
        Self::ResponseReset,
        Self::ResponseTruncated,
        Self::ResponseHalfClosed,
        Self::UploadClosed,
        Self::UploadReset,
        Self::RequestReset,
        Self::RequestHalfClosed,
        Self::TlsDownload,
    ];
    /// They have consecutive numbers, of which the first is a multiple of four.
    pub const INTRUSION: [Self; 4] = [Self::Lookup, Self::Download, Self::Beacon, Self::NextVictim];

    pub fn with_rule() -> impl Iterator<Item = Self> {
        Self::ALERTS.into_iter().chain([Self::Beacon, Self::ScanProbe])
    }

    pub fn is_in_total(self) -> bool {
        self <= Self::Beacon
    }

    /// Whether its connection is left open, so that the alert comes at the longest timeout.
    pub fn stays_open(self) -> bool {
        matches!(
            self,
            Self::Timeout | Self::ResponseHalfClosed | Self::RequestHalfClosed
        )
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::FirstRequest => "first HTTP request",
            Self::FiftiethRequest => "fiftieth HTTP request",
            Self::IdleConnection => "idle connection",
            Self::TenthDatagram => "tenth datagram",
            Self::BulkTransfer => "middle of a bulk transfer",
            Self::Timeout => "alert at a timeout",
            Self::DuringScan => "severe alert during a scan",
            Self::ResponseClosed => "response that ends by closing",
            Self::ResponseReset => "response and a reset",
            Self::ResponseTruncated => "truncated response",
            Self::ResponseHalfClosed => "response and a single FIN",
            Self::UploadClosed => "upload that is closed early",
            Self::UploadReset => "upload and a reset",
            Self::RequestReset => "request answered by a reset",
            Self::RequestHalfClosed => "request and a single FIN",
            Self::TlsDownload => "server name of a TLS download",
            Self::Beacon => "alert of an intrusion",
            Self::Lookup => "its lookup, in no total",
            Self::Download => "its download, in no total",
            Self::NextVictim => "its next victim, in no total",
            Self::ScanProbe => "probes of the scan, in no total",
        }
    }

    /// The bytes that its rule matches.
    pub fn marker(self) -> String {
        match self {
            // As long as the name in the recorded handshake.
            Self::TlsDownload => "tls.example.org".into(),
            _ => format!("EVIDENCE-{self:?}"),
        }
    }

    pub fn rule_id(self) -> u64 {
        1_800_000 + self as u64
    }

    pub fn rule(self) -> String {
        const RESPONSE: &str = "flow:to_client; file.data; ";
        let (protocol, buffer, severity) = match self {
            Self::FirstRequest | Self::DuringScan | Self::Beacon => ("http", "http.uri; ", 1),
            Self::IdleConnection => ("http", RESPONSE, 1),
            Self::ResponseClosed
            | Self::ResponseReset
            | Self::ResponseTruncated
            | Self::ResponseHalfClosed => ("http", RESPONSE, 2),
            Self::UploadClosed | Self::UploadReset => ("http", "http.request_body; ", 2),
            Self::TenthDatagram => ("udp", "", 2),
            Self::TlsDownload => ("tls", "tls.sni; ", 2),
            // Beyond its stream depth, Suricata inspects only single packets.
            Self::BulkTransfer => ("tcp-pkt", "", 2),
            Self::ScanProbe => ("udp", "", 3),
            _ => ("http", "http.uri; ", 2),
        };
        let (name, marker, id) = (self.name(), self.marker(), self.rule_id());
        format!(
            "alert {protocol} any any -> any any (msg:\"{name}\"; {buffer}content:\"{marker}\"; priority:{severity}; sid:{id};)\n"
        )
    }

    /// The number of its client, and the port of its server.
    fn ends(self, number: u32) -> (u32, u16) {
        let client = match self {
            Self::ScanProbe | Self::DuringScan => SCANNER,
            _ if Self::INTRUSION.contains(&self) => FIRST_VICTIM + number / 4 % VICTIMS,
            _ => SCANNER + 1 + number % CLIENTS,
        };
        let port = match self {
            Self::ScanProbe => 1900,
            Self::TenthDatagram => 7777,
            Self::Lookup => 53,
            Self::TlsDownload => 443,
            Self::NextVictim => 5985,
            _ => 80,
        };
        (client, port)
    }

    /// Suricata forgets an idle connection after `timeout` seconds.
    fn play(self, flow: &mut FlowBuilder, timeout: f64) {
        match self {
            Self::TenthDatagram => return flow.datagrams(10, 14),
            Self::Lookup => return flow.datagrams(1, 2),
            Self::ScanProbe => return flow.datagrams(1, 1),
            _ => flow.open(),
        }
        match self {
            Self::FiftiethRequest => flow.requests(50, 55),
            Self::IdleConnection => flow.requests_around_a_pause(timeout),
            Self::BulkTransfer => {
                flow.request(false);
                flow.respond(DOWNLOAD_BYTES, true);
            }
            Self::TlsDownload => flow.download_in_tls(DOWNLOAD_BYTES),
            Self::ResponseClosed | Self::ResponseReset | Self::ResponseHalfClosed => {
                flow.request(false);
                flow.unfinished(Server, WITHOUT_LENGTH);
            }
            Self::ResponseTruncated => {
                flow.request(false);
                flow.unfinished(Server, LONG_RESPONSE);
            }
            Self::UploadClosed | Self::UploadReset => flow.unfinished(Client, LONG_UPLOAD),
            Self::Timeout | Self::RequestReset | Self::RequestHalfClosed => flow.request(true),
            _ => flow.requests(1, 1),
        }
        flow.end(match self {
            Self::Timeout => return,
            Self::ResponseClosed | Self::ResponseTruncated => Close(Server),
            Self::ResponseReset | Self::RequestReset => Reset(Server),
            Self::UploadReset => Reset(Client),
            Self::ResponseHalfClosed => HalfClose(Server),
            Self::RequestHalfClosed => HalfClose(Client),
            _ => Close(Client),
        });
    }
}

pub struct Incident {
    pub kind: Kind,
    /// With their seconds since the first frame.
    pub frames: Vec<(f64, Vec<u8>)>,
    /// Which frame has the matching bytes.
    pub matching: usize,
}

impl Incident {
    /// The same number gives the same frames.
    pub fn new(kind: Kind, number: u32, timeout: f64) -> Self {
        let (client, port) = kind.ends(number);
        let client = client * PORTS_PER_CLIENT + number % PORTS_PER_CLIENT;
        let mut flow = FlowBuilder::new(
            SocketAddrV4::new(server(number), port),
            client,
            kind.marker(),
            number,
        );
        kind.play(&mut flow, timeout);
        Self {
            kind,
            frames: flow.frames,
            matching: flow.matching,
        }
    }

    pub fn is_below_limit(&self) -> bool {
        self.frames.iter().map(|(_, frame)| frame.len()).sum::<usize>() < FLOW_LIMIT_BYTES
    }
}

pub fn server(number: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_SERVER + number % SERVERS)
}

/// The number of the incident that has this server.
pub fn number_of_server(address: Ipv4Addr) -> Option<usize> {
    let number = address.to_bits().wrapping_sub(FIRST_SERVER);
    (number < SERVERS).then_some(number as usize)
}

/// The number of the incident that a frame belongs to.
pub fn number_of_frame(frame: &[u8]) -> Option<usize> {
    ADDRESS_OFFSETS
        .iter()
        .find_map(|&at| number_of_server((*frame.get(at..)?.first_chunk::<4>()?).into()))
}

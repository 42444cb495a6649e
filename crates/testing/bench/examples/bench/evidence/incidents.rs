//! The flows that are planted in the mix, and the rules that match them.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::Range;

use serde::Serialize;
use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, Packet, ethernet};

/// Each incident has its own server in 100.64.0.0/10, which the mix does not use.
const FIRST_SERVER: u32 = 0x6440_0000;
const SERVERS: u32 = 1 << 22;
/// Clients are numbered. Those of the mix come before the scanner, and those of the incidents after it.
const SCANNER: u32 = 10_000;
const CLIENTS: u32 = 499;
const PORTS_PER_CLIENT: u32 = 50_000;
const SEGMENT_BYTES: usize = 1460;
/// Where a frame has its source and its destination address.
const ADDRESS_OFFSETS: [usize; 2] = [26, 30];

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
    /// The noise around `DuringScan`, which is in no total.
    ScanProbe,
}

impl Kind {
    pub const ALL: [Self; 8] = [
        Self::FirstRequest,
        Self::FiftiethRequest,
        Self::IdleConnection,
        Self::TenthDatagram,
        Self::BulkTransfer,
        Self::Timeout,
        Self::DuringScan,
        Self::ScanProbe,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::FirstRequest => "first HTTP request",
            Self::FiftiethRequest => "fiftieth HTTP request",
            Self::IdleConnection => "idle connection",
            Self::TenthDatagram => "tenth datagram",
            Self::BulkTransfer => "middle of a bulk transfer",
            Self::Timeout => "alert at a timeout",
            Self::DuringScan => "severe alert during a scan",
            Self::ScanProbe => "probes of the scan, in no total",
        }
    }

    /// The bytes that its rule matches.
    pub fn marker(self) -> String {
        format!("EVIDENCE-{self:?}")
    }

    pub fn rule_id(self) -> u64 {
        1_800_000 + self as u64
    }

    pub fn rule(self) -> String {
        let (protocol, buffer, severity) = match self {
            Self::FirstRequest | Self::DuringScan => ("http", "http.uri; ", 1),
            Self::FiftiethRequest | Self::Timeout => ("http", "http.uri; ", 2),
            Self::IdleConnection => ("http", "flow:to_client; file.data; ", 1),
            Self::TenthDatagram => ("udp", "", 2),
            // Beyond its stream depth, Suricata inspects only single packets.
            Self::BulkTransfer => ("tcp-pkt", "", 2),
            Self::ScanProbe => ("udp", "", 3),
        };
        let (name, marker, id) = (self.name(), self.marker(), self.rule_id());
        format!(
            "alert {protocol} any any -> any any (msg:\"{name}\"; {buffer}content:\"{marker}\"; priority:{severity}; sid:{id};)\n"
        )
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
    /// The same number gives the same frames. Suricata forgets an idle connection after `timeout` seconds.
    pub fn new(kind: Kind, number: u32, timeout: f64) -> Self {
        let mut flow = FlowBuilder::new(kind, number);
        match kind {
            Kind::FirstRequest | Kind::DuringScan => flow.requests(1, 1),
            Kind::FiftiethRequest => flow.requests(50, 55),
            Kind::IdleConnection => flow.idle_connection(timeout),
            Kind::TenthDatagram => flow.datagrams(10, 14),
            Kind::BulkTransfer => flow.bulk_transfer(),
            Kind::Timeout => {
                flow.open();
                flow.request(true);
            }
            Kind::ScanProbe => flow.datagrams(1, 1),
        }
        flow.incident
    }

    pub fn bytes(&self) -> usize {
        self.frames.iter().map(|(_, frame)| frame.len()).sum()
    }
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

struct FlowBuilder {
    incident: Incident,
    connection: Connection,
    random: u64,
    seconds: f64,
    round_trip: f64,
    bits_per_second: f64,
}

impl FlowBuilder {
    fn new(kind: Kind, number: u32) -> Self {
        let (client, port) = match kind {
            Kind::ScanProbe => (SCANNER, 1900),
            Kind::DuringScan => (SCANNER, 80),
            Kind::TenthDatagram => (SCANNER + 1 + number % CLIENTS, 7777),
            _ => (SCANNER + 1 + number % CLIENTS, 80),
        };
        let server = SocketAddrV4::new(Ipv4Addr::from_bits(FIRST_SERVER + number), port);
        let mut flow = Self {
            incident: Incident {
                kind,
                frames: vec![],
                matching: 0,
            },
            connection: Connection::to(server, client * PORTS_PER_CLIENT + number % PORTS_PER_CLIENT),
            random: u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15),
            seconds: 0.0,
            round_trip: 0.0,
            bits_per_second: 0.0,
        };
        (flow.round_trip, flow.bits_per_second) = (flow.draw(0.002..0.1), flow.draw(10e6..200e6));
        flow
    }

    /// A log-uniform number, from Knuth's linear congruential generator.
    fn draw(&mut self, range: Range<f64>) -> f64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        range.start * (range.end / range.start).powf(self.random as f64 / u64::MAX as f64)
    }

    fn add(&mut self, packet: impl FnOnce(&mut Connection) -> Packet) {
        let frame = ethernet(&packet(&mut self.connection).1);
        let seconds = 8.0 * frame.len() as f64 / self.bits_per_second;
        self.incident.frames.push((self.seconds, frame));
        self.seconds += seconds;
    }

    /// So many bytes for the next frame, which begin with the marker if that frame matches.
    fn text(&mut self, bytes: usize, matches: bool) -> String {
        const FILLER: &str = "lorem-ipsum-dolor-sit-amet-";
        let mut text = String::new();
        if matches {
            self.incident.matching = self.incident.frames.len();
            text = self.incident.kind.marker();
        }
        text += &FILLER.repeat(bytes.div_ceil(FILLER.len()));
        text.truncate(bytes);
        text
    }

    fn handshake(&mut self, packets: fn(&mut Connection) -> [Packet; 3]) {
        for packet in packets(&mut self.connection) {
            self.add(|_| packet);
            self.seconds += self.round_trip / 2.0;
        }
    }

    fn open(&mut self) {
        self.handshake(Connection::open);
    }

    fn close(&mut self) {
        self.handshake(Connection::close);
    }

    fn request(&mut self, matches: bool) {
        let path = self.text(40, matches);
        let request = format!(
            "GET /{path} HTTP/1.1\r\nHost: www.example.org\r\nUser-Agent: Mozilla/5.0\r\nAccept: */*\r\n\r\n"
        );
        self.add(|connection| connection.send(Client, request.as_bytes()));
        self.seconds += self.round_trip;
    }

    /// A matching response has the marker in its middle.
    fn respond(&mut self, sizes: Range<f64>, matches: bool) {
        let bytes = self.draw(sizes) as usize;
        let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {bytes}\r\n\r\n");
        self.add(|connection| connection.send(Server, head.as_bytes()));
        let last = (bytes - 1) / SEGMENT_BYTES;
        for segment in 0..=last {
            let length = SEGMENT_BYTES.min(bytes - segment * SEGMENT_BYTES);
            let text = self.text(length, matches && segment == last / 2);
            self.add(|connection| connection.send(Server, text.as_bytes()));
            if segment % 2 == 1 || segment == last {
                self.add(|connection| connection.acknowledge(Client));
            }
        }
    }

    fn exchange(&mut self, request_matches: bool, response_matches: bool) {
        self.request(request_matches);
        self.respond(300.0..20e3, response_matches);
        self.seconds += self.draw(0.01..0.5);
    }

    fn requests(&mut self, matching: u32, count: u32) {
        self.open();
        (1..=count).for_each(|number| self.exchange(number == matching, false));
        self.close();
    }

    fn idle_connection(&mut self, timeout: f64) {
        self.open();
        self.exchange(false, false);
        self.seconds += timeout * self.draw(0.3..0.9);
        self.exchange(false, true);
        self.close();
    }

    fn bulk_transfer(&mut self) {
        self.open();
        self.request(false);
        self.respond(250e3..8e6, true);
        self.close();
    }

    fn datagrams(&mut self, matching: u32, count: u32) {
        let interval = self.draw(0.02..1.0);
        for (number, side) in (1..=count).zip([Client, Server].into_iter().cycle()) {
            let bytes = self.draw(60.0..1200.0) as usize;
            let text = self.text(bytes, number == matching);
            self.add(|connection| connection.datagram(side, text.as_bytes()));
            self.seconds += interval;
        }
    }
}

//! Builds the frames of one planted flow, with their times.

use std::net::SocketAddrV4;
use std::ops::Range;

use trawl_traffic::conversation::Side::{Client, Server};
use trawl_traffic::conversation::{Connection, Packet, Side, ethernet};
use trawl_traffic::recorded::Dialogue;

const SEGMENT_BYTES: usize = 1460;
const HOST: &str = "Host: www.example.org\r\nUser-Agent: Mozilla/5.0\r\nAccept: */*";

/// How a connection ends.
#[derive(Clone, Copy)]
pub enum Ending {
    /// This side sends the first FIN, and the other one answers with its own.
    Close(Side),
    HalfClose(Side),
    Reset(Side),
}

pub struct FlowBuilder {
    /// With their seconds since the first frame.
    pub frames: Vec<(f64, Vec<u8>)>,
    /// Which frame has the marker.
    pub matching: usize,
    marker: String,
    connection: Connection,
    random: u64,
    seconds: f64,
    round_trip: f64,
    bits_per_second: f64,
}

impl FlowBuilder {
    /// `client` is the number of [`Connection::to`].
    pub fn new(server: SocketAddrV4, client: u32, marker: String, seed: u32) -> Self {
        let mut flow = Self {
            frames: vec![],
            matching: 0,
            marker,
            connection: Connection::to(server, client),
            random: u64::from(seed).wrapping_mul(0x9e37_79b9_7f4a_7c15),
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
        self.frames.push((self.seconds, frame));
        self.seconds += seconds;
    }

    /// So many bytes for the next frame, which begin with the marker if that frame matches.
    fn text(&mut self, bytes: usize, matches: bool) -> String {
        const FILLER: &str = "lorem-ipsum-dolor-sit-amet-";
        let mut text = String::new();
        if matches {
            self.matching = self.frames.len();
            text.clone_from(&self.marker);
        }
        text += &FILLER.repeat(bytes.div_ceil(FILLER.len()));
        text.truncate(bytes);
        text
    }

    fn take_turns(&mut self, packets: impl IntoIterator<Item = Packet>) {
        for packet in packets {
            self.add(|_| packet);
            self.seconds += self.round_trip / 2.0;
        }
    }

    pub fn open(&mut self) {
        let packets = self.connection.open();
        self.take_turns(packets);
    }

    pub fn end(&mut self, ending: Ending) {
        let connection = &mut self.connection;
        let packets = match ending {
            Ending::Close(side) => vec![
                connection.finish(side),
                connection.finish(side.other()),
                connection.acknowledge(side),
            ],
            Ending::HalfClose(side) => vec![connection.finish(side)],
            Ending::Reset(side) => vec![connection.reset(side)],
        };
        self.take_turns(packets);
    }

    pub fn request(&mut self, matches: bool) {
        let path = self.text(40, matches);
        let request = format!("GET /{path} HTTP/1.1\r\n{HOST}\r\n\r\n");
        self.add(|connection| connection.send(Client, request.as_bytes()));
        self.seconds += self.round_trip;
    }

    /// A message with this head, and one matching segment of a body that has no end.
    pub fn unfinished(&mut self, side: Side, head: &str) {
        self.add(|connection| connection.send(side, format!("{head}\r\n\r\n").as_bytes()));
        let body = self.text(300, true);
        self.add(|connection| connection.send(side, body.as_bytes()));
        self.seconds += self.round_trip;
    }

    /// A matching response has the marker in its middle.
    pub fn respond(&mut self, sizes: Range<f64>, matches: bool) {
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

    /// A recorded handshake whose server name is the marker, and then records of application data.
    pub fn download_in_tls(&mut self, sizes: Range<f64>) {
        self.matching = self.frames.len();
        for (side, payload) in Dialogue::Tls13.segments_for(&self.marker) {
            self.add(|connection| connection.send(side, &payload));
        }
        self.seconds += self.round_trip;
        let length = (SEGMENT_BYTES as u16 - 5).to_be_bytes();
        let mut record = vec![23, 3, 3, length[0], length[1]];
        record.resize_with(SEGMENT_BYTES, || (self.draw(1.0..1e9) as u32).to_le_bytes()[0]);
        for segment in 0..self.draw(sizes) as usize / SEGMENT_BYTES {
            self.add(|connection| connection.send(Server, &record));
            if segment % 2 == 1 {
                self.add(|connection| connection.acknowledge(Client));
            }
        }
    }

    fn exchange(&mut self, request_matches: bool, response_matches: bool) {
        self.request(request_matches);
        self.respond(300.0..20e3, response_matches);
        self.seconds += self.draw(0.01..0.5);
    }

    pub fn requests(&mut self, matching: u32, count: u32) {
        (1..=count).for_each(|number| self.exchange(number == matching, false));
    }

    pub fn requests_around_a_pause(&mut self, timeout: f64) {
        self.exchange(false, false);
        self.seconds += timeout * self.draw(0.3..0.9);
        self.exchange(false, true);
    }

    pub fn datagrams(&mut self, matching: u32, count: u32) {
        let interval = self.draw(0.02..1.0);
        for (number, side) in (1..=count).zip([Client, Server].into_iter().cycle()) {
            let bytes = self.draw(60.0..1200.0) as usize;
            let text = self.text(bytes, number == matching);
            self.add(|connection| connection.datagram(side, text.as_bytes()));
            self.seconds += interval;
        }
    }
}

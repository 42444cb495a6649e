//! Conversations that are hard to find in the starts of flows, and the rules for them.

use std::io::Write;
use std::time::Duration;

use etherparse::PacketBuilder;
use flate2::Compression;
use flate2::write::GzEncoder;

const BIG: usize = 600_000;
const HUGE: usize = 3_000_000;
const SEGMENT_BYTES: usize = 1448;
const MACS: [[u8; 6]; 2] = [[2, 0, 0, 0, 0, 1], [2, 0, 0, 0, 0, 2]];
/// The rule of an incident has this sid plus its place in [`all`], counted from 1.
pub const FIRST_SID: u32 = 9_000_000;

/// The rules of a tap that set the bits which those of the incidents test.
pub const SETTERS: &str = r#"alert http any any -> any any (http.uri; content:".jar"; flowbits:set,asked.jar; flowbits:noalert; sid:101;)
alert tcp-pkt any any -> any any (content:"STEP-ONE"; flowbits:set,step.one; flowbits:noalert; sid:102;)
alert tcp-pkt any any -> any any (content:"STEP-TWO"; flowbits:isset,step.one; flowbits:set,step.two; flowbits:noalert; sid:103;)
alert http any any -> any any (http.uri; content:"/update"; flowbits:set,updater; flowbits:noalert; sid:104;)
"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    Found,
    /// It is in bulk, which the flow history does not keep.
    NotStored,
    /// The rule does not match the whole conversation.
    NoMatch,
    /// The same, but it may match after a gap.
    OnlyAfterGap,
}

pub struct Incident {
    pub rule: String,
    pub expected: Expected,
    pub conversation: Conversation,
}

/// At 50 Mbit/s, with an acknowledgment for every second segment. The client is the side 0.
pub struct Conversation {
    pub client: [u8; 4],
    ports: [u16; 2],
    sequences: [u32; 2],
    time: Duration,
    /// Each with its time after the start of all conversations.
    pub frames: Vec<(Duration, Vec<u8>)>,
}

#[derive(Clone, Copy, PartialEq)]
enum Flag {
    Opening,
    Answer,
    Plain,
    Closing,
}

/// Bytes that do not compress.
pub fn noise(length: usize) -> Vec<u8> {
    let states = std::iter::successors(Some(1u64), |state| {
        Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1))
    });
    states.take(length).map(|state| (state >> 56) as u8).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder
        .write_all(bytes)
        .and_then(|()| encoder.finish())
        .expect("a vector takes every write")
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u16).to_be_bytes(), bytes].concat()
}

impl Conversation {
    /// Each `number` has its own client, port and start.
    pub fn new(number: u16, port: u16, start: Duration) -> Self {
        Self {
            client: [10, 9, (number / 250) as u8, (number % 250) as u8 + 1],
            ports: [10_000 + number, port],
            sequences: [u32::from(number) << 20, u32::MAX - 100_000],
            time: start,
            frames: Vec::new(),
        }
    }

    fn ip(&self, side: usize) -> etherparse::PacketBuilderStep<etherparse::IpHeaders> {
        let hosts = [self.client, [198, 18, 0, 1]];
        PacketBuilder::ethernet2(MACS[side], MACS[1 - side]).ipv4(hosts[side], hosts[1 - side], 64)
    }

    fn add(&mut self, frame: Vec<u8>) {
        self.time += Duration::from_nanos(160 * frame.len() as u64);
        self.frames.push((self.time, frame));
    }

    fn segment(&mut self, side: usize, flag: Flag, data: &[u8]) {
        let tcp = self.ip(side).tcp(
            self.ports[side],
            self.ports[1 - side],
            self.sequences[side],
            u16::MAX,
        );
        let (theirs, mut frame) = (self.sequences[1 - side], Vec::new());
        let tcp = match flag {
            Flag::Opening => tcp.syn(),
            Flag::Answer => tcp.syn().ack(theirs),
            Flag::Plain => tcp.ack(theirs),
            Flag::Closing => tcp.fin().ack(theirs),
        };
        tcp.write(&mut frame, data).expect("a segment fits into a frame");
        self.sequences[side] =
            self.sequences[side].wrapping_add(data.len() as u32 + u32::from(flag != Flag::Plain));
        self.add(frame);
    }

    #[must_use]
    pub fn open(mut self) -> Self {
        for (side, flag) in [(0, Flag::Opening), (1, Flag::Answer), (0, Flag::Plain)] {
            self.segment(side, flag, b"");
            self.time += Duration::from_millis(10);
        }
        self
    }

    #[must_use]
    pub fn close(mut self) -> Self {
        for (side, flag) in [(0, Flag::Closing), (1, Flag::Closing), (0, Flag::Plain)] {
            self.segment(side, flag, b"");
        }
        self
    }

    #[must_use]
    pub fn say(mut self, side: usize, data: &[u8]) -> Self {
        for pair in data.chunks(2 * SEGMENT_BYTES) {
            pair.chunks(SEGMENT_BYTES)
                .for_each(|part| self.segment(side, Flag::Plain, part));
            self.segment(1 - side, Flag::Plain, b"");
        }
        self.time += Duration::from_millis(10);
        self
    }

    fn pause(mut self) -> Self {
        self.time += Duration::from_secs(3);
        self
    }

    /// Each side has its further headers, and its body.
    fn exchange(self, path: &str, asked: (&str, &[u8]), answered: (&str, &[u8])) -> Self {
        let message = |start: String, (headers, body): (&str, &[u8])| {
            [
                format!("{start}\r\n{headers}Content-Length: {}\r\n\r\n", body.len()).as_bytes(),
                body,
            ]
            .concat()
        };
        let method = if asked.1.is_empty() { "GET" } else { "POST" };
        let request = message(
            format!("{method} {path} HTTP/1.1\r\nHost: www.example.org"),
            asked,
        );
        self.say(0, &request)
            .say(1, &message("HTTP/1.1 200 OK".into(), answered))
    }

    #[must_use]
    pub fn get(self, path: &str, body: &[u8]) -> Self {
        self.exchange(path, ("", b""), ("", body))
    }

    fn get_gzip(self, body: &[u8]) -> Self {
        self.exchange("/z", ("", b""), ("Content-Encoding: gzip\r\n", &gzip(body)))
    }

    fn post(self, body: &[u8]) -> Self {
        self.exchange("/u", ("", body), ("", b"fine"))
    }

    fn get_chunked(self) -> Self {
        let chunks = [b"2000\r\n", &noise(8192)[..], b"\r\n"].concat().repeat(70);
        let response = [
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
            &chunks[..],
            b"0\r\n\r\n",
        ]
        .concat();
        self.say(0, b"GET /c HTTP/1.1\r\nHost: www.example.org\r\n\r\n")
            .say(1, &response)
    }

    /// A handshake of TLS 1.3, and a download of about this size.
    #[must_use]
    pub fn tls(self, name: &str, bytes: usize) -> Self {
        let record = |type_: u8, body: &[u8]| [&[type_, 3, 3], &with_length(body)[..]].concat();
        let hello = |type_: u8, suites: &[u8], extensions: &[u8]| {
            let body = [&[3, 3], &noise(32)[..], &[0], suites, &with_length(extensions)].concat();
            record(22, &[&[type_, 0], &with_length(&body)[..]].concat())
        };
        let names = with_length(&[&[0], &with_length(name.as_bytes())[..]].concat());
        let extensions = [&[0, 0], &with_length(&names)[..], &[0, 43, 0, 3, 2, 3, 4]].concat();
        let download = noise(bytes)
            .chunks(16_384)
            .flat_map(|part| record(23, part))
            .collect::<Vec<_>>();
        self.say(0, &hello(1, &[0, 2, 0x13, 1, 1, 0], &extensions))
            .say(
                1,
                &[
                    hello(2, &[0x13, 1, 0], &[0, 43, 0, 2, 3, 4]),
                    record(23, &noise(1200)),
                ]
                .concat(),
            )
            .say(0, &record(23, &noise(300)))
            .say(1, &download)
    }

    /// A query, whose answer is 203.0.113.9.
    #[must_use]
    pub fn lookup(mut self, name: &str) -> Self {
        let labels = name
            .split('.')
            .flat_map(|label| [&[label.len() as u8], label.as_bytes()].concat());
        let question = Vec::from_iter(labels.chain([0, 0, 1, 0, 1]));
        let query = [b"\0\x07\x01\0\0\x01\0\0\0\0\0\0", &question[..]].concat();
        let answer = b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xcb\0\x71\x09";
        let response = [b"\0\x07\x81\x80\0\x01\0\x01\0\0\0\0", &question[..], answer].concat();
        for (side, message) in [query, response].iter().enumerate() {
            let (udp, mut frame) = (
                self.ip(side).udp(self.ports[side], self.ports[1 - side]),
                Vec::new(),
            );
            udp.write(&mut frame, message)
                .expect("a message fits into a frame");
            self.add(frame);
            self.time += Duration::from_millis(5);
        }
        self
    }
}

/// Eighteen that must be found, two that are not stored, and three decoys.
pub fn all() -> Vec<Incident> {
    use Expected::{Found, NoMatch, NotStored, OnlyAfterGap};
    let (big, huge, mut all) = (noise(BIG), noise(HUGE), Vec::new());
    let mut add = |expected,
                   port,
                   (protocol, options): (&str, &str),
                   talk: &dyn Fn(Conversation) -> Conversation| {
        let number = all.len() as u16 + 1;
        let new = Conversation::new(number, port, Duration::from_millis(200) * number.into());
        let sid = FIRST_SID + u32::from(number);
        all.push(Incident {
            rule: format!("alert {protocol} any any -> any any (msg:\"incident {number}\"; {options} priority:1; sid:{sid};)\n"),
            expected,
            conversation: if port == 53 { talk(new) } else { talk(new.open()).close() },
        });
    };
    let in_body = |text: &str| format!("file.data; content:\"{text}\";");
    let in_path = |text: &str| format!("http.uri; content:\"{text}\";");
    let after_jar = |options: String| format!("flowbits:isset,asked.jar; {options}");
    let marked = |mark: &str, bytes: &[u8]| [mark.as_bytes(), bytes].concat();
    let text = "<p>nothing to see</p>\n".repeat(100);
    add(
        Found,
        53,
        (
            "dns",
            "dns.query; dotprefix; content:\".bad-one.example\"; endswith;",
        ),
        &|c| c.lookup("cdn.bad-one.example"),
    );
    add(
        Found,
        443,
        ("tls", "tls.sni; content:\"bad-two.example\";"),
        &|c| c.tls("bad-two.example", BIG),
    );
    add(Found, 80, ("http", &in_path("/gate.php?id=")), &|c| {
        c.get("/gate.php?%69d=1", b"fine")
    });
    add(Found, 80, ("http", &in_body("eval(unescape(")), &|c| {
        c.get_gzip(format!("{text}eval(unescape({text}").as_bytes())
    });
    add(Found, 80, ("http", &in_body("DROPPER-HEAD")), &|c| {
        c.get("/d", &marked("DROPPER-HEAD", &big))
    });
    add(
        Found,
        80,
        ("http", "http.request_body; content:\"LOOT-HEAD\";"),
        &|c| c.post(&marked("LOOT-HEAD", &big)),
    );
    add(Found, 80, ("http", &after_jar(in_body("JAR-PAYLOAD"))), &|c| {
        c.get("/x.jar", b"JAR-PAYLOAD")
    });
    add(
        Found,
        7000,
        ("tcp-pkt", "flowbits:isset,step.two; content:\"STEP-THREE\";"),
        &|c| c.say(0, b"STEP-ONE").say(1, b"STEP-TWO").say(0, b"STEP-THREE"),
    );
    add(Found, 80, ("http", &in_path("/after-bulk")), &|c| {
        c.get("/big", &big).get("/after-bulk", b"fine")
    });
    add(Found, 80, ("http", &in_body("SECOND-ANSWER")), &|c| {
        c.get("/big", &big).get("/2", b"SECOND-ANSWER")
    });
    add(
        Found,
        80,
        ("http", "http.user_agent; content:\"AfterUpload\";"),
        &|c| {
            c.post(&big)
                .exchange("/", ("User-Agent: AfterUpload\r\n", b""), ("", b"fine"))
        },
    );
    add(
        Found,
        7000,
        ("tcp", "flow:established,to_client; content:\"RUN-THIS\";"),
        &|c| c.say(0, b"hello").say(1, &huge).pause().say(1, b"RUN-THIS now"),
    );
    add(Found, 80, ("http", &after_jar(in_body("LATE-JAR"))), &|c| {
        c.get("/big", &big).get("/y.jar", b"LATE-JAR")
    });
    add(Found, 80, ("http", &after_jar(in_path("/report"))), &|c| {
        c.get("/z.jar", &big).get("/report", b"fine")
    });
    add(NotStored, 80, ("http", &in_body("IN-THE-MIDDLE")), &|c| {
        c.get(
            "/middle",
            &[&big[..BIG / 2], &marked("IN-THE-MIDDLE", &big[BIG / 2..])].concat(),
        )
    });
    add(NotStored, 80, ("http", &in_body("THIRD-ANSWER")), &|c| {
        c.get("/big", &huge).get("/3", b"THIRD-ANSWER")
    });
    add(Found, 80, ("http", &in_path("/after-chunks")), &|c| {
        c.get_chunked().get("/after-chunks", b"fine")
    });
    add(Found, 80, ("http", &in_body("AFTER-CHUNKS")), &|c| {
        c.get_chunked().get("/4", b"AFTER-CHUNKS")
    });
    add(Found, 80, ("http", &in_path("/after-gzip")), &|c| {
        c.get_gzip(&big).get("/after-gzip", b"fine")
    });
    add(Found, 80, ("http", &in_body("FOURTH-ANSWER")), &|c| {
        c.get("/big", &huge)
            .get("/lost", b"fine")
            .pause()
            .get("/5", b"FOURTH-ANSWER")
    });
    add(
        OnlyAfterGap,
        7000,
        ("tcp-stream", "content:\"MAGIC\"; depth:5;"),
        &|c| c.say(0, b"hello").say(1, &big).pause().say(1, b"MAGIC"),
    );
    add(
        NoMatch,
        7000,
        ("tcp-pkt", "content:\"EARLY\"; stream_size:server,<,100;"),
        &|c| c.say(0, b"hello").say(1, &big).pause().say(1, b"EARLY"),
    );
    add(
        NoMatch,
        80,
        (
            "http",
            &format!("flowbits:isnotset,updater; {}", in_body("SOME-EXE")),
        ),
        &|c| c.get("/update", b"SOME-EXE"),
    );
    all
}

/// Passes on the frames of all conversations, each at its time.
pub fn play<'a>(conversations: impl IntoIterator<Item = &'a Conversation>, mut send: impl FnMut(&[u8])) {
    let mut frames = Vec::from_iter(conversations.into_iter().flat_map(|own| &own.frames));
    frames.sort_by_key(|(time, _)| *time);
    let (began, first) = (
        std::time::Instant::now(),
        frames.first().map_or(Duration::ZERO, |(time, _)| *time),
    );
    for (time, frame) in frames {
        std::thread::sleep(time.saturating_sub(first + began.elapsed()));
        send(frame);
    }
}

//! The cut-off of feeds, and encrypted bulk.

use super::*;

const CLIENT: bool = false;
const SERVER: bool = true;
const CLIENT_HELLO: &[u8] = &[22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
const SERVER_HELLO: &[u8] = &[22, 3, 3, 0, 122, 2, 0, 0, 118, 3, 3];
const TLS_DATA: &[u8] = &[23, 3, 3, 0x40, 0];
const QUIC_INITIAL: &[u8] = &[0xc3, 0, 0, 0, 1, 8];
const SSH_BANNER: &[u8] = b"SSH-2.0-OpenSSH_9.2\r\n";
const REQUEST: &[u8] = b"GET /index.html HTTP/1.1\r\nHost: example.com\r\n\r\n";

/// One flow. With two tables, each gets one direction.
struct Link {
    tables: Vec<FlowTable>,
    flags: u8,
    next: [u32; 2],
    ms: u64,
}

impl Link {
    fn new(queues: usize, is_tcp: bool) -> Self {
        let mut link = Self {
            tables: (0..queues).map(|_| FlowTable::new(0)).collect(),
            flags: if is_tcp { ACK } else { 0 },
            next: [1, u32::MAX - 500],
            ms: 0,
        };
        for table in &mut link.tables {
            table.prepare(TrackingOptions {
                streams: true,
                ..TrackingOptions::default()
            });
        }
        if is_tcp {
            link.segment(CLIENT, (SYN, 0, 0), &[]);
            link.segment(SERVER, (SYN | ACK, link.next[1] - 1, 1), &[]);
            link.send(CLIENT, &[], 0);
        }
        link
    }

    fn segment(
        &mut self,
        side: bool,
        (flags, sequence, acknowledgment): (u8, u32, u32),
        payload: &[u8],
    ) -> FlowMark {
        let mut bytes = frame(1, side, flags, payload.len() as u16);
        bytes[38..46].copy_from_slice([sequence, acknowledgment].map(u32::to_be_bytes).as_flattened());
        bytes.resize(if flags == 0 { 42 } else { 54 }, 0);
        bytes.extend(payload);
        let queue = usize::from(side) % self.tables.len();
        let table = &mut self.tables[queue];
        table
            .track(
                &table.decode(&bytes, bytes.len() as u32, START_NS + self.ms * MS),
                0,
            )
            .mark
    }

    /// Sends the next bytes, which are binary behind their head.
    fn send(&mut self, side: bool, head: &[u8], length: usize) -> FlowMark {
        let (own, mut payload) = (usize::from(side), head.to_vec());
        payload.resize(length, 0x9c);
        let mark = self.segment(side, (self.flags, self.next[own], self.next[1 - own]), &payload);
        self.next[own] = self.next[own].wrapping_add(length as u32);
        mark
    }

    /// How many of a hundred packets of 1,000 bytes are not cut.
    fn uncut(&mut self, side: bool, head: &[u8]) -> usize {
        (0..100)
            .filter(|_| !self.send(side, head, 1000).is_encrypted_bulk)
            .count()
    }

    fn with_hellos(mut self, [client, server]: [&[u8]; 2]) -> Self {
        self.send(CLIENT, client, 500);
        self.send(SERVER, server, 500);
        self
    }
}

#[test]
fn frame_that_passes_for_its_flags_keeps_its_own_place() {
    let mut link = Link::new(1, true).with_hellos([CLIENT_HELLO, SERVER_HELLO]);
    let mut places = Vec::from_iter((0..8).map(|_| link.send(SERVER, TLS_DATA, 1000).encryption));
    places.dedup();
    assert_eq!(
        places,
        [Encryption::BeforeBulk, Encryption::ReachesBulk, Encryption::Bulk]
    );
    link.flags |= FIN;
    let fin = link.send(CLIENT, &[], 0);
    assert_eq!(
        (fin.payload_offset, fin.own_offset, fin.encryption),
        (0, 9000, Encryption::Bulk)
    );
}

#[test]
fn tcp_delivers_its_first_bytes_what_completes_them_and_its_end() {
    // The numbers of the server wrap within its first bytes.
    let server = |offset: u32| (u32::MAX - 501).wrapping_add(offset);
    let steps = [
        ("request", CLIENT, (ACK, 1, server(1)), 100, true),
        ("first", SERVER, (ACK, server(1), 101), 1000, true),
        ("crosses the limit", SERVER, (ACK, server(1001), 101), 1000, true),
        ("beyond", SERVER, (ACK, server(2001), 101), 1000, false),
        ("partial ACK", CLIENT, (ACK, 101, server(1001)), 0, true),
        ("retransmission", SERVER, (ACK, server(1001), 101), 1000, true),
        (
            "retransmission beyond",
            SERVER,
            (ACK, server(2001), 101),
            1000,
            false,
        ),
        (
            "ACK of the first bytes",
            CLIENT,
            (ACK, 101, server(3001)),
            0,
            true,
        ),
        ("later ACK", CLIENT, (ACK, 101, server(4001)), 0, false),
        ("duplicate ACK", CLIENT, (ACK, 101, server(4001)), 0, false),
        ("FIN", SERVER, (FIN | ACK, server(9001), 101), 0, true),
        ("other FIN", CLIENT, (FIN | ACK, 101, server(9002)), 0, true),
        ("last ACK", SERVER, (ACK, server(9002), 102), 0, true),
        ("RST", SERVER, (RST, server(9002), 0), 0, true),
        ("the port is reused", CLIENT, (SYN, 7000, 0), 0, true),
        ("new SYN-ACK", SERVER, (SYN | ACK, 0, 7001), 0, true),
        ("new request", CLIENT, (ACK, 7001, 1), 100, true),
        ("new response", SERVER, (ACK, 1, 7101), 100, true),
    ];
    for queues in [1, 2] {
        let mut link = Link::new(queues, true);
        for (name, side, tcp, payload, is_delivered) in steps {
            let offset = link.segment(side, tcp, &vec![0; payload]).payload_offset;
            assert_eq!(offset < 2000, is_delivered, "{name}, {queues} queues");
        }
    }
}

#[test]
fn forged_numbers_and_doubled_frames_do_not_use_up_the_cut_off() {
    for queues in [1, 2] {
        let mut link = Link::new(queues, true);
        for _ in 0..9 {
            link.segment(CLIENT, (ACK, 1, link.next[1]), &[0; 100]);
        }
        link.segment(CLIENT, (ACK, 1 << 30, 1 << 30), &[0; 10]);
        let next = link.segment(CLIENT, (ACK, 101, link.next[1]), &[0; 100]);
        assert_eq!(next.payload_offset, 110);
        link.uncut(CLIENT, &[]);
        assert!(
            link.send(CLIENT, &[], 10).payload_offset >= 100_000,
            "nor do they turn it off"
        );
    }
}

#[test]
fn udp_begins_anew_after_a_minute_of_silence() {
    let mut link = Link::new(1, false);
    let offsets = [
        (0, CLIENT),
        (0, SERVER),
        (50, SERVER),
        (100, CLIENT),
        (161, CLIENT),
    ]
    .map(|(second, side)| {
        link.ms = second * 1000;
        link.send(side, &[], 1000).payload_offset
    });
    assert_eq!(offsets, [0, 1000, 2000, 3000, 0]);
}

#[test]
fn tls_quic_and_ssh_are_cut_soon_after_their_handshake() {
    for (is_tcp, hellos, data, uncut) in [
        (true, [CLIENT_HELLO, SERVER_HELLO], TLS_DATA, 6),
        (false, [QUIC_INITIAL; 2], &[0x41], 6),
        (true, [SSH_BANNER; 2], &[], 18),
    ] {
        for queues in [1, 2] {
            let mut link = Link::new(queues, is_tcp).with_hellos(hellos);
            assert_eq!(link.uncut(SERVER, data), uncut);
            link.ms += 100_000;
            assert_eq!(link.uncut(SERVER, data), uncut, "after a pause");
        }
    }
}

#[test]
fn certificates_of_any_length_their_acknowledgment_and_the_end_are_not_cut() {
    let mut link = Link::new(1, true).with_hellos([CLIENT_HELLO, SERVER_HELLO]);
    assert_eq!(link.uncut(SERVER, &[]), 100);
    for is_cut in [false, true] {
        link.uncut(SERVER, TLS_DATA);
        assert_eq!(link.send(CLIENT, &[], 0).is_encrypted_bulk, is_cut);
    }
    link.flags |= FIN;
    assert!(!link.send(SERVER, &[], 0).is_encrypted_bulk);
}

#[test]
fn one_side_alone_cannot_make_a_flow_count_as_encrypted() {
    for hellos in [
        [CLIENT_HELLO, REQUEST],
        [REQUEST, SERVER_HELLO],
        [CLIENT_HELLO, SSH_BANNER],
        [TLS_DATA; 2],
    ] {
        let mut link = Link::new(1, true)
            .with_hellos(hellos)
            .with_hellos([CLIENT_HELLO, SERVER_HELLO]);
        assert_eq!([CLIENT, SERVER].map(|side| link.uncut(side, TLS_DATA)), [100; 2]);
    }
    let mut unanswered = Link::new(1, true);
    unanswered.send(CLIENT, CLIENT_HELLO, 500);
    assert_eq!(unanswered.uncut(CLIENT, TLS_DATA), 100);
}

#[test]
fn text_behind_a_handshake_goes_on_and_ends_the_cut() {
    let mut link = Link::new(1, true).with_hellos([CLIENT_HELLO, SERVER_HELLO]);
    link.uncut(SERVER, TLS_DATA);
    link.send(CLIENT, &[], 0);
    assert!(!link.send(CLIENT, b"id\n", 3).is_encrypted_bulk);
    assert_eq!(link.uncut(SERVER, TLS_DATA), 0);
    assert!(!link.send(CLIENT, REQUEST, 100).is_encrypted_bulk);
    assert_eq!(link.uncut(SERVER, TLS_DATA), 100);
}

#[test]
fn new_quic_connection_on_the_same_ports_keeps_its_handshake() {
    let mut link = Link::new(1, false).with_hellos([QUIC_INITIAL; 2]);
    link.uncut(SERVER, &[0x41]);
    assert!(!link.send(CLIENT, QUIC_INITIAL, 1200).is_encrypted_bulk);
    assert_eq!(link.uncut(SERVER, &[0x41]), 6);
}

#[test]
fn first_segment_that_comes_late_is_delivered_and_recognised() {
    let mut link = Link::new(1, true);
    link.send(CLIENT, CLIENT_HELLO, 500);
    let first = link.next[1];
    link.next[1] += SERVER_HELLO.len() as u32;
    link.uncut(SERVER, &[]);
    assert_eq!(
        link.segment(SERVER, (ACK, first, link.next[0]), SERVER_HELLO)
            .payload_offset,
        500
    );
    assert_eq!(link.uncut(SERVER, TLS_DATA), 6);
}

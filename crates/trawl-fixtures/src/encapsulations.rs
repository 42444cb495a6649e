//! A TCP conversation of eight packets with the text `FIELD-MARK`, in any nesting of encapsulations.

mod headers;
mod wrapping;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use headers::Payload;
pub use wrapping::Encapsulation;

/// The payload of the fourth packet begins with it.
pub const MARK: &str = "FIELD-MARK";

/// The two ends of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conversation {
    pub client: SocketAddr,
    pub server: SocketAddr,
}

impl Conversation {
    /// Of all files in `data/encapsulations` but `6in4.pcap`.
    pub const IP4: Self = Self {
        client: SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 40_000),
        server: SocketAddr::new(IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)), 7000),
    };
    pub const IP6: Self = Self {
        client: SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 1, 0, 0, 0, 0, 1)), 40_000),
        server: SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 2, 0, 0, 0, 0, 1)), 7000),
    };

    /// Another flow between the same hosts.
    pub fn with_client_port(mut self, port: u16) -> Self {
        self.client.set_port(port);
        self
    }

    /// Its Ethernet frames, with valid checksums. `nesting` begins with the outermost encapsulation.
    pub fn frames(&self, nesting: &[Encapsulation]) -> Vec<Vec<u8>> {
        const FIN: u8 = 0x01;
        const SYN: u8 = 0x02;
        const PUSH: u8 = 0x08;
        const ACK: u8 = 0x10;
        let request = format!("{MARK}\n");
        let segments = [
            (true, SYN, ""),
            (false, SYN | ACK, ""),
            (true, ACK, ""),
            (true, PUSH | ACK, request.as_str()),
            (false, PUSH | ACK, "fine\n"),
            (true, FIN | ACK, ""),
            (false, FIN | ACK, ""),
            (true, ACK, ""),
        ];
        // The next sequence numbers of server and client.
        let mut next = [500, 100];
        let frames = segments.map(|(is_request, flags, text)| {
            let sender = usize::from(is_request);
            let ends = if is_request {
                [self.client, self.server]
            } else {
                [self.server, self.client]
            };
            let acknowledged = if flags & ACK == 0 { 0 } else { next[1 - sender] };
            let packet = Payload::tcp(ends, [next[sender], acknowledged], flags, text.as_bytes());
            next[sender] += text.len() as u32 + u32::from(flags & (SYN | FIN) != 0);
            let wrap = |inner, outer: &Encapsulation| outer.around(inner, is_request);
            nesting.iter().rev().fold(packet, wrap).into_frame()
        });
        frames.into()
    }
}

/// The conversations of `data/encapsulations`, by the names of their files.
pub fn cases() -> Vec<(&'static str, Vec<Vec<u8>>)> {
    macro_rules! files {
        ($($name:literal),*) => {
            vec![$(($name, frames_of(include_bytes!(concat!("../data/encapsulations/", $name, ".pcap"))))),*]
        };
    }
    files!(
        "6in4",
        "fabricpath",
        "mpls",
        "pppoe",
        "pptp",
        "vlan-pppoe",
        "vlan3",
        "vxlan"
    )
}

/// The frames of a little-endian pcap file.
pub fn frames_of(pcap: &[u8]) -> Vec<Vec<u8>> {
    let (mut rest, mut frames) = (&pcap[24..], Vec::new());
    while let Some((head, behind)) = rest.split_first_chunk::<16>() {
        let frame;
        (frame, rest) = behind.split_at(u32::from_le_bytes([head[8], head[9], head[10], head[11]]) as usize);
        frames.push(frame.to_vec());
    }
    frames
}

/// A pcap file of Ethernet frames, a millisecond apart.
pub fn pcap(frames: &[Vec<u8>]) -> Vec<u8> {
    let words = |words: &[u32]| -> Vec<u8> { words.iter().flat_map(|word| word.to_le_bytes()).collect() };
    let mut file = words(&[0xa1b2_c3d4, 0x0004_0002, 0, 0, 262_144, 1]);
    for (ms, frame) in (0..).zip(frames) {
        let length = frame.len() as u32;
        file.extend(words(&[
            1_700_000_000 + ms / 1000,
            ms % 1000 * 1000,
            length,
            length,
        ]));
        file.extend(frame);
    }
    file
}

/// Splits a frame of untagged IPv4 into two fragments. The second has its last 8 to 15 bytes.
pub fn fragments(frame: &[u8]) -> [Vec<u8>; 2] {
    let (head, payload) = frame.split_at(34);
    let split = (payload.len() - 8) / 8 * 8;
    [(0x2000, &payload[..split]), (split as u16 / 8, &payload[split..])].map(|(offset, part)| {
        let mut head = head.to_vec();
        head[16..18].copy_from_slice(&(20 + part.len() as u16).to_be_bytes());
        head[20..22].copy_from_slice(&offset.to_be_bytes());
        head[24..26].fill(0);
        let sum = headers::checksum(&head[14..]);
        head[24..26].copy_from_slice(&sum);
        [&head, part].concat()
    })
}

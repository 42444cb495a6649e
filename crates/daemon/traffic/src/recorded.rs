//! Conversations of real programs, each a download of 3 kB. `dev/conversations --samples` records them.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::LazyLock;

use crate::capture_file::PacketReader;
use crate::conversation::{Connection, Packet, Side};

/// The name that the clients ask for.
pub const SERVER_NAME: &str = "w00.example.com";
/// Where a TCP header begins in the frames of the files.
const TCP_START: usize = 34;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialogue {
    /// By curl.
    Http,
    /// By curl with OpenSSL, and a chain of three certificates.
    Tls12,
    Tls13,
    /// By OpenSSH.
    Ssh,
}

/// The sender and the payload of a segment.
pub type Segment = (Side, Vec<u8>);

static SEGMENTS: LazyLock<[Vec<Segment>; 4]> = LazyLock::new(|| {
    let files: [&[u8]; 4] = [
        include_bytes!("../conversations/http.pcap"),
        include_bytes!("../conversations/tls12.pcap"),
        include_bytes!("../conversations/tls13.pcap"),
        include_bytes!("../conversations/ssh.pcap"),
    ];
    files.map(read)
});

fn read(file: &[u8]) -> Vec<Segment> {
    let (mut reader, mut segments) = (PacketReader::new(file).expect("it is a pcap file"), Vec::new());
    while let Some(packet) = reader.next_packet().expect("the file is whole") {
        let tcp = &packet.bytes[TCP_START..];
        let is_from_server = u16::from_be_bytes([tcp[0], tcp[1]]) < 1024;
        let side = if is_from_server {
            Side::Server
        } else {
            Side::Client
        };
        segments.push((side, tcp[usize::from(tcp[12] >> 4) * 4..].to_vec()));
    }
    segments.retain(|(_, payload)| !payload.is_empty());
    // What the client says after the answer ends the conversation.
    while segments.last().is_some_and(|(side, _)| *side == Side::Client) {
        segments.pop();
    }
    segments
}

impl Dialogue {
    #[must_use]
    pub fn port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Tls12 | Self::Tls13 => 443,
            Self::Ssh => 22,
        }
    }

    /// The segments up to the end of the answer.
    #[must_use]
    pub fn segments(self) -> &'static [Segment] {
        &SEGMENTS[self as usize]
    }

    /// The same for another server name of the same length.
    #[must_use]
    pub fn segments_for(self, name: &str) -> Vec<Segment> {
        let mut segments = self.segments().to_vec();
        let request = &mut segments[0].1;
        if let Some(at) = (request.windows(name.len())).position(|bytes| bytes == SERVER_NAME.as_bytes()) {
            request[at..at + name.len()].copy_from_slice(name.as_bytes());
        }
        segments
    }

    /// The packets of a connection with this number that stays open after the answer.
    #[must_use]
    pub fn packets(self, number: u32, name: &str) -> Vec<Packet> {
        let server = SocketAddrV4::new(Ipv4Addr::new(198, 51, 100, 1), self.port());
        let mut connection = Connection::to(server, number);
        let mut packets = connection.open().to_vec();
        for (side, payload) in self.segments_for(name) {
            packets.push(connection.send(side, &payload));
        }
        packets.push(connection.acknowledge(Side::Client));
        packets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_has_its_answer_and_those_with_a_name_take_another() {
        for dialogue in [Dialogue::Http, Dialogue::Tls12, Dialogue::Tls13, Dialogue::Ssh] {
            let segments = dialogue.segments_for("bad.example.com");
            let answers = segments.iter().filter(|(side, _)| *side == Side::Server);
            assert!(answers.map(|(_, bytes)| bytes.len()).sum::<usize>() > 3000);
            let has_name = String::from_utf8_lossy(&segments[0].1).contains("bad.example.com");
            assert_eq!(has_name, dialogue != Dialogue::Ssh);
        }
    }
}

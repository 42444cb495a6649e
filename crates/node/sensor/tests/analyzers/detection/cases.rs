//! What the clients do, and what the link does to their frames.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use fastrand::Rng;
use serde::Serialize;
use trawl_fixtures::encapsulations::Encapsulation;

/// Far beyond every cut, and beyond the depth to which Suricata reassembles.
pub const LONG: usize = 2_500_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    Plain,
    Http,
    Tls12,
    Tls13,
    Ssh,
    Quic,
}

impl Protocol {
    const ALL: [Self; 6] = [
        Self::Plain,
        Self::Http,
        Self::Tls12,
        Self::Tls13,
        Self::Ssh,
        Self::Quic,
    ];

    pub fn is_encrypted(self) -> bool {
        !matches!(self, Self::Plain | Self::Http)
    }
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    ClientFin,
    ServerFin,
    ClientReset,
    ServerReset,
    /// The client sends its FIN before it reads the answer.
    HalfClose,
    /// The client resets the connection in the middle of the answer.
    ClientAbort,
}

impl Ending {
    const ALL: [Self; 6] = [
        Self::ClientFin,
        Self::ServerFin,
        Self::ClientReset,
        Self::ServerReset,
        Self::HalfClose,
        Self::ClientAbort,
    ];
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Checksums {
    #[default]
    Right,
    /// The client leaves its TCP checksums to its NIC.
    Offloaded,
    /// Other bytes with a wrong checksum precede the first data of each connection.
    WrongSegment,
    /// A reset with a wrong checksum follows each handshake.
    WrongReset,
}

#[derive(Clone, Debug, Serialize)]
pub struct Connection {
    protocol: Protocol,
    name: String,
    upload: usize,
    download: usize,
    ending: Ending,
}

impl Connection {
    /// `place` is its place among the connections of its client, for which `names.rules` has a rule up to 2.
    pub fn new(protocol: Protocol, place: usize, [upload, download]: [usize; 2], ending: Ending) -> Self {
        Self {
            protocol,
            name: format!("c{place}.example.com"),
            upload,
            download,
            ending,
        }
    }
}

/// A client in the plan of `dev/conversations`. Its address identifies its frames and alerts.
#[derive(Clone, Debug, Serialize)]
pub struct Case {
    pub client: IpAddr,
    /// How many ports the client has. With one, each connection reuses the ports of the last.
    pub ports: u16,
    /// The number of the first packet that the network drops in each direction.
    first_loss: Option<u8>,
    pub connections: Vec<Connection>,
    #[serde(skip)]
    pub nesting: Vec<Encapsulation>,
    #[serde(skip)]
    pub checksums: Checksums,
}

impl Case {
    /// With one port and IPv4, on a link that changes nothing.
    pub fn new(number: u16, connections: Vec<Connection>) -> Self {
        Self {
            client: Ipv4Addr::from(0x0a00_0100 + u32::from(number)).into(),
            ports: 1,
            first_loss: None,
            connections,
            nesting: Vec::new(),
            checksums: Checksums::Right,
        }
    }

    pub fn protocol(&self) -> Protocol {
        self.connections[0].protocol
    }

    /// The payload of its longest connection.
    pub fn most_bytes(&self) -> usize {
        let sizes = self.connections.iter().map(|one| one.upload + one.download);
        sizes.max().unwrap()
    }
}

/// Each encapsulation occurs once in a round, and a quarter as many further cases have none.
pub fn random(seed: u64, rounds: usize) -> Vec<Case> {
    let mut rng = Rng::with_seed(seed);
    let mut nestings = Vec::from(Encapsulation::ALL.map(|one| vec![one]));
    nestings.resize(nestings.len() * 5 / 4, Vec::new());
    let mut cases = Vec::new();
    for _ in 0..rounds {
        rng.shuffle(&mut nestings);
        for nesting in &nestings {
            cases.push(Case {
                nesting: nesting.clone(),
                ..random_case(&mut rng, cases.len() as u16)
            });
        }
    }
    cases
}

fn random_case(rng: &mut Rng, number: u16) -> Case {
    let protocol = Protocol::ALL[usize::from(number) % Protocol::ALL.len()];
    let connections = Vec::from_iter((0..rng.usize(2..=3)).map(|place| {
        let lengths: &[usize] = match place {
            0 => &[200, 30_000, 300_000, LONG],
            _ => &[200, 200, 30_000],
        };
        let mut sizes = [100, *rng.choice(lengths).unwrap()];
        rng.shuffle(&mut sizes);
        Connection::new(protocol, place, sizes, rng.choice(Ending::ALL).unwrap())
    }));
    let case = Case::new(number, connections);
    let ip6 = |first, second, third| Ipv6Addr::new(first, second, third, 0, 0, 0, 1, number).into();
    let clients = [case.client, ip6(0xfd00, 1, 0), ip6(0x2001, 0xdb8, 1)];
    let checksums = [
        Checksums::Right,
        Checksums::Right,
        Checksums::Offloaded,
        Checksums::WrongSegment,
        Checksums::WrongReset,
    ];
    Case {
        client: rng.choice(clients).unwrap(),
        ports: rng.choice([1, 1, 1, 1000]).unwrap(),
        first_loss: (rng.u8(..4) == 0).then(|| rng.u8(1..12)),
        checksums: rng.choice(checksums).unwrap(),
        ..case
    }
}

/// Long downloads and uploads with every ending, each followed by a short connection on its ports.
pub fn reuse_after_transfers(count: u16, protocols: &[Protocol]) -> Vec<Case> {
    Vec::from_iter((0..count).map(|number| {
        let index = usize::from(number);
        let (protocol, ending) = (
            protocols[index / 2 % protocols.len()],
            Ending::ALL[index % Ending::ALL.len()],
        );
        let sizes = if index % 5 < 3 { [100, LONG] } else { [LONG, 100] };
        let short = Connection::new(protocol, 1, [100, 200], Ending::ClientFin);
        Case::new(number, vec![Connection::new(protocol, 0, sizes, ending), short])
    }))
}

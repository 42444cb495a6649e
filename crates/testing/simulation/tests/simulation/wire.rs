//! Builds frames. Checksums are 0, as behind a NIC that offloads them.

use std::net::IpAddr;

pub const ICMP: u8 = 1;
pub const TCP: u8 = 6;
pub const UDP: u8 = 17;
pub const IP6_FRAGMENT: u8 = 44;
pub const GRE: u8 = 47;
pub const FIN: u8 = 0x01;
pub const SYN: u8 = 0x02;
pub const RST: u8 = 0x04;
pub const ACK: u8 = 0x10;

/// Each pair has the sender first.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tuple {
    pub addresses: [IpAddr; 2],
    pub protocol: u8,
    pub ports: Option<[u16; 2]>,
}

impl Tuple {
    pub fn sent_by(self, side: usize) -> Self {
        Self {
            addresses: [self.addresses[side], self.addresses[1 - side]],
            ports: self.ports.map(|ports| [ports[side], ports[1 - side]]),
            ..self
        }
    }

    pub fn tcp(self, numbers: [u32; 2], flags: u8, bytes: usize) -> Vec<u8> {
        let ports = self.ports.unwrap().map(u16::to_be_bytes).concat();
        [
            ports,
            numbers.map(u32::to_be_bytes).concat(),
            vec![0x50, flags, 0xff, 0xff, 0, 0, 0, 0],
            vec![b'x'; bytes],
        ]
        .concat()
    }

    /// UDP, or else an echo request.
    pub fn datagram(self, payload: &[u8]) -> Vec<u8> {
        let header = self.ports.map_or([0x0800, 0, 1, 1], |[from, to]| {
            [from, to, 8 + payload.len() as u16, 0]
        });
        [header.map(u16::to_be_bytes).as_flattened(), payload].concat()
    }

    /// One IP packet, or its fragments if the payload has more than `mtu` bytes.
    pub fn packets(self, payload: &[u8], id: u16, mtu: usize) -> Vec<Vec<u8>> {
        let (shorts, protocol) = (
            |all: &[u16]| Vec::from_iter(all.iter().flat_map(|one| one.to_be_bytes())),
            u16::from(self.protocol),
        );
        Vec::from_iter(payload.chunks(mtu).enumerate().map(|(at, part)| {
            let (offset, length) = ((at * mtu) as u16, part.len() as u16);
            let more = u16::from(usize::from(offset + length) < payload.len());
            match self.addresses {
                [IpAddr::V4(from), IpAddr::V4(to)] => {
                    let header = shorts(&[
                        0x4500,
                        20 + length,
                        id,
                        more << 13 | offset >> 3,
                        0x4000 | protocol,
                        0,
                    ]);
                    [&header[..], &from.octets(), &to.octets(), part].concat()
                }
                [IpAddr::V6(from), IpAddr::V6(to)] => {
                    let (next, extension) = match payload.len() > mtu {
                        true => (
                            IP6_FRAGMENT.into(),
                            shorts(&[protocol << 8, offset | more, 0, id]),
                        ),
                        false => (protocol, vec![]),
                    };
                    let header = shorts(&[0x6000, 0, extension.len() as u16 + length, next << 8 | 64]);
                    [&header[..], &from.octets(), &to.octets(), &extension, part].concat()
                }
                _ => unreachable!(),
            }
        }))
    }

    /// The payload with which this tunnel carries a packet: GRE, GTP or VXLAN.
    pub fn wrap(self, packet: &[u8]) -> Vec<u8> {
        match self.ports {
            None => [&[0, 0], &ethernet(packet)[12..]].concat(),
            Some([2152, _]) => self.datagram(
                &[
                    &[0x30, 0xff][..],
                    &(packet.len() as u16).to_be_bytes(),
                    &[0, 0, 0, 1],
                    packet,
                ]
                .concat(),
            ),
            Some(_) => self.datagram(&[&[8, 0, 0, 0, 0, 0, 1, 0][..], &ethernet(packet)].concat()),
        }
    }
}

/// What is no IP packet becomes ARP.
pub fn ethernet(packet: &[u8]) -> Vec<u8> {
    let ethertype: u16 = match packet[0] >> 4 {
        4 => 0x0800,
        6 => 0x86dd,
        _ => 0x0806,
    };
    [&[2; 6][..], &[4; 6], &ethertype.to_be_bytes(), packet].concat()
}

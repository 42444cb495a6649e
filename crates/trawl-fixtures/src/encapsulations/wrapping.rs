//! Puts a packet into an encapsulation.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::headers::{ETHERNET, IP4, IP6, Payload};

/// Declares the enum and its list together, so that the tests cover every new variant.
macro_rules! encapsulations {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// What can surround a packet. One that cannot carry its content directly gets Ethernet or GRE in between.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Encapsulation {
            $($(#[$doc])* $name,)*
        }

        impl Encapsulation {
            pub const ALL: [Self; [$($name),*].len()] = [$($name),*];
        }
    };
}

encapsulations! {
    Vlan,
    QinQ,
    VnTag,
    ETag,
    Pbb,
    FabricPath,
    Snap,
    Mpls,
    /// With the label 1000 and a control word.
    MplsPseudowire,
    Pppoe,
    Nsh,
    InIp4,
    InIp6,
    Gre,
    GreInUdp,
    BridgedGre,
    Pptp,
    Erspan,
    Teredo,
    Vxlan,
    VxlanOverIp6,
    Geneve,
    Gtp,
    Ayiya,
    /// With padding and a tagged field.
    Tzsp,
}

use Encapsulation::*;

impl Encapsulation {
    /// The two directions differ in their outer addresses, source ports and keys, as they do on a real link.
    pub(super) fn around(self, inner: Payload, is_request: bool) -> Payload {
        let tunnel = Tunnel { is_request };
        let key = 5 + u8::from(is_request);
        let inner = self.adapt(inner, tunnel);
        let (bytes, ethertype) = (inner.bytes.as_slice(), inner.ethertype.to_be_bytes());
        let by_family = |ip4: u8, ip6: u8| if inner.ethertype == IP4 { ip4 } else { ip6 };
        let ppp = [0, by_family(0x21, 0x57)];
        let length = |more: u16| (bytes.len() as u16 + more).to_be_bytes();
        match self {
            Vlan => Payload::new(0x8100, &[&[0, 100], &ethertype, bytes]),
            QinQ => Payload::new(0x88a8, &[&[0, 10, 0x81, 0, 0, 20], &ethertype, bytes]),
            VnTag => Payload::new(0x8926, &[&[0, key, 0, 1], &ethertype, bytes]),
            ETag => Payload::new(0x893f, &[&[0, 0, 0, key, 0, 0], &ethertype, bytes]),
            Pbb => Payload::new(0x88e7, &[&[0, 0, 1, 0], bytes]),
            FabricPath => Payload::new(0x8903, &[&[0, 0x60], bytes]),
            Snap => {
                let llc = Payload::new(
                    bytes.len() as u16 + 8,
                    &[&[0xaa, 0xaa, 3, 0, 0, 0], &ethertype, bytes],
                );
                Payload::new(ETHERNET, &[&llc.into_frame()])
            }
            Mpls => Payload::new(0x8847, &[&[0, key, 0, 64, 0, 6, 0x41, 64], bytes]),
            MplsPseudowire => Payload::new(0x8847, &[&[0, 0x3e, 0x81, 64, 0, 0, 0, 0], bytes]),
            Pppoe => Payload::new(0x8864, &[&[0x11, 0, 0, 7], &length(2), &ppp, bytes]),
            Nsh => {
                let protocol = if inner.ethertype == ETHERNET {
                    3
                } else {
                    by_family(1, 2)
                };
                Payload::new(0x894f, &[&[0x0f, 0xc2, 2, protocol, 0, 0, key, 255], bytes])
            }
            InIp4 => Payload::ip(tunnel.hosts(false), by_family(4, 41), bytes),
            InIp6 => Payload::ip(tunnel.hosts(true), by_family(4, 41), bytes),
            Gre | BridgedGre => tunnel.gre(&[&[0x20, 0], &ethertype, &[0, 0, 0, key], bytes]),
            GreInUdp => tunnel.udp(false, 4754, &[&[0, 0], &ethertype, bytes]),
            Pptp => {
                let numbers = [0, key, 0, 0, 0, 1, 0, 0, 0, 1];
                tunnel.gre(&[
                    &[0x30, 0x81, 0x88, 0x0b],
                    &length(4),
                    &numbers,
                    &[0xff, 3],
                    &ppp,
                    bytes,
                ])
            }
            Erspan => tunnel.gre(&[
                &[0x10, 0, 0x88, 0xbe, 0, 0, 0, 1],
                &[0x10, 0, 0, 7, 0, 0, 0, 0],
                bytes,
            ]),
            Tzsp => tunnel.udp(false, 37008, &[&[1, 0, 0, 1, 0, 40, 4, 0, 0, 1, key, 1], bytes]),
            Teredo if is_request => tunnel.udp(false, 3544, &[bytes]),
            Teredo => tunnel.udp(false, 3544, &[&[0, 0, 0x3c, 0xaf, 0x34, 0xff, 0x8e, 0xfe], bytes]),
            Vxlan | VxlanOverIp6 => {
                tunnel.udp(self == VxlanOverIp6, 4789, &[&[8, 0, 0, 0, 0, 0, 5, 0], bytes])
            }
            Geneve => tunnel.udp(
                false,
                6081,
                &[&[1, 0], &ethertype, &[0, 0, 5, 0, 0xff, 0xff, 1, 0], bytes],
            ),
            Gtp => {
                let extended = [0, 0, 0, key, 0, 0, 0, 0x85, 1, 0x10, 1, 0];
                tunnel.udp(false, 2152, &[&[0x34, 0xff], &length(8), &extended, bytes])
            }
            Ayiya => tunnel.udp(
                false,
                5072,
                &[&[0x41, 0x52, 0x11, by_family(4, 41)], &[7; 40], bytes],
            ),
        }
    }

    /// Turns a payload into one that this encapsulation can carry.
    fn adapt(self, inner: Payload, tunnel: Tunnel) -> Payload {
        let is_ip = matches!(inner.ethertype, IP4 | IP6);
        let framed = |inner: Payload| Payload::new(ETHERNET, &[&inner.into_frame()]);
        let in_gre = |inner: Payload| BridgedGre.around(inner, tunnel.is_request);
        match self {
            Vlan | QinQ | VnTag | ETag | Snap if inner.ethertype == ETHERNET => {
                let ethertype = u16::from_be_bytes([inner.bytes[12], inner.bytes[13]]);
                match self {
                    Vlan | QinQ => Payload::new(ethertype, &[&inner.bytes[14..]]),
                    _ => in_gre(inner),
                }
            }
            Pbb | FabricPath | MplsPseudowire | BridgedGre | Erspan | Tzsp | Vxlan | VxlanOverIp6 => {
                framed(inner)
            }
            Nsh | Gre | GreInUdp | Geneve if !is_ip => framed(inner),
            Teredo if inner.ethertype != IP6 => InIp6.around(inner, tunnel.is_request),
            Mpls | Pppoe | InIp4 | InIp6 | Pptp | Gtp | Ayiya if !is_ip => in_gre(inner),
            _ => inner,
        }
    }
}

/// One direction between two tunnel endpoints.
#[derive(Clone, Copy)]
struct Tunnel {
    is_request: bool,
}

impl Tunnel {
    fn hosts(self, ip6: bool) -> [IpAddr; 2] {
        let host = |number: u8| match ip6 {
            false => Ipv4Addr::new(203, 0, 113, number).into(),
            true => Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, number.into()).into(),
        };
        if self.is_request { [1, 2] } else { [2, 1] }.map(host)
    }

    fn gre(self, parts: &[&[u8]]) -> Payload {
        Payload::ip(self.hosts(false), 47, &parts.concat())
    }

    fn udp(self, ip6: bool, port: u16, parts: &[&[u8]]) -> Payload {
        let [from, to] = self.hosts(ip6);
        let source = SocketAddr::new(from, 50_000 + u16::from(self.is_request));
        Payload::udp([source, SocketAddr::new(to, port)], &parts.concat())
    }
}

//! Numbers and names of link types.

use std::borrow::Cow;

use super::ETHERNET;

pub const NULL: u16 = 0;
pub const SLIP: u16 = 8;
pub const PPP: u16 = 9;
/// Some programs write their system's `DLT_RAW` in place of [`RAW`].
pub const RAW_DLT: u16 = 12;
pub const RAW_OPENBSD: u16 = 14;
pub const PPP_HDLC: u16 = 50;
pub const PPP_ETHER: u16 = 51;
pub const ATM_RFC1483: u16 = 100;
pub const RAW: u16 = 101;
pub const C_HDLC: u16 = 104;
pub const IEEE802_11: u16 = 105;
pub const ATM_CLIP: u16 = 106;
pub const FRELAY: u16 = 107;
pub const LOOP: u16 = 108;
pub const ENC: u16 = 109;
pub const LINUX_SLL: u16 = 113;
pub const PFLOG: u16 = 117;
pub const RADIOTAP: u16 = 127;
/// For private use. macOS writes it in place of [`PKTAP`].
pub const USER2: u16 = 149;
pub const PPP_PPPD: u16 = 166;
pub const PPI: u16 = 192;
pub const PPP_WITH_DIR: u16 = 204;
pub const BARE_MPLS: u16 = 219;
pub const IPNET: u16 = 226;
pub const RAW_IPV4: u16 = 228;
pub const RAW_IPV6: u16 = 229;
pub const NFLOG: u16 = 239;
pub const NETANALYZER: u16 = 240;
pub const IPOIB: u16 = 242;
pub const PKTAP: u16 = 258;
pub const LINUX_SLL2: u16 = 276;

/// The usual name of a link type, or else its number.
pub fn name(link_type: u16) -> Cow<'static, str> {
    Cow::Borrowed(match link_type {
        ETHERNET => "Ethernet",
        NULL | LOOP => "loopback",
        RAW | RAW_DLT | RAW_OPENBSD => "raw IP",
        RAW_IPV4 => "raw IPv4",
        RAW_IPV6 => "raw IPv6",
        LINUX_SLL => "Linux cooked v1",
        LINUX_SLL2 => "Linux cooked v2",
        PPP | PPP_HDLC | PPP_PPPD | PPP_WITH_DIR => "PPP",
        PPP_ETHER => "PPPoE",
        C_HDLC => "Cisco HDLC",
        FRELAY => "Frame Relay",
        ATM_RFC1483 | ATM_CLIP | 123 => "ATM",
        SLIP => "SLIP",
        BARE_MPLS => "MPLS",
        IPOIB => "IP over InfiniBand",
        NFLOG => "NFLOG",
        PFLOG => "pflog",
        ENC => "IPsec enc",
        IPNET => "Solaris ipnet",
        NETANALYZER => "netANALYZER",
        IEEE802_11 | RADIOTAP | 119 | 163 => "802.11",
        PPI => "PPI",
        PKTAP => "PKTAP",
        6 => "Token Ring",
        7 | 129 => "ARCNET",
        10 => "FDDI",
        187 | 201 | 251 | 254..=256 => "Bluetooth",
        189 | 220 | 249 | 288 => "USB",
        195 | 215 | 230 | 283 => "802.15.4",
        227 => "CAN",
        252 => "Wireshark PDU",
        253 => "Netlink",
        other => return format!("link type {other}").into(),
    })
}

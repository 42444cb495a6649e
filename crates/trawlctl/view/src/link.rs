//! Translates packets of other link types (draft-ietf-opsawg-pcaplinktype) into Ethernet frames.
//!
//! Filters and the decoder know only Ethernet. Every packet of a file passes through [`to_ethernet`] before they see it.

mod counts;
mod names;
#[cfg(test)]
mod tests;
mod wifi;

use std::borrow::Cow;

pub use counts::LinkCounts;
pub use names::name;

/// The link type that Trawl writes.
pub const ETHERNET: u16 = 1;

const IPV4: u16 = 0x0800;
const IPV6: u16 = 0x86DD;
const MPLS: u16 = 0x8847;
const MPLS_MULTICAST: u16 = 0x8848;
const PPPOE_SESSION: u16 = 0x8864;
/// Smaller values in the place of the EtherType are lengths.
const MIN_ETHER_TYPE: u16 = 0x0600;
const MAX_LLC_BYTES: usize = 1500;

/// A packet as an Ethernet frame.
#[derive(Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub bytes: Cow<'a, [u8]>,
    /// Whether its two addresses are those of the packet. If not, they are zero.
    pub has_addresses: bool,
}

/// `None` if the link type is not decoded, if its header is cut off, or if Ethernet could not carry what follows the header.
pub fn to_ethernet(link_type: u16, data: &[u8]) -> Option<Frame<'_>> {
    use names::*;
    match link_type {
        ETHERNET => Some(Frame::ethernet(data)),
        NULL | LOOP => loopback(data),
        RAW | RAW_DLT | RAW_OPENBSD | RAW_IPV4 | RAW_IPV6 => ip(data),
        LINUX_SLL => cooked(be16(data, 2)?, be16(data, 14)?, data.get(16..)?),
        LINUX_SLL2 => cooked(be16(data, 8)?, be16(data, 0)?, data.get(20..)?),
        PPP | PPP_HDLC | PPP_PPPD => ppp(data),
        PPP_WITH_DIR => ppp(data.get(1..)?),
        PPP_ETHER => typed(PPPOE_SESSION, data),
        C_HDLC => cisco_hdlc(data),
        FRELAY => frame_relay(data),
        ATM_RFC1483 | ATM_CLIP => llc(data),
        SLIP => ip(data.get(16..)?),
        BARE_MPLS => typed(MPLS, data),
        IPOIB => typed(be16(data, 40)?, data.get(44..)?),
        NFLOG => nflog(data),
        PFLOG => ip(data.get(usize::from(*data.first()?).next_multiple_of(4)..)?),
        ENC => ip(data.get(12..)?),
        IPNET => ip(data.get(24..)?),
        NETANALYZER => Some(Frame::ethernet(data.get(4..)?)),
        IEEE802_11 => wifi::data_frame(data, false),
        RADIOTAP => wifi::radiotap(data),
        PPI => wrapped(le32(data, 4)?, data.get(usize::from(le16(data, 2)?)..)?),
        PKTAP | USER2 => pktap(data),
        _ => None,
    }
}

impl<'a> Frame<'a> {
    fn ethernet(bytes: &'a [u8]) -> Self {
        Self {
            bytes: bytes.into(),
            has_addresses: true,
        }
    }

    fn without_addresses(type_or_length: u16, payload: &[u8]) -> Self {
        Self {
            bytes: [&[0; 12][..], &type_or_length.to_be_bytes(), payload]
                .concat()
                .into(),
            has_addresses: false,
        }
    }
}

fn typed(ether_type: u16, payload: &[u8]) -> Option<Frame<'_>> {
    (ether_type >= MIN_ETHER_TYPE).then(|| Frame::without_addresses(ether_type, payload))
}

fn ip(packet: &[u8]) -> Option<Frame<'_>> {
    match packet.first()? >> 4 {
        4 => typed(IPV4, packet),
        6 => typed(IPV6, packet),
        _ => None,
    }
}

/// IEEE 802.2. With SNAP (RFC 1042) it becomes the Ethernet II frame that a bridge would make of it.
fn llc(data: &[u8]) -> Option<Frame<'_>> {
    match data {
        [0xAA, 0xAA, 3, 0, 0, 0 | 0xF8, a, b, payload @ ..] => typed(u16::from_be_bytes([*a, *b]), payload),
        [_, _, _, ..] => Some(Frame::without_addresses(
            data.len().min(MAX_LLC_BYTES) as u16,
            data,
        )),
        _ => None,
    }
}

/// An address family, in the byte order of the machine that has captured. Each system has its own number for IPv6.
fn loopback(data: &[u8]) -> Option<Frame<'_>> {
    match data {
        [family, 0, 0, 0, packet @ ..] | [0, 0, 0, family, packet @ ..]
            if matches!(family, 2 | 10 | 23 | 24 | 28 | 30) =>
        {
            ip(packet)
        }
        _ => None,
    }
}

/// What `tcpdump -i any` writes. The type of the device (`ARPHRD_`) says what `protocol` means.
fn cooked(device: u16, protocol: u16, payload: &[u8]) -> Option<Frame<'_>> {
    const ARPHRD_RADIOTAP: u16 = 803;
    const ARPHRD_NETLINK: u16 = 824;
    const ARPHRD_NONE: u16 = 0xFFFE;
    const ETH_P_802_3: u16 = 1;
    const ETH_P_802_2: u16 = 4;
    match (device, protocol) {
        (ARPHRD_NETLINK, _) => None,
        (ARPHRD_RADIOTAP, _) => wifi::radiotap(payload),
        (ARPHRD_NONE, ..MIN_ETHER_TYPE) => ip(payload),
        (_, ETH_P_802_3 | ETH_P_802_2) => llc(payload),
        _ => typed(protocol, payload),
    }
}

/// RFC 1661, with or without the address and control bytes of RFC 1662.
fn ppp(data: &[u8]) -> Option<Frame<'_>> {
    let data = match data {
        [0x0F | 0x8F, 0, ..] => return cisco_hdlc(data),
        // pppd puts the direction in the place of the address.
        [0xFF | 0 | 1, 3, rest @ ..] => rest,
        _ => data,
    };
    match data {
        [0, 0x21 | 0x57, packet @ ..] | [0x21 | 0x57, packet @ ..] => ip(packet),
        [2, 0x81, labels @ ..] => typed(MPLS, labels),
        [2, 0x83, labels @ ..] => typed(MPLS_MULTICAST, labels),
        _ => None,
    }
}

fn cisco_hdlc(data: &[u8]) -> Option<Frame<'_>> {
    // Cisco's keep-alive protocol has the number that is RARP on Ethernet.
    const SLARP: u16 = 0x8035;
    typed(
        be16(data, 2).filter(|protocol| *protocol != SLARP)?,
        data.get(4..)?,
    )
}

/// RFC 2427, or Cisco's form with an EtherType, after an address of two bytes.
fn frame_relay(data: &[u8]) -> Option<Frame<'_>> {
    match data.get(2..)? {
        [3, 0xCC | 0x8E, packet @ ..] => ip(packet),
        [3, 0, 0x80, 0, 0, 0, a, b, payload @ ..] | [a, b, payload @ ..] => {
            typed(u16::from_be_bytes([*a, *b]), payload)
        }
        _ => None,
    }
}

/// Netlink attributes in the byte order of the machine that has captured. One of them is the packet.
fn nflog(data: &[u8]) -> Option<Frame<'_>> {
    const NFULA_PAYLOAD: u16 = 9;
    let mut attributes = data.get(4..)?;
    // The type of the first attribute is small, so its high byte is zero.
    let number = if le16(attributes, 2)? < 256 { le16 } else { be16 };
    while number(attributes, 2)? != NFULA_PAYLOAD {
        let length = usize::from(number(attributes, 0)?).max(4);
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
    let end = usize::from(number(attributes, 0)?).min(attributes.len());
    ip(attributes.get(4..end)?)
}

/// What `tcpdump -i any` writes on macOS.
fn pktap(data: &[u8]) -> Option<Frame<'_>> {
    const MIN_HEADER_BYTES: u32 = 108;
    const RECORD_OF_PACKET: u32 = 1;
    let (length, record) = (le32(data, 0)?, le32(data, 4)?);
    if length < MIN_HEADER_BYTES || record != RECORD_OF_PACKET {
        return None;
    }
    wrapped(le32(data, 8)?, data.get(length as usize..)?)
}

/// The packet after a header that names its link type. Such headers are not nested, which bounds the recursion.
fn wrapped(link_type: u32, data: &[u8]) -> Option<Frame<'_>> {
    match u16::try_from(link_type).ok()? {
        names::PPI | names::PKTAP | names::USER2 => None,
        link_type => to_ethernet(link_type, data),
    }
}

fn be16(data: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(*data.get(at..)?.first_chunk()?))
}

fn le16(data: &[u8], at: usize) -> Option<u16> {
    be16(data, at).map(u16::swap_bytes)
}

fn le32(data: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*data.get(at..)?.first_chunk()?))
}

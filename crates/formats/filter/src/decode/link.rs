//! Headers between Ethernet and IP. Each function returns `None` when the bytes end before a field that it needs.

use super::header::{Header, MAX_802_3_LENGTH, Step};
use crate::view::{ARP, IP4, IP6, be16};

/// A header that ends with an EtherType at this offset.
#[inline]
pub(super) fn ethertype_at(bytes: &[u8], at: usize) -> Option<Step> {
    Some(Step::to_ethertype(be16(bytes, at)?, at + 2))
}

pub(super) fn ip(bytes: &[u8]) -> Option<Step> {
    Some(match bytes.first()? >> 4 {
        4 => Step::to_ethertype(IP4, 0),
        6 => Step::to_ethertype(IP6, 0),
        _ => Step::UNKNOWN,
    })
}

/// SNAP has an EtherType under the two organisation codes of RFC 1042 and 802.1H.
pub(super) fn llc(bytes: &[u8]) -> Option<Step> {
    match bytes {
        [0xaa, 0xaa, 3, 0, 0, 0 | 0xf8, ..] => ethertype_at(bytes, 6),
        _ => Some(Step::UNKNOWN),
    }
}

/// A label stack (RFC 3032). It does not say what it carries, so that is guessed as routers and analyzers do (RFC 4928).
pub(super) fn mpls(bytes: &[u8]) -> Option<Step> {
    let (labels, _) = bytes.as_chunks::<4>();
    let end = 4 * labels.iter().position(|label| label[2] & 1 == 1)? + 4;
    let is_ethernet = |at: usize| {
        be16(bytes, at + 12).is_some_and(|ethertype| {
            let is_header = ethertype > MAX_802_3_LENGTH && Header::of(ethertype).is_some();
            is_header || matches!(ethertype, IP4 | IP6) || ARP.contains(&ethertype)
        })
    };
    Some(match bytes.get(end)? >> 4 {
        4 | 6 if !is_ethernet(end) || has_ip_length(&bytes[end..]) => Step::to(Header::Ip, end),
        // An Ethernet pseudowire, with or without its control word (RFC 4448).
        0 if is_ethernet(end + 4) || !is_ethernet(end) => Step::to(Header::Ethernet, end + 4),
        _ if is_ethernet(end) => Step::to(Header::Ethernet, end),
        _ => Step::UNKNOWN,
    })
}

/// Whether the bytes are as long as an IP header at their beginning states, padding apart. An Ethernet address that begins
/// with 4 or 6 seldom passes.
fn has_ip_length(bytes: &[u8]) -> bool {
    const MAX_PADDING: usize = 32;
    let stated = match bytes.first() {
        Some(0x45..=0x4f) => be16(bytes, 2).map(usize::from),
        Some(0x60..=0x6f) => be16(bytes, 4).map(|payload| usize::from(payload) + 40),
        _ => None,
    };
    stated.is_some_and(|stated| (stated..=stated + MAX_PADDING).contains(&bytes.len()))
}

/// Address and control may be left out, and an odd first byte is the whole protocol (RFC 1661).
pub(super) fn ppp(bytes: &[u8]) -> Option<Step> {
    /// IPv4 whose protocol field holds a connection number, and which is always TCP (RFC 1144).
    const VAN_JACOBSON_UNCOMPRESSED: u16 = 0x2f;
    let at = if *bytes.first()? == 0xff { 2 } else { 0 };
    let (protocol, end) = match *bytes.get(at)? {
        short if short & 1 == 1 => (short.into(), at + 1),
        _ => (be16(bytes, at)?, at + 2),
    };
    Some(match protocol {
        0x21 | 0x57 | VAN_JACOBSON_UNCOMPRESSED => Step::to(Header::Ip, end),
        0x281 | 0x283 => Step::to(Header::Mpls, end),
        _ => Step::UNKNOWN,
    })
}

/// The network service header (RFC 8300).
pub(super) fn nsh(bytes: &[u8]) -> Option<Step> {
    let &[version, words, _, protocol] = bytes.first_chunk()?;
    let length = 4 * usize::from(words & 0x3f);
    Some(match protocol {
        _ if version >> 6 != 0 => Step::UNKNOWN,
        _ if length < 8 => Step::MALFORMED,
        1 | 2 => Step::to(Header::Ip, length),
        3 => Step::to(Header::Ethernet, length),
        4 => Step::to(Header::Nsh, length),
        5 => Step::to(Header::Mpls, length),
        _ => Step::UNKNOWN,
    })
}

/// A data frame of 802.11, as Aruba's access points send it in GRE. Of an aggregate, the first packet is decoded.
pub(super) fn wlan(bytes: &[u8]) -> Option<Step> {
    let &[kind, flags] = bytes.first_chunk()?;
    let (is_data, has_qos) = (kind & 0x4c == 0x08, kind & 0x80 != 0);
    if !is_data {
        return Some(Step::UNKNOWN);
    }
    let mut length = if flags & 3 == 3 { 30 } else { 24 };
    let is_aggregate = has_qos && bytes.get(length)? & 0x80 != 0;
    if has_qos {
        length += if flags & 0x80 == 0 { 2 } else { 6 };
    }
    // The access point has decrypted the frame, but leaves the header of CCMP in it.
    if flags & 0x40 != 0 {
        length += 8;
    }
    Some(Step::to(Header::Llc, length + if is_aggregate { 14 } else { 0 }))
}

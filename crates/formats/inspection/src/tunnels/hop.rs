//! Decides which headers Suricata 7 and 8 both decode with their default settings. In doubt, they do not.

use trawl_filter::decode::{Header, Packet, Packets};

use super::{ARP, GRE, IP4, IP4_IN_IP, IP6, IP6_IN_IP};

/// Most VLAN tags that Suricata skips.
pub(super) const MAX_TAGS: usize = 3;
/// Suricata decodes fewer than 16 layers. A header is at most one, and a packet at most two.
const MAX_LAYERS: usize = 15;
const VLAN: u16 = 0x8100;
const ETHERNET: u16 = 0x6558;
const PPP: u16 = 0x880b;
const ERSPAN: u16 = 0x88be;

/// The headers from one packet to the next, or from the beginning of a frame to its first packet.
pub(super) struct Hop<'a> {
    pub outer: Option<Packet<'a>>,
    pub inner: Packet<'a>,
    pub is_decoded: bool,
    /// The first header, and its offset.
    first: (Header, usize),
    /// Packets before `inner`.
    depth: usize,
    /// Layers from the beginning of the frame, including `inner`.
    layers: usize,
}

impl<'a> Hop<'a> {
    /// Takes the next packet. `visit` gets each header with its offset.
    pub fn next(
        packets: &mut Packets<'a>,
        frame: &[u8],
        previous: Option<&Self>,
        mut visit: impl FnMut(Header, usize),
    ) -> Option<Self> {
        let outer = previous.map(|hop| hop.inner);
        let mut layers = previous.map_or(0, |hop| hop.layers) + 2;
        // ERSPAN's header can take the place of a tag.
        let mut tags = usize::from(outer.is_some());
        let (mut first, mut last, mut is_decoded) = (None, None, true);
        let inner = packets.next_with_headers(|header, at| {
            visit(header, at);
            layers += 1;
            tags += usize::from(header == Header::Vlan);
            is_decoded &= decodes(header, &frame[at..], last, outer.as_ref()).unwrap_or(false);
            (first, last) = (first.or(Some((header, at))), Some(header));
        })?;
        Some(Self {
            outer,
            inner,
            is_decoded: is_decoded && tags <= MAX_TAGS && layers <= MAX_LAYERS,
            first: first?,
            depth: previous.map_or(0, |hop| hop.depth + 1),
            layers,
        })
    }

    pub fn is_outermost_tzsp(&self) -> bool {
        self.depth == 1 && self.first.0 == Header::Tzsp
    }

    /// An offset, and the bytes that make Suricata leave the tunnel closed there. `None` if it never opens such a tunnel.
    pub fn seal(&self, frame: &[u8]) -> Option<(usize, &'static [u8])> {
        let (header, at) = self.first;
        let outer = self.outer?;
        match header {
            // A reserved byte.
            Header::Vxlan | Header::Geneve => (frame[at + 7] == 0).then_some((at + 7, &[1])),
            // The hop limit.
            Header::Teredo => Some((self.inner.offset() + 7, &[0])),
            // An impossible length, for which Suricata discards the inner packet. A wrong version would be an event.
            Header::Ip if self.inner.ethertype() == IP4 => Some((at, &[0x40])),
            Header::Ip => Some((at + 4, &[0xff, 0xff])),
            // An experimental protocol type, which version 1 does not allow.
            Header::Gre if outer.protocol() == Some(GRE) => match (frame[at + 1] & 7, be16(frame, at + 2)?) {
                (0, IP4 | IP6 | ARP | VLAN | ETHERNET | PPP | ERSPAN) => Some((at + 2, &[0x88, 0xb5])),
                (0, _) => None,
                _ => Some((at + 1, &[0, 0x88, 0xb5])),
            },
            _ => None,
        }
    }
}

/// Whether Suricata gets past the header that `bytes` begin with. `before` is the previous header behind the packet `outer`.
fn decodes(header: Header, bytes: &[u8], before: Option<Header>, outer: Option<&Packet<'_>>) -> Option<bool> {
    Some(match header {
        // Suricata finds a pseudowire only by its control word.
        Header::Ethernet => before != Some(Header::Mpls),
        Header::Vlan | Header::VnTag | Header::Pbb | Header::Erspan1 | Header::Erspan2 => true,
        Header::Mpls => decodes_mpls(bytes)?,
        Header::Pppoe => bytes.starts_with(&[0x11, 0]),
        Header::Ppp => {
            let bytes = match before? {
                Header::Gre => bytes.strip_prefix(&[0xff, 3])?,
                _ => bytes,
            };
            matches!(bytes, [0, 0x21, 0x40..0x50, ..] | [0, 0x57, 0x60..0x70, ..])
        }
        Header::Ip if before.is_some() => true,
        // Only Suricata 8 decodes IPv4 in IPv4.
        Header::Ip => matches!(
            (outer?.ethertype(), outer?.protocol()?, bytes.first()? >> 4),
            (_, IP6_IN_IP, 6) | (IP6, IP4_IN_IP, 4)
        ),
        Header::Gre => {
            let (flags, protocol) = (be16(bytes, 0)?, be16(bytes, 2)?);
            let is_known = matches!(protocol, IP4 | IP6 | ARP | VLAN | ETHERNET | PPP | ERSPAN);
            let is_pptp = flags & !0x1080 == 0x2001;
            outer?.protocol()? == GRE && is_known && (flags & !0xb000 == 0 || is_pptp)
        }
        Header::Vxlan => {
            outer?.ports()?[1] == 4789 && bytes[7] == 0 && matches!(be16(bytes, 20)?, IP4 | IP6 | ARP | VLAN)
        }
        Header::Geneve => outer?.ports()?[1] == 6081 && decodes_geneve(bytes)?,
        // Without an indicator of authentication, and with a hop limit.
        Header::Teredo => {
            let packet = bytes.get(if bytes.starts_with(&[0, 0]) { 8 } else { 0 }..)?;
            outer?.ports()?.contains(&3544) && packet.first()? >> 4 == 6 && *packet.get(7)? != 0
        }
        // Suricata decodes only some forms of these two.
        Header::FabricPath | Header::Nsh => false,
        Header::ETag
        | Header::SecurityGroupTag
        | Header::TimeTag
        | Header::Llc
        | Header::Wlan
        | Header::Erspan3
        | Header::Tzsp
        | Header::Gtp
        | Header::Ayiya => false,
    })
}

/// Suricata stops at a reserved label at the bottom of the stack.
fn decodes_mpls(bytes: &[u8]) -> Option<bool> {
    let (labels, _) = bytes.as_chunks::<4>();
    Some(labels.iter().find(|label| label[2] & 1 == 1)?[..2] != [0, 0])
}

/// Suricata demands that reserved bits are 0, and that the options fill their room.
fn decodes_geneve(bytes: &[u8]) -> Option<bool> {
    let (mut at, end) = (8, 8 + 4 * usize::from(bytes.first()? & 0x3f));
    while at < end {
        at += 4 + 4 * usize::from(bytes.get(at + 3)? & 0x1f);
    }
    Some(
        at == end && bytes[1] & 0x3f == 0 && bytes[7] == 0 && matches!(be16(bytes, 2)?, IP4 | IP6 | ETHERNET),
    )
}

fn be16(bytes: &[u8], at: usize) -> Option<u16> {
    bytes.get(at..)?.first_chunk().copied().map(u16::from_be_bytes)
}

//! A packet within a frame, and the fields of its headers.

use std::net::IpAddr;

use super::header::Header;
use crate::view::{IP4, IP6, Layers, SCTP, TCP, Transport, UDP, be16};
use crate::{Datagram, Fragment};

/// What an Ethernet header or a tunnel carries, behind all tags and labels.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// The whole frame. All offsets count from its beginning.
    pub(crate) frame: &'a [u8],
    pub(crate) layers: Layers,
    /// Offset of the first Ethernet header behind the previous packet.
    pub(crate) own_link: Option<usize>,
    /// Offset of the last Ethernet header before it, which may be that of an outer packet.
    pub(crate) link: Option<usize>,
    /// The first header behind the previous packet that is neither Ethernet nor a VLAN tag.
    pub(crate) carrier: Option<Header>,
}

/// What tells the fragments of different datagrams between two hosts apart.
pub(crate) struct FragmentId {
    pub id: u32,
    /// 0 for IPv6, which does not tell datagrams apart by their protocol.
    pub protocol: u8,
}

/// The rest of an IP packet behind some of its headers.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    /// As much as the frame has.
    pub bytes: &'a [u8],
    /// As the IP header states it.
    pub length: usize,
}

/// The part of its datagram that a fragment carries.
#[derive(Clone, Copy, Debug)]
pub struct FragmentPart<'a> {
    pub datagram: Datagram,
    /// The protocol or extension header that the datagram begins with.
    pub next_header: u8,
    pub offset: usize,
    pub is_last: bool,
    pub payload: Payload<'a>,
    /// Where the payload begins in the frame.
    pub(crate) at: usize,
}

impl<'a> Packet<'a> {
    /// Its EtherType, or the length of an 802.3 frame.
    #[must_use]
    #[inline]
    pub fn ethertype(&self) -> u16 {
        self.layers.ethertype
    }

    /// The bytes from its IP header, or whatever else it begins with, to the end of the frame.
    #[must_use]
    #[inline]
    pub fn network(&self) -> &'a [u8] {
        self.frame.get(self.layers.payload..).unwrap_or_default()
    }

    /// Where [`Self::network`] begins in the frame.
    #[must_use]
    #[inline]
    pub fn offset(&self) -> usize {
        self.layers.payload
    }

    /// The packet directly behind an Ethernet header without addresses.
    #[must_use]
    pub fn to_frame(&self) -> Vec<u8> {
        [&[0; 12][..], &self.ethertype().to_be_bytes(), self.network()].concat()
    }

    /// Where [`Self::payload`] begins in the frame.
    #[must_use]
    pub fn payload_offset(&self) -> Option<usize> {
        Some(self.layers.transport(self.frame)?.at)
    }

    /// The bytes of an IP packet, without the padding or the trailer of its frame.
    #[must_use]
    pub fn without_trailer(&self) -> &'a [u8] {
        let stated = self
            .stated_end()
            .and_then(|end| self.frame.get(self.layers.payload..end));
        // Segmentation offload leaves the length field 0.
        stated.filter(|bytes| !bytes.is_empty()).unwrap_or(self.network())
    }

    /// The bytes from its own Ethernet header to the end of the frame. Most tunnels carry packets without one.
    #[must_use]
    #[inline]
    pub fn ethernet(&self) -> Option<&'a [u8]> {
        self.frame.get(self.own_link?..)
    }

    /// The name of the tunnel or encapsulation that it is in. VLAN tags are none.
    #[must_use]
    pub fn encapsulation(&self) -> Option<&'static str> {
        self.carrier.map(Header::name)
    }

    /// Whether it begins with a whole IP header of the announced version.
    #[must_use]
    #[inline]
    pub fn is_ip(&self) -> bool {
        self.address_bytes().is_some()
    }

    /// Source and destination, as they are in the header.
    #[inline]
    pub(crate) fn address_bytes(&self) -> Option<[&'a [u8]; 2]> {
        let bytes = self.network();
        match (self.layers.ethertype, bytes.first()? >> 4) {
            (IP4, 4) => Some([bytes.get(12..16)?, bytes.get(16..20)?]),
            (IP6, 6) => Some([bytes.get(8..24)?, bytes.get(24..40)?]),
            _ => None,
        }
    }

    /// Source and destination.
    #[must_use]
    #[inline]
    pub fn addresses(&self) -> Option<[IpAddr; 2]> {
        let [source, destination] = self.address_bytes()?;
        Some([ip_address(source)?, ip_address(destination)?])
    }

    /// Source and destination. Absent in protocols without ports, and in later fragments.
    #[must_use]
    #[inline]
    pub fn ports(&self) -> Option<[u16; 2]> {
        let bytes = self.header_with_ports()?;
        Some([be16(bytes, 0)?, be16(bytes, 2)?])
    }

    /// The bytes from its header of TCP, UDP or SCTP.
    #[inline]
    pub(crate) fn header_with_ports(&self) -> Option<&'a [u8]> {
        match self.layers.transport(self.frame)? {
            Transport {
                protocol: TCP | UDP | SCTP,
                at,
            } => Some(self.frame.get(at..).unwrap_or_default()),
            _ => None,
        }
    }

    /// The IP protocol number, also of later fragments.
    #[must_use]
    #[inline]
    pub fn protocol(&self) -> Option<u8> {
        let layers = Layers {
            later_fragment: false,
            ..self.layers
        };
        layers.transport(self.frame).map(|transport| transport.protocol)
    }

    /// What follows its IP header and extension headers. Absent in later fragments.
    #[must_use]
    pub fn payload(&self) -> Option<Payload<'a>> {
        self.payload_from(self.layers.transport(self.frame)?.at)
    }

    /// `None` unless it is a fragment.
    #[must_use]
    pub fn fragment_part(&self) -> Option<FragmentPart<'a>> {
        let datagram = Fragment::of(self)?.datagram;
        let (at, next_header, offset, more) = if self.ethertype() == IP4 {
            let (header, field) = (self.network(), be16(self.network(), 6)?);
            let at = self.layers.payload + 4 * usize::from(header.first()? & 0xf);
            (at, *header.get(9)?, field << 3, field & 0x2000)
        } else {
            let at = self.layers.extensions?.fragment?;
            let field = be16(self.frame, at + 2)?;
            (at + 8, *self.frame.get(at)?, field & 0xfff8, field & 1)
        };
        Some(FragmentPart {
            datagram,
            next_header,
            offset: offset.into(),
            is_last: more == 0,
            payload: self.payload_from(at)?,
            at,
        })
    }

    fn payload_from(&self, at: usize) -> Option<Payload<'a>> {
        // Segmentation offload leaves the length field 0.
        let end = match be16(self.network(), if self.ethertype() == IP4 { 2 } else { 4 })? {
            0 if self.fragment_id().is_none() => self.frame.len(),
            _ => self.stated_end()?,
        };
        Some(Payload {
            bytes: self.frame.get(at..end.min(self.frame.len())).unwrap_or_default(),
            length: end.checked_sub(at)?,
        })
    }

    /// The offset behind its last byte, as its IP header states it.
    #[inline]
    pub(crate) fn stated_end(&self) -> Option<usize> {
        let length = match self.layers.ethertype {
            IP4 => usize::from(be16(self.network(), 2)?),
            _ => usize::from(be16(self.network(), 4)?) + 40,
        };
        Some(self.layers.payload + length)
    }

    /// `None` unless it is a fragment.
    #[inline]
    pub(crate) fn fragment_id(&self) -> Option<FragmentId> {
        let bytes = self.network();
        if self.layers.ethertype == IP4 {
            return (be16(bytes, 6)? & 0x3fff != 0).then_some(FragmentId {
                id: be16(bytes, 4)?.into(),
                protocol: *bytes.get(9)?,
            });
        }
        let id = self.frame.get(self.layers.extensions?.fragment? + 4..)?;
        Some(FragmentId {
            id: u32::from_be_bytes(*id.first_chunk()?),
            protocol: 0,
        })
    }
}

/// An address of 4 or 16 bytes.
#[inline]
pub(crate) fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    four.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

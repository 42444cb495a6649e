//! Views of a frame without its VLAN tags and IPv6 extension headers.

use crate::interpreter::{Load, Size};

pub(crate) const VLAN: [u16; 3] = [0x8100, 0x88a8, 0x9100];
pub(crate) const IP4: u16 = 0x0800;
pub(crate) const IP6: u16 = 0x86dd;
/// ARP and RARP.
pub(crate) const ARP: [u16; 2] = [0x0806, 0x8035];
pub(crate) const TCP: u8 = 6;
pub(crate) const UDP: u8 = 17;
pub(crate) const GRE: u8 = 47;
pub(crate) const SCTP: u8 = 132;
/// Most VLAN tags that are skipped for a filter that does not look into tunnels.
pub(crate) const MAX_TAGS: usize = 2;
/// Where the EtherType of a frame is, and the first byte behind it.
const ETHERTYPE: usize = 12;
pub(crate) const PAYLOAD: usize = 14;
const IP6_HEADER: usize = 40;
const NEXT_HEADER: usize = 6;

#[inline]
pub(crate) fn be16(frame: &[u8], at: usize) -> Option<u16> {
    frame.get(at..)?.first_chunk().map(|b| u16::from_be_bytes(*b))
}

/// Positions of the layers of a frame, as offsets from its beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Layers {
    /// VLAN tags before the EtherType.
    pub(crate) tags: usize,
    /// What the payload is.
    pub(crate) ethertype: u16,
    /// Where the payload begins.
    pub(crate) payload: usize,
    /// The extension headers between an IPv6 header and what it carries.
    pub(crate) extensions: Option<Extensions>,
    /// A fragment other than the first, of IPv4 or IPv6: the headers of its transport are elsewhere.
    pub(crate) later_fragment: bool,
}

/// IPv6 extension headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extensions {
    /// The first byte behind them.
    pub(crate) end: usize,
    /// What they carry.
    pub(crate) protocol: u8,
    /// Where the first fragment header among them is.
    pub(crate) fragment: Option<usize>,
}

/// By protocol number, whether it is that of an extension header. The last three are mobility, HIP and Shim6.
const IS_EXTENSION: [bool; 256] = {
    let (mut table, mut number) = ([false; 256], 0);
    while number < table.len() {
        table[number] = matches!(number, 0 | 43 | 44 | 51 | 60 | 135 | 139 | 140);
        number += 1;
    }
    table
};
/// Bytes that [`FrameStart`] reads: two addresses, two tags, an EtherType, and a header up to its protocol.
const START_BYTES: usize = PAYLOAD + 4 * MAX_TAGS + 10;

/// The beginning of a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameStart<'a> {
    bytes: &'a [u8; START_BYTES],
    /// Bytes of VLAN tags.
    pub(crate) tags: usize,
    /// The EtherType before and behind them.
    pub(crate) outermost: u16,
    pub(crate) payload: u16,
}

impl<'a> FrameStart<'a> {
    /// `None` when the frame is too short for it.
    #[inline]
    pub(crate) fn of(frame: &'a [u8]) -> Option<Self> {
        let bytes: &[u8; START_BYTES] = frame.first_chunk()?;
        let be16 = |at: usize| u16::from_be_bytes([bytes[at], bytes[at + 1]]);
        let outermost = be16(ETHERTYPE);
        let (mut tags, mut payload) = (0, outermost);
        // One branch for all that is not IPv4: in mixed traffic, each further one would be mispredicted.
        if outermost != IP4 {
            let [first, second] = [outermost, be16(ETHERTYPE + 4)].map(|kind| usize::from(is_tag(kind)));
            tags = 4 * (first + (first & second));
            payload = be16(ETHERTYPE + tags);
        }
        Some(Self {
            bytes,
            tags,
            outermost,
            payload,
        })
    }

    /// If it is IPv4.
    #[inline]
    pub(crate) fn is_later_fragment(&self) -> bool {
        let at = PAYLOAD + self.tags + 6;
        u16::from_be_bytes([self.bytes[at], self.bytes[at + 1]]) & 0x1fff != 0
    }

    /// If it is IPv4: whether it is any fragment.
    #[inline]
    pub(crate) fn is_fragment(&self) -> bool {
        self.bytes[PAYLOAD + self.tags + 6] & 0x20 != 0 || self.is_later_fragment()
    }

    /// If it is IPv6: whether an extension header follows.
    #[inline]
    pub(crate) fn is_extended(&self) -> bool {
        is_extension(self.protocol(true))
    }

    /// Whether TCP directly follows an IP header.
    #[inline]
    pub(crate) fn is_tcp(&self) -> bool {
        matches!(self.payload, IP4 | IP6) && self.protocol(self.payload == IP6) == TCP
    }

    /// The offset behind an IP header without extension headers.
    #[inline]
    pub(crate) fn transport(&self, ip6: bool) -> usize {
        let at = PAYLOAD + self.tags;
        at + if ip6 {
            IP6_HEADER
        } else {
            4 * usize::from(self.bytes[at] & 0xf)
        }
    }

    /// The protocol in an IP header without extension headers.
    #[inline]
    pub(crate) fn protocol(&self, ip6: bool) -> u8 {
        self.bytes[PAYLOAD + self.tags + if ip6 { NEXT_HEADER } else { 9 }]
    }

    /// If it is IPv4.
    #[inline]
    pub(crate) fn has_no_ip4_options(&self) -> bool {
        self.bytes[PAYLOAD + self.tags] == 0x45
    }
}

/// Whether a frame of this EtherType has a VLAN tag.
#[inline]
pub(crate) fn is_tag(ethertype: u16) -> bool {
    (ethertype == VLAN[0]) | (ethertype == VLAN[1]) | (ethertype == VLAN[2])
}

/// Whether this protocol number is that of an IPv6 extension header.
#[inline]
pub(crate) fn is_extension(protocol: u8) -> bool {
    IS_EXTENSION[usize::from(protocol)]
}

/// What an IP packet carries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transport {
    pub protocol: u8,
    /// Offset of its header in the frame.
    pub at: usize,
}

impl Layers {
    /// Finds the layers of a frame.
    #[inline]
    pub(crate) fn of(frame: &[u8]) -> Option<Self> {
        let mut tags = 0;
        let mut ethertype = be16(frame, ETHERTYPE)?;
        while tags < MAX_TAGS && is_tag(ethertype) {
            tags += 1;
            ethertype = be16(frame, ETHERTYPE + 4 * tags)?;
        }
        Some(Self::from_payload(frame, ethertype, PAYLOAD + 4 * tags, tags))
    }

    /// The protocol that the IP packet carries, and where its header begins. `None` for a later fragment, which has none.
    #[inline]
    pub(crate) fn transport(&self, frame: &[u8]) -> Option<Transport> {
        if self.later_fragment {
            return None;
        }
        match (self.ethertype, self.extensions) {
            (IP4, _) => {
                let header = usize::from(frame.get(self.payload)? & 0xf) * 4;
                Some(Transport {
                    protocol: *frame.get(self.payload + 9)?,
                    at: self.payload + header,
                })
            }
            (IP6, Some(extensions)) => Some(Transport {
                protocol: extensions.protocol,
                at: extensions.end,
            }),
            (IP6, None) => Some(Transport {
                protocol: *frame.get(self.payload + NEXT_HEADER)?,
                at: self.payload + IP6_HEADER,
            }),
            _ => None,
        }
    }

    /// Finds the layers of the packet at `payload`.
    #[inline]
    pub(crate) fn from_payload(frame: &[u8], ethertype: u16, payload: usize, tags: usize) -> Self {
        let mut layers = Self {
            tags,
            ethertype,
            payload,
            extensions: None,
            later_fragment: false,
        };
        if ethertype == IP4 {
            layers.later_fragment = be16(frame, payload + 6).is_some_and(|word| word & 0x1fff != 0);
        } else if ethertype == IP6
            && let Some(walked) = extensions(frame, payload)
        {
            layers.extensions = Some(walked.extensions);
            layers.later_fragment = walked.is_later_fragment;
        }
        layers
    }
}

/// The result of walking the extension headers of IPv6.
struct Walked {
    extensions: Extensions,
    is_later_fragment: bool,
}

/// Walks the extension headers. `None` when there are none, or the frame ends within them.
fn extensions(frame: &[u8], ip6: usize) -> Option<Walked> {
    let mut found = Extensions {
        end: ip6 + IP6_HEADER,
        protocol: *frame.get(ip6 + NEXT_HEADER).filter(|next| is_extension(**next))?,
        fragment: None,
    };
    let mut is_later = false;
    while is_extension(found.protocol) && !is_later {
        let [next, length] = be16(frame, found.end)?.to_be_bytes();
        let bytes = match found.protocol {
            44 => {
                found.fragment = found.fragment.or(Some(found.end));
                is_later = be16(frame, found.end + 2)? & 0xfff8 != 0;
                8
            }
            51 => 4 * (usize::from(length) + 2),
            _ => 8 * (usize::from(length) + 1),
        };
        (found.protocol, found.end) = (next, found.end + bytes);
    }
    Some(Walked {
        extensions: found,
        is_later_fragment: is_later,
    })
}

/// A frame from which bytes are cut out, and of which a few are replaced.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameView<'a> {
    frame: &'a [u8],
    /// Where the EtherType is in the view.
    ethertype_at: usize,
    /// Bytes left out before the EtherType.
    cut: usize,
    /// The EtherType, when the frame holds none at that place.
    ethertype: Option<u16>,
    /// The IPv6 header's protocol as it reads, and the bytes left out behind that header.
    extensions: Option<CutExtensions>,
}

#[derive(Clone, Copy, Debug)]
struct CutExtensions {
    next_header: usize,
    protocol: u8,
    from: usize,
    bytes: usize,
}

impl<'a> FrameView<'a> {
    /// Cuts the tags and the extension headers out of a frame, as far as wanted.
    pub(crate) fn of(frame: &'a [u8], layers: &Layers, tags: bool, extensions: bool) -> Self {
        let cut = if tags { 4 * layers.tags } else { 0 };
        Self::cut(frame, layers, cut, extensions)
    }

    /// A packet directly behind the addresses of a frame and `tag_bytes` of its tags, whatever headers are between them.
    pub(crate) fn inner(frame: &'a [u8], layers: &Layers, tag_bytes: usize, extensions: bool) -> Self {
        let cut = layers.payload - PAYLOAD - tag_bytes;
        Self {
            ethertype_at: ETHERTYPE + tag_bytes,
            ethertype: Some(layers.ethertype),
            ..Self::cut(frame, layers, cut, extensions)
        }
    }

    fn cut(frame: &'a [u8], layers: &Layers, cut: usize, extensions: bool) -> Self {
        let ip6 = layers.payload - cut;
        let found = layers.extensions.filter(|_| extensions);
        Self {
            frame,
            ethertype_at: ETHERTYPE,
            cut,
            ethertype: None,
            extensions: found.map(|found| CutExtensions {
                next_header: ip6 + NEXT_HEADER,
                protocol: found.protocol,
                from: ip6 + IP6_HEADER,
                bytes: found.end - layers.payload - IP6_HEADER,
            }),
        }
    }

    fn byte(&self, at: usize) -> Option<u8> {
        let mut place = at;
        if let Some(behind) = at.checked_sub(self.ethertype_at) {
            if let Some(ethertype) = self.ethertype.filter(|_| behind < 2) {
                return Some(ethertype.to_be_bytes()[behind]);
            }
            place = place.checked_add(self.cut)?;
        }
        if let Some(cut) = self.extensions {
            if at == cut.next_header {
                return Some(cut.protocol);
            }
            if at >= cut.from {
                place = place.checked_add(cut.bytes)?;
            }
        }
        self.frame.get(place).copied()
    }
}

impl Load for FrameView<'_> {
    fn load(&self, size: Size, at: usize) -> Option<u32> {
        let bytes = match size {
            Size::Word => 4,
            Size::Half => 2,
            Size::Byte => 1,
        };
        let end = at.checked_add(bytes)?;
        if self.extensions.is_none() && at >= self.ethertype_at + 2 {
            return self.frame.load(size, at.checked_add(self.cut)?);
        }
        (at..end).try_fold(0, |value, at| Some(value << 8 | u32::from(self.byte(at)?)))
    }
}

#[cfg(test)]
pub(crate) mod tests;

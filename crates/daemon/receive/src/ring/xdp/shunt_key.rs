//! What the shunt compares of a frame, and where its table has it. [`shunt_code`](super::shunt_code) computes the same in
//! the kernel.

pub(super) const VLAN_TYPES: [u16; 2] = [0x8100, 0x88a8];
pub(super) const MAX_TAGS: usize = 2;
/// The VLAN ids within the two tags of a key.
pub(super) const VLAN_IDS: u32 = 0x0fff_0fff;
pub(super) const IP4: u16 = 0x0800;
pub(super) const IP6: u16 = 0x86dd;
pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
/// The first byte of an IPv4 header without options.
pub(super) const IP4_WITHOUT_OPTIONS: u8 = 0x45;
pub(super) const IP4_FRAGMENT_BITS: u16 = 0x3fff;
/// FIN, SYN and RST.
pub(super) const TCP_BOUNDARY_FLAGS: u8 = 0x07;
/// In the first byte of a UDP payload. A QUIC connection begins with such packets.
pub(super) const QUIC_LONG_HEADER: u8 = 0x80;

/// The bits of [`ShuntKey::kind`] above the IP protocol.
pub(super) mod kind {
    pub const IS_IP6: u16 = 1 << 8;
    /// A TCP segment without payload.
    pub const IS_EMPTY: u16 = 1 << 9;
    /// The frame's direction has the second slot of its bucket.
    pub const IS_SECOND: u16 = 1 << 10;
    /// The frame opens or closes a connection. No key has this bit.
    pub const IS_BOUNDARY: u16 = 1 << 11;
    pub const TAGS_SHIFT: u8 = 16;
}

/// The headers of one version of IP. Offsets count from the start of an Ethernet header without tags.
#[derive(Clone, Copy, Debug)]
pub(super) struct IpLayout {
    pub is_ip6: bool,
    pub length_at: usize,
    /// The bytes of the IP header that its length field includes.
    pub counted_header_bytes: u16,
    pub protocol_at: usize,
    pub addresses_at: usize,
    pub transport_at: usize,
}

impl IpLayout {
    pub const IP4: Self = Self {
        is_ip6: false,
        length_at: 16,
        counted_header_bytes: 20,
        protocol_at: 23,
        addresses_at: 26,
        transport_at: 34,
    };
    pub const IP6: Self = Self {
        is_ip6: true,
        length_at: 18,
        counted_header_bytes: 0,
        protocol_at: 20,
        addresses_at: 22,
        transport_at: 54,
    };

    /// The words of 32 bits in both addresses.
    pub fn address_words(self) -> usize {
        (self.transport_at - self.addresses_at) / 4
    }
}

/// Both addresses of IPv6, and the ports.
pub(super) const KEY_WORDS: usize = 9;

/// One direction of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ShuntKey {
    /// The VLAN tags, the bits of [`kind`] and the IP protocol.
    pub kind: u64,
    /// The addresses and the ports as they lie in the frame, followed by zeros.
    pub words: [u32; KEY_WORDS],
    /// The same for both directions.
    pub hash: u64,
    /// The bytes before those that the IP header counts. The program may not subtract pointers to get a frame's length.
    pub uncounted_bytes: u16,
}

impl ShuntKey {
    /// `None` for a frame that the kernel always passes. `multiplier` is the odd secret of the hash.
    pub fn of(mut frame: &[u8], multiplier: u64) -> Option<Self> {
        let short = |frame: &[u8], at: usize| Some(u16::from_be_bytes(*frame.get(at..)?.first_chunk()?));
        let (mut tags, mut tag_bytes) = (0, 0);
        for _ in 0..MAX_TAGS {
            if VLAN_TYPES.contains(&short(frame, 12)?) {
                tags = tags << 16 | u64::from(short(frame, 14)?);
                (frame, tag_bytes) = (&frame[4..], tag_bytes + 4);
            }
        }
        let layout = match (short(frame, 12)?, *frame.get(14)?) {
            (IP4, IP4_WITHOUT_OPTIONS) if short(frame, 20)? & IP4_FRAGMENT_BITS == 0 => IpLayout::IP4,
            (IP6, 0x60..=0x6f) => IpLayout::IP6,
            _ => return None,
        };
        let (transport, protocol) = (frame.get(layout.transport_at..)?, frame[layout.protocol_at]);
        let is_empty = match protocol {
            UDP if transport.get(8)? & QUIC_LONG_HEADER == 0 => false,
            TCP if transport.get(13)? & TCP_BOUNDARY_FLAGS == 0 => {
                short(frame, layout.length_at)?
                    == layout.counted_header_bytes + 4 * u16::from(transport[12] >> 4)
            }
            _ => return None,
        };
        let mut words = [0; KEY_WORDS];
        let fields = frame[layout.addresses_at..layout.transport_at + 4].as_chunks().0;
        for (word, bytes) in words.iter_mut().zip(fields) {
            *word = u32::from_ne_bytes(*bytes);
        }
        let mix = |hash: u64, value: u64| hash.wrapping_add(value).wrapping_mul(multiplier);
        let [source, destination] = [0, 1].map(|side| {
            let count = layout.address_words() / 2;
            let port = u16::from_ne_bytes([transport[2 * side], transport[2 * side + 1]]);
            let values = words[side * count..][..count].iter().map(|word| u64::from(*word));
            values.chain([port.into()]).fold(0, mix)
        });
        let bit = |is_set: bool, bit: u16| u64::from(u16::from(is_set) * bit);
        Some(Self {
            kind: tags << kind::TAGS_SHIFT
                | bit(layout.is_ip6, kind::IS_IP6)
                | bit(is_empty, kind::IS_EMPTY)
                | bit(source > destination, kind::IS_SECOND)
                | u64::from(protocol),
            words,
            hash: mix(source.wrapping_add(destination), tags & u64::from(VLAN_IDS)),
            uncounted_bytes: tag_bytes + layout.transport_at as u16 - layout.counted_header_bytes,
        })
    }

    /// Which of the two slots of its bucket it takes.
    pub fn side(&self) -> usize {
        usize::from(self.kind & u64::from(kind::IS_SECOND) != 0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use trawl_fixtures::encapsulations::Conversation;

    use super::*;

    proptest! {
        #[test]
        fn any_frame_is_read_within_its_bounds(
            changes in prop::collection::vec((12..60usize, any::<u8>()), 0..4), length in 0..90usize,
        ) {
            let mut frame = Conversation::IP4.frames(&[]).remove(3);
            frame.resize(90, 0);
            changes.into_iter().for_each(|(at, byte)| frame[at] = byte);
            let whole = ShuntKey::of(&frame, 3);
            prop_assert!([None, whole].contains(&ShuntKey::of(&frame[..length], 3)));
        }
    }
}

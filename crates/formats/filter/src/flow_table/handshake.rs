//! Recognises TLS (RFC 8446), QUIC (RFC 9000 and 9369) and SSH (RFC 4253) by the first bytes of a payload.

/// Ciphertext begins with so many printable bytes in one of 10^13 packets.
const TEXT_BYTES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Tls,
    Quic,
    Ssh,
}

/// What a payload begins with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Content {
    /// What each side of this protocol sends first.
    Hello(Protocol),
    /// A TLS record of application data, or a QUIC packet with a short header.
    ApplicationData,
    Text,
    /// Text that is so short that it may be ciphertext.
    ShortText,
    #[default]
    Other,
}

impl Content {
    #[inline]
    pub fn of(payload: &[u8], is_tcp: bool) -> Self {
        match (is_tcp, payload) {
            (_, []) => Self::Other,
            (true, [22, 3, 0..=4, _, _, 1 | 2, 0, _, _, 3, 0..=3, ..]) => Self::Hello(Protocol::Tls),
            (true, [23, 3, 0..=3, ..]) => Self::ApplicationData,
            (true, [b'S', b'S', b'H', b'-', b'1' | b'2', b'.', ..]) => Self::Hello(Protocol::Ssh),
            (
                false,
                [0x80..=0xff, 0, 0, 0, 1, 0..=20, ..] | [0x80..=0xff, 0x6b, 0x33, 0x43, 0xcf, 0..=20, ..],
            ) => Self::Hello(Protocol::Quic),
            _ => match payload.first_chunk::<TEXT_BYTES>() {
                Some(head) if is_text(head) => Self::Text,
                None if is_text(payload) => Self::ShortText,
                _ if !is_tcp && payload[0] < 0x80 => Self::ApplicationData,
                _ => Self::Other,
            },
        }
    }
}

/// Tests every byte, because an early exit is mispredicted on ciphertext.
#[inline]
fn is_text(bytes: &[u8]) -> bool {
    let is_printable = |byte: &u8| (byte.wrapping_sub(b' ') < 95) | (byte.wrapping_sub(b'\t') < 5);
    bytes.iter().fold(true, |all, byte| all & is_printable(byte))
}

/// What one direction of a flow has turned out to be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Handshake {
    /// It has had no payload.
    #[default]
    Awaited,
    Begun(Protocol),
    /// It began with something else, or has had text since.
    Refuted,
}

impl Protocol {
    /// How many more bytes of payload may belong to the handshake, if this content shows that its end is near.
    #[inline]
    pub fn remaining_bytes(self, content: Content) -> Option<u32> {
        match (self, content) {
            // The key exchange is not parsed. With post-quantum keys it takes about 6 KiB.
            (Self::Ssh, _) => Some(16 << 10),
            (Self::Tls | Self::Quic, Content::ApplicationData) => Some(4 << 10),
            _ => None,
        }
    }
}

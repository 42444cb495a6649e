//! Netlink messages: a header, a structure of the family, attributes
//! (`Documentation/userspace-api/netlink/intro.rst`).

use super::NetlinkError;

const HEADER: usize = 16;
const REQUEST: u16 = 1;
const ACK: u16 = 4;
const DUMP: u16 = 0x300;
const DUMP_INTERRUPTED: u16 = 0x10;
const ACK_CAPPED: u16 = 0x100;
const ACK_WITH_ATTRIBUTES: u16 = 0x200;
const ERROR: u16 = 2;
const DONE: u16 = 3;
const NESTED: u16 = 1 << 15;
const KIND: u16 = 0x3fff;
const ACK_MESSAGE: u16 = 1;

/// A request under construction.
#[derive(Debug)]
pub struct Message(Vec<u8>);

impl Message {
    /// A request for a single object. `head` is the structure of the family.
    pub fn new(kind: u16, flags: u16, head: &[u8]) -> Self {
        let mut bytes = vec![0; 4];
        bytes.extend_from_slice(&kind.to_ne_bytes());
        bytes.extend_from_slice(&(REQUEST | ACK | flags).to_ne_bytes());
        bytes.resize(HEADER, 0);
        bytes.extend_from_slice(head);
        pad(&mut bytes);
        Self(bytes)
    }

    /// A request for a list.
    pub(crate) fn list(kind: u16, head: &[u8]) -> Self {
        Self::new(kind, DUMP, head)
    }

    pub fn attribute(mut self, kind: u16, value: &[u8]) -> Self {
        let length = (4 + value.len()) as u16;
        self.0.extend_from_slice(&length.to_ne_bytes());
        self.0.extend_from_slice(&kind.to_ne_bytes());
        self.0.extend_from_slice(value);
        pad(&mut self.0);
        self
    }

    /// Adds a NUL-terminated string.
    pub fn string(self, kind: u16, value: &str) -> Self {
        self.attribute(kind, &[value.as_bytes(), &[0]].concat())
    }

    /// Adds an attribute that contains a structure, which may be empty, and nested attributes.
    pub fn nest(mut self, kind: u16, head: &[u8], inside: impl FnOnce(Self) -> Self) -> Self {
        let at = self.0.len();
        self.0.extend_from_slice(&[0, 0]);
        self.0.extend_from_slice(&(kind | NESTED).to_ne_bytes());
        self.0.extend_from_slice(head);
        let mut whole = inside(self);
        let length = (whole.0.len() - at) as u16;
        whole.0[at..at + 2].copy_from_slice(&length.to_ne_bytes());
        whole
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let length = self.0.len() as u32;
        self.0[..4].copy_from_slice(&length.to_ne_bytes());
        self.0
    }
}

pub(super) fn set_sequence(message: &mut [u8], sequence: u32) {
    message[8..12].copy_from_slice(&sequence.to_ne_bytes());
}

fn pad(bytes: &mut Vec<u8>) {
    bytes.resize(bytes.len().next_multiple_of(4), 0);
}

/// One message of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Response<'a> {
    kind: u16,
    flags: u16,
    pub(super) sequence: u32,
    /// The list changed while the kernel wrote it (`NLM_F_DUMP_INTR`).
    pub(super) interrupted: bool,
    pub(super) body: &'a [u8],
}

impl Response<'_> {
    /// Whether this is the last message. An error when the request failed.
    pub(super) fn end(&self) -> Result<bool, NetlinkError> {
        if self.kind != ERROR && self.kind != DONE {
            return Ok(false);
        }
        match read_u32(self.body).map_or(0, u32::cast_signed) {
            0 => Ok(true),
            code => Err(NetlinkError {
                errno: code.saturating_neg(),
                message: self.message(),
            }),
        }
    }

    fn message(&self) -> Option<String> {
        if self.flags & ACK_WITH_ATTRIBUTES == 0 {
            return None;
        }
        let request = match self.kind {
            DONE => 0,
            _ if self.flags & ACK_CAPPED != 0 => HEADER,
            _ => (read_u32(self.body.get(4..)?)? as usize).next_multiple_of(4),
        };
        let attributes_of_ack = attributes(self.body.get(4 + request..)?);
        attributes_of_ack
            .filter(|(kind, _)| *kind == ACK_MESSAGE)
            .map(|(_, value)| read_string(value))
            .next()
    }
}

/// Iterates over received messages.
pub(super) fn responses(mut bytes: &[u8]) -> impl Iterator<Item = Response<'_>> {
    std::iter::from_fn(move || {
        let length = read_u32(bytes)? as usize;
        let whole = bytes.get(..length).filter(|whole| whole.len() >= HEADER)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        let flags = read_u16(&whole[6..])?;
        Some(Response {
            kind: read_u16(&whole[4..])?,
            flags,
            sequence: read_u32(&whole[8..])?,
            interrupted: flags & DUMP_INTERRUPTED != 0,
            body: &whole[HEADER..],
        })
    })
}

/// Iterates over attributes, up to the first invalid one.
pub fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(read_u16(bytes)?);
        let kind = read_u16(bytes.get(2..)?)? & KIND;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// Reads a number from the first four bytes.
pub fn read_u32(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().map(|b| u32::from_ne_bytes(*b))
}

fn read_u16(bytes: &[u8]) -> Option<u16> {
    bytes.first_chunk().map(|b| u16::from_ne_bytes(*b))
}

/// Reads a string up to its NUL.
pub fn read_string(bytes: &[u8]) -> String {
    let end = bytes.iter().position(|b| *b == 0).unwrap_or(bytes.len());
    String::from_utf8_lossy(&bytes[..end]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_back_what_it_wrote() {
        let message = Message::new(7, 0, &[1, 2, 3, 4])
            .string(3, "eth0")
            .nest(18, &[], |m| {
                m.string(1, "veth")
                    .nest(2, &[9; 16], |m| m.attribute(4, &5u32.to_ne_bytes()))
            });
        let mut bytes = message.finish();
        set_sequence(&mut bytes, 42);
        let all: Vec<_> = responses(&bytes).collect();
        assert_eq!((all.len(), all[0].kind, all[0].sequence), (1, 7, 42));
        let inner: Vec<_> = attributes(&all[0].body[4..]).collect();
        assert_eq!(inner[0], (3, &b"eth0\0"[..]));
        let nested: Vec<_> = attributes(inner[1].1).collect();
        assert_eq!((inner[1].0, read_string(nested[0].1)), (18, "veth".to_owned()));
        let innermost: Vec<_> = attributes(&nested[1].1[16..]).collect();
        assert_eq!(innermost, [(4, &5u32.to_ne_bytes()[..])]);
    }

    #[test]
    fn stops_at_invalid_bytes_without_panic() {
        for length in 0..64 {
            for fill in [0u8, 1, 3, 4, 16, 17, 255] {
                let bytes = vec![fill; length];
                assert!(responses(&bytes).count() <= length);
                assert!(attributes(&bytes).count() <= length);
            }
        }
    }
}

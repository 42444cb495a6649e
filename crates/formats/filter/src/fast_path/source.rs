//! What steps and calculations read.
//!
//! A field is read as the four bytes that end with it, and masked. So it is outside of the frame exactly when they are,
//! and all sizes take the same instructions.

use super::value::Value;

/// A frame as the code sees it.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub bytes: &'a [u8],
    /// Bytes of VLAN tags that offsets do not count.
    pub cut: usize,
    pub wire_length: u32,
}

/// `at` is where the four bytes begin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub(super) enum Source {
    Field {
        at: u32,
    },
    /// `at` counts from the end of the IPv4 header whose length is in the byte at `length_at`.
    BehindHeader {
        length_at: u8,
        at: u32,
    },
    /// Before the VLAN tags. A field among the first three bytes is shifted, because the four cannot end with it.
    Address {
        shift: u8,
        at: u32,
    },
    /// The length on the wire.
    Length,
    Nested(Box<Value>),
}

impl Frame<'_> {
    #[inline(always)]
    fn word(self, at: u64) -> Option<u32> {
        let bytes = self
            .bytes
            .get(usize::try_from(at).ok()?..usize::try_from(at + 4).ok()?)?;
        Some(u32::from_be_bytes(bytes.try_into().ok()?))
    }

    #[inline(always)]
    pub fn field(self, at: u32) -> Option<u32> {
        self.word(u64::from(at) + self.cut())
    }

    #[inline(always)]
    pub fn behind_header(self, length_at: u8, at: u32) -> Option<u32> {
        let words = self.bytes.get(usize::from(length_at) + self.cut() as usize)? & 0xf;
        self.word(u64::from(at) + self.cut() + 4 * u64::from(words))
    }

    /// The four bytes before an offset, or as many as there are.
    #[inline(always)]
    pub fn word_before(self, end: u64) -> Option<u32> {
        match (end + self.cut()).checked_sub(4) {
            Some(at) => self.word(at),
            None => self.word(0)?.checked_shr(32 - 8 * end as u32),
        }
    }

    /// The cast tells the compiler that no sum with it overflows.
    #[inline(always)]
    fn cut(self) -> u64 {
        u64::from(self.cut as u32)
    }
}

impl Source {
    /// `None` for a field outside of the frame and for a division by zero.
    #[inline(always)]
    pub fn read(&self, frame: Frame<'_>) -> Option<u32> {
        match *self {
            Self::Field { at } => frame.field(at),
            Self::BehindHeader { length_at, at } => frame.behind_header(length_at, at),
            Self::Address { shift, at } => Some(frame.word(at.into())?.wrapping_shr(shift.into())),
            Self::Length => Some(frame.wire_length),
            Self::Nested(_) => self.read_outlined(frame.bytes, frame.cut, frame.wire_length),
        }
    }

    /// The same as a call. Takes the parts of a [`Frame`], so that they stay in registers.
    #[inline(never)]
    pub fn read_outlined(&self, bytes: &[u8], cut: usize, wire_length: u32) -> Option<u32> {
        let frame = Frame {
            bytes,
            cut,
            wire_length,
        };
        match self {
            Self::Nested(value) => value.calculate(frame),
            _ => self.read(frame),
        }
    }
}

//! Block types, option codes, byte order and options: what writer, checker and reader share.

pub(crate) const SECTION_HEADER: u32 = 0x0A0D_0D0A;
pub(crate) const INTERFACE_DESCRIPTION: u32 = 1;
/// The packet block that the enhanced packet block replaced.
pub(crate) const OBSOLETE_PACKET: u32 = 2;
pub(crate) const SIMPLE_PACKET: u32 = 3;
pub(crate) const NAME_RESOLUTION: u32 = 4;
pub(crate) const INTERFACE_STATISTICS: u32 = 5;
pub(crate) const ENHANCED_PACKET: u32 = 6;

pub(crate) const BYTE_ORDER_MAGIC: u32 = 0x1A2B_3C4D;
/// Link type of Ethernet frames.
pub(crate) const LINKTYPE_ETHERNET: u16 = 1;

/// Largest block that is accepted, in bytes.
pub(crate) const MAX_BLOCK: u32 = 16 * 1024 * 1024;

/// Option codes. Most have a meaning only in their kind of block.
pub(crate) mod option {
    pub const END: u16 = 0;
    pub const COMMENT: u16 = 1;
    pub const SHB_OS: u16 = 3;
    pub const SHB_USERAPPL: u16 = 4;
    pub const IF_NAME: u16 = 2;
    pub const IF_SPEED: u16 = 8;
    pub const IF_TSRESOL: u16 = 9;
    pub const IF_FILTER: u16 = 11;
    pub const IF_OS: u16 = 12;
    pub const IF_TSOFFSET: u16 = 14;
    pub const EPB_QUEUE: u16 = 6;
    pub const ISB_STARTTIME: u16 = 2;
    pub const ISB_ENDTIME: u16 = 3;
    pub const ISB_IFRECV: u16 = 4;
    pub const ISB_IFDROP: u16 = 5;
    pub const ISB_FILTERACCEPT: u16 = 6;
    pub const ISB_OSDROP: u16 = 7;
    pub const ISB_USRDELIV: u16 = 8;
}

/// Byte order of a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// From the four bytes of the byte-order magic.
    pub fn from_magic(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0x4D, 0x3C, 0x2B, 0x1A] => Some(Self::Little),
            [0x1A, 0x2B, 0x3C, 0x4D] => Some(Self::Big),
            _ => None,
        }
    }

    /// The integer at `at`; 0 beyond the end, which callers exclude by checking lengths first.
    #[inline]
    pub fn u32(self, bytes: &[u8], at: usize) -> u32 {
        let Some(raw) = bytes.get(at..).and_then(|rest| rest.first_chunk()) else {
            return 0;
        };
        match self {
            Self::Little => u32::from_le_bytes(*raw),
            Self::Big => u32::from_be_bytes(*raw),
        }
    }

    /// As [`ByteOrder::u32`].
    #[inline]
    pub fn u16(self, bytes: &[u8], at: usize) -> u16 {
        let Some(raw) = bytes.get(at..).and_then(|rest| rest.first_chunk()) else {
            return 0;
        };
        match self {
            Self::Little => u16::from_le_bytes(*raw),
            Self::Big => u16::from_be_bytes(*raw),
        }
    }

    /// The integer that is all of `bytes`.
    pub fn i64(self, bytes: &[u8]) -> Option<i64> {
        let raw = bytes.try_into().ok()?;
        Some(match self {
            Self::Little => i64::from_le_bytes(raw),
            Self::Big => i64::from_be_bytes(raw),
        })
    }
}

/// Options of a block: code and value of each, or the code of one that does not fit into the block.
pub(crate) struct Options<'a> {
    order: ByteOrder,
    rest: &'a [u8],
}

impl<'a> Options<'a> {
    pub fn new(order: ByteOrder, bytes: &'a [u8]) -> Self {
        Self { order, rest: bytes }
    }

    /// Value of the first option with this code, among those that are well-formed.
    pub fn find(self, wanted: u16) -> Option<&'a [u8]> {
        let mut well_formed = self.map_while(Result::ok);
        well_formed.find_map(|(code, value)| (code == wanted).then_some(value))
    }
}

impl<'a> Iterator for Options<'a> {
    type Item = Result<(u16, &'a [u8]), u16>;

    fn next(&mut self) -> Option<Self::Item> {
        let bytes = std::mem::take(&mut self.rest);
        if bytes.is_empty() {
            return None;
        }
        if bytes.len() < 4 {
            return Some(Err(0));
        }
        let code = self.order.u16(bytes, 0);
        if code == option::END {
            return None;
        }
        let length = usize::from(self.order.u16(bytes, 2));
        let value = bytes.get(4..4 + length);
        let rest = bytes.get(4 + length.next_multiple_of(4)..);
        let (Some(value), Some(rest)) = (value, rest) else {
            return Some(Err(code));
        };
        self.rest = rest;
        Some(Ok((code, value)))
    }
}

//! The headers that can stand before an IP packet.

use super::{link, tunnel, tzsp};
use crate::view::{IP4, IP6, is_tag};

/// In the place of an EtherType, a value up to this is the length of an 802.3 frame.
pub(super) const MAX_802_3_LENGTH: u16 = 1500;

/// A header that the decoder skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Header {
    Ethernet,
    Vlan,
    VnTag,
    ETag,
    /// Cisco MetaData, which has the security group tag of TrustSec.
    SecurityGroupTag,
    /// The time stamp of Cisco's Nexus switches.
    TimeTag,
    Pbb,
    FabricPath,
    Llc,
    Mpls,
    Pppoe,
    Ppp,
    Nsh,
    Wlan,
    /// Has no bytes: the version of the IP header says what it is.
    Ip,
    Gre,
    /// Has no bytes.
    Erspan1,
    Erspan2,
    Erspan3,
    Tzsp,
    Vxlan,
    Geneve,
    Gtp,
    Teredo,
    Ayiya,
}

/// What follows a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Header(Header),
    EtherType(u16),
    /// Nothing that is decoded.
    Unknown,
    /// The header states a length that cannot be.
    Malformed,
}

/// The length of a header, and what follows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub length: usize,
    pub next: Next,
}

impl Step {
    pub const UNKNOWN: Self = Self {
        length: 0,
        next: Next::Unknown,
    };

    pub const MALFORMED: Self = Self {
        length: 0,
        next: Next::Malformed,
    };

    #[inline]
    pub fn to(header: Header, length: usize) -> Self {
        Self {
            length,
            next: Next::Header(header),
        }
    }

    #[inline]
    pub fn to_ethertype(ethertype: u16, length: usize) -> Self {
        Self {
            length,
            next: Next::EtherType(ethertype),
        }
    }
}

impl Header {
    /// `None` for a payload that carries no further packet by itself, such as IP or ARP.
    #[inline]
    pub(super) fn of(ethertype: u16) -> Option<Self> {
        Some(match ethertype {
            IP4 | IP6 => return None,
            _ if is_tag(ethertype) => Self::Vlan,
            0..=MAX_802_3_LENGTH => Self::Llc,
            0x8847 | 0x8848 => Self::Mpls,
            0x8864 => Self::Pppoe,
            0x88e7 => Self::Pbb,
            0x8903 => Self::FabricPath,
            0x8909 => Self::SecurityGroupTag,
            0x8926 => Self::VnTag,
            0x893f => Self::ETag,
            0x894f => Self::Nsh,
            0x8988 => Self::TimeTag,
            _ => return None,
        })
    }

    /// Reads the header at the beginning of `bytes`. `None` when they end before a field that is needed.
    #[inline]
    pub(super) fn skip(self, bytes: &[u8]) -> Option<Step> {
        match self {
            Self::Ethernet => link::ethertype_at(bytes, 12),
            Self::Vlan => link::ethertype_at(bytes, 2),
            Self::VnTag => link::ethertype_at(bytes, 4),
            Self::ETag | Self::SecurityGroupTag | Self::TimeTag => link::ethertype_at(bytes, 6),
            Self::Pbb => Some(Step::to(Self::Ethernet, 4)),
            Self::FabricPath => Some(Step::to(Self::Ethernet, 2)),
            Self::Llc => link::llc(bytes),
            Self::Mpls => link::mpls(bytes),
            Self::Pppoe => Some(Step::to(Self::Ppp, 6)),
            Self::Ppp => link::ppp(bytes),
            Self::Nsh => link::nsh(bytes),
            Self::Wlan => link::wlan(bytes),
            Self::Ip => link::ip(bytes),
            Self::Gre => tunnel::gre(bytes),
            Self::Erspan1 => Some(Step::to(Self::Ethernet, 0)),
            Self::Erspan2 => tunnel::erspan_2(bytes),
            Self::Erspan3 => tunnel::erspan_3(bytes),
            Self::Tzsp => tzsp::skip(bytes),
            Self::Vxlan => Some(Step::to(Self::Ethernet, 8)),
            Self::Geneve => tunnel::geneve(bytes),
            Self::Gtp => tunnel::gtp(bytes),
            Self::Teredo => tunnel::teredo(bytes),
            Self::Ayiya => tunnel::ayiya(bytes),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ethernet => "Ethernet",
            Self::Vlan => "VLAN",
            Self::VnTag => "VN-Tag",
            Self::ETag => "E-Tag",
            Self::SecurityGroupTag => "Cisco SGT",
            Self::TimeTag => "Cisco time tag",
            Self::Pbb => "PBB",
            Self::FabricPath => "FabricPath",
            Self::Llc => "LLC",
            Self::Mpls => "MPLS",
            Self::Pppoe => "PPPoE",
            Self::Ppp => "PPP",
            Self::Nsh => "NSH",
            Self::Wlan => "802.11",
            Self::Ip => "IP in IP",
            Self::Gre => "GRE",
            Self::Erspan1 | Self::Erspan2 | Self::Erspan3 => "ERSPAN",
            Self::Tzsp => "TZSP",
            Self::Vxlan => "VXLAN",
            Self::Geneve => "Geneve",
            Self::Gtp => "GTP-U",
            Self::Teredo => "Teredo",
            Self::Ayiya => "AYIYA",
        }
    }
}

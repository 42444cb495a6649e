//! Values of events, as types that render to one token or one test of a filter each.

mod protocol;

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use protocol::Protocol;

/// Why a value of an event is not used. The value itself is never repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// Not an address in full, or one with a zone.
    #[error("not an IPv4 or IPv6 address in full, without a zone")]
    Address,
    /// Not a port of a packet.
    #[error("not a port from 1 to 65535")]
    Port,
    /// Not an IP protocol.
    #[error("not the name or the number of an IP protocol")]
    Protocol,
    /// A severity below 1.
    #[error("not a severity of 1 or more")]
    Severity,
}

/// An address in its canonical form: IPv4 in IPv6 is IPv4, and there is no zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(from = "IpAddr")]
pub struct Address(IpAddr);

impl Address {
    /// Reads any form that analyzers print, such as IPv6 with leading zeros.
    ///
    /// # Errors
    /// [`ValueError::Address`]; zones are refused too, because no packet carries one.
    pub fn parse(text: &str) -> Result<Self, ValueError> {
        text.parse::<IpAddr>()
            .map(Self::from)
            .map_err(|_| ValueError::Address)
    }

    /// The address.
    #[must_use]
    pub fn get(self) -> IpAddr {
        self.0
    }

    /// An IPv4 address as IPv6 packets carry it, such as `::ffff:c000:201`.
    #[must_use]
    pub fn mapped(self) -> Option<String> {
        match self.0 {
            IpAddr::V4(v4) => Some(format!(
                "::ffff:{:x}:{:x}",
                v4.to_bits() >> 16,
                v4.to_bits() & 0xffff
            )),
            IpAddr::V6(_) => None,
        }
    }
}

impl From<IpAddr> for Address {
    fn from(address: IpAddr) -> Self {
        Self(address.to_canonical())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            IpAddr::V4(v4) => v4.fmt(f),
            IpAddr::V6(v6) => f.write_str(&plain(v6)),
        }
    }
}

/// IPv6 without dotted numbers in it, which filters refuse.
fn plain(address: Ipv6Addr) -> String {
    let text = address.to_string();
    if !text.contains('.') {
        return text;
    }
    address.segments().map(|segment| format!("{segment:x}")).join(":")
}

/// A port of TCP, UDP or SCTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Port(NonZeroU16);

impl Port {
    /// The number.
    #[must_use]
    pub fn get(self) -> u16 {
        self.0.get()
    }

    /// A port from 1 to 65535; analyzers write 0 where there is none.
    ///
    /// # Errors
    /// [`ValueError::Port`].
    pub fn new(number: u32) -> Result<Self, ValueError> {
        u16::try_from(number)
            .ok()
            .and_then(NonZeroU16::new)
            .map(Self)
            .ok_or(ValueError::Port)
    }
}

/// Priority of the rule, 1 (highest) to 255.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "i64")]
pub struct Severity(#[schemars(range(min = 1, max = 255))] u8);

impl TryFrom<i64> for Severity {
    type Error = ValueError;

    fn try_from(number: i64) -> Result<Self, ValueError> {
        Self::new(number)
    }
}

impl Severity {
    /// The last severity that policies, jobs and the archive know.
    pub const LOWEST_LEVEL: u8 = 4;

    /// The severity from 1 to 4. The lowest includes every priority below it.
    #[must_use]
    pub fn level(self) -> u8 {
        self.0.min(Self::LOWEST_LEVEL)
    }

    /// The number.
    #[must_use]
    pub fn get(self) -> u8 {
        self.0
    }

    /// A severity of 1 or more. Suricata documents 255 as the last and accepts more, which count as 255.
    ///
    /// # Errors
    /// [`ValueError::Severity`].
    pub fn new(number: i64) -> Result<Self, ValueError> {
        match u8::try_from(number.min(u8::MAX.into())) {
            Ok(n @ 1..) => Ok(Self(n)),
            _ => Err(ValueError::Severity),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_become_canonical_and_what_is_no_address_is_refused() {
        for (text, word) in [
            ("10.0.0.50", "10.0.0.50"),
            ("::ffff:10.0.0.50", "10.0.0.50"),
            ("0000:0000:0000:0000:0000:ffff:0a00:0032", "10.0.0.50"),
            (
                "2607:f8b0:400a:0800:0000:0000:0000:200e",
                "2607:f8b0:400a:800::200e",
            ),
            ("2001:DB8::A", "2001:db8::a"),
            ("::", "::"),
            ("::1", "::1"),
            ("::10.0.0.50", "::a00:32"),
        ] {
            assert_eq!(Address::parse(text).expect(text).to_string(), word);
        }
        for text in [
            "",
            " ",
            "10.0.0",
            "10.0.0.050",
            "010.0.0.50",
            "10.0.0.256",
            "10.0.0.50/24",
            "10.0.0.50 or ip",
            "fe80::1%eth0",
            "host",
            "localhost",
            "10.0.0.50\n",
            "2001:db8::g",
            "1",
            "0x0a000032",
        ] {
            assert_eq!(Address::parse(text), Err(ValueError::Address), "{text:?}");
        }
    }

    #[test]
    fn only_ipv4_has_a_mapped_form() {
        let mapped = |text| Address::parse(text).unwrap().mapped();
        assert_eq!(mapped("192.0.2.1").as_deref(), Some("::ffff:c000:201"));
        assert_eq!(mapped("2001:db8::1"), None);
    }

    #[test]
    fn ports_begin_at_1_and_end_at_65535() {
        for number in [1, 2, 443, 65_534, 65_535] {
            assert!(Port::new(number).is_ok(), "{number}");
        }
        for number in [0, 65_536, u32::MAX] {
            assert_eq!(Port::new(number), Err(ValueError::Port), "{number}");
        }
    }

    #[test]
    fn severities_begin_at_1_and_end_at_255() {
        for (number, severity) in [(1, 1), (5, 5), (255, 255), (256 + 1, 255), (i64::MAX, 255)] {
            assert_eq!(Severity::new(number).map(Severity::get), Ok(severity));
        }
        for number in [i64::MIN, -1, 0] {
            assert_eq!(Severity::new(number), Err(ValueError::Severity), "{number}");
        }
    }
}

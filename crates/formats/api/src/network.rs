//! A block of IP addresses, as the fields of a tap name it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An address and the length of its prefix. It is displayed in CIDR notation, without the bits of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    /// The first address.
    pub address: IpAddr,
    /// In bits.
    pub prefix: u32,
}

impl Network {
    /// Reads a CIDR block or a single address.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (address, prefix) = text.split_once('/').map_or((text, None), |(a, p)| (a, Some(p)));
        let address: IpAddr = address.parse().ok()?;
        let bits = if address.is_ipv4() { 32 } else { 128 };
        let is_number = |digits: &&str| digits.len() <= 3 && digits.bytes().all(|b| b.is_ascii_digit());
        let prefix = prefix.map_or(Some(bits), |digits| Some(digits).filter(is_number)?.parse().ok())?;
        (prefix <= bits).then(|| Self {
            address: masked(address, prefix),
            prefix,
        })
    }

    /// Whether the address is in the block.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        address.is_ipv4() == self.address.is_ipv4() && masked(address, self.prefix) == self.address
    }
}

fn masked(address: IpAddr, prefix: u32) -> IpAddr {
    match address {
        IpAddr::V4(four) => Ipv4Addr::from_bits(four.to_bits() & !u32::MAX.unbounded_shr(prefix)).into(),
        IpAddr::V6(six) => Ipv6Addr::from_bits(six.to_bits() & !u128::MAX.unbounded_shr(prefix)).into(),
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_lose_their_host_bits_and_contain_their_own_family() {
        let shown = |text| Network::parse(text).map(|network| network.to_string());
        assert_eq!(shown("10.1.2.3/8").unwrap(), "10.0.0.0/8");
        assert_eq!(shown("2001:DB8::1").unwrap(), "2001:db8::1/128");
        for invalid in [
            "10.0.0.0/33",
            "10.0.0.0/",
            "10.0.0.0/+8",
            "10.0.0/8",
            "any",
            "::/129",
        ] {
            assert_eq!(shown(invalid), None, "{invalid}");
        }
        let contains =
            |block, address: &str| Network::parse(block).unwrap().contains(address.parse().unwrap());
        assert!(contains("0.0.0.0/0", "192.0.2.1") && contains("fc00::/7", "fd00::1"));
        assert!(!contains("::/0", "192.0.2.1") && !contains("10.0.0.0/8", "11.0.0.0"));
    }
}

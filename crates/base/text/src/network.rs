//! IP networks as users write them.

use std::net::IpAddr;

use ipnet::IpNet;

/// Parses a CIDR block or a single address, and keeps the host bits.
pub fn parse_cidr(text: &str) -> Option<IpNet> {
    // `IpNet::from_str` accepts `010.0.0.1/8`, which other programs read as octal.
    match text.split_once('/') {
        Some((address, prefix)) if prefix.len() <= 3 && !prefix.starts_with('+') => {
            IpNet::new(address.parse().ok()?, prefix.parse().ok()?).ok()
        }
        _ => text.parse::<IpAddr>().ok().map(IpNet::from),
    }
}

/// Parses a CIDR block or a single address, and clears the host bits.
pub fn parse_network(text: &str) -> Option<IpNet> {
    parse_cidr(text).map(|network| network.trunc())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_blocks_and_bare_addresses() {
        assert_eq!(parse_cidr("10.1.2.3/8").unwrap().to_string(), "10.1.2.3/8");
        for (text, network) in [
            ("10.1.2.3/8", "10.0.0.0/8"),
            ("10.0.0.0/008", "10.0.0.0/8"),
            ("192.0.2.1", "192.0.2.1/32"),
            ("2001:DB8::1", "2001:db8::1/128"),
        ] {
            assert_eq!(parse_network(text).unwrap().to_string(), network);
        }
        for invalid in [
            "10.0.0.0/33",
            "10.0.0.0/",
            "10.0.0.0/+8",
            "10.0.0.0/0008",
            "10.0.0/8",
            "010.0.0.1/8",
            "any",
            "::/129",
        ] {
            assert_eq!(parse_network(invalid), None, "{invalid}");
        }
    }
}

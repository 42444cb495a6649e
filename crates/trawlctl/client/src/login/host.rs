//! The name or address of a sensor.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

const API_PORT: u16 = 6443;

/// Has no character that means something to ssh, to the shell of a `ProxyCommand`, or in a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    Address(IpAddr),
    Name(String),
}

impl Host {
    pub fn parse(text: &str) -> Result<Self, String> {
        let bracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let bracketed = bracketed.and_then(|inner| inner.parse::<Ipv6Addr>().ok());
        if let Some(address) = bracketed.map(IpAddr::V6).or_else(|| text.parse().ok()) {
            return Ok(Self::Address(address));
        }
        let is_name = text.len() <= 253
            && text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
        match is_name {
            true => Ok(Self::Name(text.into())),
            false => Err(
                "must be a host name or an IP address, without user, port or zone; \
                          set another SSH port in ~/.ssh/config"
                    .into(),
            ),
        }
    }

    pub fn api_url(&self) -> String {
        match self {
            Self::Address(IpAddr::V6(address)) => format!("https://[{address}]:{API_PORT}"),
            _ => format!("https://{self}:{API_PORT}"),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_become_urls() {
        for (host, url) in [
            ("sensor-1.example", "https://sensor-1.example:6443"),
            ("192.0.2.5", "https://192.0.2.5:6443"),
            ("2001:DB8:0::5", "https://[2001:db8::5]:6443"),
            ("[2001:db8::5]", "https://[2001:db8::5]:6443"),
        ] {
            assert_eq!(Host::parse(host).unwrap().api_url(), url);
        }
    }

    #[test]
    fn options_commands_users_and_ports_are_no_hosts() {
        for text in [
            "",
            "-oProxyCommand=id",
            "a b",
            "a;b",
            "$(id)",
            "a\nb",
            "ana@a",
            "a:22",
            "a/b",
            "ssh://a",
            "[a]",
            "a%h",
            "fe80::1%eth0",
        ] {
            assert!(Host::parse(text).is_err(), "{text}");
        }
    }
}

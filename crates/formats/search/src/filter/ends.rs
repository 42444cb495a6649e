//! The addresses and ports at the ends of a flow.

use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

use ipnet::IpNet;

use super::ValueError;

/// An address or a network, in the canonical form that observations have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    pub fn get(self) -> IpNet {
        self.0
    }

    /// The address, if the network has only one.
    pub fn host(self) -> Option<IpAddr> {
        (self.0.prefix_len() == self.0.max_prefix_len()).then(|| self.0.addr())
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        Self(address.to_canonical().into())
    }
}

impl From<IpNet> for Network {
    fn from(network: IpNet) -> Self {
        let network = network.trunc();
        // Without its host bits, an IPv4-mapped network has a prefix of at least 96.
        Self(match (network, network.addr().to_canonical()) {
            (IpNet::V6(_), mapped @ IpAddr::V4(_)) => IpNet::new_assert(mapped, network.prefix_len() - 96),
            _ => network,
        })
    }
}

impl FromStr for Network {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let network = trawl_text::parse_network(&trawl_text::refang(text)).ok_or(ValueError::Network)?;
        Ok(network.into())
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host() {
            Some(address) => address.fmt(f),
            None => self.0.fmt(f),
        }
    }
}

/// One end of a flow, such as `192.0.2.0/24`, `192.0.2.7:443` or `[2001:db8::1]:443`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    pub network: Network,
    pub port: Option<u16>,
}

impl End {
    pub fn contains(self, address: IpAddr, port: Option<u16>) -> bool {
        self.network.get().contains(&address.to_canonical()) && self.port.is_none_or(|own| port == Some(own))
    }
}

impl From<Network> for End {
    fn from(network: Network) -> Self {
        Self { network, port: None }
    }
}

impl From<IpAddr> for End {
    fn from(address: IpAddr) -> Self {
        Network::from(address).into()
    }
}

impl FromStr for End {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let (network, port) = match (text.strip_prefix('['), text.split_once(':')) {
            (Some(rest), _) => match rest.split_once(']').ok_or(ValueError::Network)? {
                (network, "") => (network, None),
                (network, port) => (network, Some(port.strip_prefix(':').ok_or(ValueError::Network)?)),
            },
            (None, Some((network, port))) if !port.contains(':') => (network, Some(port)),
            _ => (text, None),
        };
        Ok(Self {
            network: network.parse()?,
            port: port.map(parse_port).transpose()?,
        })
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.network, self.port) {
            (network, None) => network.fmt(f),
            (network, Some(port)) if network.get().addr().is_ipv6() => write!(f, "[{network}]:{port}"),
            (network, Some(port)) => write!(f, "{network}:{port}"),
        }
    }
}

/// One port, or a range with both of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    pub first: u16,
    pub last: u16,
}

impl Ports {
    pub fn contains(self, port: u16) -> bool {
        (self.first..=self.last).contains(&port)
    }
}

impl From<u16> for Ports {
    fn from(port: u16) -> Self {
        Self {
            first: port,
            last: port,
        }
    }
}

impl FromStr for Ports {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        // A record has no port where an analyzer has written 0, but a range may begin there.
        let (first, last) = (first.parse().or(Err(ValueError::Port))?, parse_port(last)?);
        (first <= last)
            .then_some(Self { first, last })
            .ok_or(ValueError::Port)
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first == self.last {
            true => self.first.fmt(f),
            false => write!(f, "{}-{}", self.first, self.last),
        }
    }
}

fn parse_port(text: &str) -> Result<u16, ValueError> {
    text.parse().map(NonZeroU16::get).or(Err(ValueError::Port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_take_the_form_of_stored_addresses() {
        for (text, canonical) in [
            ("192.0.2.7", "192.0.2.7"),
            ("192.0.2.7/32", "192.0.2.7"),
            ("192.0.2.7/24", "192.0.2.0/24"),
            ("::ffff:192.0.2.7", "192.0.2.7"),
            ("::ffff:192.0.2.7/120", "192.0.2.0/24"),
            ("::ffff:192.0.2.7/95", "::fffe:0:0/95"),
            ("2001:DB8:0::1/32", "2001:db8::/32"),
        ] {
            assert_eq!(text.parse::<Network>().unwrap().to_string(), canonical);
        }
        for text in [
            "",
            "10.0.0",
            "010.0.0.1/8",
            "10.0.0.0/33",
            "fe80::1%eth0",
            "10.0.0.1 OR *",
        ] {
            assert_eq!(text.parse::<Network>(), Err(ValueError::Network), "{text}");
        }
    }
}

//! Names a flow, wholly or in part.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use trawl_filter::protocol_name;
use trawl_view::flow::{Endpoint, FlowKey, format_endpoint};

use crate::packet::{ICMP6, IGMP, has_ports};

const EXPECTED: &str = "expected a protocol, and up to two addresses and ports, such as 443 or 'tcp 192.0.2.1:40000 198.51.100.1:80'";

/// A protocol, up to two endpoints and up to two ports, in any order. What is left out matches anything, and so does port 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowPattern {
    pub protocol: Option<u8>,
    pub ends: [Option<Endpoint>; 2],
    /// Each is the port of either end.
    pub ports: [Option<u16>; 2],
}

impl FlowPattern {
    pub(crate) fn matches(&self, flow: &FlowKey) -> bool {
        // Zeek reports the type and code of ICMP as ports. A user who names one end means its port.
        let is_one_end = self.protocol.is_none() && self.ends.contains(&None);
        let ignores_ports = !has_ports(flow.protocol) && !is_one_end;
        let fits = |end: usize, (address, port): Endpoint| {
            self.ends[end].is_none_or(|wanted| {
                wanted.0.to_canonical() == address && (wanted.1 == port || wanted.1 == 0 || ignores_ports)
            })
        };
        let has_port = |port: &u16| [flow.low.1, flow.high.1].contains(port);
        self.protocol.is_none_or(|protocol| protocol == flow.protocol)
            && self.ports.iter().flatten().all(has_port)
            && (fits(0, flow.low) && fits(1, flow.high) || fits(1, flow.low) && fits(0, flow.high))
    }

    /// The flow, if no other can match.
    pub(crate) fn exact(&self) -> Option<FlowKey> {
        let protocol = self.protocol.filter(|protocol| has_ports(*protocol))?;
        let [a, b] = [self.ends[0]?, self.ends[1]?].map(|(address, port)| (address.to_canonical(), port));
        (a.1 != 0 && b.1 != 0 && self.ports == [None; 2]).then_some(FlowKey::between(protocol, a, b))
    }
}

impl From<FlowKey> for FlowPattern {
    fn from(flow: FlowKey) -> Self {
        Self {
            protocol: Some(flow.protocol),
            ends: [Some(flow.low), Some(flow.high)],
            ports: [None; 2],
        }
    }
}

impl FromStr for FlowPattern {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (mut pattern, mut previous) = (Self::default(), "");
        let mut words = trawl_text::split_list(&text.to_lowercase());
        words.retain(|word| !["->", "→"].contains(&word.as_str()));
        // Analyzers write a protocol without a name as its number, before two endpoints.
        if let [number, ends @ ..] = &words[..]
            && number.parse::<u8>().is_ok()
            && ends.len() == 2
            && ends.iter().all(|end| endpoint(end).is_some())
        {
            previous = "ip";
        }
        for word in &words {
            match (endpoint(word), word.parse::<u16>()) {
                _ if word == "ip" || word == "port" => {}
                (Some(endpoint), _) => insert(&mut pattern.ends, endpoint)?,
                (_, Ok(port @ 1..)) if previous != "ip" => insert(&mut pattern.ports, port)?,
                (_, Ok(0)) if previous != "ip" => return Err(EXPECTED),
                _ => insert(
                    std::slice::from_mut(&mut pattern.protocol),
                    protocol(word).ok_or(EXPECTED)?,
                )?,
            }
            previous = word;
        }
        (pattern != Self::default()).then_some(pattern).ok_or(EXPECTED)
    }
}

fn insert<T>(places: &mut [Option<T>], value: T) -> Result<(), &'static str> {
    *places.iter_mut().find(|place| place.is_none()).ok_or(EXPECTED)? = Some(value);
    Ok(())
}

fn endpoint(word: &str) -> Option<Endpoint> {
    let with_port = word.parse().map(|end: SocketAddr| (end.ip(), end.port()));
    with_port
        .or_else(|_| word.parse().map(|address: IpAddr| (address, 0)))
        .ok()
}

fn protocol(word: &str) -> Option<u8> {
    match word {
        "icmpv6" | "ipv6-icmp" => Some(ICMP6),
        "igmp" => Some(IGMP),
        _ => (0..=u8::MAX)
            .find(|number| protocol_name(*number) == Some(word))
            .or(word.parse().ok()),
    }
}

impl fmt::Display for FlowPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = self
            .protocol
            .map(|number| protocol_name(number).map_or_else(|| format!("ip {number}"), str::to_owned));
        let ends = self.ends.into_iter().flatten().map(format_endpoint);
        let ports = self
            .ports
            .into_iter()
            .flatten()
            .map(|port| format!("port {port}"));
        f.write_str(&Vec::from_iter(protocol.into_iter().chain(ends).chain(ports)).join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_end_with_a_port_selects_no_icmp() {
        let [low, high] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(|address| (address.into(), 0));
        let icmp = FlowKey {
            protocol: 1,
            low,
            high,
        };
        for (text, matches) in [
            ("10.0.0.1:41014", false),
            ("10.0.0.1", true),
            ("10.0.0.1:8 10.0.0.2:0", true),
            ("icmp 10.0.0.1:8", true),
        ] {
            assert_eq!(
                text.parse::<FlowPattern>().unwrap().matches(&icmp),
                matches,
                "{text}"
            );
        }
    }
}

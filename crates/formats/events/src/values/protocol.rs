//! IP protocols: their names in events, and their tests in filters.

use std::fmt;

use super::ValueError;

/// The names in EVE by protocol number, eight in a row. Suricata calls five protocols `Any`, which identifies none.
#[rustfmt::skip]
const EVE_NAMES: [&str; 144] = [
    "hopopt", "icmp", "igmp", "ggp", "ip-in-ip", "st", "tcp", "cbt",
    "egp", "igp", "bbn-rcc-mon", "nvp-ii", "pup", "argus", "emcon", "xnet",
    "chaos", "udp", "mux", "dcn-meas", "hmp", "prm", "xns-idp", "trunk-1",
    "trunk-2", "leaf-1", "leaf-2", "rdp", "irtp", "iso-tp4", "netblt", "mfe-nsp",
    "merit-inp", "dccp", "3pc", "idpr", "xtp", "ddp", "idpr-cmtp", "tp++",
    "il", "ipv6", "sdrp", "ipv6-route", "ipv6-frag", "idrp", "rsvp", "gre",
    "dsr", "bna", "esp", "ah", "i-nlsp", "swipe", "narp", "mobile",
    "tlsp", "skip", "ipv6-icmp", "ipv6-nonxt", "ipv6-opts", "", "cftp", "",
    "sat-expak", "kryptolan", "rvd", "ippc", "", "sat-mon", "visa", "ipcu",
    "cpnx", "cphb", "wsn", "pvp", "br-sat-mon", "sun-nd", "wb-mon", "wb-expak",
    "iso-ip", "vmtp", "secure-vmtp", "vines", "ttp", "nsfnet-igp", "dgp", "tcf",
    "eigrp", "ospf", "sprite-rpc", "larp", "mtp", "ax.25", "os", "micp",
    "scc-sp", "etherip", "encap", "", "gmtp", "ifmp", "pnni", "pim",
    "aris", "scps", "qnx", "a/n", "ipcomp", "snp", "compaq-peer", "ipx-in-ip",
    "vrrp", "pgm", "", "l2tp", "ddx", "iatp", "stp", "srp",
    "uti", "smp", "sm", "ptp", "is-is", "fire", "crtp", "crudp",
    "sscopmce", "iplt", "sps", "pipe", "sctp", "fc", "rsvp-e2e-ignore", "mobility",
    "udplite", "mpls-in-ip", "manet", "hip", "shim6", "wesp", "rohc", "ethernet",
];
/// The names of Hubble and of filters, where they differ from EVE.
const OTHER_NAMES: [(u8, &str); 3] = [(1, "icmpv4"), (58, "icmp6"), (58, "icmpv6")];

/// An IP protocol. It displays as a test of the filter language, such as `tcp` or `proto 50`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// ICMP of IPv4.
    Icmp,
    /// ICMP of IPv6.
    Icmp6,
    /// SCTP.
    Sctp,
    /// Any other protocol, by its number.
    Other(u8),
}

impl Protocol {
    /// The protocols that have a variant of their own.
    pub const COMMON: [Self; 5] = [Self::Tcp, Self::Udp, Self::Icmp, Self::Icmp6, Self::Sctp];

    /// Reads a decimal number, or a name of EVE (`TCP`, `IPv6-ICMP`, `ESP`), of Hubble (`ICMPv4`) or of filters
    /// (`icmp6`), in any case.
    ///
    /// # Errors
    /// [`ValueError::Protocol`].
    pub fn parse(text: &str) -> Result<Self, ValueError> {
        let number = if text.bytes().all(|byte| byte.is_ascii_digit()) {
            text.parse().ok()
        } else {
            let mut names = (0..).zip(EVE_NAMES.iter().copied()).chain(OTHER_NAMES);
            names.find_map(|(number, name)| name.eq_ignore_ascii_case(text).then_some(number))
        };
        number.map(Self::from_number).ok_or(ValueError::Protocol)
    }

    /// The protocol with this number in an IP header.
    #[must_use]
    pub fn from_number(number: u8) -> Self {
        let common = Self::COMMON.into_iter().find(|common| common.number() == number);
        common.unwrap_or(Self::Other(number))
    }

    /// Its number in an IP header.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Icmp => 1,
            Self::Tcp => 6,
            Self::Udp => 17,
            Self::Icmp6 => 58,
            Self::Sctp => 132,
            Self::Other(number) => number,
        }
    }

    /// Its name in an observation, in lower case. A protocol without a name has its number.
    #[must_use]
    pub fn name(self) -> String {
        match EVE_NAMES.get(usize::from(self.number())) {
            _ if self == Self::Icmp6 => "icmp6".into(),
            None | Some(&"") => self.number().to_string(),
            Some(name) => (*name).into(),
        }
    }

    /// Whether all packets of a flow have it, unlike an extension header.
    #[must_use]
    pub fn is_transport(self) -> bool {
        trawl_filter::names_transport(self.number())
    }

    /// Whether filters can test its ports.
    #[must_use]
    pub const fn has_ports(self) -> bool {
        matches!(self, Self::Tcp | Self::Udp | Self::Sctp)
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // libpcap has words for a few more, but `vrrp` and `igmp` match only IPv4.
            Self::Other(number) => write!(f, "proto {number}"),
            _ => f.write_str(&self.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_names_are_normalized_and_others_rejected() {
        for (text, test) in [
            ("TCP", "tcp"),
            ("6", "tcp"),
            ("UDP", "udp"),
            ("ICMP", "icmp"),
            ("ICMPv4", "icmp"),
            ("IPv6-ICMP", "icmp6"),
            ("ICMPv6", "icmp6"),
            ("icmp6", "icmp6"),
            ("SCTP", "sctp"),
            ("GRE", "proto 47"),
            ("ESP", "proto 50"),
            ("VRRP", "proto 112"),
            ("253", "proto 253"),
        ] {
            assert_eq!(Protocol::parse(text).expect(text).to_string(), test);
        }
        for text in [
            "",
            "Any",
            "256",
            "+6",
            "tcp ",
            "tcp or udp",
            "icmp-echo",
            "ip",
            "TCP\0",
        ] {
            assert_eq!(Protocol::parse(text), Err(ValueError::Protocol), "{text:?}");
        }
    }

    #[test]
    fn every_protocol_has_its_own_name_and_filter() {
        let mut frame = trawl_fixtures::evidence::frames("esp.pcap").remove(0);
        for protocol in (0..=u8::MAX).map(Protocol::from_number) {
            assert_eq!(Protocol::parse(&protocol.name()), Ok(protocol));
            let filter = trawl_filter::compile(&protocol.to_string()).unwrap();
            frame[23] = protocol.number();
            assert_eq!(
                filter.matches(&frame, 100),
                protocol != Protocol::Icmp6,
                "{protocol}"
            );
            frame[23] ^= 1;
            assert!(!filter.matches(&frame, 100), "{protocol}");
        }
    }
}

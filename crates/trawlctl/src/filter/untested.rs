//! The packets of a file about which a filter can say nothing.

use std::borrow::Cow;

use trawl_pcapng::Packet;
use trawl_view::link::{self, LinkCounts};

pub struct Untested {
    needs_ethernet_header: bool,
    undecoded: LinkCounts,
    without_header: LinkCounts,
}

impl Untested {
    pub fn new(normalized_filter: &str) -> Self {
        Self {
            needs_ethernet_header: reads_ethernet_header(normalized_filter),
            undecoded: LinkCounts::default(),
            without_header: LinkCounts::default(),
        }
    }

    /// The Ethernet frame on which to test the filter. Counts a packet that has none.
    #[inline(always)]
    pub fn frame_of<'a>(&mut self, packet: &'a Packet) -> Option<Cow<'a, [u8]>> {
        match packet.link_type {
            link::ETHERNET => Some(Cow::Borrowed(&packet.data)),
            _ => self.translate(packet),
        }
    }

    fn translate<'a>(&mut self, packet: &'a Packet) -> Option<Cow<'a, [u8]>> {
        match link::to_ethernet(packet.link_type, &packet.data) {
            Some(frame) if frame.has_addresses || !self.needs_ethernet_header => return Some(frame.bytes),
            Some(_) => self.without_header.add(packet.link_type),
            None => self.undecoded.add(packet.link_type),
        }
        None
    }

    pub fn total(&self) -> u64 {
        self.undecoded.total() + self.without_header.total()
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        [
            (
                &self.undecoded,
                "their link type, or what it carries, is not decoded",
            ),
            (
                &self.without_header,
                "the filter reads Ethernet addresses or bytes, and they have no Ethernet header",
            ),
        ]
        .into_iter()
        .filter(|(counts, _)| counts.total() > 0)
        .map(|(counts, cause)| {
            format!(
                "{} packets were not tested, because {cause}: {counts}",
                counts.total()
            )
        })
    }
}

/// Whether the filter reads more of the Ethernet header than the EtherType, which every translated frame has.
fn reads_ethernet_header(filter: &str) -> bool {
    let words = filter.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words: Vec<&str> = [""]
        .into_iter()
        .chain(words.filter(|word| !word.is_empty()))
        .chain([""])
        .collect();
    words.windows(3).any(|words| match words {
        [_, "ether" | "link", next] => *next != "proto",
        [before, "broadcast" | "multicast", _] => !matches!(*before, "ip" | "ip6"),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knows_the_filters_that_need_an_ethernet_header() {
        for (filter, expected) in [
            ("tcp and not ether src 02:00:00:00:00:01", true),
            ("link host 02:00:00:00:00:01", true),
            ("ether[0]&1=0", true),
            ("broadcast", true),
            ("ip and multicast", true),
            ("ip multicast or ip6 multicast", false),
            ("ether proto 0x800 or arp", false),
            ("vlan 5 and port 53", false),
            ("icmp6[icmp6type] = icmp6-multicastlistenerquery", false),
            ("", false),
        ] {
            let compiled = trawl_filter::compile_with(filter, &trawl_filter::Options::default()).unwrap();
            assert_eq!(reads_ethernet_header(&compiled.normalized), expected, "{filter}");
        }
    }
}

//! The words in the search of a list, and which flows they match.

use std::net::IpAddr;

use trawl_search::filter::{End, Ports};
use trawl_search::typed;
use trawl_text::{clean, refang, unwrap_pasted};
use trawl_transcript::FlowPattern;

const ARROWS: [&str; 4] = ["→", "->", "<->", "↔"];
/// Filters have these words before an address.
const ADDRESS_KEYWORDS: [&str; 3] = ["host", "net", "ip"];

/// A row must match every word. A word may be a list with commas, of which one value must match.
pub struct FlowSearch {
    pub words: Vec<Word>,
}

pub struct Word {
    /// In lower case, and without a keyword such as `port`.
    pub text: String,
    pub meaning: Meaning,
}

pub enum Meaning {
    Protocols(Vec<u8>),
    Ends(Vec<End>),
    Ports(Vec<Ports>),
    Vlans(Vec<u16>),
    /// With what is wrong.
    BadAddress(String),
    Text,
}

/// What a search can match of a flow.
#[derive(Default)]
pub struct SearchedFlow<'a> {
    pub protocol: Option<u8>,
    /// The port is 0 where there is none.
    pub ends: &'a [(IpAddr, u16)],
    pub vlans: &'a [u16],
}

impl FlowSearch {
    pub fn new(text: &str) -> Self {
        let text = refang(&text.to_lowercase());
        let parts = text.split_whitespace().filter(|part| !ARROWS.contains(part));
        let mut parts = parts
            .map(|part| (trim(part), part.ends_with([',', ';'])))
            .peekable();
        let (mut words, mut is_in_list) = (Vec::<Word>::new(), false);
        while let Some((text, mut has_comma)) = parts.next() {
            let meaning = parts
                .peek()
                .and_then(|(value, _)| Meaning::after_keyword(&text, value));
            let word = match meaning.and_then(|meaning| Some((meaning, parts.next()?))) {
                Some((meaning, value)) => {
                    has_comma = value.1;
                    Word {
                        text: value.0,
                        meaning,
                    }
                }
                None => Word {
                    meaning: Meaning::of(&text),
                    text,
                },
            };
            let is_added = is_in_list && words.last_mut().is_some_and(|list| list.add(&word));
            if !is_added && !word.text.is_empty() {
                words.push(word);
            }
            is_in_list = has_comma;
        }
        Self { words }
    }

    pub fn matches(&self, flow: &SearchedFlow<'_>) -> bool {
        self.words.iter().all(|word| word.matches(flow))
    }

    /// Describes the first word that looks like an address, and is none.
    pub fn bad_address(&self) -> Option<String> {
        self.words.iter().find_map(|word| match &word.meaning {
            Meaning::BadAddress(problem) => Some(format!("{}: {problem}", word.quoted())),
            _ => None,
        })
    }

    /// Describes a word that no flow can match.
    pub fn problem(&self) -> Option<String> {
        let text = self
            .words
            .iter()
            .find(|word| matches!(word.meaning, Meaning::Text));
        let describe = |word: &Word| {
            format!(
                "{} is not an address, a network, a port or a protocol",
                word.quoted()
            )
        };
        self.bad_address().or(text.map(describe))
    }
}

/// Removes the punctuation that a sentence, a list or a filter has around a value.
pub fn trim(word: &str) -> String {
    let word = unwrap_pasted(word.trim_matches([',', ';']));
    let word = word.trim_matches(['(', ')', ',', ';']);
    let is_ipv6 = word.ends_with("::");
    word.trim_end_matches(|c| c == '.' || c == ':' && !is_ipv6).into()
}

fn each<T>(list: &str, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    list.split(',').map(parse).collect()
}

fn protocol(text: &str) -> Option<u8> {
    text.parse::<FlowPattern>().ok()?.protocol
}

impl Meaning {
    fn of(text: &str) -> Self {
        let is_numeric = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
        if let Some(protocols) = each(text, protocol) {
            return Self::Protocols(protocols);
        }
        if !text.contains(['.', ':']) {
            let ports = typed::ports(text).ok().filter(|_| is_numeric(text));
            return ports.map_or(Self::Text, Self::Ports);
        }
        let has_only = |others: &str| text.chars().all(|c| c.is_ascii_digit() || others.contains(c));
        let looks_like_ipv4 = text.matches('.').count() >= 2 && has_only(".:/*-,");
        let looks_like_ipv6 =
            (text.contains("::") || text.matches(':').count() > 5) && has_only("abcdef.:/[],");
        match typed::ends(text) {
            Ok(ends) => Self::Ends(ends),
            Err(problem) if looks_like_ipv4 || looks_like_ipv6 => Self::BadAddress(problem.to_string()),
            Err(_) => Self::Text,
        }
    }

    fn after_keyword(keyword: &str, value: &str) -> Option<Self> {
        match (keyword, Self::of(value)) {
            (_, ends @ Self::Ends(_)) if ADDRESS_KEYWORDS.contains(&keyword) => Some(ends),
            ("port", ports @ Self::Ports(_)) => Some(ports),
            ("ip", _) => each(value, |number| number.parse().ok()).map(Self::Protocols),
            ("vlan", _) => {
                let id = |text: &str| text.parse().ok().filter(|id| (1..4096).contains(id));
                each(value, id).map(Self::Vlans)
            }
            _ => None,
        }
    }
}

impl Word {
    pub fn matches(&self, flow: &SearchedFlow<'_>) -> bool {
        let mut ends = flow
            .ends
            .iter()
            .map(|&(address, port)| (address, (port != 0).then_some(port)));
        match &self.meaning {
            Meaning::Protocols(wanted) => flow.protocol.is_some_and(|protocol| wanted.contains(&protocol)),
            Meaning::Ends(wanted) => {
                ends.any(|(address, port)| wanted.iter().any(|end| end.contains(address, port)))
            }
            Meaning::Ports(wanted) => ends
                .filter_map(|(_, port)| port)
                .any(|port| wanted.iter().any(|range| range.contains(port))),
            Meaning::Vlans(wanted) => flow.vlans.iter().any(|id| wanted.contains(id)),
            Meaning::BadAddress(_) | Meaning::Text => false,
        }
    }

    /// Continues a list with `next`, if that has values of the same kind.
    fn add(&mut self, next: &Self) -> bool {
        match (&mut self.meaning, &next.meaning) {
            (Meaning::Protocols(list), Meaning::Protocols(more)) => list.extend(more),
            (Meaning::Ends(list), Meaning::Ends(more)) => list.extend_from_slice(more),
            (Meaning::Ports(list), Meaning::Ports(more)) => list.extend_from_slice(more),
            (Meaning::Vlans(list), _) => match next.text.parse::<u16>() {
                Ok(id) => list.push(id),
                Err(_) => return false,
            },
            _ => return false,
        }
        self.text = format!("{},{}", self.text, next.text);
        true
    }

    fn quoted(&self) -> String {
        format!("\"{}\"", clean(&self.text, 64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(text: &str) -> bool {
        let search = FlowSearch::new(text);
        assert_eq!(search.problem(), None, "{text}");
        search.matches(&SearchedFlow {
            protocol: Some(6),
            ends: &[([192, 0, 2, 11].into(), 38100), ([192, 0, 2, 22].into(), 9000)],
            vlans: &[10],
        })
    }

    #[test]
    fn values_match_as_values() {
        let found = "|tcp 192.0.2.11:38100 → 192.0.2.22:9000|192.0.2.22 -> 192.0.2.11|38100|9000|port 9000|8999-9001|\
                     192.0.2.0/24|192.0.2.*|\"192.0.2[.]11\"|10.0.0.1, 192.0.2.22,|80, 9000|80,9000|udp, TCP|ip 6|\
                     host 192.0.2.11|VLAN 10|vlan 5, 10";
        for text in found.split('|') {
            assert!(finds(text), "{text}");
        }
        for text in
            "192.0.2.1|900|11|6|10|192.0.2.11:9000|udp|80 9000|192.0.2.11 10.0.0.1|vlan 1|::1".split('|')
        {
            assert!(!finds(text), "{text}");
        }
    }

    #[test]
    fn word_that_can_match_no_flow_is_named() {
        for word in [
            "192.0.2.300",
            "192.0.2.0/33",
            "65536",
            "example.org",
            "1::2::3",
            "vlan",
        ] {
            let problem = FlowSearch::new(&format!("tcp {word}")).problem();
            assert!(problem.is_some_and(|text| text.contains(word)), "{word}");
        }
    }
}

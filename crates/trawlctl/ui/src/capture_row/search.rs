//! What the search of the list Captures matches in a row.

use std::net::IpAddr;

use trawl_policy::fingerprint;
use trawl_search::filter::{Id, IdPrefix};
use trawl_text::refang;
use trawl_transcript::FlowPattern;

use crate::flow_search::{FlowSearch, Meaning, SearchedFlow, Word, trim};

/// A number of this many digits is also looked for inside a hash or a name.
const MIN_INNER_DIGITS: usize = 8;

#[derive(Default)]
pub struct SearchIndex {
    /// In lower case. Any part of it is found.
    text: String,
    /// Its words, those of the flow, and the parts of the name, each between spaces. Numbers and addresses match these.
    values: String,
    protocol: Option<u8>,
    /// Of the flow, and the addresses in the text.
    ends: Vec<(IpAddr, u16)>,
    /// Of the event, and of the record that the capture is filed under.
    ids: Vec<Id>,
    /// A job may have only this hash of its event's ID.
    fingerprint: Option<String>,
}

impl SearchIndex {
    pub fn new(
        name: &str,
        text: &str,
        flow: Option<&str>,
        ids: Vec<Id>,
        fingerprint: Option<String>,
    ) -> Self {
        let (text, flow) = (
            refang(&format!("{name} {text}").to_lowercase()),
            flow.unwrap_or_default().to_lowercase(),
        );
        let words = [&text, &flow]
            .into_iter()
            .flat_map(|text| text.split(|c: char| c.is_whitespace() || c == ','));
        let words = Vec::from_iter(words.chain(name.split('-')).map(trim));
        let patterns = words.iter().filter(|word| word.contains(['.', ':']));
        let mut ends = Vec::from_iter(patterns.filter_map(|word| {
            let (address, port) = word.split('/').next()?.parse::<FlowPattern>().ok()?.ends[0]?;
            Some((address.to_canonical(), port))
        }));
        // A filter names its hosts and its ports apart.
        let ports = words.windows(2).filter(|pair| pair[0] == "port");
        let ports = Vec::from_iter(ports.filter_map(|pair| pair[1].parse::<u16>().ok()));
        if let [(address, 0)] = ends[..] {
            ends.extend(ports.into_iter().map(|port| (address, port)));
        }
        Self {
            protocol: flow.parse().ok().and_then(|flow: FlowPattern| flow.protocol),
            values: format!(" {} ", words.join(" ")),
            text,
            ends,
            ids,
            fingerprint,
        }
    }

    pub fn matches(&self, search: &FlowSearch) -> bool {
        let flow = SearchedFlow {
            protocol: self.protocol,
            ends: &self.ends,
            ..SearchedFlow::default()
        };
        let mut words = search.words.iter();
        words.all(|word| word.matches(&flow) || self.has_text(word) || self.has_id(&word.text))
    }

    fn has_text(&self, Word { text, meaning }: &Word) -> bool {
        let has_value = |value: &str| self.values.contains(&format!(" {value} "));
        let is_short_number = text.len() < MIN_INNER_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit());
        match meaning {
            _ if is_short_number => has_value(text),
            Meaning::Text => self.text.contains(text) || has_value(text),
            Meaning::Protocols(_) if self.text.contains(text) => true,
            // Such as 2026-03, or 10-20 in a name.
            Meaning::Ports(_) if text.contains('-') && self.text.contains(text) => true,
            _ => text.split(',').any(has_value),
        }
    }

    fn has_id(&self, text: &str) -> bool {
        text.parse().is_ok_and(|prefix: IdPrefix| {
            let is_of_event = |id: Id| self.fingerprint == Some(fingerprint(&id.to_string()));
            self.ids.iter().any(|id| prefix.matches(*id)) || prefix.whole().is_some_and(is_of_event)
        })
    }
}

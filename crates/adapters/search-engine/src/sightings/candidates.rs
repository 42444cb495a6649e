//! The indicators that may occur, and the queries that find their rows.

use std::collections::{BTreeMap, BTreeSet};

use trawl_search::hunt::{Indicator, Kind, Matcher};
use trawl_search::plan::{Detail, Field, Predicate};

use crate::logsql::{condition, quote};

/// The engine takes 16 KiB in a query, which also has the scope and the pipes.
const MAX_BATCH_BYTES: usize = 10_000;
/// An indicator with more values is searched by itself, and not by its values.
const MAX_VALUE_BYTES: usize = 1500;
const ENDS: [Field; 2] = [Field::SourceIp, Field::DestinationIp];

/// Selects some rows that may have an indicator.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Selector {
    /// An end, the name, a hash or the JA4 of the rows.
    Own(Kind, String),
    /// The name of lookups whose answers have it. Empty for DHCP.
    Lookup(String),
}

#[derive(Default)]
struct Values {
    selectors: BTreeSet<Selector>,
    /// In a query.
    bytes: usize,
}

/// By the place of the indicator: its own values, and its lookups.
#[derive(Default)]
pub struct Candidates(BTreeMap<usize, [Values; 2]>);

#[derive(Default)]
struct Batch {
    places: BTreeSet<usize>,
    selectors: BTreeSet<Selector>,
    others: Vec<Predicate>,
    bytes: usize,
}

impl Candidates {
    pub fn add(&mut self, place: usize, selector: Selector) {
        let (is_lookup, bytes) = match &selector {
            Selector::Own(Kind::Address, value) => (false, 2 * (value.len() + 3)),
            Selector::Own(Kind::Name, value) => (false, quote(value).len() + 1),
            Selector::Own(_, value) => (false, 2 * value.len() + 70),
            Selector::Lookup(value) => (true, quote(value).len() + 1),
        };
        let values = &mut self.0.entry(place).or_default()[usize::from(is_lookup)];
        if values.bytes <= MAX_VALUE_BYTES && values.selectors.insert(selector) {
            values.bytes += bytes;
        }
    }

    /// Each indicator is in one batch, whose predicate selects at least all of its rows.
    pub fn batches(self, list: &Matcher) -> Vec<(BTreeSet<usize>, Predicate)> {
        let mut batches = vec![Batch::default()];
        for (place, [own, lookups]) in self.0 {
            let mut part = Batch::default();
            for (values, wide) in [
                (own, by_itself(list.indicator(place))),
                (lookups, Some(Predicate::dns_and_dhcp())),
            ] {
                match wide.filter(|_| values.bytes > MAX_VALUE_BYTES) {
                    Some(wide) => {
                        part.bytes += condition(&wide).len() + " OR ".len();
                        part.others.push(wide);
                    }
                    None => {
                        part.bytes += values.bytes;
                        part.selectors.extend(values.selectors);
                    }
                }
            }
            if batches
                .last()
                .is_some_and(|last| last.bytes + part.bytes > MAX_BATCH_BYTES)
            {
                batches.push(Batch::default());
            }
            if let Some(batch) = batches.last_mut() {
                batch.places.insert(place);
                batch.selectors.extend(part.selectors);
                batch.others.extend(part.others);
                batch.bytes += part.bytes;
            }
        }
        batches.retain(|batch| !batch.places.is_empty());
        batches.into_iter().map(Batch::finish).collect()
    }
}

/// `None` for an indicator that has one or two values.
fn by_itself(indicator: &Indicator) -> Option<Predicate> {
    match indicator {
        Indicator::Network(network) => Some(Predicate::any(
            ENDS.map(|end| Predicate::in_network(end, *network)),
        )),
        Indicator::Name(name) => Some(Predicate::name(name)),
        _ => None,
    }
}

impl Batch {
    fn finish(mut self) -> (BTreeSet<usize>, Predicate) {
        let (mut ends, mut names, mut lookups) = (Vec::new(), Vec::new(), Vec::new());
        for selector in &self.selectors {
            match selector {
                Selector::Own(Kind::Address, address) => ends.push(address.as_str()),
                Selector::Own(Kind::Name, name) => names.push(name.as_str()),
                Selector::Own(Kind::Ja4, ja4) => {
                    self.others.push(Predicate::details(Detail::Ja4(ja4.clone())));
                }
                Selector::Own(_, hash) => self.others.push(Predicate::details(Detail::Hash(hash.clone()))),
                Selector::Lookup(name) => lookups.push(name.as_str()),
            }
        }
        let listed = ENDS.map(|end| Predicate::texts(end, ends.iter().copied()));
        let named = [
            Predicate::texts(Field::Name, names),
            Predicate::dns_and_dhcp().and(Predicate::texts(Field::Name, lookups)),
        ];
        (
            self.places,
            Predicate::any(listed.into_iter().chain(named).chain(self.others)),
        )
    }
}

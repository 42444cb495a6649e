//! Sorts groups and applies their limits.

use std::cmp::Ordering;
use std::net::IpAddr;

use ahash::HashMap;
use jiff::Timestamp;
use trawl_search::plan::{Grouping, Key, Sort, Value};

use super::Group;

/// The groups of the answer in their order, and whether the limit has cut others off.
pub(super) fn choose(mut groups: Vec<Group>, grouping: &Grouping) -> (Vec<Group>, bool) {
    let index = |key: &Key| {
        grouping
            .keys
            .iter()
            .position(|own| own == key)
            .expect("a plan sorts by its keys")
    };
    let compare = |a: &Group, b: &Group| {
        let by_key = |index: usize| compare_values(a.keys[index].as_ref(), b.keys[index].as_ref());
        let by_order = grouping.order.iter().map(|sort| match sort {
            Sort::Ascending(key) => by_key(index(key)),
            Sort::Descending(measure) => b.number(*measure).cmp(&a.number(*measure)),
            Sort::Nearest(time) => {
                let second = Timestamp::from_second(time.as_second()).unwrap_or(*time);
                let distance = |group: &Group| group.earliest.0.duration_since(second).abs();
                distance(a).cmp(&distance(b))
            }
            Sort::Longest => {
                let length = |group: &Group| group.greatest?.checked_sub(group.least?);
                length(b).cmp(&length(a))
            }
        });
        let mut results = by_order.chain((0..a.keys.len()).map(by_key));
        results.find(|result| result.is_ne()).unwrap_or(Ordering::Equal)
    };
    let limit = grouping.limit.unwrap_or(usize::MAX);
    if grouping.shares.is_empty() && groups.len() > limit {
        groups.select_nth_unstable_by(limit, compare);
        groups.truncate(limit + 1);
    }
    groups.sort_unstable_by(compare);
    for (share, keys) in &grouping.shares {
        let mut counts = HashMap::<Vec<_>, usize>::default();
        let fits = Vec::from_iter(groups.iter().map(|group| {
            let count = counts
                .entry(keys.iter().map(|key| &group.keys[index(key)]).collect())
                .or_default();
            *count += 1;
            *count <= *share
        }));
        let mut fits = fits.into_iter();
        groups.retain(|_| fits.next() == Some(true));
    }
    let is_cut = groups.len() > limit;
    groups.truncate(limit);
    (groups, is_cut)
}

/// As VictoriaLogs sorts their texts, so that both stores cut a ranking at the same group.
fn compare_values(a: Option<&Value>, b: Option<&Value>) -> Ordering {
    match (a, b) {
        (Some(Value::Number(a)), Some(Value::Number(b))) => a.cmp(b),
        (Some(Value::Time(a)), Some(Value::Time(b))) => a.cmp(b),
        (Some(Value::Address(IpAddr::V4(a))), Some(Value::Address(IpAddr::V4(b)))) => a.cmp(b),
        (Some(Value::Text(a)), Some(Value::Text(b))) => compare_naturally(a, b),
        (Some(a), Some(b)) => compare_naturally(&a.to_string(), &b.to_string()),
        _ => a.is_some().cmp(&b.is_some()),
    }
}

/// Compares runs of digits as numbers.
fn compare_naturally(a: &str, b: &str) -> Ordering {
    fn pieces(text: &str) -> impl Iterator<Item = (bool, usize, &[u8])> {
        let pieces = text
            .as_bytes()
            .chunk_by(|a, b| a.is_ascii_digit() && b.is_ascii_digit());
        pieces.map(|piece| (!piece[0].is_ascii_digit(), piece.len(), piece))
    }
    pieces(a).cmp(pieces(b))
}

//! Reads indicators as people save them, and names what it cannot use.
//!
//! | module | reads |
//! |---|---|
//! | `json` | STIX 2 and MISP |
//! | `table` | CSV with a header, and Zeek's intel files |
//! | `words` | lists, the text of reports, and single values |

mod json;
mod table;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, HashSet};

use trawl_search::hunt::{Indicator, MAX_INDICATORS};

use crate::Failure;

#[derive(Debug, Default)]
pub struct List {
    /// Each once, in the order of the file.
    pub indicators: Vec<Indicator>,
    seen: HashSet<String>,
    /// Such as `a STIX bundle`.
    pub format: String,
    /// What the numbers of `unused` count.
    unit: &'static str,
    /// By the cause.
    unused: BTreeMap<&'static str, Vec<usize>>,
}

impl List {
    /// # Errors
    /// The text has no indicator or too many, or is broken JSON.
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let text = text
            .trim_start_matches('\u{feff}')
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        let mut list = Self {
            unit: "line",
            ..Self::default()
        };
        if !json::read(&text, &mut list)? && !table::read(&text, &mut list) {
            list.format = "a list or a text".into();
            for (line, number) in text.lines().zip(1..) {
                words::read_line(line, number, &mut list);
            }
        }
        match list.indicators.len() {
            0 => {
                let advice =
                    "a hunt takes addresses, networks, names, URLs, hashes of files and JA4".to_owned();
                let lines = Vec::from_iter(list.unused().chain([advice]));
                Err(Failure::usage(format!(
                    "there is no indicator in the file, which is {}",
                    list.format
                ))
                .hint(lines.join("\n")))
            }
            1..=MAX_INDICATORS => Ok(list),
            _ => Err(
                Failure::usage(format!("the file has more than {MAX_INDICATORS} indicators"))
                    .hint("split it"),
            ),
        }
    }

    /// One sentence for each cause, with all of its places.
    pub fn unused(&self) -> impl Iterator<Item = String> {
        self.unused.iter().map(|(cause, places)| {
            let ranges = places
                .chunk_by(|one, next| one + 1 == *next)
                .map(|run| match run {
                    [first, .., last] => format!("{first}-{last}"),
                    _ => run[0].to_string(),
                });
            let plural = if places.len() == 1 { "" } else { "s" };
            format!(
                "not used, {cause}: {}{plural} {}",
                self.unit,
                Vec::from_iter(ranges).join(", ")
            )
        })
    }

    /// Takes what was read at a place. The error is the cause why a part of it is not used.
    fn add(&mut self, place: usize, read: Result<Vec<Indicator>, &'static str>) {
        match read {
            Ok(indicators) => {
                let has_room = self.indicators.len() <= MAX_INDICATORS;
                let is_new = |indicator: &Indicator| has_room && self.seen.insert(indicator.to_string());
                self.indicators.extend(indicators.into_iter().filter(is_new));
            }
            Err(cause) => {
                let places = self.unused.entry(cause).or_default();
                places.extend((places.last() != Some(&place)).then_some(place));
            }
        }
    }
}

//! The IDs of records, and their order.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use jiff::Timestamp;
use trawl_events::Observation;

use super::ValueError;

const DIGITS: usize = 32;
const MIN_DIGITS: usize = 4;

/// The `id` of an observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(pub u128);

impl FromStr for Id {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let is_whole = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_whole);
        number.map(Self).ok_or(ValueError::Id)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The first digits of an [`Id`], or all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdPrefix {
    least: u128,
    digits: usize,
}

impl IdPrefix {
    pub fn whole(self) -> Option<Id> {
        (self.digits == DIGITS).then_some(Id(self.least))
    }

    pub fn matches(self, id: Id) -> bool {
        self.range().contains(&id.0)
    }

    pub fn range(self) -> RangeInclusive<u128> {
        let rest = u128::MAX.checked_shr(4 * self.digits as u32).unwrap_or(0);
        self.least..=self.least | rest
    }
}

impl From<Id> for IdPrefix {
    fn from(id: Id) -> Self {
        Self {
            least: id.0,
            digits: DIGITS,
        }
    }
}

impl FromStr for IdPrefix {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let text = trawl_text::unwrap_pasted(text);
        let digits = text
            .strip_suffix("...")
            .or(text.strip_suffix('…'))
            .unwrap_or(&text);
        let least = format!("{digits:0<DIGITS$}")
            .parse()
            .ok()
            .filter(|_| digits.len() >= MIN_DIGITS);
        least
            .map(|Id(least)| Self {
                least,
                digits: digits.len(),
            })
            .ok_or(ValueError::IdPrefix)
    }
}

impl fmt::Display for IdPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Id(self.least).to_string()[..self.digits])
    }
}

/// The place of a record in every list. Many records can have the same time, and the ID orders those.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub time: Timestamp,
    pub id: Id,
}

impl Position {
    pub fn of(record: &Observation) -> Self {
        Self {
            time: record.event_time,
            id: record.id.parse().unwrap_or(Id(0)),
        }
    }
}

impl FromStr for Position {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let parts = text
            .split_once('_')
            .and_then(|(time, id)| time.parse().ok().zip(id.parse().ok()));
        parts
            .map(|(time, id)| Self { time, id })
            .ok_or(ValueError::Position)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.time, self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_needs_all_its_digits() {
        assert_eq!(
            "0A".repeat(16).parse::<Id>().unwrap().to_string(),
            "0a".repeat(16)
        );
        for text in ["0a".to_owned(), format!("+{}", "a".repeat(31)), "g".repeat(32)] {
            assert_eq!(text.parse::<Id>(), Err(ValueError::Id));
        }
    }

    #[test]
    fn prefix_matches_the_ids_that_begin_with_it() {
        let id: Id = "5f0c9a7e1b2d4c6e8a0b1c2d3e4f5a6b".parse().unwrap();
        for digits in MIN_DIGITS..=DIGITS {
            let prefix: IdPrefix = id.to_string()[..digits].to_uppercase().parse().unwrap();
            assert!(prefix.matches(id) && !prefix.matches(Id(id.0 ^ (1 << (4 * (DIGITS - digits))))));
            assert_eq!(
                (prefix.to_string().len(), prefix.whole().is_some()),
                (digits, digits == DIGITS)
            );
        }
        for text in ["", "5f0", "5f0cg", "+5f0c", "ääää", &"a".repeat(33)] {
            assert_eq!(text.parse::<IdPrefix>(), Err(ValueError::IdPrefix), "{text}");
        }
    }
}

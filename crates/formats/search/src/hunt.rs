//! Hunts: searches of the past for a list of indicators, or with rules. `docs/reference/gateway-api.md` has their API.

mod indicator;
mod matcher;
mod rules;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::Filter;
use crate::answer::Coverage;
pub use indicator::{Indicator, Kind, NoIndicator};
pub use matcher::{Match, Matcher};
pub use rules::*;
pub use tally::{MAX_HOSTS, MAX_SIGHTINGS, Sighting, Tally};

/// The segment of the path between the namespace and [`INDICATORS`] or [`RULES`].
pub const PATH_SEGMENT: &str = "hunt";
pub const INDICATORS: &str = "indicators";
pub const RULES: &str = "rules";
/// Most bytes of either request, as JSON.
pub const MAX_REQUEST_BYTES: usize = 16 << 20;
pub const MAX_INDICATORS: usize = 200_000;
/// A hunt for indicators stops after this time.
pub const INDICATOR_TIME_LIMIT: Duration = Duration::from_secs(600);
pub const TOO_SLOW: &str = "the hunt was stopped at its limit of 10 minutes; hunt in shorter periods";

/// Where a hunt looks. Without names, it looks on all taps and nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Scope {
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    pub taps: Vec<String>,
    pub nodes: Vec<String>,
}

impl Scope {
    /// Takes the period, the taps and the nodes of a filter.
    pub fn of(filter: &Filter) -> Self {
        Self {
            since: filter.since,
            until: filter.until,
            taps: filter.taps.iter().map(ToString::to_string).collect(),
            nodes: filter.nodes.iter().map(ToString::to_string).collect(),
        }
    }

    /// # Errors
    /// Says why a search could not have these values.
    pub fn filter(&self) -> Result<Filter, String> {
        let words = |names: &[String]| -> Result<_, String> {
            let parsed: Result<_, _> = names.iter().map(|name| name.parse()).collect();
            parsed.map_err(|error| format!("the name of a tap or a node {error}"))
        };
        let filter = Filter {
            since: self.since,
            until: self.until,
            taps: words(&self.taps)?,
            nodes: words(&self.nodes)?,
            ..Filter::default()
        };
        filter.check(Timestamp::MAX).map_err(|error| error.to_string())?;
        Ok(filter)
    }

    fn describe(&self) -> String {
        let since = self.since.map(|time| format!(" since {time}"));
        let until = self.until.map(|time| format!(" until {time}"));
        since.into_iter().chain(until).collect()
    }

    pub fn has_tap(&self, tap: &str) -> bool {
        self.taps.is_empty() || self.taps.iter().any(|own| own == tap)
    }

    /// One sentence for each of its names that none of these pairs of a tap and a node has.
    pub fn unknown_names(&self, sensors: &[(&str, &str)]) -> Vec<String> {
        let taps = self
            .taps
            .iter()
            .filter(|tap| sensors.iter().all(|(own, _)| own != tap));
        let nodes = self
            .nodes
            .iter()
            .filter(|node| sensors.iter().all(|(_, own)| own != node));
        let taps = taps.map(|tap| format!("no sensor of the tap {tap} was searched"));
        taps.chain(nodes.map(|node| format!("no sensor on the node {node} was searched")))
            .collect()
    }

    pub fn has_node(&self, node: &str) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|own| own == node)
    }
}

/// One line of the answer to a hunt. The last line is an answer or an error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step<T> {
    /// In percent.
    Progress(u8),
    Answer(T),
    Error(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IndicatorHunt {
    #[serde(default)]
    pub scope: Scope,
    pub indicators: Vec<Indicator>,
}

/// The SHA-256 of these texts, one after the other.
fn digest(texts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let hash = texts.into_iter().fold(Sha256::new(), Digest::chain_update);
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

impl IndicatorHunt {
    /// For an audit record, which must quote no indicator. The hash is that of the list with one on each line.
    pub fn describe(&self) -> String {
        let hash = digest(self.indicators.iter().map(|indicator| format!("{indicator}\n")));
        let (count, scope) = (self.indicators.len(), self.scope.describe());
        format!("hunt for {count} indicators{scope} (SHA-256 of the list {hash})")
    }

    /// Returns the filter of its scope.
    ///
    /// # Errors
    /// It has no indicator, or is beyond a limit.
    pub fn check(&self) -> Result<Filter, String> {
        match self.indicators.len() {
            0 => Err("the list has no indicator".into()),
            1..=MAX_INDICATORS => self.scope.filter(),
            _ => Err(format!(
                "the list has more than {MAX_INDICATORS} indicators; split it"
            )),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IndicatorAnswer {
    /// One for each indicator with a hit, in the order of their first records.
    pub hits: Vec<IndicatorHit>,
    /// The number of searched records.
    pub records: u64,
    /// The kinds of values that the searched records have, among those of the list.
    pub kinds: BTreeSet<Kind>,
    pub sensors: Vec<SensorRecords>,
    pub coverage: Coverage,
    /// Why the hunt has not searched all, or has not listed all hits.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndicatorHit {
    pub indicator: Indicator,
    #[serde(flatten)]
    pub sighting: Sighting,
}

/// The times of a sensor's first and last record in the period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SensorRecords {
    /// Empty for Hubble's drops.
    pub tap: String,
    pub node: String,
    pub first: Timestamp,
    pub last: Timestamp,
}

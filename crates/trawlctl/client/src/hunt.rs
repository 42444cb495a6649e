//! What `trawlctl hunt` and its page share: the user's files and period, and the words for what a hunt has covered.

pub mod command;
pub mod list;
mod summary;

use std::io::Read;
use std::sync::atomic::AtomicU8;

use jiff::Timestamp;
use trawl_api::NetworkTap;
use trawl_search::Filter;
use trawl_search::hunt::{IndicatorAnswer, IndicatorHunt, MAX_REQUEST_BYTES, RuleHunt, Scope};
use trawl_text::TypedTime;

use crate::cli::invalid_search;
use crate::search::Client;
use crate::search::completeness::{self, SearchOutcome};
use crate::search::files::Files;
use crate::{Failure, text_file};
use list::List;
pub use summary::{Summary, hits};

/// A STIX bundle has half a kilobyte for each indicator.
pub const MAX_FILE_BYTES: usize = 128 << 20;

/// The period and the sensors, as the user typed them.
#[derive(Clone, Debug, Default)]
pub struct TypedScope {
    pub since: String,
    pub until: String,
    pub taps: Vec<String>,
    pub nodes: Vec<String>,
}

impl TypedScope {
    /// `end_of_files` is present if files are searched. Without `since`, a hunt covers all that is stored.
    pub fn parse(&self, end_of_files: Option<Timestamp>) -> Result<Scope, Failure> {
        let time = |name: &str, text: &str| match text.trim() {
            "" => Ok(None),
            "all" if name == "since" => Ok(None),
            text => (text.parse::<TypedTime>().map(Some))
                .map_err(|advice| Failure::usage(format!("the hunt is invalid: {name}: {advice}"))),
        };
        let (now, mut filter) = (Timestamp::now(), Filter::default());
        let (since, until) = (time("since", &self.since)?, time("until", &self.until)?);
        (filter.since, filter.until) = TypedTime::period(since, until, now, end_of_files.unwrap_or(now));
        for (parameter, texts) in [("tap", &self.taps), ("node", &self.nodes)] {
            let mut given = texts.iter().filter(|text| !text.is_empty());
            given
                .try_for_each(|text| filter.add_typed(parameter, text))
                .map_err(invalid_search)?;
        }
        filter
            .check(end_of_files.map_or(now, |_| Timestamp::MAX))
            .map_err(invalid_search)?;
        Ok(Scope::of(&filter))
    }

    /// Refuses rules beyond the limits of a hunt.
    pub fn with_rules(&self, rules: String, end_of_files: Option<Timestamp>) -> Result<RuleHunt, Failure> {
        let hunt = RuleHunt {
            scope: self.parse(end_of_files)?,
            rules,
        };
        hunt.check().map_err(Failure::usage)?;
        Ok(hunt)
    }
}

/// Searches the records, and judges the answer by the present `taps` or by the `files`.
pub async fn for_indicators(
    client: &Client<'_>,
    (list, scope): (&List, &TypedScope),
    (taps, files): (Option<&[NetworkTap]>, Option<&Files>),
    percent: &AtomicU8,
) -> Result<(IndicatorAnswer, Summary), Failure> {
    let hunt = IndicatorHunt {
        scope: scope.parse(files.map(|files| files.period(Timestamp::now()).end))?,
        indicators: list.indicators.clone(),
    };
    let filter = hunt.check().map_err(Failure::usage)?;
    let answer = client.hunt_indicators(hunt, &filter, percent).await?;
    if files.is_none() {
        completeness::check_taps(&filter, &answer.coverage, taps).map_err(invalid_search)?;
    }
    let outcome = SearchOutcome {
        platform: client.platform(),
        filter: &filter,
        coverage: &answer.coverage,
        taps,
        is_empty: answer.hits.is_empty(),
        now: Timestamp::now(),
    };
    let summary = Summary::of_indicators(list, &answer, &outcome, files);
    Ok((answer, summary))
}

/// The text of a list or of rules, which may be compressed or UTF-16. Bytes that are no UTF-8 become U+FFFD.
pub fn read_text(name: &str, file: impl Read) -> Result<String, Failure> {
    let (mut bytes, name) = (Vec::new(), crate::search::describe::visible(name));
    let read =
        text_file::open(file).and_then(|text| text.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes));
    read.map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(
            Failure::usage(format!("{name} has more than {} MiB", MAX_FILE_BYTES >> 20)).hint("split it"),
        );
    }
    if bytes.contains(&0) || bytes.starts_with(b"%PDF") {
        return Err(Failure::usage(format!("{name} is not text"))
            .hint("save a spreadsheet as CSV, copy the text of a PDF or a document, or unpack an archive"));
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The body of a request to the gateway.
pub(crate) fn body(hunt: &impl serde::Serialize) -> Result<Vec<u8>, Failure> {
    let json = serde_json::to_vec(hunt).expect("all keys are strings");
    match json.len() <= MAX_REQUEST_BYTES {
        true => Ok(json),
        false => Err(
            Failure::usage(format!("the hunt has more than {} MiB", MAX_REQUEST_BYTES >> 20))
                .hint("split the file"),
        ),
    }
}

//! Files of the user whose records can be searched: what was read of them, and where their packets are.

mod content;
mod merge;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_events::Observation;
use trawl_search::join;
use trawl_text::{counted, shift};

use super::Client;
use super::describe::visible;
use super::local::LocalRecords;
use super::packets::{Judgement, Presence};
use crate::Failure;

pub use content::{Content, Version};
pub use merge::Packets;

/// The tap of the records that are made from a file.
pub const TAP: &str = "file";
/// The node of those records. Tap and node do not name the file, so that a record has the same ID in a copy of the file.
pub const FROM_CAPTURE: &str = "capture";
/// Begins a warning that does not concern a hunt for indicators.
pub const WITHOUT_ALERTS: &str = "no alerts were looked for in the packets";
pub const FROM_LOG: &str = "log";

/// A transcript is made of the captures that have packets this close to its record.
const TRANSCRIPT_REACH: SignedDuration = SignedDuration::from_mins(10);

/// The times of the first and the last record or packet.
pub type Span = RangeInclusive<Timestamp>;

/// A file or a directory, after its import.
pub struct Files {
    /// The path as the user typed it.
    pub path: PathBuf,
    pub database: Box<dyn CachedDatabase>,
    pub report: Report,
    pub captures: Vec<Content>,
    pub logs: Vec<Content>,
    /// Set by the first search that finds damage. See [`Self::needs_import`].
    pub is_discarded: AtomicBool,
}

/// The records of an import, which stay in the cache while this value exists.
pub trait CachedDatabase: Send + Sync {
    /// The directory of the records.
    fn path(&self) -> PathBuf;

    /// Whether the directory has the files that the import wrote, each with its size and time.
    fn is_unchanged(&self) -> bool;

    /// Makes the next import read the user's files again.
    fn discard(&self);
}

/// What an import has found. The cache stores the report beside the records.
#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    /// The number of records of each type.
    pub records: BTreeMap<String, u64>,
    pub span: Option<Span>,
    /// One for each of [`Files::captures`].
    pub capture_spans: Vec<Option<Span>>,
    /// Of a handover: the IDs of the sender's records whose flow is in the capture.
    pub captured: Option<BTreeSet<String>>,
    /// How the records were made, and what they lack by design.
    pub notes: Vec<String>,
    /// What was not read, or not looked for.
    pub warnings: Vec<String>,
}

/// Widens `span` to include `time`.
pub fn extend(span: &mut Option<Span>, time: Timestamp) {
    let (first, last) = span.take().map_or((time, time), Span::into_inner);
    *span = Some(first.min(time)..=last.max(time));
}

impl Files {
    pub fn name(&self) -> String {
        visible(&self.path.to_string_lossy())
    }

    /// From the first record until after the last.
    pub fn period(&self, now: Timestamp) -> std::ops::Range<Timestamp> {
        let (first, last) = self.report.span.clone().unwrap_or(now..=now).into_inner();
        first..shift(last, SignedDuration::from_secs(1))
    }

    /// Fails instead of answering from damaged records, and discards those.
    pub async fn search<T>(
        &self,
        ask: impl AsyncFnOnce(Client<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        ask(self.client())
            .await
            .map_err(|failure| self.note_failure(failure))
    }

    /// Pass its failures to [`Self::note_failure`].
    pub fn client(&self) -> Client<'_> {
        Client::Local(LocalRecords::of_files(&*self.database))
    }

    /// Discards the records if the failure of a search shows that they are damaged.
    pub fn note_failure(&self, failure: Failure) -> Failure {
        if !failure.is_unreadable_records() {
            return failure;
        }
        self.database.discard();
        self.is_discarded.store(true, Ordering::Relaxed);
        failure.hint("the cache is damaged again after a new import; check its disk, or set XDG_CACHE_HOME to another directory")
    }

    /// Whether a search has found the records damaged. The caller imports the files again, and repeats the search once.
    pub fn needs_import(&self) -> bool {
        self.is_discarded.load(Ordering::Relaxed)
    }

    /// What a search covers, as a part of a sentence.
    pub fn description(&self) -> String {
        let records = counted(self.report.records.values().sum::<u64>(), "record");
        let types = self
            .report
            .records
            .iter()
            .map(|(type_, count)| format!("{type_}: {count}"));
        let types = Vec::from_iter(types).join(", ");
        match &self.report.span {
            Some(span) => format!(
                "{} has {records} from {:.0} to {:.0} ({types})",
                self.name(),
                span.start(),
                span.end()
            ),
            None => format!("{} has no records", self.name()),
        }
    }

    /// The warnings of the import, and one if a file has changed since.
    pub fn warnings(&self) -> Vec<String> {
        let mut all = self.captures.iter().chain(&self.logs);
        let changed = all.find(|file| file.has_changed()).map(|file| {
            format!(
                "{} has changed since it was read; run the command again to search what is new",
                file.name
            )
        });
        let warnings = changed.iter().chain(&self.report.warnings);
        warnings.map(|warning| visible(warning)).collect()
    }

    pub fn unknown_id(&self, id: impl std::fmt::Display) -> Failure {
        Failure::new(format!("{} has no record with the id {id}", self.name())).hint(
            "trawlctl search --file lists the ids; those of a capture depend on Suricata, so repeat the --rules and --home-net of that search",
        )
    }

    /// Whether the captures have the flow of a record.
    pub fn judge(&self, record: &Observation) -> Judgement {
        let lifetime = join::lifetime(record);
        let overlaps = |span: &Span| *span.start() <= lifetime.last && lifetime.first <= *span.end();
        if record.tap.name.as_str() == TAP
            && record.target.node.as_str() == FROM_CAPTURE
            && !self.captures.is_empty()
        {
            Presence::Captured.because("the record was made from the packets of the capture")
        } else if self.captures.is_empty() {
            Presence::NotKept.because("a log has no packets")
        } else if let Some(captured) = &self.report.captured {
            match captured.contains(&record.id) {
                true => Presence::Captured.because("the capture of the handover has this flow"),
                false => Presence::NotKept.because("the capture of the handover does not have this flow"),
            }
        } else if self.report.capture_spans.iter().flatten().any(overlaps) {
            Presence::Unknown.because("the capture has packets of that time, and may have this flow")
        } else {
            Presence::NotKept.because("the capture has no packets of that time")
        }
    }

    /// The packets for a transcript at `time`, with a warning if that leaves out captures.
    pub fn packets_around(&self, time: Option<Timestamp>) -> (Packets, Option<String>) {
        let is_near = |span: &Span| {
            let reach = shift(*span.start(), -TRANSCRIPT_REACH)..=shift(*span.end(), TRANSCRIPT_REACH);
            time.is_none_or(|time| reach.contains(&time))
        };
        let all = self.captures.iter().zip(&self.report.capture_spans);
        let near = all.filter(|(_, span)| span.as_ref().is_none_or(is_near));
        let packets = Packets::new(near.map(|(content, span)| (content.clone(), span.clone())));
        let warning = (packets.files() < self.captures.len()).then(|| {
            let left_out = counted((self.captures.len() - packets.files()) as u64, "capture");
            format!("{left_out} more than 10 minutes away from the record may have more of a long connection")
        });
        (packets, warning)
    }
}

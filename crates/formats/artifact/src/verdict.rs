//! Whether the capture of an event holds the packets of that event, and the likely cause when it does not.
//!
//! The verdict is a comment of the capture file. The signed hash covers it there, and it stays with a file that is copied
//! without its manifest.

mod caveats;
mod judge;
mod shortfalls;
#[cfg(test)]
mod tests;

use std::fmt;

pub use judge::{FlowContents, Search, TriggerMatch};

use crate::event_comment::StatedEvent;
use crate::manifest::Manifest;
use crate::shortfall::{Class, Shortfalls};
use crate::trigger_packet::NOT_FOUND;
use trawl_text::clean;

/// Beginning of the comment.
pub const COMMENT_PREFIX: &str = "trawl verdict ";
/// Length of the comment. It is padded with spaces, so that it can be replaced in a finished file.
const COMMENT_BYTES: usize = 400;
/// Precedes each remark in a stored verdict. The message of a success must not contain it elsewhere.
const REMARK_SEPARATOR: &str = "; ";

/// What the search for the packets of an event found. The names are the reasons of the condition `EventCaptured`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    TriggerPacketFound,
    /// The event has no packet of its own, and its flow is in the file.
    FlowFound,
    NotChecked,
    HistoryTooShort,
    SizeLimitReached,
    PacketsLost,
    FilterExcludesFlow,
    NoPacketsObserved,
    FlowNotOnTap,
    TriggerPacketMissing,
    CaptureFailed,
    /// The tap's `neverRecord` filter matches the flow. The packets are missing, but that is no fault.
    NeverRecorded,
}

trawl_text::wire_names! {
    Finding:
    TriggerPacketFound FlowFound NotChecked HistoryTooShort SizeLimitReached PacketsLost FilterExcludesFlow
    NoPacketsObserved FlowNotOnTap TriggerPacketMissing CaptureFailed NeverRecorded
}

impl Finding {
    /// The finding with this name.
    pub fn from_wire(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|finding| finding.as_str() == name)
    }

    /// Whether the packets of the event are in the file. `None` when that is not known.
    pub fn is_captured(self) -> Option<bool> {
        match self {
            Self::TriggerPacketFound | Self::FlowFound => Some(true),
            Self::NotChecked => None,
            _ => Some(false),
        }
    }
}

impl From<Class> for Finding {
    /// The finding when a shortfall of this class has taken the packets of the event.
    fn from(class: Class) -> Self {
        match class {
            Class::Expected | Class::NotAuthenticated | Class::FlowNotEnded | Class::LossesUnknown => {
                Self::NotChecked
            }
            Class::EndedAtMaxSize | Class::SizeLimitReached => Self::SizeLimitReached,
            Class::PacketsLost | Class::LinkDown => Self::PacketsLost,
            Class::HistoryTooShort => Self::HistoryTooShort,
            Class::CaptureFailed => Self::CaptureFailed,
        }
    }
}

/// A finding, and its explanation for people.
#[derive(Clone, Debug, Eq)]
pub struct Verdict {
    pub finding: Finding,
    /// The statement followed by the remarks, without control characters.
    pub message: String,
    statement: String,
    remarks: Vec<String>,
}

impl PartialEq for Verdict {
    /// Compares only what a file stores.
    fn eq(&self, other: &Self) -> bool {
        (self.finding, &self.message) == (other.finding, &other.message)
    }
}

impl Verdict {
    /// A verdict without remarks.
    pub fn new(finding: Finding, statement: impl AsRef<str>) -> Self {
        let statement = clean(statement.as_ref(), COMMENT_BYTES);
        Self {
            finding,
            message: statement.clone(),
            statement,
            remarks: Vec::new(),
        }
    }

    /// What a file says until it has been searched.
    pub fn placeholder() -> Self {
        Self::new(
            Finding::NotChecked,
            "the capture was interrupted, so the file was not searched for the packets of the event",
        )
    }

    /// The verdict when one of the interfaces of the tap had this problem, so that a direction of the flow is missing.
    #[must_use]
    pub fn with_failed_interface(self, problem: &str) -> Self {
        let what = match self.finding {
            Finding::TriggerPacketFound | Finding::FlowFound | Finding::NotChecked => {
                "the file may lack one direction of the flow"
            }
            Finding::FlowNotOnTap | Finding::TriggerPacketMissing => "the trigger packet is not in the file",
            _ => return self,
        };
        Self::new(Finding::PacketsLost, format!("{what}: {problem}"))
    }

    /// Adds a remark, which leaves the finding as it is.
    #[must_use]
    pub fn with_remark(mut self, remark: &str) -> Self {
        self.message = clean(&[&self.message, REMARK_SEPARATOR, remark].concat(), COMMENT_BYTES);
        self.remarks.push(clean(remark, COMMENT_BYTES));
        self
    }

    fn with_remarks(self, remarks: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let remarks = remarks.into_iter();
        remarks.fold(self, |verdict, remark| verdict.with_remark(remark.as_ref()))
    }

    /// The comment for the section header. Its length is always the same.
    pub fn to_comment(&self) -> String {
        let text = clean(&format!("{COMMENT_PREFIX}{self}"), COMMENT_BYTES);
        let padding = " ".repeat(COMMENT_BYTES - text.len());
        text + &padding
    }

    /// The verdict of a file with these section comments and this many packets. `None` unless it is the capture of an event.
    ///
    /// A file of an earlier release has no verdict. It gets one from its other comments and its manifest.
    pub fn of_file(comments: &[String], packets: u64, manifest: Option<&Manifest>) -> Option<Self> {
        if let Some(stored) = comments.iter().find_map(|comment| Self::from_comment(comment)) {
            return Some(stored);
        }
        StatedEvent::of_file(comments)?;
        if packets > 0 && !comments.iter().any(|text| text == NOT_FOUND) {
            let message =
                "the release that wrote the file did not record whether it contains the packets of the event";
            return Some(Self::new(Finding::NotChecked, message));
        }
        Some(match manifest {
            Some(manifest) => Search::without_result(manifest).judge(manifest),
            None => Self::new(
                Finding::TriggerPacketMissing,
                "the trigger packet is not in the file; the manifest has the window and the losses",
            ),
        })
    }

    fn from_comment(comment: &str) -> Option<Self> {
        let text = comment.strip_prefix(COMMENT_PREFIX)?.trim_end();
        let known = text.split_once(": ").and_then(|(name, message)| {
            let mut parts = message.split(REMARK_SEPARATOR);
            Some(Self::new(Finding::from_wire(name)?, parts.next()?).with_remarks(parts))
        });
        // A finding of a later release is shown, but is not taken for a success.
        Some(known.unwrap_or_else(|| Self::new(Finding::NotChecked, text)))
    }

    /// Whether the packets of the event are in the file, and the message says more than that.
    pub fn has_remarks(&self) -> bool {
        self.finding.is_captured() == Some(true) && !self.remarks.is_empty()
    }

    /// What to show beside the sentences of `shortfalls`: the verdict of a found event without the remarks that repeat
    /// those sentences. `None` if no remark is left, or if the verdict is a [warning](Self::warning).
    pub fn remarks_beside(&self, shortfalls: &Shortfalls) -> Option<String> {
        let sentences = shortfalls.sentences();
        let others = self.remarks.iter().filter(|remark| !sentences.contains(remark));
        let shortened = Self::new(self.finding, &self.statement).with_remarks(others);
        shortened.has_remarks().then(|| shortened.to_string())
    }

    /// What a person must be told. `None` when the packets of the event are in the file.
    pub fn warning(&self) -> Option<String> {
        (self.finding.is_captured() != Some(true)).then(|| self.to_string())
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.finding, self.message)
    }
}

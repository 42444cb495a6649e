//! What an archiver leaves for the next one, and how often it saves that.
//!
//! The whole state is saved less often the larger it is. While it is large, a second file has its most urgent part.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use trawl_history::archive::{Archive, TapKey};

use super::context::Contexts;
use super::context::plan::SubjectPlan;
use super::follower::OpenFlow;
use super::followers::Followers;
use crate::past::ArchiveTarget;

/// A kill loses the urgent flows and contexts that have begun within this time.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The progress of the same flows is saved after this time. That also keeps the state from passing for that of a deleted tap.
const MAX_INTERVAL: Duration = Duration::from_secs(600);
const BYTES_PER_SECOND: u32 = 50_000;
/// The most flows in the urgent part, and the most contexts.
const MAX_URGENT: usize = 256;

/// Its fields are a stored format.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ResumeState {
    pub flows: Vec<OpenFlow>,
    pub contexts: Vec<SubjectPlan>,
}

impl ResumeState {
    fn to_bytes(&self) -> Vec<u8> {
        match self.flows.is_empty() && self.contexts.is_empty() {
            true => Vec::new(),
            false => serde_json::to_vec(self).unwrap_or_default(),
        }
    }
}

impl ArchiveTarget {
    /// Whether an earlier archiver has left flows or contexts to go on with.
    #[must_use]
    pub fn has_resume_state(&self) -> bool {
        let has_state = |key| {
            self.archive
                .resume_state(key)
                .is_some_and(|bytes| !bytes.is_empty())
        };
        has_state(self.tap) || has_state(self.tap.urgent())
    }
}

/// One of the two files.
struct ResumeFile {
    key: TapKey,
    /// What the archive has, without the progress of its flows, and since when.
    saved: Vec<u8>,
    saved_at: Instant,
    checked_at: Option<Instant>,
}

impl ResumeFile {
    /// `None` until the archive has read its files.
    fn load(archive: &Archive, key: TapKey, now: Instant) -> Option<(Self, ResumeState)> {
        let saved = archive.resume_state(key)?.to_vec();
        let state = serde_json::from_slice(&saved).unwrap_or_default();
        let file = Self {
            key,
            saved,
            saved_at: now,
            checked_at: None,
        };
        Some((file, state))
    }

    fn is_due(&self, interval: Duration, now: Instant) -> bool {
        self.checked_at.is_none_or(|at| now - at >= interval)
    }

    /// The last state is saved with its progress.
    fn save(&mut self, archive: &Archive, mut state: ResumeState, is_last: bool, now: Instant) {
        self.checked_at = Some(now);
        let bytes = state.to_bytes();
        state.flows = state.flows.into_iter().map(OpenFlow::without_progress).collect();
        let without_progress = state.to_bytes();
        let is_recent = bytes.is_empty() || (!is_last && now - self.saved_at < MAX_INTERVAL);
        if self.saved != without_progress || !is_recent {
            archive.set_resume_state(self.key, bytes);
            (self.saved, self.saved_at) = (without_progress, now);
        }
    }
}

pub(super) struct ResumeFiles {
    whole: ResumeFile,
    urgent: ResumeFile,
}

impl ResumeFiles {
    /// Also returns the state of the last archiver, with the contexts of the urgent part first. `None` until the archive
    /// has read its files.
    pub fn load(target: &ArchiveTarget, now: Instant) -> Option<(Self, ResumeState)> {
        let (whole, mut older) = ResumeFile::load(&target.archive, target.tap, now)?;
        let (urgent, mut state) = ResumeFile::load(&target.archive, target.tap.urgent(), now)?;
        let known = Vec::from_iter(state.flows.iter().map(OpenFlow::identity));
        older.flows.retain(|flow| !known.contains(&flow.identity()));
        // Later followers count as newer, and the urgent part begins with the newest.
        older.flows.extend(state.flows.into_iter().rev());
        state.flows = older.flows;
        state.contexts.extend(older.contexts);
        Some((Self { whole, urgent }, state))
    }

    fn whole_interval(&self) -> Duration {
        MIN_INTERVAL.max(Duration::from_secs(self.whole.saved.len() as u64) / BYTES_PER_SECOND)
    }

    pub fn save_due(&mut self, archive: &Archive, followers: &Followers, contexts: &Contexts, now: Instant) {
        if self.whole.is_due(self.whole_interval(), now) {
            let state = ResumeState {
                flows: followers.open_flows(),
                contexts: contexts.plans(),
            };
            self.whole.save(archive, state, false, now);
        }
        if self.urgent.is_due(MIN_INTERVAL, now) {
            let state = (self.whole_interval() > MIN_INTERVAL).then(|| ResumeState {
                flows: followers.urgent_flows(MAX_URGENT),
                contexts: contexts.urgent_plans(MAX_URGENT),
            });
            self.urgent.save(archive, state.unwrap_or_default(), false, now);
        }
    }

    pub fn save_last(&mut self, archive: &Archive, state: ResumeState, now: Instant) {
        self.whole.save(archive, state, true, now);
        self.urgent.save(archive, ResumeState::default(), true, now);
    }
}

//! What an archiver leaves for the next one, and how often it saves that.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::context::plan::SubjectPlan;
use super::follower::OpenFlow;
use crate::past::ArchiveTarget;

/// A kill loses the flows that have begun within this time.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// The progress of the same flows is saved after this time. That also keeps the state from passing for that of a deleted tap.
const MAX_INTERVAL: Duration = Duration::from_secs(600);
/// A large state is saved less often.
const BYTES_PER_SECOND: u32 = 50_000;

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
    pub(crate) fn has_resume_state(&self) -> bool {
        self.archive
            .resume_state(self.tap)
            .is_some_and(|bytes| !bytes.is_empty())
    }
}

#[derive(Default)]
pub(super) struct ResumeFile {
    /// What the archive has, without the progress of its flows, and since when. `None` until that was loaded.
    saved: Option<(Vec<u8>, Instant)>,
    checked_at: Option<Instant>,
}

impl ResumeFile {
    /// Returns the state of the last archiver once, when the archive has read its files.
    pub fn load(&mut self, target: &ArchiveTarget, now: Instant) -> Option<ResumeState> {
        let bytes = self
            .saved
            .is_none()
            .then(|| target.archive.resume_state(target.tap))??;
        self.saved = Some((bytes.to_vec(), now));
        serde_json::from_slice(&bytes).ok()
    }

    pub fn is_due(&self, now: Instant) -> bool {
        self.saved.as_ref().is_some_and(|(bytes, _)| {
            let interval = MIN_INTERVAL.max(Duration::from_secs(bytes.len() as u64) / BYTES_PER_SECOND);
            self.checked_at.is_none_or(|at| now - at >= interval)
        })
    }

    /// Leaves the state of the last archiver as it is, unless it was loaded. The last state is saved with its progress.
    pub fn save(&mut self, target: &ArchiveTarget, mut state: ResumeState, is_last: bool, now: Instant) {
        self.checked_at = Some(now);
        let bytes = state.to_bytes();
        state.flows = state.flows.into_iter().map(OpenFlow::without_progress).collect();
        let without_progress = state.to_bytes();
        let is_current = |(saved, at): &(Vec<u8>, Instant)| {
            *saved == without_progress && (bytes.is_empty() || (!is_last && now - *at < MAX_INTERVAL))
        };
        if !self.saved.as_ref().is_none_or(is_current) {
            target.archive.set_resume_state(target.tap, bytes);
            self.saved = Some((without_progress, now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_states_keep_every_field() {
        for name in ["resume-v1/state.json", "0.4.0/archive/resume.json"] {
            let stored = trawl_fixtures::stored::document(name);
            let state: ResumeState = serde_json::from_value(stored.clone()).unwrap();
            assert_eq!(
                serde_json::from_slice::<serde_json::Value>(&state.to_bytes()).unwrap(),
                stored
            );
        }
    }
}

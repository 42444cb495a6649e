//! The files of a log, and their lines through rotation and restarts.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use trawl_events::event::REPLAY_BOUND;
use trawl_tail::{Cursor, FileSet, Line, Loss, Move};

use super::pattern::{self, LogPattern};

/// The pause between two listings is this many times as long as a listing takes, so that a large archive costs little.
const LISTING_PAUSE_FACTOR: u32 = 20;
const MAX_LISTING_PAUSE: Duration = Duration::from_secs(1);
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Where a reader begins.
pub enum Start {
    /// At cursors that were saved at this time.
    Saved(Vec<Cursor>, SystemTime),
    /// At the start of the files that were written since this time, and at the end of the others.
    WrittenSince(SystemTime),
    End,
}

pub struct LogFiles {
    pub(super) pattern: LogPattern,
    pub(super) set: FileSet,
    listing_due: Instant,
    listing_problem: Option<String>,
    search_due: Instant,
    /// For each log, the last of its files that was rotated into another directory.
    moves: BTreeMap<Vec<String>, Move>,
}

impl LogFiles {
    pub fn open(path: &Path, start: Start, now: Instant) -> anyhow::Result<Self> {
        let (set, first_wanted) = match start {
            Start::Saved(cursors, at) => {
                let set = FileSet::new(cursors, at);
                let first_wanted = horizon().min(set.read_until());
                (set, Some(first_wanted))
            }
            Start::WrittenSince(time) => (FileSet::new(Vec::new(), time), Some(time)),
            Start::End => (FileSet::new(Vec::new(), SystemTime::now()), None),
        };
        let mut files = Self {
            pattern: LogPattern::parse(path)?,
            set,
            listing_due: now,
            listing_problem: None,
            search_due: now,
            moves: BTreeMap::new(),
        };
        files.list(now);
        files
            .set
            .skip_unread(|modified| first_wanted.is_none_or(|first| modified < first));
        files.set.open_latest();
        files.search_rotated(now);
        Ok(files)
    }

    /// Passes on some of the new lines, from no further file after `bytes`. Returns whether more are waiting.
    pub fn read(&mut self, now: Instant, bytes: u64, on_line: impl FnMut(Line<'_>)) -> bool {
        self.watch(now);
        self.set.read_up_to(bytes, SystemTime::now(), on_line)
    }

    /// Looks for new and rotated files without reading them.
    pub fn watch(&mut self, now: Instant) {
        let must_search = now >= self.search_due || self.set.is_search_due();
        if now >= self.listing_due || must_search {
            self.list(now);
        }
        if must_search {
            self.search_rotated(now);
        }
    }

    /// One sentence for each part of the log that was lost since the last call.
    pub fn take_losses(&mut self) -> Vec<String> {
        self.set.take_losses().iter().map(describe).collect()
    }

    /// The position after the lines that were read.
    pub fn cursors(&self) -> Vec<Cursor> {
        self.set.cursors(horizon())
    }

    pub(super) fn list(&mut self, now: Instant) {
        let began = Instant::now();
        let listing = self.pattern.list();
        self.set.update(listing.files);
        self.set.set_latest(pattern::latest_files);
        self.listing_problem = listing.problem;
        self.listing_due = now + (began.elapsed() * LISTING_PAUSE_FACTOR).min(MAX_LISTING_PAUSE);
    }

    fn search_rotated(&mut self, now: Instant) {
        let latest = pattern::latest_files(&self.set);
        let mut rotated = self
            .pattern
            .rotated(latest.into_iter().map(|member| member.path.clone()));
        let moves = self.set.moves().into_iter();
        self.moves
            .extend(moves.map(|moved| (pattern::log_of(&moved.from), moved)));
        rotated.extend(
            self.moves
                .values()
                .flat_map(|moved| self.pattern.rotated_beside(moved)),
        );
        self.set.search_rotated(rotated, SystemTime::now());
        self.search_due = now + SEARCH_INTERVAL;
    }

    /// The latest log that cannot be read, or else a directory, and why.
    pub(super) fn unreadable(&self) -> Option<String> {
        let failed = self
            .set
            .members()
            .filter_map(|member| Some((member, member.error()?)));
        let latest = failed.max_by_key(|(member, _)| member.modified());
        latest
            .map(|(member, error)| format!("{}: {error}", member.path.display()))
            .or_else(|| self.listing_problem.clone())
    }
}

fn describe(loss: &Loss) -> String {
    match loss {
        Loss::Truncated(log) => format!(
            "the log {} was truncated, which loses the alerts that are written while it is copied; rotate it with create \
             instead of copytruncate",
            log.display()
        ),
        Loss::NotFound => "the log was deleted or moved away, and the rest of it was not found".into(),
        Loss::Skipped(log) => format!(
            "the log {} was probably rotated twice while the sensor hung, and the file in between was not found",
            log.display()
        ),
        Loss::Unreadable(log, error) => format!("cannot read the rotated log {}: {error}", log.display()),
    }
}

/// A log that was last written before this time holds no alert that could still start a capture.
fn horizon() -> SystemTime {
    SystemTime::now() - REPLAY_BOUND
}

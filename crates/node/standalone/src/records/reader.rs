//! Turns the lines of the log into records, and counts those that cannot be used.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_analyzer::mutes::is_muted;
use trawl_api::Suppressions;
use trawl_events::{Format, Normalized, Normalizer, Rejection};
use trawl_search::delivery::Span;
use trawl_search_sqlite::Writer;
use trawl_tail::{Cursor, Line};

use super::Source;
use crate::eve_log::{LogFiles, Start};

/// A record that is dated later than this comes from a wrong clock.
const MAX_AHEAD: SignedDuration = SignedDuration::from_hours(1);
const BYTES_PER_READ: u64 = 1 << 19;
/// A lost file is known so long after the reader has caught up.
const LOSS_DELAY: Duration = Duration::from_secs(60);
const MALFORMED: &str = "lines of Suricata's log were torn, malformed or longer than 1 MiB";

/// What a commit stores with its rows.
#[derive(Serialize, Deserialize)]
struct Position {
    cursors: Vec<Cursor>,
    saved_at: SystemTime,
    /// The time of the newest record.
    last_time: Option<Timestamp>,
}

/// Records that no search will find.
pub struct Loss {
    pub span: Span,
    /// 0 if it is not known.
    pub count: u64,
    pub cause: String,
}

pub struct Reader {
    files: LogFiles,
    normalizer: Normalizer,
    last_time: Option<Timestamp>,
    /// `last_time` when the reader last fell behind, and until when it was behind.
    behind: (Option<Timestamp>, Instant),
    /// Those that were in force when the reader had last caught up. A later mute must not hide what waited before it.
    mutes: Arc<Suppressions>,
    is_behind: bool,
    /// The time of the last record that came from the future.
    pub future: Option<Timestamp>,
}

impl Reader {
    /// Without a `position`, it reads the files that were written within the `retention`.
    pub fn open(
        source: &Source,
        position: Option<&[u8]>,
        retention: Duration,
        tick: Instant,
    ) -> anyhow::Result<Self> {
        let position = position.and_then(|json| serde_json::from_slice::<Position>(json).ok());
        let last_time = position.as_ref().and_then(|position| position.last_time);
        let start = position.map_or_else(
            || Start::WrittenSince(SystemTime::now() - retention),
            |position| Start::Saved(position.cursors, position.saved_at),
        );
        Ok(Self {
            files: LogFiles::open(&source.log, start, tick)?,
            normalizer: Normalizer::with_protocols(source.origin.clone()),
            last_time,
            behind: (last_time, tick),
            mutes: source.mutes.in_force(Timestamp::now()),
            is_behind: true,
            future: None,
        })
    }

    pub fn cursors(&self) -> Vec<Cursor> {
        self.files.cursors()
    }

    pub fn position(&self) -> Vec<u8> {
        let position = Position {
            cursors: self.cursors(),
            saved_at: SystemTime::now(),
            last_time: self.last_time,
        };
        serde_json::to_vec(&position).unwrap_or_default()
    }

    /// For a step in which nothing may be read. A file that comes and goes meanwhile is then known as lost.
    pub fn wait(&mut self, tick: Instant) {
        self.files.watch(tick);
        self.note_behind(self.last_time, tick);
    }

    fn note_behind(&mut self, since: Option<Timestamp>, tick: Instant) {
        let is_new = self.behind.0.is_none() || tick > self.behind.1 + LOSS_DELAY;
        self.behind = (if is_new { since } else { self.behind.0 }, tick);
        self.is_behind = true;
    }

    /// Adds some new records. Returns whether more lines are waiting.
    pub fn read(
        &mut self,
        source: &Source,
        writer: &mut Writer,
        losses: &mut Vec<Loss>,
        now: Timestamp,
        tick: Instant,
    ) -> bool {
        let (mutes, began, mut malformed) = (source.mutes.in_force(now), self.last_time, 0);
        let was_behind = std::mem::take(&mut self.is_behind);
        let has_more = self.files.read(tick, BYTES_PER_READ, |line| {
            let Line::Complete(bytes) = line else {
                return malformed += 1;
            };
            let damaged = self.normalizer.counters.damaged;
            let result = self.normalizer.normalize(&mut Format::Eve, bytes, now);
            malformed += self.normalizer.counters.damaged - damaged;
            match result {
                Ok(Normalized::Observation(record))
                    if !(is_muted(&mutes, &record) && (!was_behind || is_muted(&self.mutes, &record)))
                        && !record.is_drill() =>
                {
                    match record.event_time.duration_since(now) > MAX_AHEAD {
                        true => self.future = Some(record.event_time),
                        false => self.last_time = self.last_time.max(Some(record.event_time)),
                    }
                    writer.add(&record);
                }
                // A syslog file also has the lines of other programs.
                Ok(_) | Err(Rejection::Unsupported | Rejection::Syntax) => {}
                Err(_) => malformed += 1,
            }
        });
        match has_more {
            true => self.note_behind(began, tick),
            false => self.mutes = mutes,
        }
        let lost_since = self
            .behind
            .0
            .filter(|_| was_behind || tick <= self.behind.1 + LOSS_DELAY);
        let until = self.last_time.filter(|_| has_more).unwrap_or(now);
        let span = Span::at(began.or(self.last_time).unwrap_or(now)).union(Span::at(until));
        let of_files = self.files.take_losses().into_iter().map(|cause| Loss {
            span: span
                .union(Span::at(now))
                .union(Span::at(lost_since.unwrap_or(now))),
            count: 0,
            cause,
        });
        let of_lines = (malformed > 0).then(|| Loss {
            span,
            count: malformed,
            cause: MALFORMED.into(),
        });
        losses.extend(of_files.chain(of_lines));
        has_more
    }
}

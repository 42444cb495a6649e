//! Turns the lines of the log into records, and counts the unusable lines.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_analyzer::mutes::is_muted;
use trawl_api::Suppressions;
use trawl_events::{Normalized, Normalizer};
use trawl_search::delivery::Span;
use trawl_search_sqlite::Writer;
use trawl_tail::Cursor;

use super::Source;
use crate::eve_log::{LogFiles, Start, line};

/// A record that is dated later than this comes from a wrong clock.
const MAX_AHEAD: SignedDuration = SignedDuration::from_hours(1);
const BYTES_PER_READ: u64 = 1 << 19;
/// The loss of a file can become known up to this long after the reader has caught up.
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
    /// 0 if the number is not known.
    pub count: u64,
    pub cause: String,
}

/// The last period in which lines were waiting.
struct Backlog {
    /// The time of the newest record before that period.
    since: Option<Timestamp>,
    /// `None` while lines are waiting.
    ended: Option<Instant>,
}

impl Backlog {
    /// Continues a recent backlog, or else begins one after `last_time`.
    fn extend(&mut self, last_time: Option<Timestamp>, tick: Instant) {
        (self.since, self.ended) = (self.recent_start(tick).or(last_time), None);
    }

    fn recent_start(&self, tick: Instant) -> Option<Timestamp> {
        self.since
            .filter(|_| self.ended.is_none_or(|ended| tick <= ended + LOSS_DELAY))
    }
}

pub struct Reader {
    files: LogFiles,
    normalizer: Normalizer,
    last_time: Option<Timestamp>,
    backlog: Backlog,
    /// The mutes that were in force when the reader last caught up. A new mute must not hide alerts that were already waiting.
    mutes: Arc<Suppressions>,
    /// The time of the last record that came from the future.
    pub future: Option<Timestamp>,
}

impl Reader {
    /// Without a `position`, reads the files that were written within the `retention`.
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
            backlog: Backlog {
                since: last_time,
                ended: None,
            },
            mutes: source.mutes.in_force(Timestamp::now()),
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
        self.backlog.extend(self.last_time, tick);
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
        let was_behind = self.backlog.ended.is_none();
        let has_more = self.files.read(tick, BYTES_PER_READ, |line| {
            let (result, fault) = line::parse(&mut self.normalizer, line, now);
            malformed += u64::from(fault.is_some());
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
                _ => {}
            }
        });
        match has_more {
            true => self.backlog.extend(began, tick),
            false => {
                self.backlog.ended.get_or_insert(tick);
                self.mutes = mutes;
            }
        }
        let lost_since = self.backlog.recent_start(tick);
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

//! Finds the alerts and drops of a search in the tap's archive.

mod context;

use std::ops::Range;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_control::{Client, ClientError, DescribeContext, ListArchive, ListedEvent, TapIdentity};
use trawl_events::observation::{Tap, Target};
use trawl_policy::archive::{ArchiveOutcome, ArchivedEvent};
use trawl_search::answer::{Archived, Coverage, Records};
use trawl_search::archives::ArchiveQuery;
use trawl_search::plan::Predicate;
use trawl_search::row::ObservationFields;
use trawl_text::shift;

/// Less than the worker waits for an answer.
const TIME_LIMIT: Duration = Duration::from_secs(7);
/// The daemon lists events in no order, so the newest are found in windows that grow into the past.
const FIRST_WINDOW: SignedDuration = SignedDuration::from_mins(1);
const WINDOW_GROWTH: i32 = 4;
/// The shortest remaining retention of a listed event. It has not expired, even if downtime has postponed that.
const MIN_TIME_LEFT: SignedDuration = SignedDuration::from_mins(1);

pub struct ArchiveSearch<'a> {
    daemon: &'a Client,
    identity: TapIdentity,
    tap: Tap,
    target: Target,
    query: &'a ArchiveQuery,
    wanted: Predicate,
    found: Records,
    /// All from this time on has been read.
    searched_since: Timestamp,
    unreadable: u64,
}

impl<'a> ArchiveSearch<'a> {
    pub fn new(daemon: &'a Client, tap: Tap, target: Target, query: &'a ArchiveQuery) -> Self {
        Self {
            daemon,
            identity: TapIdentity {
                namespace: tap.namespace.as_str().into(),
                name: tap.name.as_str().into(),
                uid: tap.uid.as_str().into(),
            },
            tap,
            target,
            query,
            wanted: query.predicate(),
            found: Records::default(),
            searched_since: query.until().min(Timestamp::now()),
            unreadable: 0,
        }
    }

    /// For a tap that the daemon knows by another UID than the records do.
    #[must_use]
    pub fn attached_as(self, identity: TapIdentity) -> Self {
        Self { identity, ..self }
    }

    /// The newest events that match, and why others may be missing.
    pub async fn run(mut self) -> Records {
        let problem = match tokio::time::timeout(TIME_LIMIT, self.read_periods()).await {
            Ok(Ok(())) => self.unreadable_problem(),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!(
                "it was searched only back to {:.0} within {} s; end the search at that time for older events",
                self.searched_since,
                TIME_LIMIT.as_secs()
            )),
        };
        self.found.coverage = Coverage::of_archive(
            self.tap.name.as_str(),
            self.target.node.as_str(),
            problem.as_deref(),
        );
        self.found
    }

    fn unreadable_problem(&self) -> Option<String> {
        (self.unreadable > 0).then(|| "a part of it is damaged, or has another key".into())
    }

    async fn read_periods(&mut self) -> Result<(), ClientError> {
        for period in &self.query.periods {
            // The index finds an ID at once.
            let first = self
                .query
                .id
                .as_ref()
                .map_or(FIRST_WINDOW, |_| SignedDuration::MAX);
            for window in windows(period, first, Timestamp::now()) {
                self.read(&window).await?;
                self.searched_since = window.start;
                if self.found.truncated {
                    return Ok(());
                }
            }
        }
        if self.query.describes_context {
            self.describe_context().await?;
        }
        Ok(())
    }

    async fn describe_context(&mut self) -> Result<(), ClientError> {
        let tap = self.identity.clone();
        if let Some(record) = self.found.observations.first()
            && let Some(context) = context::request(record)
            && let Some(copy) = self
                .found
                .packets
                .get_mut(&record.id)
                .and_then(|stored| stored.archive.as_mut())
        {
            let found = self
                .daemon
                .describe_context(DescribeContext { tap, context })
                .await?;
            copy.has_context = !found.is_unstored;
            copy.context_periods = Some(context::complete_periods(&found.part));
        }
        Ok(())
    }

    async fn read(&mut self, window: &Range<Timestamp>) -> Result<(), ClientError> {
        let nanoseconds = |time: Timestamp| u64::try_from(time.as_nanosecond().max(0)).unwrap_or(u64::MAX);
        let mut next = Some(0);
        while let Some(cursor) = next {
            let request = ListArchive {
                tap: self.identity.clone(),
                fingerprint: self.query.id.as_deref().map(trawl_policy::fingerprint),
                since_ns: nanoseconds(window.start),
                until_ns: Some(nanoseconds(window.end)),
                cursor,
            };
            let page = self.daemon.list_archive(request).await?;
            self.unreadable += page.unreadable;
            self.add(&page.events, Timestamp::now());
            next = page.next;
        }
        Ok(())
    }

    fn add(&mut self, events: &[ListedEvent], now: Timestamp) {
        let mut page = Records::default();
        for listed in events {
            let archived = serde_json::from_str::<ArchivedEvent>(&listed.description).ok();
            let Some(event) =
                archived.and_then(|archived| archived.event(&self.tap, self.target.node.as_str()))
            else {
                self.unreadable += 1;
                continue;
            };
            let record = event.observation(self.tap.namespace.as_str(), self.target.interface.as_str());
            let Some(record) = record.filter(|record| self.wanted.matches(&ObservationFields::new(record)))
            else {
                continue;
            };
            let retention =
                SignedDuration::from_secs(listed.retention_seconds.try_into().unwrap_or(i64::MAX));
            let copy = Archived {
                // The index of the archive does not say.
                has_context: false,
                context_periods: None,
                tap: self.tap.name.clone(),
                // Only the export shows whether the flow is whole.
                outcome: if listed.has_packets {
                    ArchiveOutcome::Partial
                } else {
                    ArchiveOutcome::Missing
                },
                expires_at: shift(record.event_time, retention).max(shift(now, MIN_TIME_LEFT)),
            };
            page.packets
                .entry(record.id.clone())
                .or_default()
                .add_copy(copy, now);
            page.observations.push(record);
        }
        self.found.merge(page, self.query.limit, now);
    }
}

/// Divides a period, from its end. The first window also has all of the future.
fn windows(period: &Range<Timestamp>, mut length: SignedDuration, now: Timestamp) -> Vec<Range<Timestamp>> {
    let (mut end, mut windows) = (period.end, Vec::new());
    while end > period.start {
        let start = end
            .min(now)
            .checked_sub(length)
            .map_or(period.start, |start| start.max(period.start));
        windows.push(start..end);
        (end, length) = (start, length.saturating_mul(WINDOW_GROWTH));
    }
    windows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_that_cannot_be_read_is_a_problem() {
        let alert = trawl_fixtures::observations::alert(7, "2026-03-01T12:00:00Z");
        let alert: trawl_events::Observation = serde_json::from_value(alert).unwrap();
        let archived = ArchivedEvent {
            id: alert.id.clone(),
            trigger: trawl_policy::trigger_snapshot(
                &trawl_events::event::Event::from_observation(alert.clone()).unwrap(),
            ),
            ipv4_mapped: false,
            found_later: false,
            retention: None,
        };
        let valid = serde_json::to_string(&archived).unwrap();
        let (daemon, query) = (
            Client::new(std::path::Path::new("unused")),
            ArchiveQuery::by_id(trawl_search::filter::Id(7)),
        );
        for (description, is_readable) in [
            (valid.clone(), true),
            ("{".into(), false),
            (valid.replace(&alert.id, "no id"), false),
        ] {
            let mut search = ArchiveSearch::new(&daemon, alert.tap.clone(), alert.target.clone(), &query);
            let listed = serde_json::json!({"fingerprint": "", "timeNs": 0, "description": description, "hasPackets": true,
                "retentionSeconds": 0});
            search.add(&[serde_json::from_value(listed).unwrap()], Timestamp::now());
            assert_eq!(
                (
                    search.found.observations.len(),
                    search.unreadable_problem().is_none()
                ),
                (is_readable.into(), is_readable)
            );
        }
    }

    #[test]
    fn windows_cover_a_period_once_from_its_end() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let starts = |period: Range<i64>, first| {
            Vec::from_iter(
                windows(&(at(period.start)..at(period.end)), first, at(1000))
                    .iter()
                    .map(|window| (window.start.as_second(), window.end.as_second())),
            )
        };
        assert_eq!(
            starts(10..5000, FIRST_WINDOW),
            [(940, 5000), (700, 940), (10, 700)]
        );
        assert_eq!(starts(10..5000, SignedDuration::MAX), [(10, 5000)]);
        assert_eq!(starts(2000..5000, FIRST_WINDOW), [(2000, 5000)]);
    }
}

//! Passes new hits to the archive and to the program. The archive tells which hits are known.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use trawl_analyzer::replay::hits::{listed, stable_id};
use trawl_events::event::Event;
use trawl_events::{AlertPayload, Observation};
use trawl_search::archives::ArchiveQuery;
use trawl_search::hunt::Hit;
use trawl_search::{Filter, answer};
use trawl_text::shift;

use super::Hunter;
use crate::ArchiveSearch;

const HOUR: i64 = 3600;
/// Most archived alerts of the hunted rules that are compared for one hour.
const MAX_COMPARED: usize = 10_000;
/// More than the archive takes to find a flow on disk.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub struct Delivery<'a> {
    hunter: &'a Hunter,
    hits: Vec<Hit>,
    /// The places of the hits whose flows are on their way to the archive.
    pending: Vec<usize>,
    without_policy: usize,
    /// The hits that could not be compared with all of the archive.
    uncompared: usize,
}

/// The IDs of the last hits. They tell a known hit also where no archive has it.
#[derive(Default)]
pub struct Delivered(Mutex<[HashSet<String>; 2]>);

impl Delivered {
    /// Returns whether it is new.
    fn insert(&self, id: &str) -> bool {
        let [newer, older] = &mut *self.0.lock();
        if newer.len() >= MAX_COMPARED {
            *older = std::mem::take(newer);
        }
        newer.insert(id.into()) && !older.contains(id)
    }
}

/// An alert in the archive.
struct Archived {
    id: String,
    has_packets: bool,
}

impl<'a> Delivery<'a> {
    pub fn new(hunter: &'a Hunter) -> Self {
        Self {
            hunter,
            uncompared: 0,
            hits: Vec::new(),
            pending: Vec::new(),
            without_policy: 0,
        }
    }

    pub async fn add(&mut self, batch: Vec<(Observation, AlertPayload)>) {
        let (known, is_whole) = self
            .archived(&Vec::from_iter(batch.iter().map(|(hit, _)| hit)))
            .await;
        let mut new = Vec::new();
        for (mut hit, payload) in batch {
            let earlier = known.get(&hit.id);
            let is_new = self.hunter.delivered.insert(&hit.id) && earlier.is_none();
            self.uncompared += usize::from(is_new && !is_whole);
            if let Some(earlier) = earlier {
                hit.id.clone_from(&earlier.id);
            } else if let Some(event) = Event::from_alert(&hit) {
                match self.hunter.archiver.add_hit(&event, payload) {
                    true => self.pending.push(self.hits.len()),
                    false => self.without_policy += 1,
                }
                new.extend(is_new.then(|| hit.clone()));
            }
            self.hits.push(listed(hit, !is_new));
        }
        if !new.is_empty() {
            (self.hunter.deliver)(&new);
        }
    }

    /// Waits until the archive has the new hits, so that their packets can be fetched at once, and the next hunt knows them.
    /// Returns all hits, and the warnings about their flows.
    pub async fn finish(mut self) -> (Vec<Hit>, Vec<String>) {
        let (deadline, mut without_packets) = (Instant::now() + ARCHIVE_TIMEOUT, 0);
        while !self.pending.is_empty() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            let waiting = Vec::from_iter(self.pending.iter().map(|place| &self.hits[*place].observation));
            let (archived, _) = self.archived(&waiting).await;
            self.pending.retain(|place| {
                let found = archived.get(&self.hits[*place].observation.id);
                without_packets += usize::from(found.is_some_and(|found| !found.has_packets));
                found.is_none()
            });
        }
        let warnings = [
            (
                self.uncompared,
                "hits that may repeat an alert, because the archive could not be read",
            ),
            (
                self.without_policy,
                "hits whose flows are not kept, because no armed policy archives flows",
            ),
            (
                without_packets,
                "hits whose packets had left the flow history before they could be archived",
            ),
            (
                self.pending.len(),
                "hits whose flows the archive has not confirmed yet",
            ),
        ];
        let warnings = warnings.into_iter().filter(|(count, _)| *count > 0);
        (
            self.hits,
            warnings.map(|(count, what)| format!("{what}: {count}")).collect(),
        )
    }

    /// The archived alerts of these rules in these hours, by their own IDs and by the IDs that they would have as hits.
    /// Also returns whether they are all.
    async fn archived(&self, hits: &[&Observation]) -> (HashMap<String, Archived>, bool) {
        let hours = BTreeSet::from_iter(hits.iter().map(|hit| hit.event_time.as_second().div_euclid(HOUR)));
        let rules = BTreeSet::from_iter(hits.iter().filter_map(|hit| Some(hit.alert()?.rule_id)));
        let (
            Hunter {
                daemon, tap, origin, ..
            },
            mut archived,
        ) = (self.hunter, HashMap::new());
        let mut is_whole = true;
        for start in hours
            .into_iter()
            .filter_map(|hour| Timestamp::from_second(hour * HOUR).ok())
        {
            let query = ArchiveQuery {
                filter: Filter {
                    rules: rules.iter().copied().collect(),
                    ..Filter::default()
                },
                id: None,
                periods: Vec::from([start..shift(start, SignedDuration::from_secs(HOUR))]),
                limit: MAX_COMPARED,
                describes_context: false,
            };
            let search = ArchiveSearch::new(daemon, origin.tap.clone(), origin.target.clone(), &query);
            let found = search.attached_as(tap.clone()).run().await;
            is_whole &= found
                .coverage
                .archives
                .iter()
                .all(|archives| archives.problems.is_empty());
            for record in &found.observations {
                let copy = found
                    .packets
                    .get(&record.id)
                    .and_then(|stored| stored.archive.as_ref());
                for key in stable_id(record).into_iter().chain([record.id.clone()]) {
                    let (id, has_packets) =
                        (record.id.clone(), copy.is_some_and(answer::Archived::was_stored));
                    archived.insert(key, Archived { id, has_packets });
                }
            }
        }
        (archived, is_whole)
    }
}

//! Finds observations that a mirror which sends packets twice may have caused.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, Hasher};

use jiff::{SignedDuration, Timestamp};

use crate::details::Details;
use crate::observation::{Observation, SourceKind};

/// Longest time between reading an observation and reading its duplicate.
const WINDOW: SignedDuration = SignedDuration::from_secs(1);
/// Largest difference of their event times.
const TOLERANCE: SignedDuration = SignedDuration::from_millis(1);
pub const MAX_ENTRIES: usize = 100_000;

/// The recent observations of one analyzer of one tap on one node.
#[derive(Default)]
pub struct DuplicateDetector {
    /// By the hash of type, flow and subject.
    recent: HashMap<u64, Occurrence>,
}

struct Occurrence {
    event_time: Timestamp,
    read_at: Timestamp,
}

impl DuplicateDetector {
    /// Remembers an observation, and returns whether it repeats a recent one.
    pub fn is_duplicate(&mut self, observation: &Observation) -> bool {
        let Some(flow) = &observation.flow else {
            return false;
        };
        let (time, now) = (observation.event_time, observation.observed_at);
        let is_recent = |read: Timestamp| now.duration_since(read).abs() <= WINDOW;
        if self.recent.len() >= MAX_ENTRIES {
            self.recent.retain(|_, earlier| is_recent(earlier.read_at));
            // Otherwise a flood would have the table searched for every record.
            if self.recent.len() > MAX_ENTRIES / 2 {
                self.recent.clear();
            }
        }
        let ends = (
            flow.source.min(flow.destination),
            flow.source.max(flow.destination),
        );
        let mut key = self.recent.hasher().build_hasher();
        (observation.observation_type, &flow.protocol, ends).hash(&mut key);
        hash_subject(&observation.details, &mut key);
        if observation.source.kind == SourceKind::Suricata {
            match &observation.details {
                // Suricata logs a response apart from its request, and gives a file no ID.
                Details::Dns(dns) => dns.response_code.is_some().hash(&mut key),
                Details::File(file) => (&file.name, file.seen_bytes).hash(&mut key),
                _ => {}
            }
        }
        let previous = self.recent.insert(
            key.finish(),
            Occurrence {
                event_time: time,
                read_at: now,
            },
        );
        previous.is_some_and(|earlier| {
            is_recent(earlier.read_at) && time.duration_since(earlier.event_time).abs() <= TOLERANCE
        })
    }

    #[cfg(test)]
    pub fn entries(&self) -> usize {
        self.recent.len()
    }
}

/// Hashes what tells apart the records that one flow can have at one time, such as the A and AAAA queries of a resolver.
/// Results and counters are left out, because they can differ between a packet and its copy.
fn hash_subject(details: &Details, key: &mut impl Hasher) {
    match details {
        Details::Signature(alert) => (alert.generator_id, alert.rule_id, &alert.host, &alert.path).hash(key),
        Details::Dns(dns) => (&dns.query, &dns.query_type).hash(key),
        Details::Http(http) => (&http.method, &http.host, &http.path).hash(key),
        Details::File(file) => file.file_id.hash(key),
        Details::Notice(notice) => (&notice.name, &notice.message).hash(key),
        Details::Weird(weird) => (&weird.name, &weird.detail).hash(key),
        Details::Log(log) => (&log.name, &log.fields).hash(key),
        Details::Connection(_) | Details::Tls(_) | Details::Certificate(_) | Details::ClusterFlow(_) => {}
    }
}

//! Applies the limit on writes to the frames that the flow history on disk takes next.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::ops::Range;

use trawl_filter::Conversation;
use trawl_history::sieve::{Answers, Sieve, Standing, tunnel_ends};
use trawl_history::{GaveWay, RecordHeader};

use crate::ring::flow_history::{FlowHistory, Record};

/// The most hosts that the index names for one period. With more, it says that any flow may have given way.
const MAX_NAMED_HOSTS: usize = 64;

/// The flows that gave way in one period.
#[derive(Debug, Default)]
pub(super) struct Refused {
    /// By the hash of each flow, its host that was too loud.
    flows: HashMap<u64, Option<IpAddr>>,
    /// One host of each flow and of each tunnel that lacks frames, with the bytes. `None` stands for any host.
    hosts: BTreeMap<Option<IpAddr>, u64>,
    pub summary: GaveWay,
}

impl Refused {
    pub fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    pub fn has(&self, record: &Record<'_>) -> bool {
        self.flows.contains_key(&record.hash)
    }

    pub fn hosts(&self) -> impl Iterator<Item = Option<IpAddr>> {
        self.hosts.keys().copied()
    }

    fn name_hosts(&mut self, records: &[Record<'_>]) {
        for record in records {
            let Some(loud) = self.flows.get(&record.hash).copied() else {
                continue;
            };
            let conversation = Conversation::of(record.frame.bytes);
            let Some(own) = conversation.ip_addresses() else {
                continue;
            };
            let tunnels = tunnel_ends(record.frame.bytes, &conversation).into_iter();
            // A later fragment of a tunnel does not show the hosts of the flow inside.
            let inner = (!conversation.is_fragment).then(|| loud.unwrap_or(own[0]));
            for host in tunnels.map(|ends| Some(ends[0])).chain([inner]) {
                let has_room = self.hosts.len() < MAX_NAMED_HOSTS || self.hosts.contains_key(&host);
                *self.hosts.entry(host.filter(|_| has_room)).or_default() += bytes_of(record);
            }
        }
        let loudest = self.hosts.iter().max_by_key(|(_, bytes)| **bytes);
        self.summary.loudest = loudest.and_then(|(host, _)| *host);
    }
}

pub(super) struct FlowSieve {
    sieve: Sieve,
    answers: Answers,
    /// `answers` has seen the frames before this time.
    observed_ns: u64,
}

fn bytes_of(record: &Record<'_>) -> u64 {
    (record.frame.bytes.len() + RecordHeader::BYTES) as u64
}

impl FlowSieve {
    pub fn new(sieve: Sieve) -> Self {
        Self {
            sieve,
            answers: Answers::default(),
            observed_ns: 0,
        }
    }

    /// How long frames should wait in memory, so that their answers are known when they are judged.
    pub fn delay_ns(&self) -> u64 {
        if self.sieve.is_tight() {
            Answers::DELAY_NS
        } else {
            0
        }
    }

    /// Judges the records of a period, flow by flow.
    pub fn judge(&mut self, records: &[Record<'_>], period: &Range<u64>, history: &FlowHistory) -> Refused {
        self.sieve.advance(period.start);
        let mut refused = Refused::default();
        if self.sieve.take_all(records.iter().map(bytes_of).sum()) {
            return refused;
        }
        self.observe(records, period, history);
        let (mut flows, mut places) = (Vec::<(&Record<'_>, u64)>::new(), HashMap::new());
        for record in records {
            let place = *places.entry(record.hash).or_insert(flows.len());
            flows.extend((place == flows.len()).then_some((record, 0)));
            flows[place].1 += bytes_of(record);
        }
        for (first, bytes) in flows {
            let (standing, refused_ns) = match self.answers.has(first.hash) {
                true => (Standing::Answered, &mut refused.summary.answered_ns),
                false => (Standing::Unanswered, &mut refused.summary.unanswered_ns),
            };
            if let Err(refusal) = self.sieve.take(first.frame.bytes, bytes, standing) {
                *refused_ns = Some(period.end);
                refused.flows.insert(first.hash, refusal.host);
            }
        }
        refused.name_hosts(records);
        refused
    }

    /// Notes who has spoken in a period and just after it.
    fn observe(&mut self, records: &[Record<'_>], period: &Range<u64>, history: &FlowHistory) {
        self.answers.advance(period.start);
        let later = self.observed_ns.max(period.end)..period.end + Answers::DELAY_NS;
        let chunks = history.pin(later.start, later.end).chunks;
        let answers = chunks.iter().flat_map(|(_, chunk)| chunk.records());
        let answers = answers.filter(|record| later.contains(&record.frame.stamp_ns));
        for record in records.iter().copied().chain(answers) {
            self.answers.observe(record.hash, record.frame.bytes);
        }
        self.observed_ns = later.end.min(history.complete_until_ns());
    }
}

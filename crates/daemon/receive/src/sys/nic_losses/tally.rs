//! Adds up the losses of an interface from readings of its counters, without access to the kernel.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use trawl_control::NicLossKinds;

use super::NicReading;
use super::drivers::{Counter, Oversize, Row, Source, matches};
use super::increase::{CounterState, Increase, Interval};

/// Allows for the time that a reading itself takes.
const READING_TIME: Duration = Duration::from_millis(100);

/// The counters of an interface at one time.
#[derive(Clone, Debug, Default)]
pub(super) struct Statistics {
    /// The fields of `struct rtnl_link_stats64`.
    pub link: Vec<u64>,
    /// How often the carrier has changed. `None` while there is none.
    pub carrier_changes: Option<u32>,
    /// The names of `ethtool -S`: the same allocation for as long as they are the same.
    pub names: Arc<[String]>,
    pub values: Vec<u64>,
    pub queue_overruns: Option<u64>,
}

/// Identifies an ethtool counter, whose name need not be unique.
#[derive(Debug, Default, PartialEq, Eq)]
struct Key {
    name: String,
    /// How many counters before it have that name.
    occurrence: usize,
}

/// One counter of the interface. A [`Counter`] of the table stands for one of them in each queue.
#[derive(Debug)]
struct Tracked {
    counter: &'static Counter,

    key: Key,
    /// Its place in the ethtool values.
    position: Option<usize>,
    /// `None` while it is absent.
    state: Option<CounterState>,
}

impl Tracked {
    fn new(counter: &'static Counter, key: Key, position: Option<usize>) -> Self {
        Self {
            counter,
            key,
            position,
            state: None,
        }
    }

    fn value(&self, statistics: &Statistics) -> Option<u64> {
        match self.counter.source {
            Source::Link(field) => statistics.link.get(field as usize).copied(),
            Source::Ethtool(_) => self.position.and_then(|at| statistics.values.get(at).copied()),
            Source::QueueOverruns => statistics.queue_overruns,
        }
    }

    fn advance(&mut self, statistics: &Statistics, interval: Interval) -> Increase {
        let value = self.value(statistics);
        match (value, &mut self.state) {
            (Some(value), Some(state)) => state.advance(value, interval),
            (None, None) => Increase::Exactly(0),
            // Nothing is known of the time in which it is absent.
            (_, state) => {
                *state = value.map(|value| CounterState::new(value, self.counter.bits));
                Increase::AtLeast(0)
            }
        }
    }
}

/// One list of counters of a row.
#[derive(Debug)]
struct Sum {
    counters: &'static [Counter],
    tracked: Vec<Tracked>,
    added: u64,
    subtracted: u64,
    /// The greatest difference of the two so far. What is subtracted is read later, so the difference is too low while
    /// both rise, and never too high.
    frames: u64,
}

impl Sum {
    fn new(counters: &'static [Counter]) -> Self {
        let unnamed = counters
            .iter()
            .filter(|c| !matches!(c.source, Source::Ethtool(_)));
        Self {
            counters,
            tracked: Vec::from_iter(unnamed.map(|counter| Tracked::new(counter, Key::default(), None))),
            added: 0,
            subtracted: 0,
            frames: 0,
        }
    }

    /// Finds its counters among new names.
    fn locate(&mut self, names: &[String]) {
        self.tracked.iter_mut().for_each(|one| one.position = None);
        let mut occurrences = HashMap::new();
        for (position, name) in names.iter().enumerate() {
            let is_named =
                |c: &&Counter| matches!(c.source, Source::Ethtool(pattern) if matches(pattern, name));
            let Some(counter) = self.counters.iter().find(is_named) else {
                continue;
            };
            let occurrence = occurrences.entry(name).and_modify(|n| *n += 1).or_insert(0);
            let key = Key {
                name: name.clone(),
                occurrence: *occurrence,
            };
            match self.tracked.iter_mut().find(|one| one.key == key) {
                Some(known) => known.position = Some(position),
                None => self.tracked.push(Tracked::new(counter, key, Some(position))),
            }
        }
    }

    /// Returns whether the count is exact.
    fn advance(&mut self, statistics: &Statistics, interval: Interval) -> bool {
        let mut is_exact = true;
        for one in &mut self.tracked {
            let increase = one.advance(statistics, interval);
            is_exact &= matches!(increase, Increase::Exactly(_));
            let total = if one.counter.is_subtracted {
                &mut self.subtracted
            } else {
                &mut self.added
            };
            *total = total.saturating_add(increase.frames());
        }
        self.frames = self.frames.max(self.added.saturating_sub(self.subtracted));
        is_exact
    }

    /// `None` while its first counter is absent.
    fn measured(&self) -> Option<u64> {
        let first = self.counters.first()?.source;
        let mut present = self.tracked.iter().filter(|one| one.state.is_some());
        present
            .any(|one| one.counter.source == first)
            .then_some(self.frames)
    }
}

/// The losses since the first reading.
#[derive(Debug)]
pub(super) struct Tally {
    pub row: &'static Row,
    /// Full ring, mixed, oversize and CRC.
    sums: [Sum; 4],
    names: Arc<[String]>,
    carrier_changes: Option<u32>,
    interruptions: u32,
}

impl Tally {
    /// Starts counting. `None` when the interface lacks the row's counter for a full ring.
    pub fn start(row: &'static Row, first: &Statistics) -> Option<Self> {
        let mut tally = Self {
            row,
            sums: [row.full_ring, row.mixed, row.oversize, row.crc].map(Sum::new),
            names: Arc::default(),
            carrier_changes: None,
            interruptions: 0,
        };
        tally.add(first, Duration::ZERO);
        tally.interruptions = 0;
        tally.reading().total.map(|_| tally)
    }

    /// Takes the next reading, which was made so long after the last one.
    pub fn add(&mut self, statistics: &Statistics, elapsed: Duration) {
        if !Arc::ptr_eq(&self.names, &statistics.names) {
            self.names = Arc::clone(&statistics.names);
            self.sums.iter_mut().for_each(|sum| sum.locate(&statistics.names));
        }
        let before = std::mem::replace(&mut self.carrier_changes, statistics.carrier_changes);
        let interval = Interval {
            length: elapsed + self.row.refresh + READING_TIME,
            has_link_reset: before.is_none() || before != statistics.carrier_changes,
        };
        let mut is_exact = true;
        for sum in &mut self.sums {
            is_exact &= sum.advance(statistics, interval);
        }
        self.interruptions = self.interruptions.wrapping_add(u32::from(!is_exact));
    }

    /// The sum of the oversize counters themselves in the last reading, not of their increase.
    pub fn oversize_so_far(&self, last: &Statistics) -> u64 {
        let [_, _, oversize, _] = &self.sums;
        let values = oversize.tracked.iter().filter_map(|one| one.value(last));
        values.fold(0, u64::saturating_add)
    }

    pub fn reading(&self) -> NicReading {
        let [full_ring, mixed, oversize, crc] = self.sums.each_ref().map(Sum::measured);
        let total = self
            .sums
            .iter()
            .fold(0, |all, sum| sum.frames.saturating_add(all));
        NicReading {
            total: full_ring.or(mixed).map(|_| total),
            kinds: NicLossKinds {
                full_ring,
                oversize: oversize.filter(|_| self.row.oversize_count == Oversize::Separate),
                crc,
            },
            interruptions: self.interruptions,
            age_ns: 0,
        }
    }
}

//! Keeps traffic out of the history, and so out of everything that reads it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use trawl_control::ExclusionStatus;
use trawl_filter::{Cause, Exclusion};

use super::Engine;
use super::receive_loop::Command;
use crate::ring::history::ExclusionTest;

/// The filter of an engine, and the counters of each queue.
pub(super) struct AppliedExclusion {
    exclusion: Exclusion,
    counters: Vec<Arc<Counters>>,
}

/// Only one receive thread writes them, so they have a cache line of their own.
#[derive(Default)]
#[repr(align(64))]
struct Counters {
    recorded: AtomicU64,
    matched: AtomicU64,
    undecoded: AtomicU64,
}

fn counting_test(mut exclusion: Exclusion, counters: Arc<Counters>) -> ExclusionTest {
    Box::new(move |frame| {
        let cause = exclusion.judge(frame.bytes, frame.wire_length);
        let counter = match cause {
            None => &counters.recorded,
            Some(Cause::Filter) => &counters.matched,
            Some(Cause::Undecoded) => &counters.undecoded,
        };
        counter.store(counter.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        cause.is_some()
    })
}

impl Engine {
    /// Applies to every frame that is received from now on. Feeds still get all frames.
    pub fn set_exclusion(&self, exclusion: Option<Exclusion>) {
        let mut current = self.exclusion.lock();
        let identity = |exclusion: &Exclusion| (exclusion.text().to_owned(), exclusion.problem());
        if current.as_ref().map(|own| identity(&own.exclusion)) == exclusion.as_ref().map(identity) {
            return;
        }
        let counters = Vec::from_iter(self.receivers.iter().map(|_| Arc::default()));
        for (receiver, counters) in self.receivers.iter().zip(&counters) {
            let test = exclusion
                .clone()
                .map(|own| counting_test(own, Arc::clone(counters)));
            // A queue that has ended records nothing.
            let _ = receiver.send(Command::Exclude(test));
        }
        *current = exclusion.map(|exclusion| AppliedExclusion { exclusion, counters });
    }

    #[must_use]
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.exclusion.lock().as_ref().map(|own| own.exclusion.clone())
    }

    #[must_use]
    pub fn exclusion_status(&self) -> Option<ExclusionStatus> {
        let current = self.exclusion.lock();
        let AppliedExclusion { exclusion, counters } = current.as_ref()?;
        let sum = |counter: fn(&Counters) -> &AtomicU64| -> u64 {
            counters
                .iter()
                .map(|queue| counter(queue).load(Ordering::Relaxed))
                .sum()
        };
        let undecoded_packets = sum(|queue| &queue.undecoded);
        let excluded_packets = undecoded_packets + sum(|queue| &queue.matched);
        Some(ExclusionStatus {
            tested_packets: excluded_packets + sum(|queue| &queue.recorded),
            excluded_packets,
            undecoded_packets,
            problem: exclusion.problem(),
        })
    }
}

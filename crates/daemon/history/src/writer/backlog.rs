//! The runs of one queue that wait for their block.

use std::collections::VecDeque;
use std::ops::{Deref, Range};

use crate::run::Run;

pub(super) struct Backlog<R> {
    runs: VecDeque<R>,
    /// The first frame of the oldest run that still waits.
    next: usize,
    /// No later run has an earlier stamp.
    pub complete_until_ns: u64,
    /// The sum of [`Run::memory`].
    pub memory: usize,
}

impl<R: Deref<Target = Run>> Backlog<R> {
    pub fn new() -> Self {
        Self {
            runs: VecDeque::new(),
            next: 0,
            complete_until_ns: 0,
            memory: 0,
        }
    }

    pub fn push(&mut self, run: R) {
        if let Some(last) = run.frames().checked_sub(1) {
            self.complete_until_ns = self.complete_until_ns.max(run.stamp_ns(last));
            self.memory += run.memory();
            self.runs.push_back(run);
        }
    }

    /// The waiting frames before a time, run by run.
    pub fn before(&self, ns: u64) -> impl Iterator<Item = (&Run, Range<usize>)> {
        let firsts = std::iter::once(self.next).chain(std::iter::repeat(0));
        let slices = self
            .runs
            .iter()
            .zip(firsts)
            .map(move |(run, first)| (&**run, first..run.frames_before(ns)));
        slices.take_while(|(_, frames)| !frames.is_empty())
    }

    pub fn bytes_before(&self, ns: u64) -> usize {
        self.before(ns)
            .map(|(run, frames)| run.counts(&frames).bytes as usize)
            .sum()
    }

    /// The stamp of the last waiting frame before a time.
    pub fn last_before(&self, ns: u64) -> Option<u64> {
        self.before(ns)
            .last()
            .map(|(run, frames)| run.stamp_ns(frames.end - 1))
    }

    /// The stamp of the first waiting frame at or after a time.
    pub fn first_from(&self, ns: u64) -> Option<u64> {
        let place = self
            .runs
            .partition_point(|run| run.stamp_ns(run.frames() - 1) < ns);
        let (run, first) = (self.runs.get(place)?, if place == 0 { self.next } else { 0 });
        Some(run.stamp_ns(run.frames_before(ns).max(first)))
    }

    /// The time behind the oldest run, if the memory of its next frame was dropped.
    pub fn dropped_until_ns(&self) -> Option<u64> {
        let run = self.runs.front()?;
        run.pin(&(self.next..self.next + 1))
            .is_none()
            .then(|| run.stamp_ns(run.frames() - 1) + 1)
    }

    pub fn remove_before(&mut self, ns: u64) {
        while let Some(run) = self.runs.front() {
            self.next = self.next.max(run.frames_before(ns));
            if self.next < run.frames() {
                return;
            }
            (self.memory, self.next) = (self.memory - run.memory(), 0);
            self.runs.pop_front();
        }
    }
}

//! Captures that read the same frames. All of their filters are applied to a frame at once, and equal ones only once.

use trawl_filter::{CachedVerdicts, FilterSet, Selection};

use crate::buffers::pool::BufferPool;
use crate::capture::sink::{CaptureSink, FilterCounts};
use crate::host_filter::HostFilter;
use crate::ring::queue::Frame;

pub(crate) struct CaptureSet {
    groups: Vec<FilterGroup>,
    /// The filters of the groups, in their order. `None` after a group was added or removed.
    filters: Option<FilterSet>,
    /// Made with `filters`. The captures of alerts name hosts, so most frames need no filter.
    hosts: HostFilter,
    /// Number of frames that were offered.
    frames: u64,
    /// The earliest end among the open windows, so that each frame needs one comparison, not one per capture.
    next_end_ns: u64,
}

/// A capture that was stopped because its writer is behind.
pub(crate) struct BlockedCapture {
    pub selection: Selection,
    pub sink: CaptureSink,
    /// Number of the frame at which it continues.
    pub number: u64,
}

/// Captures with the same filter.
struct FilterGroup {
    selection: Selection,
    sinks: Vec<CaptureSink>,
    matched: u64,
}

impl CaptureSet {
    pub fn new() -> Self {
        Self {
            groups: Vec::new(),
            filters: None,
            hosts: HostFilter::default(),
            frames: 0,
            next_end_ns: u64::MAX,
        }
    }

    /// Adds a capture that is at the position of this set.
    pub fn add(&mut self, selection: Selection, mut sink: CaptureSink) {
        self.next_end_ns = self.next_end_ns.min(sink.window.end_ns());
        let equal = self
            .groups
            .iter()
            .position(|group| group.selection.filter() == selection.filter());
        let index = if let Some(index) = equal {
            self.groups[index].selection.merge(selection);
            index
        } else {
            self.filters = None;
            self.groups.push(FilterGroup {
                selection,
                sinks: Vec::new(),
                matched: 0,
            });
            self.groups.len() - 1
        };
        let group = &mut self.groups[index];
        sink.join(group.counts(self.frames));
        group.sinks.push(sink);
    }

    /// The earliest end among the open windows.
    pub fn next_end_ns(&self) -> u64 {
        self.next_end_ns
    }

    pub fn is_empty(&self) -> bool {
        self.groups.iter().all(|group| group.sinks.is_empty())
    }

    pub fn sinks(&mut self) -> impl Iterator<Item = &mut CaptureSink> {
        self.groups.iter_mut().flat_map(|group| &mut group.sinks)
    }

    /// Whether a capture may want any frame of this one's flow.
    pub fn may_want_flow_of(&self, frame: &Frame<'_>) -> bool {
        let mut filters = self.groups.iter().map(|group| group.selection.filter());
        filters.any(|filter| filter.may_match_flow_of(frame.bytes, frame.wire_length))
    }

    /// Whether [`Self::offer`] is faster with the verdicts of the frame's flow.
    pub fn uses_cached_verdicts(&self) -> bool {
        self.filters.as_ref().is_some_and(FilterSet::uses_cache)
    }

    /// Passes the frame with this number to the captures whose filters match.
    #[inline]
    pub fn offer(
        &mut self,
        frame: &Frame<'_>,
        number: u64,
        verdicts: Option<&mut CachedVerdicts>,
        pool: &mut BufferPool,
    ) {
        if frame.stamp_ns >= self.next_end_ns {
            self.close_until(frame.stamp_ns);
        }
        self.frames += 1;
        let filters = self.filters.get_or_insert_with(|| {
            let filters = self.groups.iter().map(|group| group.selection.filter());
            self.hosts = HostFilter::of_filters(filters.clone());
            FilterSet::new(filters.cloned().collect())
        });
        if !self.hosts.may_match(frame.bytes) {
            return;
        }
        if filters.needs_selection(frame.bytes) {
            for group in &mut self.groups {
                if group.selection.keeps(frame.bytes, frame.wire_length) {
                    group.take_frame(frame, number, self.frames, pool);
                }
            }
            return;
        }
        for matching in filters.matches(frame.bytes, frame.wire_length, verdicts) {
            self.groups[matching].take_frame(frame, number, self.frames, pool);
        }
    }

    /// Takes all captures out, with their filters.
    pub fn into_captures(self) -> impl Iterator<Item = (Selection, CaptureSink)> {
        self.groups.into_iter().flat_map(move |group| {
            let counts = group.counts(self.frames);
            group.sinks.into_iter().map(move |mut sink| {
                sink.leave(counts);
                (group.selection.clone(), sink)
            })
        })
    }

    /// Removes a capture that was stopped during this visit. Its filter stays in the set, since the capture soon comes back.
    pub fn take_blocked(&mut self) -> Option<BlockedCapture> {
        self.groups.iter_mut().find_map(|group| {
            let mut sinks = group.sinks.iter().enumerate();
            let (place, number) = sinks.find_map(|(i, sink)| Some((i, sink.blocked_at()?)))?;
            Some(BlockedCapture {
                selection: group.selection.clone(),
                sink: group.sinks.swap_remove(place),
                number,
            })
        })
    }

    /// Removes the captures that accept no more frames, and the filters that no capture has.
    pub fn take_closed(&mut self) -> Vec<CaptureSink> {
        let groups = self.groups.iter_mut();
        let closed = groups.flat_map(|group| group.sinks.extract_if(.., |sink| sink.is_closed()));
        let closed = closed.collect();
        let before = self.groups.len();
        self.groups.retain(|group| !group.sinks.is_empty());
        if self.groups.len() < before {
            self.filters = None;
        }
        closed
    }

    /// Counts frames that were recycled before this set reached them. Captures that were closed since count them
    /// too: the frames that closed them came later.
    pub fn overrun(&mut self, frames: u64) {
        self.sinks().for_each(|sink| sink.overrun(frames));
    }

    /// Closes captures that were ended, and those whose windows end at or before this time. Must be called after the
    /// end of a window was changed.
    pub fn close_until(&mut self, complete_until_ns: u64) {
        self.next_end_ns = u64::MAX;
        for group in &mut self.groups {
            let counts = group.counts(self.frames);
            for sink in group.sinks.iter_mut().filter(|s| s.is_open()) {
                let end_ns = sink.window.end_ns();
                if end_ns <= complete_until_ns || sink.window.is_over() {
                    sink.close(counts);
                } else {
                    self.next_end_ns = self.next_end_ns.min(end_ns);
                }
            }
        }
    }
}

impl FilterGroup {
    /// Passes a matching frame to its captures. `frames` were offered so far.
    #[inline]
    fn take_frame(&mut self, frame: &Frame<'_>, number: u64, frames: u64, pool: &mut BufferPool) {
        self.matched += 1;
        let counts = self.counts(frames);
        for sink in &mut self.sinks {
            sink.take_frame(frame, number, counts, pool);
        }
    }

    fn counts(&self, frames: u64) -> FilterCounts {
        FilterCounts {
            frames,
            matched: self.matched,
        }
    }
}

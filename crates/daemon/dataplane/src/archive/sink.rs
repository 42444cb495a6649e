//! The part of the archive in a receive thread: copies the frames of the flows that are followed. It never waits.

use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;

use trawl_control::OmissionCause;
use trawl_history::archive::Gap;

use super::frame_index::FrameIndex;
use super::look_back::LookBack;
use super::messages::{FollowerId, SharedState, ToArchiver, ToSink};
use crate::capture::loss_samples::{LossSample, LossSamples};
use crate::flow_tag::{FlowTag, TagMap};
use crate::ring::flow_history::{Chunk, Record};
use crate::ring::history::QueueHistory;

#[derive(Clone, Copy)]
struct FollowedFlow {
    only_headers: bool,
    /// Of its most severe rule.
    severity: u8,
}

pub(crate) struct ArchiveSink {
    queue: usize,
    out: Sender<ToArchiver>,
    shared: Arc<SharedState>,
    followed: TagMap<FollowedFlow>,
    newest: FollowerId,
    /// The number of the next live frame.
    next: u64,
    chunk: Chunk,
    reported_ns: u64,
    look_back: LookBack,
}

impl ArchiveSink {
    pub fn new(queue: usize, out: Sender<ToArchiver>, shared: Arc<SharedState>) -> Self {
        Self {
            queue,
            out,
            shared,
            followed: TagMap::default(),
            newest: 0,
            next: 0,
            chunk: Chunk::default(),
            reported_ns: 0,
            look_back: LookBack::default(),
        }
    }

    pub fn open(&mut self, history: &QueueHistory, samples: LossSamples) {
        (self.next, self.reported_ns) = (history.end().number, history.newest_ns().unwrap_or(0));
        self.send(ToArchiver::Opened {
            queue: self.queue,
            samples,
        });
    }

    fn send(&self, message: ToArchiver) {
        if self.out.send(message).is_err() {
            self.shared.is_closing.store(true, Ordering::Relaxed);
        }
    }

    pub fn is_closing(&self) -> bool {
        self.shared.is_closing.load(Ordering::Relaxed)
    }

    pub fn handle(&mut self, order: ToSink) {
        match order {
            ToSink::Follow(flows) => {
                self.flush();
                for wanted in flows {
                    let tag = FlowTag::of(wanted.hash);
                    let known = self.followed.get(&tag).map_or(u8::MAX, |flow| flow.severity);
                    let flow = FollowedFlow {
                        only_headers: false,
                        severity: known.min(wanted.severity),
                    };
                    self.followed.insert(tag, flow);
                    self.look_back.add(wanted, self.next);
                    self.newest = wanted.follower;
                }
            }
            ToSink::CountOnly(tag) => {
                self.followed
                    .entry(tag)
                    .and_modify(|flow| flow.only_headers = true);
            }
            ToSink::Raise(tag, severity) => {
                self.followed
                    .entry(tag)
                    .and_modify(|flow| flow.severity = flow.severity.min(severity));
            }
            ToSink::Forget(tags) => tags.iter().for_each(|tag| _ = self.followed.remove(tag)),
        }
    }

    pub fn follows(&self, tag: FlowTag) -> bool {
        self.followed.contains_key(&tag)
    }

    /// Tells the followers of these flows what they lack.
    pub fn report_missed(&self, tags: Vec<FlowTag>, gaps: Vec<Gap>) {
        self.send(ToArchiver::Missed {
            newest: self.newest,
            tags,
            gaps,
        });
    }

    /// Tells the contexts of a period in which flows are shunted.
    pub fn report_shunt(&self, period: Range<u64>) {
        self.send(ToArchiver::Shunted(period));
    }

    /// Copies the followed frames among those that the index has gained.
    pub fn deliver(&mut self, history: &mut QueueHistory, index: &FrameIndex) {
        let new = std::mem::replace(&mut self.next, history.end().number)..self.next;
        if self.followed.is_empty() {
            return;
        }
        let mut is_whole = index.frames.start <= new.start;
        for (number, tag) in index.retagged.iter().filter(|(number, _)| *number < new.start) {
            // If it has left the history, the other fragments show that, and no other flow lacks anything.
            self.offer(history, index, *number, *tag);
        }
        index.visit(new, None, |number, tag, _| {
            is_whole &= self.offer(history, index, number, tag);
        });
        if !is_whole {
            self.send(ToArchiver::Dropped(
                self.reported_ns..history.newest_ns().unwrap_or(0) + 1,
            ));
        }
    }

    /// Returns false when a followed frame has left the history.
    #[inline]
    fn offer(&mut self, history: &mut QueueHistory, index: &FrameIndex, number: u64, tag: FlowTag) -> bool {
        let Some(&FollowedFlow { only_headers, .. }) = self.followed.get(&tag) else {
            return true;
        };
        if self.chunk.is_full() {
            self.flush();
        }
        index.read(history, number, |frame| {
            self.chunk.push(&Record {
                hash: tag.bits(),
                frame: *frame,
                marks_bulk: only_headers,
            });
        })
    }

    fn flush(&mut self) {
        let mut chunk = take(&mut self.chunk);
        if self.shared.is_full(u8::MAX) {
            chunk = self.keep_severe(&chunk);
        }
        if chunk.is_empty() {
            return;
        }
        self.shared
            .buffered
            .fetch_add(chunk.size() as usize, Ordering::Relaxed);
        self.send(ToArchiver::Live {
            newest: self.newest,
            chunk,
        });
    }

    /// Returns the frames of the flows whose severity still has room, and reports the others.
    #[cold]
    fn keep_severe(&self, chunk: &Chunk) -> Chunk {
        let (mut kept, mut dropped) = (Chunk::default(), TagMap::default());
        for record in chunk.records() {
            let tag = FlowTag::of(record.hash);
            match self.followed.get(&tag) {
                Some(flow) if !self.shared.is_full(flow.severity) => kept.push(&record),
                _ => _ = dropped.insert(tag, ()),
            }
        }
        if !dropped.is_empty() {
            let gap = Gap::new(OmissionCause::NotArchived, chunk.first_ns..chunk.last_ns + 1);
            self.report_missed(dropped.into_keys().collect(), vec![gap]);
        }
        kept
    }

    /// Works a little on the pasts that are wanted. Returns whether work is left.
    pub fn look_back(&mut self, history: &mut QueueHistory, index: &FrameIndex) -> bool {
        if self.look_back.is_idle() {
            return false;
        }
        if let Some((wanted, mut past)) = self.look_back.advance(history, index, &self.shared) {
            past.queue = self.queue;
            self.shared
                .buffered
                .fetch_add(past.records.bytes(), Ordering::Relaxed);
            self.send(ToArchiver::Past(wanted.follower, past));
        }
        !self.look_back.is_idle()
    }

    /// Tells the archiver that it, and the flow history, have all frames until a time.
    pub fn report(&mut self, until_ns: u64, sample: LossSample) {
        self.flush();
        self.reported_ns = until_ns;
        self.send(ToArchiver::Progress {
            queue: self.queue,
            until_ns,
            sample,
        });
    }
}

impl Drop for ArchiveSink {
    fn drop(&mut self) {
        self.shared.is_closing.store(true, Ordering::Relaxed);
        self.send(ToArchiver::Closed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;
    use crate::archive::messages::WantedPast;
    use crate::ring::queue::Frame;

    #[test]
    fn full_memory_drops_the_lowest_severity_first() {
        let hash = |severity: u8| u64::from(severity) << 32;
        for (mebibytes, kept) in [(40, 4), (41, 3), (49, 2), (57, 1), (65, 0)] {
            let ((out, inbox), shared) = (channel(), Arc::<SharedState>::default());
            let mut sink = ArchiveSink::new(0, out, Arc::clone(&shared));
            let wanted = |severity| WantedPast {
                follower: 1,
                hash: hash(severity),
                from_ns: 0,
                likely_from_ns: 0,
                event_ns: 0,
                max_bytes: 0,
                snaplen: 0,
                severity: severity.max(2),
            };
            sink.handle(ToSink::Follow((1..=4).map(wanted).collect()));
            sink.handle(ToSink::Raise(FlowTag::of(hash(1)), 1));
            for severity in 1..=4 {
                let frame = Frame {
                    bytes: &[0; 60],
                    wire_length: 60,
                    stamp_ns: 7,
                    unfinished_checksum: false,
                };
                sink.chunk.push(&Record {
                    hash: hash(severity),
                    frame,
                    marks_bulk: false,
                });
            }
            shared.buffered.store(mebibytes << 20, Ordering::Relaxed);
            sink.flush();
            let (mut live, mut missed) = (Vec::new(), Vec::new());
            for message in inbox.try_iter() {
                match message {
                    ToArchiver::Live { chunk, .. } => live.extend(chunk.records().map(|record| record.hash)),
                    ToArchiver::Missed { tags, gaps, .. } => {
                        assert_eq!(gaps, [Gap::new(OmissionCause::NotArchived, 7..8)]);
                        missed.extend(tags.into_iter().map(FlowTag::bits));
                    }
                    other => panic!("{other:?}"),
                }
            }
            missed.sort_unstable();
            assert_eq!(live, Vec::from_iter((1..=kept).map(hash)));
            assert_eq!(missed, Vec::from_iter((kept + 1..=4).map(hash)));
        }
    }
}

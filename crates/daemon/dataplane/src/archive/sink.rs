//! The part of the archive in a receive thread: copies the frames of the flows that are followed. It never waits.

use std::mem::take;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;

use super::frame_index::{FlowTag, FrameIndex, TagMap};
use super::look_back::LookBack;
use super::messages::{FollowerId, SharedState, ToArchiver, ToSink};
use crate::capture::loss_samples::{LossSample, LossSamples};
use crate::ring::flow_history::{Chunk, Record};
use crate::ring::history::QueueHistory;

pub(crate) struct ArchiveSink {
    queue: usize,
    out: Sender<ToArchiver>,
    shared: Arc<SharedState>,
    /// With whether only the headers are wanted.
    followed: TagMap<bool>,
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
                    self.followed.insert(FlowTag::of(wanted.hash), false);
                    self.look_back.add(wanted, self.next);
                    self.newest = wanted.follower;
                }
            }
            ToSink::CountOnly(tag) => _ = self.followed.insert(tag, true),
            ToSink::Forget(tags) => tags.iter().for_each(|tag| _ = self.followed.remove(tag)),
        }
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
        let Some(&only_headers) = self.followed.get(&tag) else {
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
        let chunk = take(&mut self.chunk);
        if chunk.is_empty() {
            return;
        }
        if self.shared.is_full() {
            return self.send(ToArchiver::Dropped(chunk.first_ns..chunk.last_ns + 1));
        }
        self.shared
            .buffered
            .fetch_add(chunk.size() as usize, Ordering::Relaxed);
        self.send(ToArchiver::Live {
            newest: self.newest,
            chunk,
        });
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

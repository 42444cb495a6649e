//! What a queue waits for when it is empty, and when it should leave the CPU to writers.

use std::time::Duration;

use rustix::event::{PollFd, PollFlags};

use super::ReceiveLoop;
use super::closing::TICK_NS;
use crate::clock;
use crate::engine::history_cursor::HistoryCursor;
use crate::ring::queue::RingBacklogLevel;

/// Longest sleep while a capture is paused: other queues recycle its frames, and do not wake this one.
const PAUSED_NS: u64 = 5_000_000;
/// How long a ring is left alone after an error, which would otherwise repeat at once.
const REST_NS: u64 = 20_000_000;

impl ReceiveLoop {
    /// Nanoseconds until a capture must be closed, or until the next tick.
    fn until_due(&self, now: u64) -> u64 {
        // Those that wait for their writers cannot be closed before they have read their windows.
        let reading = self.cursors.iter().filter(|c| !c.waits_for_writer());
        let behind = reading.map(|c| c.captures.next_end_ns());
        let next_end_ns = behind.fold(self.captures.next_end_ns(), u64::min);
        let close_at_ns = next_end_ns.saturating_add(self.ring.visibility_delay_ns());
        let longest = if self.may_force_flush() || !self.surveys.is_empty() {
            PAUSED_NS
        } else {
            TICK_NS
        };
        close_at_ns.saturating_sub(now).min(longest)
    }

    /// How long to sleep between two polls while frames keep arriving.
    pub fn batch_delay(&self) -> Option<Duration> {
        self.ring.batch_delay()
    }

    fn waits_for_disk(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| !disk.has_room())
    }

    /// How much work waits for the thread. A reader of the past is always due.
    pub fn backlog_level(&mut self) -> RingBacklogLevel {
        match self.waits_for_disk() || !self.cursors.is_empty() || !self.surveys.is_empty() {
            true => RingBacklogLevel::Due,
            false => self.ring.backlog_level(),
        }
    }

    /// Must be called before the thread sleeps. Returns for how long the thread may sleep.
    pub fn prepare_wait(&mut self, now: u64) -> Duration {
        if self.waits_for_disk() || self.cursors.iter().any(HistoryCursor::waits_for_writer) {
            self.pool.returns.wake_on_next();
            if self.recycle_returned() {
                return Duration::ZERO;
            }
        }
        if self.is_resting() {
            Duration::from_nanos(self.until_due(now).min(REST_NS))
        } else if self.ring.polls_driver() {
            Duration::ZERO
        } else {
            Duration::from_nanos(self.until_due(now))
        }
    }

    /// What ends the sleep: the descriptor for commands and returned buffers, and the ring if it is `with_ring`.
    pub fn poll_fds(&self, with_ring: bool) -> [PollFd<'_>; 2] {
        let wake = PollFd::new(&self.wake, PollFlags::IN);
        // An error of the ring cannot be masked.
        if self.resting_until_ns.is_some() || !with_ring {
            return [wake.clone(), wake];
        }
        [PollFd::from_borrowed_fd(self.ring.poll_fd(), PollFlags::IN), wake]
    }

    /// Takes the events of [`Self::poll_fds`].
    pub fn finish_wait(&mut self, [ring, wake]: [PollFlags; 2]) {
        if wake.contains(PollFlags::IN) {
            let _ = rustix::io::read(&self.wake, &mut [0u8; 8]);
        }
        if ring.contains(PollFlags::ERR) {
            self.report_socket_error();
        }
    }

    /// Stops waiting for the ring for a moment. The thread's other queues go on.
    pub(super) fn rest(&mut self) {
        self.resting_until_ns = Some(clock::monotonic_ns() + REST_NS);
    }

    fn is_resting(&mut self) -> bool {
        self.resting_until_ns
            .take_if(|until| *until <= clock::monotonic_ns());
        self.resting_until_ns.is_some()
    }

    /// Whether the next frames would only displace earlier ones that writers still need, and take the CPU that these lack. Every other reader of the
    /// queue, such as a feed, goes before these writers.
    pub fn outruns_writers(&self) -> bool {
        let has_others = !self.captures.is_empty()
            || !self.feeds.is_empty()
            || !self.direct_feeds.is_empty()
            || !self.surveys.is_empty()
            || self.archive.is_some()
            || self.disk.is_some();
        !has_others && !self.cursors.is_empty() && self.cursors.iter().all(HistoryCursor::is_starved)
    }

    fn report_socket_error(&mut self) {
        // A link that is down is reported as such elsewhere, and recovers without reopening the ring.
        if let Ok(Err(e)) = rustix::net::sockopt::socket_error(self.ring.poll_fd())
            && e != rustix::io::Errno::NETDOWN
        {
            self.report_problem(Some(format!("receive socket error: {e}")));
        }
        self.rest();
    }
}

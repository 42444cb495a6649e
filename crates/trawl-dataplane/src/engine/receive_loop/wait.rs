//! Sleeps until frames, commands or returned buffers arrive; with busy polling it only checks.

use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::ReceiveLoop;
use super::closing::TICK_NS;
use crate::engine::history_cursor::HistoryCursor;

/// Longest sleep while a capture is paused: other queues recycle its frames, and do not wake this one.
const PAUSED_NS: u64 = 5_000_000;

impl ReceiveLoop {
    /// Nanoseconds until a capture must be closed, or until the next tick.
    fn until_due(&self, now: u64) -> u64 {
        // Those that wait for their writers cannot be closed before they have read their windows.
        let reading = self.cursors.iter().filter(|c| !c.waits_for_writer());
        let behind = reading.map(|c| c.captures.next_end_ns());
        let next_end_ns = behind.fold(self.captures.next_end_ns(), u64::min);
        let close_at_ns = next_end_ns.saturating_add(self.ring.visibility_delay_ns());
        let longest = if self.may_force_flush() {
            PAUSED_NS
        } else {
            TICK_NS
        };
        close_at_ns.saturating_sub(now).min(longest)
    }

    pub(super) fn wait_for_events(&mut self, now: u64) {
        let waits_for_disk = self.disk.as_ref().is_some_and(|disk| !disk.has_room(&self.pool));
        if waits_for_disk || self.cursors.iter().any(HistoryCursor::waits_for_writer) {
            self.pool.returns.wake_on_next();
            if self.recycle_returned() {
                return;
            }
        }
        let timeout = if self.ring.polls_driver() {
            Duration::ZERO
        } else {
            Duration::from_nanos(self.until_due(now))
        };
        let ring = self.ring.poll_fd();
        let mut fds = [
            PollFd::from_borrowed_fd(ring, PollFlags::IN),
            PollFd::new(&self.wake, PollFlags::IN),
        ];
        let timeout = Timespec {
            tv_sec: 0,
            tv_nsec: timeout.as_nanos() as i64,
        };
        let _ = poll(&mut fds, Some(&timeout));
        if fds[1].revents().contains(PollFlags::IN) {
            let _ = rustix::io::read(&self.wake, &mut [0u8; 8]);
        }
        if fds[0].revents().contains(PollFlags::ERR) {
            self.report_socket_error();
        }
    }

    fn report_socket_error(&mut self) {
        // A link that is down is reported as such elsewhere, and recovers without reopening the ring.
        if let Ok(Err(e)) = rustix::net::sockopt::socket_error(self.ring.poll_fd())
            && e != rustix::io::Errno::NETDOWN
        {
            self.report_problem(Some(format!("receive socket error: {e}")));
            self.has_problem = true;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

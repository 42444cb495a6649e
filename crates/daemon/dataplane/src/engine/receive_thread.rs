//! A receive thread: serves one or more queues in turn, and sleeps when all of them are empty.
//!
//! There are no more receive threads than cores. More of them would wake each other's core for a few frames at a time, and leave
//! the writers a smaller share of it.

use std::io;

use std::thread::JoinHandle;
use std::time::Duration;

use rustix::event::{PollFd, Timespec, poll};

use super::receive_loop::{ReceiveLoop, StepOutcome};
use crate::ring::queue::RingBacklogLevel;
use crate::{clock, cpu};

/// How long the thread leaves its core to writers that it outruns.
const WRITERS_TURN: Duration = Duration::from_micros(500);
/// Each batch begins with cold caches, also for the analyzers. So a small one grows for up to so many further delays.
const FURTHER_DELAYS: usize = 3;

struct ReceiveThread {
    queues: Vec<ReceiveLoop>,
}

/// Starts the threads for the queues of a tap, and adds them to `threads`.
pub(super) fn start(queues: Vec<ReceiveLoop>, threads: &mut Vec<JoinHandle<()>>) -> io::Result<()> {
    let cores = cpu::receiving_cores();
    for (number, queues) in distribute(queues, cores).into_iter().enumerate() {
        let thread = ReceiveThread { queues };
        let builder = std::thread::Builder::new().name(format!("trawl-rx-{number}"));
        threads.push(builder.spawn(move || thread.run())?);
    }
    Ok(())
}

/// Deals the queues out to at most so many threads. Neighbours get different ones, since some NICs use only their first queues.
fn distribute<Q>(queues: Vec<Q>, threads: usize) -> Vec<Vec<Q>> {
    let count = threads.min(queues.len());
    let mut shares: Vec<Vec<Q>> = std::iter::repeat_with(Vec::new).take(count).collect();
    for (number, queue) in queues.into_iter().enumerate() {
        shares[number % count].push(queue);
    }
    shares
}

impl ReceiveThread {
    fn run(mut self) {
        let _reserved = cpu::reserve();
        let mut was_busy = false;
        while !self.queues.is_empty() {
            let (mut is_drained, mut has_work) = (true, false);
            self.queues.retain_mut(|queue| match queue.step() {
                StepOutcome::Busy => {
                    is_drained = false;
                    has_work |= !queue.outruns_writers();
                    true
                }
                StepOutcome::Drained => true,
                StepOutcome::Stopped => false,
            });
            if is_drained {
                self.sleep(was_busy);
            } else if !has_work {
                std::thread::sleep(WRITERS_TURN);
            }
            was_busy = !is_drained;
        }
    }

    fn sleep(&mut self, was_busy: bool) {
        // `None`, for a queue that must not wait, is the least.
        let delay = self.queues.iter().map(ReceiveLoop::batch_delay).min().flatten();
        match delay {
            Some(delay) if was_busy => self.gather(delay),
            _ => self.wait_for_events(),
        }
    }

    /// Lets frames gather. After the first delay, a command ends that.
    fn gather(&mut self, delay: Duration) {
        std::thread::sleep(delay);
        for _ in 0..FURTHER_DELAYS {
            let backlog = self.queues.iter_mut().map(ReceiveLoop::backlog_level).max();
            if backlog != Some(RingBacklogLevel::Few) || self.poll(false, delay) {
                break;
            }
        }
    }

    /// Sleeps until frames, commands or returned buffers arrive for any queue; with busy polling it only checks.
    fn wait_for_events(&mut self) {
        let now = clock::realtime_ns();
        let timeouts = self.queues.iter_mut().map(|queue| queue.prepare_wait(now));
        let timeout = timeouts.min().unwrap_or(Duration::ZERO);
        self.poll(true, timeout);
    }

    /// Waits for a command, and `with_rings` also for frames. Returns false after the timeout.
    fn poll(&mut self, with_rings: bool, timeout: Duration) -> bool {
        let mut fds: Vec<PollFd<'_>> = self
            .queues
            .iter()
            .flat_map(|queue| queue.poll_fds(with_rings))
            .collect();
        let ready = poll(&mut fds, Timespec::try_from(timeout).ok().as_ref());
        let events: Vec<_> = fds.iter().map(PollFd::revents).collect();
        for (queue, events) in self.queues.iter_mut().zip(events.as_chunks().0) {
            queue.finish_wait(*events);
        }
        ready != Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_dealt_out_to_no_more_threads_than_cores() {
        assert_eq!(distribute((0..5).collect(), 2), [vec![0, 2, 4], vec![1, 3]]);
        assert_eq!(distribute((0..2).collect(), 8), [vec![0], vec![1]]);
        assert!(distribute(Vec::<u8>::new(), 8).is_empty());
    }
}

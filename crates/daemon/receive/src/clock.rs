//! `CLOCK_REALTIME` and `CLOCK_MONOTONIC` in nanoseconds. In a simulation, both show its virtual time.

use std::time::Instant;

use rustix::time::{ClockId, clock_gettime};

use crate::threads::with_scheduler;

pub const SECOND_NS: u64 = 1_000_000_000;

/// Smaller backward steps of the clock are hidden: stamps stand still until the clock has caught up. A larger step
/// ends captures and resets the history.
pub const STEP_NS: u64 = SECOND_NS;
/// The time of an event has whole microseconds, so it can precede the stamp of its packet.
pub const EVENT_PRECISION_NS: u64 = 1000;

fn read(clock: ClockId) -> u64 {
    if let Some(now_ns) = with_scheduler(|scheduler| scheduler.now().0) {
        return now_ns;
    }
    let now = clock_gettime(clock);
    now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned()
}

/// Nanoseconds since the epoch.
#[must_use]
pub fn realtime_ns() -> u64 {
    read(ClockId::Realtime)
}

/// Nanoseconds of `CLOCK_MONOTONIC`, the clock of `bpf_ktime_get_ns`.
#[must_use]
pub fn monotonic_ns() -> u64 {
    read(ClockId::Monotonic)
}

/// [`Instant::now`], for deadlines that follow the virtual time of a simulation.
#[must_use]
pub fn instant() -> Instant {
    with_scheduler(|scheduler| scheduler.now().1).unwrap_or_else(Instant::now)
}

/// Offset from monotonic to realtime stamps. Reads the realtime clock between two monotonic readings and takes the
/// quickest of many tries: a preemption in between causes an error of half its length at most.
#[must_use]
pub fn monotonic_to_realtime_ns() -> i128 {
    (0..20)
        .map(|_| {
            let (before, real, after) = (monotonic_ns(), realtime_ns(), monotonic_ns());
            (
                after - before,
                i128::from(real) - i128::from(before.midpoint(after)),
            )
        })
        .min_by_key(|(pause, _)| *pause)
        .map_or(0, |(_, offset)| offset)
}

//! Carries a shunt over the end of its second while the overload lasts.
//!
//! A ring that must fill anew in each second overflows whenever the receive thread waits for a CPU at that moment. But with a
//! shunt, no backlog shows that the overload has ended. So the shunt pauses, and less often each time that it was needed again.

use super::Priority;

const SECOND_NS: u64 = 1_000_000_000;
const MAX_SECONDS: u64 = 16;
/// A backlog that returns within so many seconds after a hold belongs to the same overload.
const RETURN_SECONDS: u64 = 2;

#[derive(Debug, Default)]
pub(super) struct Hold {
    level: Option<Priority>,
    /// The second of the clock with which it ends, and how many it has after its first. A single backlog has none.
    last_second: u64,
    seconds: u64,
    has_backlog: bool,
}

impl Hold {
    /// Takes what the buffers demand now. Returns what is shunted.
    pub fn level(&mut self, demanded: Option<Priority>, now_ns: u64) -> Option<Priority> {
        let second = now_ns / SECOND_NS;
        let had_backlog = std::mem::replace(&mut self.has_backlog, demanded.is_some());
        if self.has_backlog && had_backlog {
            self.last_second = self.last_second.max(second);
        } else if self.has_backlog && (self.level.is_none() || second > self.last_second) {
            let has_returned = self.level.is_some() && second <= self.last_second + RETURN_SECONDS;
            self.seconds = u64::from(has_returned) * (4 * self.seconds).clamp(1, MAX_SECONDS);
            (self.level, self.last_second) = (None, second + self.seconds);
        }
        self.level = self.level.max(demanded);
        match self.seconds > 0 && second <= self.last_second {
            true => self.level,
            false => demanded,
        }
    }
}

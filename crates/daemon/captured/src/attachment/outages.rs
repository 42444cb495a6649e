//! Remembers when an interface could not receive, so that a capture does not pass that time off as a silent wire.
//!
//! The link is polled, so each period is widened to the last and the next time at which it is known to have worked.

use std::collections::VecDeque;
use std::ops::Range;

/// Beyond this, the two periods that are closest to each other become one.
const MAX_PERIODS: usize = 32;
/// The end of a period that lasts.
const OPEN: u64 = u64::MAX;

/// Periods in nanoseconds since the epoch, the oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Periods(VecDeque<Range<u64>>);

impl Periods {
    /// Has no effect while a period lasts.
    fn begin(&mut self, from_ns: u64) {
        if let Some(last) = self.0.back_mut().filter(|last| last.end >= from_ns) {
            // The clock may have been set back.
            *last = last.start.min(from_ns)..OPEN;
            return;
        }
        self.0.push_back(from_ns..OPEN);
        let distance = |at: &usize| self.0[*at].start.saturating_sub(self.0[at - 1].end);
        if self.0.len() > MAX_PERIODS
            && let Some(at) = (1..self.0.len()).min_by_key(distance)
        {
            self.0[at - 1].end = self.0[at].end;
            self.0.remove(at);
        }
    }

    fn end(&mut self, until_ns: u64) {
        if let Some(last) = self.0.back_mut().filter(|last| last.end == OPEN) {
            last.end = until_ns;
        }
    }

    /// Their parts within a window.
    pub fn within(&self, window: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let parts = self
            .0
            .iter()
            .map(move |period| period.start.max(window.start)..period.end.min(window.end));
        parts.filter(|part| !part.is_empty())
    }
}

/// One poll of a link.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkSample {
    pub at_ns: u64,
    pub is_up: bool,
    pub carrier_changes: Option<u32>,
    /// 0 when no packet has arrived.
    pub last_packet_ns: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Outages {
    pub down: Periods,
    /// While the other interfaces of its tap received.
    pub silent: Periods,
    last: Option<LinkSample>,
}

impl Outages {
    pub fn add(&mut self, now: LinkSample) {
        let before = self.last.replace(now).unwrap_or(now);
        let changes = now
            .carrier_changes
            .zip(before.carrier_changes)
            .map_or(0, |(now, before)| now.wrapping_sub(before));
        // Two changes are a loss of the carrier between two polls, which packets may have followed.
        if changes > 1 {
            self.down.begin(before.at_ns);
        } else if !now.is_up || (changes == 1 && before.is_up) {
            self.down.begin(before.at_ns.max(now.last_packet_ns + 1));
        }
        if now.is_up {
            self.down.end(now.at_ns);
        }
    }

    /// Notes since when the interface is silent, or that it is not.
    pub fn set_silent(&mut self, since_ns: Option<u64>, now_ns: u64) {
        match since_ns {
            Some(since_ns) => self.silent.begin(since_ns),
            None => self.silent.end(now_ns),
        }
    }

    /// For the next opening of the interface, which resets its link by itself.
    pub fn carried_over(&self) -> Self {
        Self {
            last: None,
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn down(samples: impl IntoIterator<Item = (u64, bool, u32, u64)>) -> Vec<(u64, u64)> {
        let mut outages = Outages::default();
        for (at_ns, is_up, changes, last_packet_ns) in samples {
            outages.add(LinkSample {
                at_ns,
                is_up,
                carrier_changes: Some(changes),
                last_packet_ns,
            });
        }
        outages
            .down
            .within(0..100_000)
            .map(|period| (period.start, period.end))
            .collect()
    }

    #[test]
    fn outage_lasts_from_the_last_packet_to_the_next_poll() {
        assert_eq!(down([(10, true, 0, 9), (20, true, 0, 9)]), []);
        assert_eq!(down([(10, true, 0, 9), (20, false, 1, 14)]), [(15, 100_000)]);
        assert_eq!(
            down([
                (10, true, 0, 0),
                (20, false, 1, 0),
                (30, false, 1, 0),
                (40, true, 2, 39)
            ]),
            [(10, 40)]
        );
    }

    #[test]
    fn flap_between_two_polls_is_an_outage() {
        assert_eq!(down([(10, true, 0, 9), (20, true, 2, 19)]), [(10, 20)]);
    }

    #[test]
    fn endless_flapping_forgets_no_outage_in_bounded_memory() {
        let periods = down((0..1000).map(|poll| (poll * 10, poll % 4 != 2, 0, 0)));
        assert_eq!(periods.len(), MAX_PERIODS);
        for at in (20..10_000).step_by(40) {
            assert!(periods.iter().any(|(from, until)| (*from..*until).contains(&at)));
        }
    }
}

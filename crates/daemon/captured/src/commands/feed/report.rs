//! Counts what a fed program has read and missed, and decides what to tell its user.

use trawl_control::{AttachmentStatus, FeedStatus};
use trawl_feed::INTERFACE;

use crate::output::Line;

/// A packet that has waited so long in a ring is reported.
const MAX_WAIT_NS: u64 = 5_000_000_000;

#[derive(Clone, Copy, Default)]
struct Counts {
    read: u64,
    unread: u64,
    dropped: u64,
    /// In the NIC, or in the receive ring of the daemon.
    lost_before: u64,
    filtered: u64,
    cut_off: u64,
    encrypted: u64,
    tzsp_errors: u64,
    wrong_checksums: u64,
}

/// Covers all feeds that the program has had.
#[derive(Default)]
pub(super) struct Report {
    earlier: Counts,
    current: Counts,
    /// The losses of the tap when the current feed began.
    lost_at_start: Option<u64>,
    was_interrupted: bool,
    oldest_unread_ns: Option<u64>,
    problem: Option<String>,
    /// The totals at the last warnings.
    warned_counts: Counts,
    /// The lasting condition that the last warnings named.
    warned_condition: Option<String>,
}

impl Report {
    /// Returns a message when the interface has got or lost a problem.
    pub fn update(&mut self, tap: &AttachmentStatus, feed: &FeedStatus) -> Option<Line> {
        let interfaces = tap.counters_by_interface();
        let losses = interfaces.iter().flat_map(|c| [c.dropped_ring, c.dropped_nic]);
        let lost = losses.flatten().sum();
        let rings = feed.rings.unwrap_or_default();
        self.oldest_unread_ns = rings.oldest_unread_ns;
        self.current = Counts {
            read: rings.read,
            unread: feed.packets.saturating_sub(rings.read),
            dropped: feed.dropped,
            lost_before: u64::saturating_sub(lost, *self.lost_at_start.get_or_insert(lost)),
            filtered: feed.filtered.unwrap_or(0),
            cut_off: feed.cut_off.unwrap_or(0),
            encrypted: feed.encrypted.unwrap_or(0),
            tzsp_errors: feed.tzsp_errors.unwrap_or(0),
            wrong_checksums: feed.wrong_checksums.unwrap_or(0),
        };
        let before = std::mem::replace(&mut self.problem, tap.problem.clone());
        (before != self.problem).then(|| match &self.problem {
            Some(problem) if tap.is_partial() => {
                Line::Warning(format!("a part of the traffic is missing: {problem}"))
            }
            Some(problem) => Line::Warning(format!("no packets arrive: {problem}")),
            None => Line::Info("the interface works again".into()),
        })
    }

    pub fn end_feed(&mut self) {
        self.earlier = self.sum();
        self.current = Counts::default();
        self.lost_at_start = None;
        self.oldest_unread_ns = None;
        self.was_interrupted = true;
    }

    /// Messages about what has changed since the last call: the condition of the program, and the losses.
    pub fn changes(&mut self, unread_rings: u32, now_ns: u64) -> Vec<Line> {
        let is_late = |stamp_ns: u64| now_ns.saturating_sub(stamp_ns) > MAX_WAIT_NS;
        let condition = if unread_rings > 0 {
            Some(format!(
                "rings without a reader: {unread_rings}; unless the program is still starting, it must use a shared libpcap, and open {INTERFACE} once for each of --threads"
            ))
        } else {
            let advice = "packets wait for more than 5 s: the program has stopped, or is too slow";
            self.oldest_unread_ns.is_some_and(is_late).then(|| advice.into())
        };
        let now = self.sum();
        let before = std::mem::replace(&mut self.warned_counts, now);
        let reported = std::mem::replace(&mut self.warned_condition, condition.clone());
        let losses = [
            (
                now.dropped.saturating_sub(before.dropped),
                "because the program does not read fast enough",
            ),
            (
                now.lost_before.saturating_sub(before.lost_before),
                "before the feed; `trawl-captured watch` shows where",
            ),
            (
                now.tzsp_errors.saturating_sub(before.tzsp_errors),
                "because their datagrams of TZSP or another tunnel were damaged or lacked a fragment",
            ),
        ];
        let losses = losses.into_iter().filter(|(count, _)| *count > 0);
        let change = (condition != reported).then(|| match condition {
            Some(condition) => Line::Warning(condition),
            None => Line::Info("the program reads all its rings now".into()),
        });
        change
            .into_iter()
            .chain(
                losses.map(|(count, cause)| Line::Warning(format!("{count} more packets were lost {cause}"))),
            )
            .collect()
    }

    fn sum(&self) -> Counts {
        let (a, b) = (self.earlier, self.current);
        Counts {
            read: a.read + b.read,
            unread: a.unread + b.unread,
            dropped: a.dropped + b.dropped,
            lost_before: a.lost_before + b.lost_before,
            filtered: a.filtered + b.filtered,
            cut_off: a.cut_off + b.cut_off,
            encrypted: a.encrypted + b.encrypted,
            tzsp_errors: a.tzsp_errors + b.tzsp_errors,
            wrong_checksums: a.wrong_checksums + b.wrong_checksums,
        }
    }
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sum = self.sum();
        write!(
            f,
            "feed: {} packets read, {} unread, {} lost to a full ring, {} lost before the feed, {} filtered, {} cut off",
            sum.read, sum.unread, sum.dropped, sum.lost_before, sum.filtered, sum.cut_off
        )?;
        if sum.encrypted > 0 {
            write!(f, ", {} cut as encrypted", sum.encrypted)?;
        }
        if sum.tzsp_errors > 0 {
            write!(f, ", {} tunnel errors", sum.tzsp_errors)?;
        }
        if sum.wrong_checksums > 0 {
            write!(f, ", {} wrong checksums", sum.wrong_checksums)?;
        }
        if self.was_interrupted {
            f.write_str("; the feed was interrupted, so more packets were lost than are counted")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(report: &mut Report, unread_rings: u32) -> Vec<String> {
        report
            .changes(unread_rings, 0)
            .iter()
            .map(Line::to_string)
            .collect()
    }

    #[test]
    fn encrypted_bulk_is_summed_over_feeds_and_is_no_loss() {
        let mut report = Report::default();
        assert!(!report.to_string().contains("encrypted"));
        report.current.encrypted = 3;
        report.end_feed();
        report.current.encrypted = 4;
        assert_eq!(changes(&mut report, 0), [""; 0]);
        assert!(report.to_string().contains("0 cut off, 7 cut as encrypted"));
    }

    #[test]
    fn each_loss_and_each_condition_is_reported_once() {
        let mut report = Report::default();
        (report.current.dropped, report.current.lost_before) = (3, 4);
        let first = changes(&mut report, 2);
        assert!(first[0].contains("rings without a reader: 2;"), "{first:?}");
        assert!(
            first[1].contains(" 3 more") && first[2].contains(" 4 more"),
            "{first:?}"
        );
        assert_eq!(changes(&mut report, 2), [""; 0]);
        report.end_feed();
        report.current.dropped = 1;
        let second = changes(&mut report, 0);
        assert_eq!(second[0], "the program reads all its rings now");
        assert!(second.len() == 2 && second[1].contains(" 1 more"), "{second:?}");
    }

    #[test]
    fn a_condition_is_a_warning_and_its_end_is_not() {
        let mut report = Report::default();
        assert!(matches!(report.changes(1, 0)[..], [Line::Warning(_)]));
        assert!(matches!(report.changes(0, 0)[..], [Line::Info(_)]));
    }
}

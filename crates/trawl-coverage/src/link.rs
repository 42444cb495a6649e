//! Whether the packets of a link arrive.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_control::AttachmentStatus;

use crate::{Kind, Problem, Tracker, mirror};

/// How long a link may carry no unicast frame, unless its tap sets `maxSilence`.
pub const DEFAULT_MAX_SILENCE: Duration = Duration::from_secs(300);
const LOSS_WINDOW: SignedDuration = SignedDuration::from_secs(60);
/// Fewer lost frames within that window are no problem, whatever their share.
const MIN_LOST: u64 = 100;

#[derive(Clone, Copy, Debug)]
struct CounterSample {
    at: Timestamp,
    packets: u64,
    lost: u64,
}

/// Judges the statuses of one attachment, which it needs about every second.
#[derive(Clone, Debug)]
pub struct LinkMonitor {
    max_silence: Duration,
    /// These two outlast a restart of the daemon. Before the first frame, they are the time of the first attachment.
    last_packet: Option<Timestamp>,
    last_unicast: Option<Timestamp>,
    samples: VecDeque<CounterSample>,
    mirror: mirror::MirrorMonitor,
    tracker: Tracker,
}

impl LinkMonitor {
    pub fn new(max_silence: Duration) -> Self {
        Self {
            max_silence,
            last_packet: None,
            last_unicast: None,
            samples: VecDeque::new(),
            mirror: mirror::MirrorMonitor::default(),
            tracker: Tracker::default(),
        }
    }

    /// Takes the last problems of an earlier process, so that a restart does not make a dead mirror look healthy.
    pub fn resume(&mut self, earlier: &[Problem]) {
        for problem in earlier {
            match problem.kind {
                Kind::Silent => (self.last_packet, self.last_unicast) = (problem.since, problem.since),
                Kind::BroadcastsOnly => self.last_unicast = problem.since,
                _ => {}
            }
        }
    }

    /// The problems of the link. The error says why the daemon has no status of it.
    pub fn observe(&mut self, status: Result<&AttachmentStatus, &str>, now: Timestamp) -> Vec<Problem> {
        let found = match status {
            Err(cause) => vec![Problem::new(Kind::NoInterface, cause)],
            Ok(status) => {
                let (silence, loss) = (self.silence(status, now), self.loss(status, now));
                let has_gaps = loss.is_some() || status.is_partial();
                let faults = self.mirror.faults(status, has_gaps, now);
                match (outage(status), silence) {
                    (Some(outage), _) if outage.kind != Kind::InterfaceDown => vec![outage],
                    // The samples of the traffic are from before the silence.
                    (outage, Some(silence)) => outage.into_iter().chain([silence]).collect(),
                    (outage, None) => outage.into_iter().chain(loss).chain(faults).collect(),
                }
            }
        };
        self.tracker.update(found, now).to_vec()
    }

    fn silence(&mut self, status: &AttachmentStatus, now: Timestamp) -> Option<Problem> {
        let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).ok();
        let overdue = |last: &mut Option<Timestamp>, reported_ns: Option<u64>| {
            let known = reported_ns
                .and_then(time)
                .or(*last)
                .or(time(status.attached_at_ns))?;
            // The clock may have been set back.
            let since = *last.insert(known.min(now));
            (now.duration_since(since).unsigned_abs() > self.max_silence).then_some(since)
        };
        let any = overdue(&mut self.last_packet, status.last_packet_ns);
        let unicast = overdue(&mut self.last_unicast, mirror::last_unicast_ns(status));
        // A few broadcasts must not move the start.
        Some(match (any, unicast?) {
            (Some(_), since) => silent().since(since),
            (None, since) => {
                Problem::new(Kind::BroadcastsOnly, "only broadcast and multicast frames arrive").since(since)
            }
        })
    }

    fn loss(&mut self, status: &AttachmentStatus, now: Timestamp) -> Option<Problem> {
        let (counters, packets) = (status.counters, status.counters.packets);
        let lost = counters
            .dropped_ring
            .unwrap_or(0)
            .saturating_add(counters.dropped_nic.unwrap_or(0));
        // The counters start again with the daemon.
        self.samples.retain(|old| {
            now.duration_since(old.at).abs() <= LOSS_WINDOW && old.packets <= packets && old.lost <= lost
        });
        self.samples.push_back(CounterSample {
            at: now,
            packets,
            lost,
        });
        let first = self.samples[0];
        let lost = lost - first.lost;
        let percent = lost
            .saturating_mul(100)
            .checked_div(lost.saturating_add(packets - first.packets))?;
        let before_loss = self.samples.iter().rfind(|sample| sample.lost == first.lost)?;
        (lost >= MIN_LOST && percent >= 1).then(|| {
            let message =
                format!("the NIC or the receive ring lost {percent} % of the frames in the last minute");
            Problem::new(Kind::PacketLoss, message).since(before_loss.at)
        })
    }
}

pub(crate) fn silent() -> Problem {
    Problem::new(Kind::Silent, "no packet arrives, although the link is up")
}

fn outage(status: &AttachmentStatus) -> Option<Problem> {
    let message = status
        .problem
        .as_deref()
        .or((!status.link_up).then_some("the link is down"))?;
    let kind = if status.is_partial() {
        Kind::InterfaceDown
    } else if status.closed || status.link_up {
        Kind::NoInterface
    } else {
        Kind::LinkDown
    };
    Some(Problem::new(kind, message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(second: u64) -> Timestamp {
        Timestamp::from_second(second as i64).unwrap()
    }

    fn status(attached: u64, last_packet: Option<u64>) -> AttachmentStatus {
        let ns = |second| second * 1_000_000_000;
        serde_json::from_value(json!({"tap": {"namespace": "n", "name": "t", "uid": "t"}, "ifindex": 1, "mode": "copy",
            "source": {"type": "MirrorInterface", "value": {"interface": "a", "promiscuous": true}}, "modeProved": true,
            "modeRefusals": [], "linkUp": true, "attachedAtNs": ns(attached), "lastPacketNs": last_packet.map(ns),
            "activeCaptures": 0, "counters": {"packets": 0, "bytes": 0}}))
        .unwrap()
    }

    #[test]
    fn silence_counts_from_the_last_packet_through_restarts() {
        let (mut monitor, found) = (LinkMonitor::new(DEFAULT_MAX_SILENCE), [silent().since(at(100))]);
        assert_eq!(monitor.observe(Ok(&status(0, Some(100))), at(400)), []);
        assert_eq!(
            monitor.observe(Err("no daemon"), at(401))[0].kind,
            Kind::NoInterface
        );
        assert_eq!(monitor.observe(Ok(&status(402, None)), at(402)), found);
        for (max_silence, expected) in [(300, &found[..]), (3600, &[])] {
            let mut next = LinkMonitor::new(Duration::from_secs(max_silence));
            next.resume(&found);
            assert_eq!(next.observe(Ok(&status(500, None)), at(500)), expected);
            assert_eq!(next.observe(Ok(&status(500, Some(501))), at(501)), []);
        }
    }

    #[test]
    fn clock_that_is_set_back_hides_no_silence() {
        let (mut monitor, status) = (LinkMonitor::new(DEFAULT_MAX_SILENCE), status(90_000, None));
        assert_eq!(monitor.observe(Ok(&status), at(0)), []);
        assert_eq!(monitor.observe(Ok(&status), at(301)), [silent().since(at(0))]);
    }

    #[test]
    fn loss_counts_for_a_minute_from_one_percent_on() {
        let (mut monitor, mut status) = (LinkMonitor::new(Duration::MAX), status(0, None));
        for (second, packets, lost, problems) in [
            (0, 0, 5000, 0),
            (1, 1, 5099, 0),
            (2, 99_000, 5999, 0),
            (3, 99_000, 6000, 1),
            (63, 99_001, 6000, 0),
            (64, 0, 0, 0),
        ] {
            (status.counters.packets, status.counters.dropped_ring) = (packets, Some(lost));
            assert_eq!(
                monitor.observe(Ok(&status), at(second)).len(),
                problems,
                "{second}"
            );
        }
    }
}

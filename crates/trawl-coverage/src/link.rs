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
    tracker: Tracker,
}

impl LinkMonitor {
    pub fn new(max_silence: Duration) -> Self {
        Self {
            max_silence,
            last_packet: None,
            last_unicast: None,
            samples: VecDeque::new(),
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
                match (outage(status), silence) {
                    (Some(outage), _) if outage.kind != Kind::InterfaceDown => vec![outage],
                    // The samples of the traffic are from before the silence.
                    (outage, Some(silence)) => outage.into_iter().chain([silence]).collect(),
                    (outage, None) => outage
                        .into_iter()
                        .chain(loss)
                        .chain(mirror::faults(status))
                        .collect(),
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

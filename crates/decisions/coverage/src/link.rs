//! Whether the packets of a link arrive.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use trawl_control::AttachmentStatus;

use crate::{Kind, Problem, Tracker, mirror};

/// How long a link may carry no unicast frame, unless its tap sets `maxSilence`.
pub const DEFAULT_MAX_SILENCE: Duration = Duration::from_secs(300);
/// How long a link that returns from an outage may take for its first frames.
const RETURN_GRACE: Duration = Duration::from_secs(60);
const LOSS_WINDOW: SignedDuration = SignedDuration::from_secs(60);
/// Fewer lost frames within that window are no problem, whatever their share.
const MIN_LOST: u64 = 100;

#[derive(Clone, Copy, Debug)]
struct CounterSample {
    at: Timestamp,
    packets: u64,
    lost: u64,
    /// The part of `lost` that the kernel dropped as bulk.
    shunted: u64,
    /// The part of `lost` that never reached the kernel.
    lost_in_nic: u64,
    /// The part of `packets` that needed room in the ring.
    received: u64,
}

/// Judges the statuses of one attachment, which it needs about every second.
#[derive(Clone, Debug)]
pub struct LinkMonitor {
    max_silence: Duration,
    /// These two outlast a restart of the daemon. Before the first frame, they are the time of the first attachment.
    last_packet: Option<Timestamp>,
    last_unicast: Option<Timestamp>,
    last_outage: Option<Timestamp>,
    last_alert: Option<Timestamp>,
    /// Whether an earlier process knew of a recent alert.
    had_alert: bool,
    /// The start of a silence that was reported, and has not ended.
    silent_since: Option<Timestamp>,
    had_no_packet: bool,
    is_losing: bool,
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
            last_outage: None,
            last_alert: None,
            had_alert: false,
            silent_since: None,
            had_no_packet: false,
            is_losing: false,
            samples: VecDeque::new(),
            mirror: mirror::MirrorMonitor::default(),
            tracker: Tracker::default(),
        }
    }

    /// Takes what an earlier process knew, so that a restart does not make a dead mirror look healthy.
    pub fn resume(&mut self, earlier: &[Problem], last_packet: Option<Timestamp>) {
        let since = |kind| earlier.iter().find(|problem| problem.kind == kind)?.since;
        self.silent_since = [Kind::Silent, Kind::BroadcastsOnly, Kind::MostlyBroadcasts]
            .into_iter()
            .find_map(since);
        self.had_alert = since(Kind::MostlyBroadcasts).is_some();
        self.last_packet = last_packet.or(since(Kind::Silent));
        self.last_unicast = self.silent_since.into_iter().chain(last_packet).min();
    }

    /// Takes the time of the newest alert on the IP traffic of this link, if one is known.
    pub fn note_alert(&mut self, time: Option<Timestamp>) {
        self.last_alert = self.last_alert.max(time);
    }

    /// Notes that the user runs Suricata. Without a feed, it decodes fewer headers than Trawl does.
    pub fn note_external_suricata(&mut self) {
        self.mirror.has_external_suricata = true;
    }

    /// The problems of the link. The error says why the daemon has no status of it.
    pub fn observe(&mut self, status: Result<&AttachmentStatus, &str>, now: Timestamp) -> Vec<Problem> {
        let outage = status.map_or_else(|cause| Some(Problem::new(Kind::NoInterface, cause)), outage);
        let is_down = outage
            .as_ref()
            .is_some_and(|outage| outage.kind != Kind::InterfaceDown);
        self.last_outage = is_down.then_some(now).or(self.last_outage);
        let mut found = Vec::from_iter(outage);
        if let Ok(status) = status {
            let (silence, loss) = (self.silence(status, now), self.loss(status, now));
            let faults = self
                .mirror
                .faults(status, loss.is_some() || status.is_partial(), now);
            match silence {
                _ if is_down => {}
                // The samples of the traffic are from before the silence.
                Some(silence) if silence.kind == Kind::Silent => found.push(silence),
                Some(broadcasts) => found.extend([broadcasts].into_iter().chain(loss)),
                None => found.extend(loss.into_iter().chain(faults)),
            }
        }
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
        let up_since = [time(status.attached_at_ns), self.last_outage]
            .into_iter()
            .flatten()
            .filter(|at| *at <= now)
            .max();
        let is_settled = up_since
            .is_none_or(|at| now.duration_since(at).unsigned_abs() > RETURN_GRACE.min(self.max_silence));
        // Neither an outage nor a few broadcasts move the start.
        self.silent_since = unicast.and(self.silent_since.or(unicast.max(up_since).filter(|_| is_settled)));
        // The daemon counts the first frames after a silence before it has examined them.
        let had_no_packet = std::mem::replace(&mut self.had_no_packet, any.is_some());
        let resumed_alert = std::mem::take(&mut self.had_alert).then_some(now);
        self.last_alert = self.last_alert.max(resumed_alert).map(|at| at.min(now));
        let has_alerts =
            (self.last_alert).is_some_and(|at| now.duration_since(at).unsigned_abs() <= self.max_silence);
        let problem = match any.is_some() || had_no_packet {
            true => silent(),
            // It stays a warning, because rules also fire on the broadcasts that every switch port gets.
            false if has_alerts => Problem::new(
                Kind::MostlyBroadcasts,
                "alerts are raised, but nearly all frames are broadcasts or multicasts",
            ),
            false => Problem::new(Kind::BroadcastsOnly, "only broadcast and multicast frames arrive"),
        };
        Some(problem.since(self.silent_since?))
    }

    fn loss(&mut self, status: &AttachmentStatus, now: Timestamp) -> Option<Problem> {
        let (counters, packets) = (status.counters, status.counters.packets);
        let lost_in_nic = counters.dropped_nic.unwrap_or(0);
        let lost = counters.dropped_ring.unwrap_or(0).saturating_add(lost_in_nic);
        // The counters start again with the daemon.
        self.samples.retain(|old| {
            now.duration_since(old.at).abs() <= LOSS_WINDOW && old.packets <= packets && old.lost <= lost
        });
        self.samples.push_back(CounterSample {
            at: now,
            packets,
            lost,
            shunted: counters.shunted.unwrap_or(0),
            lost_in_nic,
            received: counters.received(),
        });
        let first = self.samples[0];
        let shunted = counters.shunted.unwrap_or(0).saturating_sub(first.shunted);
        let lost = lost - first.lost;
        let (arrived, lost_in_nic) = (
            packets - first.packets,
            lost_in_nic.saturating_sub(first.lost_in_nic),
        );
        let permille =
            |lost: u64, others: u64| lost.saturating_mul(1000) / lost.saturating_add(others).max(1);
        // Bulk that the kernel cuts must not hide that the ring loses the rest.
        let received = counters.received().saturating_sub(first.received);
        let permille = permille(lost, arrived).max(permille(lost.saturating_sub(lost_in_nic), received));
        // It ends below half of the thresholds, so that it does not flap.
        let divisor = if self.is_losing { 2 } else { 1 };
        self.is_losing = shunted > 0 || (lost >= MIN_LOST / divisor && permille >= 10 / divisor);
        let before_loss = self.samples.iter().rfind(|sample| sample.lost == first.lost)?;
        self.is_losing.then(|| {
            let percent = (permille + 5) / 10;
            let message = match lost.saturating_sub(shunted) {
                _ if shunted == 0 => format!("the NIC or the receive ring lost {percent} % of the frames in the last minute"),
                others => format!(
                    "the sensor was overloaded in the last minute: it gave up {shunted} frames of fast flows, and lost {others} others"
                ),
            };
            Problem::new(Kind::PacketLoss, message).since(before_loss.at)
        })
    }
}

fn silent() -> Problem {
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

/// Whether a problem says only that the capture daemon has not answered in time. Released statuses and stored periods
/// give that no kind of its own.
pub fn is_timeout_of_daemon(kind: Kind, message: &str) -> bool {
    kind == Kind::NoInterface && message.starts_with(trawl_control::TIMED_OUT)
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
        assert_eq!(monitor.observe(Ok(&status(0, Some(100))), at(401)), found);
        assert_eq!(
            monitor.observe(Err("no daemon"), at(401))[0].kind,
            Kind::NoInterface
        );
        assert_eq!(monitor.observe(Ok(&status(402, None)), at(402)), found);
        for (max_silence, expected) in [(300, &found[..]), (3600, &[])] {
            let mut next = LinkMonitor::new(Duration::from_secs(max_silence));
            next.resume(&found, None);
            assert_eq!(next.observe(Ok(&status(500, None)), at(500)), expected);
            assert_eq!(next.observe(Ok(&status(500, Some(501))), at(501)), []);
        }
    }

    #[test]
    fn broadcasts_are_a_warning_while_alerts_are_raised_and_across_a_restart() {
        let observe = |monitor: &mut LinkMonitor, second| {
            let mut status = status(0, Some(second));
            status.mirror = Some(Default::default());
            monitor.observe(Ok(&status), at(second))
        };
        let [mut monitor, mut next] = [(); 2].map(|()| LinkMonitor::new(DEFAULT_MAX_SILENCE));
        assert_eq!(observe(&mut monitor, 301)[0].kind, Kind::BroadcastsOnly);
        monitor.note_alert(Some(at(302)));
        let found = observe(&mut monitor, 602);
        assert_eq!(found[0].kind, Kind::MostlyBroadcasts);
        assert_eq!(observe(&mut monitor, 603)[0].kind, Kind::BroadcastsOnly);
        next.resume(&found, None);
        assert_eq!(observe(&mut next, 610)[0].kind, Kind::MostlyBroadcasts);
        assert_eq!(observe(&mut next, 911)[0].kind, Kind::BroadcastsOnly);
    }

    #[test]
    fn restart_within_the_silence_does_not_lengthen_it() {
        let mut monitor = LinkMonitor::new(DEFAULT_MAX_SILENCE);
        monitor.resume(&[], Some(at(0)));
        assert_eq!(
            monitor.observe(Ok(&status(200, None)), at(301)),
            [silent().since(at(200))]
        );
    }

    #[test]
    fn silence_after_an_outage_begins_at_its_end() {
        let (mut monitor, up) = (LinkMonitor::new(DEFAULT_MAX_SILENCE), status(0, Some(1)));
        let down = AttachmentStatus {
            link_up: false,
            ..up.clone()
        };
        assert_eq!(monitor.observe(Ok(&down), at(900))[0].kind, Kind::LinkDown);
        assert_eq!(monitor.observe(Ok(&up), at(901)), []);
        assert_eq!(monitor.observe(Ok(&up), at(961)), [silent().since(at(900))]);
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
            (4, 150_000, 6000, 1),
            (63, 150_001, 6000, 0),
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

    #[test]
    fn bulk_that_the_kernel_cuts_neither_hides_nor_enlarges_a_loss() {
        for (ring, nic, percent) in [(0, 0, None), (5000, 0, Some("lost 10 %")), (0, 5000, None)] {
            let (mut monitor, mut status) = (LinkMonitor::new(Duration::MAX), status(0, None));
            monitor.observe(Ok(&status), at(0));
            let counters = &mut status.counters;
            (counters.packets, counters.cut_in_kernel) = (995_000, Some(950_000));
            (counters.dropped_ring, counters.dropped_nic) = (Some(ring), Some(nic));
            let found = monitor.observe(Ok(&status), at(1));
            assert_eq!(found.len(), usize::from(percent.is_some()), "{found:?}");
            assert!(
                found
                    .iter()
                    .zip(percent)
                    .all(|(found, text)| found.message.contains(text)),
                "{found:?}"
            );
        }
    }

    #[test]
    fn any_shunted_bulk_is_shown_as_overload() {
        let (mut monitor, mut status) = (LinkMonitor::new(Duration::MAX), status(0, None));
        monitor.observe(Ok(&status), at(0));
        let counters = &mut status.counters;
        (counters.packets, counters.dropped_ring, counters.shunted) = (4_000_000, Some(60), Some(50));
        let [found] = &monitor.observe(Ok(&status), at(1))[..] else {
            panic!()
        };
        assert_eq!(found.kind, Kind::PacketLoss);
        assert_eq!(
            found.message,
            "the sensor was overloaded in the last minute: it gave up 50 frames of fast flows, and lost 10 others"
        );
    }
}

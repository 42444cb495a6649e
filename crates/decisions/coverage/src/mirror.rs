//! What captured's samples of the traffic mean.

use jiff::{SignedDuration, Timestamp};
use trawl_api::Duplication;
use trawl_control::{AttachmentStatus, MirrorStatus, Source, TrafficSample};

use crate::{Kind, Problem};

/// Sampled frames below which nothing can be said.
const MIN_FRAMES: u64 = 1000;
/// Percentage of duplicates from which on a mirror is suspected to send frames twice. One that does so for every port makes
/// 50; programs that repeat equal datagrams make a few.
const SUSPICIOUS_PERCENT: u64 = 5;
/// Percentage of frames in ERSPAN from which on it is reported.
const ERSPAN_PERCENT: u64 = 10;

/// How long a fault lasts while there is too little traffic to confirm or refute it.
const UNCONFIRMED: SignedDuration = SignedDuration::from_mins(5);
/// The daemon counts a connection for a little more than a minute.
const COUNTED: SignedDuration = SignedDuration::from_secs(65);
/// Two VLAN tags, which may be added after a cut.
const TAG_BYTES: u32 = 8;

/// A fault begins at this count and this share, and ends below half of the share.
struct Threshold {
    count: u64,
    percent: u64,
}

const ONE_WAY: Threshold = Threshold {
    count: 3,
    percent: 10,
};
const CUT: Threshold = Threshold {
    count: 10,
    percent: 1,
};
const DOUBLED: Threshold = Threshold {
    count: 20,
    percent: SUSPICIOUS_PERCENT,
};

const UNDECODED: Threshold = Threshold {
    count: 10,
    percent: 10,
};
/// The percentage of undecoded frames from which on the rest is only chatter.
const BLIND_PERCENT: u64 = 90;

impl Threshold {
    /// `None` when nothing was counted.
    fn is_reached(&self, part: u64, all: u64, was_reached: bool) -> Option<bool> {
        let permille = part.saturating_mul(1000).checked_div(all)?;
        Some(match was_reached {
            true => permille >= 5 * self.percent,
            false => permille >= 10 * self.percent && part >= self.count,
        })
    }
}

/// A fault, and when it was last confirmed.
#[derive(Clone, Debug, Default)]
struct Fault(Option<(Problem, Timestamp)>);

impl Fault {
    fn is_present(&self) -> bool {
        self.0.is_some()
    }

    fn update(
        &mut self,
        is_found: Option<bool>,
        now: Timestamp,
        problem: impl FnOnce() -> Problem,
    ) -> Option<Problem> {
        self.0 = match is_found {
            Some(is_found) => is_found.then(|| (problem(), now)),
            None => self
                .0
                .take()
                .filter(|(_, at)| now.duration_since(*at).abs() <= UNCONFIRMED),
        };
        self.0.as_ref().map(|(problem, _)| problem.clone())
    }
}

/// Judges the frames that arrive on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct MirrorMonitor {
    one_way: Fault,
    cut: Fault,
    doubled: Fault,
    undecoded: Fault,
    /// Whether Suricata reads the link itself, unless the tap has a feed for it.
    pub has_external_suricata: bool,
    cut_bytes: u32,
    last_gap: Option<Timestamp>,
}

impl MirrorMonitor {
    /// `has_gaps` says that the sensor itself misses frames, which makes connections look one-way.
    pub fn faults(&mut self, status: &AttachmentStatus, has_gaps: bool, now: Timestamp) -> Vec<Problem> {
        match &status.mirror {
            Some(facts) => {
                let has_feed = status
                    .feeds
                    .iter()
                    .any(|feed| feed.interface.starts_with("suricata"));
                let undecoded = self.undecoded(facts, self.has_external_suricata && !has_feed, now);
                undecoded
                    .into_iter()
                    .chain(self.judge(facts, has_gaps, now))
                    .collect()
            }
            None => {
                Vec::from_iter((duplication(status.traffic.as_ref()) == Duplication::Suspected).then(doubled))
            }
        }
    }

    fn judge(&mut self, facts: &MirrorStatus, has_gaps: bool, now: Timestamp) -> Vec<Problem> {
        let is_doubled = DOUBLED.is_reached(
            facts.doubled_frames,
            facts.unicast_frames,
            self.doubled.is_present(),
        );
        let faults = [
            self.one_way(facts, has_gaps, now),
            self.cut(facts, now),
            self.doubled.update(is_doubled, now, doubled),
        ];
        faults.into_iter().flatten().collect()
    }

    /// `is_read_directly` says that no feed unwraps the frames for Suricata.
    fn undecoded(&mut self, facts: &MirrorStatus, is_read_directly: bool, now: Timestamp) -> Option<Problem> {
        let found = if is_read_directly {
            facts.undecoded_by_suricata
        } else {
            facts.undecoded
        };
        let (part, ether_type) = found.map_or((0, 0), |found| (found.frames, found.ether_type));
        let is_found = UNDECODED.is_reached(part, facts.unicast_frames, self.undecoded.is_present());
        self.undecoded.update(is_found, now, || {
            let (kind, amount) = match part.saturating_mul(100) / facts.unicast_frames {
                BLIND_PERCENT.. => (Kind::Undecodable, "nearly all"),
                _ => (Kind::PartlyUndecodable, "many"),
            };
            let cause = match ether_type {
                0 => "an LLC header instead of an EtherType".into(),
                _ => format!("EtherType {ether_type:#06x}"),
            };
            let feed = match facts.undecoded.map_or(0, |by_trawl| by_trawl.frames) < part / 2 {
                true => "; run Suricata on a feed, which removes that header",
                false => "",
            };
            Problem::new(
                kind,
                format!("Suricata cannot decode {amount} unicast frames, most of which have {cause}{feed}"),
            )
        })
    }

    fn one_way(&mut self, facts: &MirrorStatus, has_gaps: bool, now: Timestamp) -> Option<Problem> {
        self.last_gap = has_gaps
            .then_some(now)
            .or(self.last_gap)
            .filter(|at| now.duration_since(*at).abs() <= COUNTED);
        let (part, all, is_present) = (
            facts.one_way_connections,
            facts.connections,
            self.one_way.is_present(),
        );
        let is_found = ONE_WAY
            .is_reached(part, all, is_present)
            .filter(|_| is_present || self.last_gap.is_none());
        self.one_way.update(is_found, now, || {
            // Without the counts, whose every change would be a new status.
            let amount = if part > all / 2 { "most" } else { "some" };
            Problem::new(
                Kind::OneDirection,
                format!("one direction is missing from {amount} TCP connections"),
            )
        })
    }

    fn cut(&mut self, facts: &MirrorStatus, now: Timestamp) -> Option<Problem> {
        self.cut_bytes = facts.longest_cut_bytes.unwrap_or(self.cut_bytes);
        // Short frames prove no repair.
        let has_longer = facts.longest_whole_bytes > Some(self.cut_bytes.saturating_add(TAG_BYTES));
        let is_found = CUT.is_reached(facts.cut_frames, facts.unicast_frames, self.cut.is_present());
        self.cut
            .update(is_found.filter(|is_cut| *is_cut || has_longer), now, || {
                Problem::new(
                    Kind::FramesCut,
                    format!("frames are cut at {} bytes before the sensor", self.cut_bytes),
                )
            })
    }
}

/// The time of the last frame that proves a mirror. Every frame does if the daemon cannot tell, or if only the node's own
/// traffic is expected.
pub fn last_unicast_ns(status: &AttachmentStatus) -> Option<u64> {
    let is_own_traffic = matches!(&status.source, Source::NodeInterface(spec) if !spec.promiscuous);
    status
        .mirror
        .filter(|_| !is_own_traffic)
        .map_or(status.last_packet_ns, |facts| facts.last_unicast_ns)
}

fn doubled() -> Problem {
    Problem::new(Kind::FramesDoubled, "frames arrive more than once")
}

/// Whether frames arrive more than once. Unknown without enough traffic.
pub fn duplication(traffic: Option<&TrafficSample>) -> Duplication {
    match traffic {
        Some(t) if t.frames < MIN_FRAMES => Duplication::Unknown,
        Some(t) if t.duplicates * 100 >= t.frames * SUSPICIOUS_PERCENT => Duplication::Suspected,
        Some(_) => Duplication::NotDetected,
        None => Duplication::Unknown,
    }
}

/// Whether frames arrive in ERSPAN.
pub fn is_erspan(traffic: &TrafficSample) -> bool {
    traffic.frames >= MIN_FRAMES && traffic.erspan * 100 >= traffic.frames * ERSPAN_PERCENT
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of faults after each step of a minute. A step has the faulty count, the whole count, and the longest whole frame.
    fn faults(steps: &[(u64, u64, u32)], begins_with_gap: bool) -> Vec<usize> {
        let mut monitor = MirrorMonitor::default();
        let judge = |(&(part, all, whole), minute): (_, i64)| {
            let facts = MirrorStatus {
                last_unicast_ns: None,
                unicast_frames: all,
                doubled_frames: part,
                cut_frames: part,
                longest_cut_bytes: (part > 0).then_some(128),
                longest_whole_bytes: Some(whole),
                connections: all,
                one_way_connections: part,
                ..MirrorStatus::default()
            };
            monitor
                .judge(
                    &facts,
                    begins_with_gap && minute == 0,
                    Timestamp::from_second(60 * minute).unwrap(),
                )
                .len()
        };
        steps.iter().zip(0..).map(judge).collect()
    }

    #[test]
    fn faults_begin_at_their_thresholds_and_end_below_half() {
        let shares = [9, 10, 49, 50, 99, 100, 50, 49, 25, 24, 5, 4].map(|part| (10 * part, 10_000, 1514));
        assert_eq!(faults(&shares, false), [0, 1, 1, 2, 2, 3, 3, 2, 2, 1, 1, 0]);
        let counts = [2, 3, 9, 10, 19, 20, 1].map(|part| (part, part, 60));
        assert_eq!(faults(&counts, false), [0, 1, 1, 2, 2, 3, 3]);
    }

    #[test]
    fn undecoded_share_decides_between_degraded_and_blind() {
        let problem = |frames, is_read_directly| {
            let facts = MirrorStatus {
                unicast_frames: 1000,
                undecoded_by_suricata: Some(trawl_control::UndecodedFrames {
                    frames,
                    ether_type: 0x8909,
                }),
                ..MirrorStatus::default()
            };
            MirrorMonitor::default().undecoded(&facts, is_read_directly, Timestamp::UNIX_EPOCH)
        };
        let (partly, blind) = (Some(Kind::PartlyUndecodable), Some(Kind::Undecodable));
        let kinds = [99, 100, 899, 900].map(|frames| problem(frames, true).map(|problem| problem.kind));
        assert_eq!(kinds, [None, partly, partly, blind]);
        assert!(
            problem(900, true)
                .unwrap()
                .message
                .contains("EtherType 0x8909; run Suricata on a feed")
        );
        assert_eq!(problem(900, false), None);
    }

    #[test]
    fn pauses_and_short_frames_prove_no_repair() {
        let mut pause = [(0, 0, 0); 7];
        pause[0] = (50, 100, 60);
        assert_eq!(faults(&pause, false), [3, 3, 3, 3, 3, 3, 0]);
        assert_eq!(
            faults(&[pause[0], (0, 100, 128), (0, 100, 200)], false),
            [3, 1, 0]
        );
    }

    #[test]
    fn losses_of_the_sensor_are_no_one_way_mirror() {
        assert_eq!(faults(&[(5, 5, 60); 3], true), [0, 0, 1]);
    }

    #[test]
    fn duplication_is_unknown_without_enough_traffic() {
        let of = |frames, duplicates| {
            duplication(Some(&TrafficSample {
                frames,
                duplicates,
                erspan: 0,
            }))
        };
        assert_eq!(duplication(None), Duplication::Unknown);
        assert_eq!(of(999, 500), Duplication::Unknown);
        assert_eq!(of(1000, 49), Duplication::NotDetected);
        assert_eq!(of(1000, 50), Duplication::Suspected);
    }

    #[test]
    fn a_few_erspan_frames_among_others_are_not_reported() {
        let of = |erspan| {
            is_erspan(&TrafficSample {
                frames: 1000,
                duplicates: 0,
                erspan,
            })
        };
        assert!(!of(99) && of(100));
    }
}

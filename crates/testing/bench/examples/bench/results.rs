//! The arithmetic of the comparisons: medians, ratios to the best peer, and goals.

use serde::Serialize;
use trawl_control::CaptureMode;

/// A receiver that got this share of what was sent got all of it: the last frames may come after the end.
const ALL: f64 = 0.98;
/// A receiver that took this much longer than the generator was the slower one.
const AS_LONG: f64 = 1.05;

/// One run of a receiver.
#[derive(Clone, Copy, Debug, Default)]
pub struct Run {
    /// Frames sent, including those that the receiving end had no room for.
    pub sent: u64,
    /// Frames that the receiving end accepted.
    pub reached: u64,
    /// Frames in the file, or the mean over all files, or the count of the daemon. A needle counts for all frames up to the next.
    pub received: u64,
    pub sending_seconds: f64,
    /// Those, and the CPU time that the receiver needed afterwards.
    pub seconds: f64,
    /// CPU time of all processes of the receiver.
    pub process_ns: u64,
    /// CPU time of the kernel's receiving threads.
    pub kernel_ns: u64,
    /// How captured received; absent for peers.
    pub mode: Option<CaptureMode>,
}

impl Run {
    pub fn per_second(&self) -> f64 {
        self.received as f64 / self.seconds
    }

    pub fn process_ns_each(&self) -> f64 {
        self.process_ns as f64 / self.received.max(1) as f64
    }

    pub fn all_ns_each(&self) -> f64 {
        (self.process_ns + self.kernel_ns) as f64 / self.received.max(1) as f64
    }

    /// Whether the receiver took all frames as fast as they were sent, so that it might take more.
    fn limited_by_generator(&self) -> bool {
        self.received as f64 >= ALL * self.sent as f64 && self.seconds <= AS_LONG * self.sending_seconds
    }
}

/// The medians of all runs of a receiver.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Medians {
    pub receiver: String,
    pub offered_per_second: f64,
    pub packets_per_second: f64,
    /// Share of the frames that the interface accepted.
    pub kept: f64,
    pub process_ns_each: f64,
    pub process_and_kernel_ns_each: f64,
    /// Whether the generator, not the receiver, was the limit in most runs.
    pub limited_by_generator: bool,
    /// How captured received in the last run; absent for peers.
    pub mode: Option<CaptureMode>,
}

impl Medians {
    pub fn of(receiver: String, runs: &[Run]) -> Self {
        let limited = runs.iter().filter(|run| run.limited_by_generator()).count();
        Self {
            receiver,
            offered_per_second: median(runs, |r| r.sent as f64 / r.sending_seconds),
            packets_per_second: median(runs, Run::per_second),
            kept: median(runs, |r| r.received as f64 / r.reached.max(1) as f64),
            process_ns_each: median(runs, Run::process_ns_each),
            process_and_kernel_ns_each: median(runs, Run::all_ns_each),
            limited_by_generator: 2 * limited > runs.len(),
            mode: runs.last().and_then(|run| run.mode),
        }
    }
}

pub fn median<T>(runs: &[T], of: impl Fn(&T) -> f64) -> f64 {
    let mut values: Vec<f64> = runs.iter().map(of).collect();
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 {
        values[middle]
    } else {
        f64::midpoint(values[middle - 1], values[middle])
    }
}

/// What captured does while it is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Holds the history, without a capture.
    Watch,
    /// Writes every packet of a mirror into one file on a disk.
    Everything,
    /// The same where it receives or writes as its peers do: for a node tap, or into a tmpfs.
    Level,
    /// So many captures of a hundredth of the packets.
    Needles(usize),
}

/// Least packet rate and most CPU time per packet, both relative to the best peer.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Goal {
    pub packets: f64,
    pub cpu: Option<f64>,
}

impl Goal {
    pub fn of(work: Work) -> Self {
        let (packets, cpu) = match work {
            Work::Watch => (1.2, Some(0.5)),
            Work::Everything => (1.2, Some(1.0)),
            Work::Level | Work::Needles(1) => (1.0, None),
            Work::Needles(_) => (2.0, None),
        };
        Self { packets, cpu }
    }
}

/// A packet rate relative to that of the best peer. Whichever of both was limited by the generator could be faster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Ratio {
    Exactly(f64),
    AtLeast(f64),
    AtMost(f64),
    /// The generator limited both.
    Unknown,
}

impl Ratio {
    fn of(ours: &Medians, best: &Medians) -> Self {
        let ratio = ours.packets_per_second / best.packets_per_second;
        match (ours.limited_by_generator, best.limited_by_generator) {
            (false, false) => Self::Exactly(ratio),
            (true, false) => Self::AtLeast(ratio),
            (false, true) => Self::AtMost(ratio),
            (true, true) => Self::Unknown,
        }
    }

    /// Whether it reaches the goal; `None` when that was not measured.
    pub fn reaches(self, goal: f64) -> Option<bool> {
        match self {
            Self::Exactly(ratio) => Some(ratio >= goal),
            Self::AtLeast(ratio) => (ratio >= goal).then_some(true),
            Self::AtMost(ratio) => (ratio < goal).then_some(false),
            Self::Unknown => None,
        }
    }
}

/// captured beside its peers, under equal conditions.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    pub work: String,
    pub queues: usize,
    pub bytes: usize,
    pub peers: Vec<Medians>,
    pub captured: Medians,
    pub packets_to_best: Ratio,
    /// Least CPU time per packet of any peer, of its process and with the kernel's.
    pub least_process_ns: f64,
    pub least_process_and_kernel_ns: f64,
    pub goal: Goal,
}

impl Row {
    /// `name` names the work in the table. There must be a peer.
    pub fn new(
        (name, work): (&str, Work),
        (queues, bytes): (usize, usize),
        peers: &[Medians],
        captured: Medians,
    ) -> Self {
        let rate = |peer: &&Medians| peer.packets_per_second;
        let best = peers.iter().max_by(|a, b| rate(a).total_cmp(&rate(b)));
        let least = |of: fn(&Medians) -> f64| peers.iter().map(of).fold(f64::INFINITY, f64::min);
        Self {
            work: name.into(),
            queues,
            bytes,
            packets_to_best: Ratio::of(&captured, best.expect("there are peers")),
            least_process_ns: least(|peer| peer.process_ns_each),
            least_process_and_kernel_ns: least(|peer| peer.process_and_kernel_ns_each),
            goal: Goal::of(work),
            peers: peers.to_vec(),
            captured,
        }
    }

    /// CPU time of captured's process per packet, relative to the peer that needs least.
    pub fn cpu_to_best(&self) -> f64 {
        self.captured.process_ns_each / self.least_process_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,000 frames sent in a second, and so many received until so much later.
    fn run(received: u64, seconds: f64) -> Run {
        Run {
            sent: 1000,
            reached: 900,
            received,
            sending_seconds: 1.0,
            seconds,
            process_ns: 90_000,
            kernel_ns: 45_000,
            mode: None,
        }
    }

    fn medians(runs: &[Run]) -> Medians {
        Medians::of("one".into(), runs)
    }

    #[test]
    fn medians_are_of_each_value_and_for_each_packet() {
        let found = medians(&[run(450, 1.5), run(900, 1.0), run(90, 1.0)]);
        assert_eq!(found.packets_per_second, 300.0);
        assert_eq!(found.offered_per_second, 1000.0);
        assert_eq!(found.kept, 0.5);
        assert_eq!(found.process_ns_each, 200.0);
        assert_eq!(found.process_and_kernel_ns_each, 300.0);
        assert_eq!(medians(&[run(100, 1.0), run(300, 1.0)]).packets_per_second, 200.0);
    }

    #[test]
    fn generator_is_the_limit_when_everything_was_received_in_time() {
        for (received, seconds, limited) in [
            (1000, 1.0, true),
            (985, 1.04, true),
            (900, 1.0, false),
            (1000, 1.3, false),
        ] {
            let all = [run(received, seconds), run(received, seconds), run(500, 1.0)];
            assert_eq!(
                medians(&all).limited_by_generator,
                limited,
                "{received} in {seconds} s"
            );
        }
    }

    #[test]
    fn ratio_that_the_generator_limited_decides_only_what_it_can() {
        let (slow, slower, limited) = (
            medians(&[run(600, 1.0)]),
            medians(&[run(300, 1.0)]),
            medians(&[run(1000, 1.0)]),
        );
        assert_eq!(Ratio::of(&slow, &slower), Ratio::Exactly(2.0));
        assert_eq!(Ratio::of(&slower, &limited), Ratio::AtMost(0.3));
        assert_eq!(Ratio::of(&limited, &limited), Ratio::Unknown);
        assert!(matches!(Ratio::of(&limited, &slow), Ratio::AtLeast(_)));
        for (ratio, reached) in [
            (Ratio::Exactly(1.1), Some(true)),
            (Ratio::Exactly(1.0), Some(false)),
            (Ratio::AtLeast(1.2), Some(true)),
            (Ratio::AtLeast(1.0), None),
            (Ratio::AtMost(1.0), Some(false)),
            (Ratio::AtMost(1.2), None),
            (Ratio::Unknown, None),
        ] {
            assert_eq!(ratio.reaches(1.1), reached, "{ratio:?}");
        }
    }

    #[test]
    fn compares_with_the_best_peer_for_each_value() {
        let fast = Run {
            process_ns: 900_000,
            ..run(900, 1.0)
        };
        let peers = [medians(&[run(300, 1.0)]), medians(&[fast])];
        let captured = Run {
            mode: Some(CaptureMode::Copy),
            ..run(450, 1.0)
        };
        let row = Row::new(("all", Work::Everything), (1, 60), &peers, medians(&[captured]));
        assert_eq!(row.packets_to_best, Ratio::Exactly(0.5));
        assert_eq!(row.least_process_ns, 300.0);
        assert_eq!(row.cpu_to_best(), 200.0 / 300.0);
        assert_eq!(row.goal.packets, 1.2);
    }
}

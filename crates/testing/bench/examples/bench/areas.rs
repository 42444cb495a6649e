//! What is compared in each area.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;

use crate::daemon::Listen;
use crate::measure::{Case, Receiver, measure};
use crate::network::BenchNetwork;
use crate::peers::PEERS;
use crate::results::{Medians, Row, Run, Work};
use crate::{Arguments, Outcome};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Area {
    /// `capture`, `needle` and `queues`.
    Packets,
    Capture,
    Needle,
    Queues,
    Ladder,
    Resources,
    Feed,
    Reach,
    Link,
    Evidence,
}

impl Area {
    pub fn name(self) -> &'static str {
        match self {
            Self::Packets => "packets",
            Self::Capture => "capture",
            Self::Needle => "needle",
            Self::Queues => "queues",
            Self::Ladder => "ladder",
            Self::Resources => "resources",
            Self::Feed => "feed",
            Self::Reach => "reach",
            Self::Link => "link",
            Self::Evidence => "evidence",
        }
    }
}

/// One way to run captured, with the name of its row.
struct Ours {
    name: String,
    receiver: Receiver,
    work: Work,
}

/// Receivers that are compared under equal conditions, in the same rounds.
pub struct Comparison {
    case: Case,
    queues: usize,
    from_socket: bool,
    ours: Vec<Ours>,
}

/// Measures the receivers of a comparison in interleaved rounds.
pub fn run(comparison: &Comparison, arguments: &Arguments) -> Outcome<Vec<Row>> {
    let mut network = BenchNetwork::new(comparison.queues, &arguments.directory)?;
    network.from_socket = comparison.from_socket;
    let receivers = PEERS.map(Receiver::Peer).into_iter();
    let receivers: Vec<_> = receivers
        .chain(comparison.ours.iter().map(|ours| ours.receiver))
        .collect();
    let mut runs = vec![vec![]; receivers.len()];
    for round in 0..arguments.rounds.max(1) {
        for at in 0..receivers.len() {
            // Rotates the order, so that no receiver always runs first.
            let at = (at + round) % receivers.len();
            let run = measure(&network, &arguments.captured, receivers[at], &comparison.case)?;
            print_run(round, comparison, receivers[at], &run);
            runs[at].push(run);
        }
    }
    Ok(compare(comparison, &runs))
}

fn print_run(round: usize, comparison: &Comparison, receiver: Receiver, run: &Run) {
    eprintln!(
        "{comparison}, round {}  {:<18} {:>9.0} packets/s of {:>9.0} offered, {:>5.0} + {:>4.0} ns CPU each, {:.2} s",
        round + 1,
        receiver.name(),
        run.per_second(),
        run.sent as f64 / run.sending_seconds,
        run.process_ns_each(),
        run.all_ns_each() - run.process_ns_each(),
        run.seconds,
    );
}

/// What is compared, for messages.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, size) = (&self.ours[0].name, self.case.size);
        write!(f, "{name}, {size} bytes, queues: {}", self.queues)
    }
}

fn compare(comparison: &Comparison, runs: &[Vec<Run>]) -> Vec<Row> {
    let (of_peers, of_ours) = runs.split_at(PEERS.len());
    let medians = PEERS
        .iter()
        .zip(of_peers)
        .map(|(peer, runs)| Medians::of(peer.name().into(), runs));
    let peers: Vec<_> = medians.collect();
    let row = |(ours, runs): (&Ours, &Vec<Run>)| {
        let captured = Medians::of(ours.receiver.name().into(), runs);
        Row::new(
            (&ours.name, ours.work),
            (comparison.queues, comparison.case.size),
            &peers,
            captured,
        )
    };
    comparison.ours.iter().zip(of_ours).map(row).collect()
}

/// The comparisons of an area.
pub fn comparisons(arguments: &Arguments) -> Vec<Comparison> {
    let sizes = |default: &[usize]| {
        arguments
            .sizes
            .clone()
            .unwrap_or_else(|| default.to_vec())
            .into_iter()
    };
    let of = |area| -> Vec<Comparison> {
        match area {
            Area::Capture => sizes(&[60, 512, 1500])
                .map(|size| capture(arguments, size))
                .collect(),
            Area::Needle => sizes(&[512]).flat_map(|size| needles(arguments, size)).collect(),
            Area::Queues => sizes(&[60, 512, 1500])
                .flat_map(|size| {
                    arguments
                        .queues
                        .iter()
                        .map(move |queues| from_socket(arguments, size, *queues))
                })
                .collect(),
            // The other areas have no comparisons of this kind.
            Area::Packets
            | Area::Ladder
            | Area::Resources
            | Area::Feed
            | Area::Reach
            | Area::Link
            | Area::Evidence => vec![],
        }
    };
    match arguments.area {
        Area::Packets => [Area::Capture, Area::Needle, Area::Queues]
            .map(of)
            .into_iter()
            .flatten()
            .collect(),
        area => of(area),
    }
}

/// One capture of everything.
fn case(arguments: &Arguments, size: usize) -> Case {
    Case {
        size,
        rate: arguments.rate,
        time: Duration::from_secs_f64(arguments.seconds),
        filters: vec![String::new()],
        needle_every: 0,
        kernel_first: false,
    }
}

/// Direct I/O is what puts captured ahead of its peers, and a tmpfs has none.
fn everything(arguments: &Arguments) -> Work {
    match rustix::fs::statfs(&arguments.directory) {
        Ok(system) if system.f_type == libc::TMPFS_MAGIC => Work::Level,
        _ => Work::Everything,
    }
}

fn ours(name: &str, receiver: Receiver, work: Work) -> Ours {
    Ours {
        name: name.into(),
        receiver,
        work,
    }
}

fn capture(arguments: &Arguments, size: usize) -> Comparison {
    let (mirror, node) = (
        Receiver::Captured(Listen::Mirror),
        Receiver::Captured(Listen::Node),
    );
    Comparison {
        case: case(arguments, size),
        queues: 1,
        from_socket: false,
        ours: vec![
            ours("everything into a file", mirror, everything(arguments)),
            ours("the same, node tap", node, Work::Level),
            ours("watching, history held", Receiver::Watching, Work::Watch),
        ],
    }
}

fn from_socket(arguments: &Arguments, size: usize, queues: usize) -> Comparison {
    let receiver = Receiver::Captured(Listen::Mirror);
    Comparison {
        case: case(arguments, size),
        queues,
        from_socket: true,
        ours: vec![ours(
            "everything, sent by a socket",
            receiver,
            everything(arguments),
        )],
    }
}

/// 1, 8 and 64 captures of one packet in a hundred, each with a filter of its own, and 8 with the same.
fn needles(arguments: &Arguments, size: usize) -> Vec<Comparison> {
    let own = |i: usize| format!("udp port 9999 and not port {}", i + 1);
    let with = |name: &str, filters: Vec<String>| {
        let work = Work::Needles(filters.len());
        Comparison {
            queues: 1,
            from_socket: false,
            ours: vec![ours(name, Receiver::Captured(Listen::Mirror), work)],
            case: Case {
                filters,
                needle_every: 100,
                ..case(arguments, size)
            },
        }
    };
    vec![
        with("1 needle", vec![own(0)]),
        with("8 needles", (0..8).map(own).collect()),
        with("8 equal needles", vec![own(0); 8]),
        with("64 needles", (0..64).map(own).collect()),
    ]
}

//! Measures one run of a receiver.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::Pid;
use trawl_control::CaptureMode;
use trawl_traffic::capture_file::PacketReader;
use trawl_traffic::frame::Shape;

use crate::Outcome;
use crate::daemon::{Daemon, Listen};
use crate::network::BenchNetwork;
use crate::peers::{FileWriter, Peer};
use crate::results::Run;

/// What is sent, and which packets the receiver captures.
#[derive(Clone, Debug)]
pub struct Case {
    pub size: usize,
    pub rate: Option<u64>,
    pub time: Duration,
    /// One for each capture. An empty one matches everything.
    pub filters: Vec<String>,
    /// The filters match every N-th frame; 0 when they match all.
    pub needle_every: u32,
    /// Whether the kernel's receiving threads preempt the receiver.
    pub kernel_first: bool,
}

impl Case {
    fn shape(&self) -> Shape {
        Shape {
            needle_every: self.needle_every,
            ..Shape::default()
        }
    }
}

/// A receiver that is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiver {
    /// One process for each filter.
    Peer(Peer),
    /// captured's daemon with a capture for each filter.
    Captured(Listen),
    /// captured's daemon with history and no capture.
    Watching,
}

impl Receiver {
    pub fn name(self) -> &'static str {
        match self {
            Self::Peer(peer) => peer.name(),
            Self::Captured(Listen::Mirror) => "captured",
            Self::Captured(Listen::Node) => "captured, node tap",
            Self::Watching => "captured, watching",
        }
    }
}

/// Measures a run. Repeats one that was disturbed.
pub fn measure(network: &BenchNetwork, captured: &Path, receiver: Receiver, case: &Case) -> Outcome<Run> {
    const TRIES: usize = 5;
    for _ in 1..TRIES {
        match measure_once(network, captured, receiver, case) {
            Err(error) if error.is::<Disturbed>() => eprintln!("{error}: measuring again"),
            // On a busy machine it may not have listened yet.
            Ok(run) if run.received == 0 => {
                eprintln!("{} received nothing: measuring again", receiver.name());
            }
            other => return other,
        }
    }
    measure_once(network, captured, receiver, case)
}

fn measure_once(network: &BenchNetwork, captured: &Path, receiver: Receiver, case: &Case) -> Outcome<Run> {
    match receiver {
        Receiver::Peer(peer) => processes(network, peer, case),
        Receiver::Captured(listen) => captures(network, captured, listen, case),
        Receiver::Watching => watch(network, captured, case),
    }
}

fn processes(network: &BenchNetwork, peer: Peer, case: &Case) -> Outcome<Run> {
    let filters = case.filters.iter().enumerate();
    let mut writers = filters
        .map(|(i, filter)| {
            peer.start(
                network,
                &network.path(&format!("packets-{i}")),
                filter,
                case.filters.len(),
            )
        })
        .collect::<Outcome<Vec<FileWriter>>>()?;
    // A peer creates its file a moment before it receives.
    std::thread::sleep(Duration::from_millis(300));
    let processes: Vec<u32> = writers.iter().map(|w| w.child.id()).collect();
    let run = send_and_measure(network, case, &processes)?;
    writers.iter_mut().try_for_each(FileWriter::finish)?;
    let received = received(writers.iter().map(|w| w.file.as_path()), case)?;
    Ok(Run { received, ..run })
}

/// Starts the daemon while frames arrive, because it chooses its backend by the traffic.
fn attach_under_load(
    network: &BenchNetwork,
    captured: &Path,
    listen: Listen,
    case: &Case,
) -> Outcome<Daemon> {
    let start = || Daemon::start(network, captured, listen, &[]);
    let daemon = match listen {
        Listen::Mirror => network.while_sending(case.shape(), case.size, case.rate, start),
        Listen::Node => start(),
    }?;
    if daemon.status()?.mode == CaptureMode::AfPacket {
        network.use_napi();
    }
    Ok(daemon)
}

fn captures(network: &BenchNetwork, captured: &Path, listen: Listen, case: &Case) -> Outcome<Run> {
    let mut daemon = attach_under_load(network, captured, listen, case)?;
    daemon.start_captures(network, &case.filters)?;
    let run = send_and_measure(network, case, &[daemon.child.id()])?;
    let mode = Some(daemon.status()?.mode);
    let files = daemon.finish_captures()?;
    let received = received(files.iter().map(AsRef::as_ref), case)?;
    files.iter().try_for_each(std::fs::remove_file)?;
    Ok(Run {
        received,
        mode,
        ..run
    })
}

fn watch(network: &BenchNetwork, captured: &Path, case: &Case) -> Outcome<Run> {
    let daemon = attach_under_load(network, captured, Listen::Mirror, case)?;
    let status = || {
        // The daemon updates its counters about once a second.
        std::thread::sleep(Duration::from_millis(1200));
        daemon.status()
    };
    let before = status()?;
    let run = send_and_measure(network, case, &[daemon.child.id()])?;
    let after = status()?;
    if after.rebinds() != before.rebinds() {
        return Err(Disturbed("captured reopened the interface").into());
    }
    let received = after.counters.packets - before.counters.packets;
    let lost = after.counters.dropped_ring.unwrap_or(0) - before.counters.dropped_ring.unwrap_or(0);
    // The counts of captured and of the interface must agree, whatever was lost.
    let difference = (received + lost).abs_diff(run.reached);
    if difference > run.reached / 1000 + 64 {
        return Err(format!(
            "captured counts {received} received and {lost} lost, and the interface {}",
            run.reached
        )
        .into());
    }
    Ok(Run {
        received,
        mode: Some(after.mode),
        ..run
    })
}

/// Sends frames and waits until the receivers are idle. The caller counts the received packets.
fn send_and_measure(network: &BenchNetwork, case: &Case, processes: &[u32]) -> Outcome<Run> {
    let threads = network.schedule_napi_threads(case.kernel_first)?;
    let kernel = || {
        let ids = threads
            .iter()
            .map(|pid| pid.as_raw_nonzero().get().cast_unsigned());
        ids.map(run_time_ns).sum::<Outcome<u64>>()
    };
    let work = || {
        processes
            .iter()
            .map(|pid| run_time_ns(*pid))
            .sum::<Outcome<u64>>()
    };
    let idle = load(&work, Duration::from_millis(200))?;
    warm_free_memory();
    let (process_before, kernel_before, reached_before) = (work()?, kernel()?, network.reached()?);
    let sent = network.send(case.shape(), case.size, case.rate, case.time)?;
    let backlog_seconds = finish_backlog(&work, idle)?;
    let sending_seconds = sent.took.as_secs_f64();
    check_napi_threads(network, &threads)?;
    Ok(Run {
        sent: sent.frames,
        reached: network.reached()? - reached_before,
        received: 0,
        sending_seconds,
        seconds: sending_seconds + backlog_seconds,
        process_ns: work()? - process_before,
        kernel_ns: kernel()? - kernel_before,
        mode: None,
    })
}

/// Uses and frees more memory than the files of a run take. A virtual machine may give free pages back to its host, and their
/// next use is several times as expensive: a result would depend on how much the run before it has written.
pub fn warm_free_memory() {
    drop(std::hint::black_box(vec![1u8; 768 << 20]));
}

/// A run whose counters say nothing.
#[derive(Debug, thiserror::Error)]
#[error("{0} during the run")]
struct Disturbed(&'static str);

fn check_napi_threads(network: &BenchNetwork, threads: &[Pid]) -> Outcome<()> {
    if network.napi_threads()? == threads {
        Ok(())
    } else {
        Err(Disturbed("the kernel replaced a NAPI thread").into())
    }
}

/// Share of a core that the receivers use.
pub fn load(work: &impl Fn() -> Outcome<u64>, time: Duration) -> Outcome<f64> {
    let (before, began) = (work()?, Instant::now());
    std::thread::sleep(time);
    Ok((work()? - before) as f64 / began.elapsed().as_nanos() as f64)
}

/// Waits until the receivers use little more of a core than before the first frame; returns the seconds of CPU that they took
/// until then. The time on the clock would include the timers after which they write their last packets.
pub fn finish_backlog(work: &impl Fn() -> Outcome<u64>, idle: f64) -> Outcome<f64> {
    let (before, began) = (work()?, Instant::now());
    let mut busy = began;
    while busy.elapsed() < Duration::from_millis(300) {
        if load(work, Duration::from_millis(20))? > 2.0 * idle + 0.1 {
            busy = Instant::now();
        }
        if began.elapsed() > Duration::from_secs(20) {
            return Err("the receiver is still busy 20 s after the last frame".into());
        }
    }
    Ok((work()? - before) as f64 / 1e9)
}

/// CPU time of a process, including its threads that have ended.
pub fn run_time_ns(pid: u32) -> Outcome<u64> {
    let (mut clock, mut time) = (
        0,
        libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        },
    );
    // SAFETY: each call writes only to the variable that it is given.
    let has_failed = unsafe {
        libc::clock_getcpuclockid(pid.try_into()?, &raw mut clock) != 0
            || libc::clock_gettime(clock, &raw mut time) != 0
    };
    if has_failed {
        return Err(format!("process {pid} has ended").into());
    }
    Ok(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
}

/// The frames for which the packets in the files stand: the mean over all files, and each needle for all up to the next.
fn received<'a>(files: impl Iterator<Item = &'a Path>, case: &Case) -> Outcome<u64> {
    let counts = files.map(count).collect::<Outcome<Vec<u64>>>()?;
    Ok(counts.iter().sum::<u64>() * u64::from(case.needle_every.max(1)) / counts.len().max(1) as u64)
}

pub fn count(path: &Path) -> Outcome<u64> {
    let mut packets = PacketReader::new(BufReader::with_capacity(1 << 20, File::open(path)?))?;
    let mut count = 0;
    loop {
        match packets.next_packet() {
            Ok(Some(_)) => count += 1,
            Ok(None) => return Ok(count),
            Err(error) => return Err(format!("{}: {error}", path.display()).into()),
        }
    }
}

//! A network namespace with a veth pair whose receiving end has a NAPI thread for each queue, and the cores that both ends use.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_setaffinity};
use trawl_traffic::frame::Shape;
use trawl_traffic::numbered::{self, NumberedFrames};
use trawl_traffic::pace::{Plan, Sent, send_paced};
use trawl_traffic::sender::broadcast::BroadcastSender;
use trawl_traffic::sender::forward::ForwardingSender;
use trawl_traffic::sender::live;
use trawl_traffic::sender::packet::BATCH;
use trawl_traffic::sender::segmented::SegmentingSender;
use trawl_traffic::test_support::{NetworkNamespace, run};

use crate::Outcome;

/// The core of the receiver and of the NAPI threads.
pub const RECEIVING_CORE: usize = 0;
/// The core of the generator.
pub const SENDING_CORE: usize = 1;
/// The nice value of generator, receivers and NAPI threads alike.
const PRIORITY: i32 = -15;
/// Flows that frames belong to where an interface has several queues.
const FLOWS: u16 = 256;

pub struct BenchNetwork {
    pub namespace: NetworkNamespace,
    /// The receiving end. Its name is unique on the machine, because the names of NAPI threads are not per namespace.
    pub near: String,
    pub far: String,
    /// Where the generator makes its frames when the kernel allows no live ones.
    source: [String; 2],
    /// Whether frames come from a socket, as those of a container, instead of from an XDP program, as those of a NIC. Only the
    /// former reach several queues.
    pub from_socket: bool,
    /// Whether receivers run on the sending core too.
    pub uses_both_cores: bool,
    directory: tempfile::TempDir,
}

impl BenchNetwork {
    pub fn new(queues: usize, directory: &Path) -> Outcome<Self> {
        if std::thread::available_parallelism()?.get() < 2 {
            return Err("this needs two cores: one to receive on and one to send from".into());
        }
        // Receivers inherit it, so that other processes of the machine disturb the measurement less.
        rustix::process::setpriority_process(None, PRIORITY)?;
        // With autogroup scheduling the nice value counts only within a session.
        let _ = std::fs::write("/proc/self/autogroup", PRIORITY.to_string());
        static NETWORKS: AtomicU32 = AtomicU32::new(0);
        let number = std::process::id() % 100_000 * 10 + NETWORKS.fetch_add(1, Ordering::Relaxed) % 10;
        let network = Self {
            directory: tempfile::tempdir_in(directory)
                .map_err(|e| format!("cannot write to {}: {e}", directory.display()))?,
            namespace: NetworkNamespace::new(),
            near: format!("bn{number}"),
            far: format!("bf{number}"),
            source: [format!("bs{number}"), format!("bt{number}")],
            from_socket: queues > 1,
            uses_both_cores: false,
        };
        let [source, copier] = &network.source;
        network.namespace.add_veth(&[source], &[copier]);
        let (near, far, queues) = (&network.near, &network.far, &queues.to_string());
        let numbers = ["numrxqueues", queues, "numtxqueues", queues];
        let end = |name| [&[name], &numbers[..]].concat();
        network.namespace.add_veth(&end(near), &end(far));
        let segmentation = format!("ethtool -K {far} tx-udp-segmentation off");
        network.namespace.shell(&segmentation);
        network.use_napi();
        Ok(network)
    }

    /// Lets NAPI threads receive, as for a NIC. veth has none without GRO, which captured turns off, and would let the generator do
    /// their work.
    pub fn use_napi(&self) {
        let near = &self.near;
        self.namespace.shell(&format!(
            "ethtool -K {near} gro on; echo 1 > /sys/class/net/{near}/threaded"
        ));
    }

    /// Moderates interrupts, as a NIC does. Otherwise the kernel's thread preempts all others for each packet.
    pub fn moderate_interrupts(&self, interval: Duration) {
        let ns = interval.as_nanos();
        let device = format!("/sys/class/net/{}", self.near);
        self.namespace.shell(&format!(
            "echo 2 >{device}/napi_defer_hard_irqs; echo {ns} >{device}/gro_flush_timeout"
        ));
    }

    /// A command in the namespace, on the receiving core.
    pub fn command(&self) -> Command {
        let mut command = self.namespace.command("taskset");
        let last = if self.uses_both_cores {
            SENDING_CORE
        } else {
            RECEIVING_CORE
        };
        command.args(["-c", &format!("{RECEIVING_CORE}-{last}")]);
        command.env("XDG_STATE_HOME", self.path(""));
        command
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The kernel threads that receive, one for each queue. The kernel replaces them when the interface is reconfigured.
    pub fn napi_threads(&self) -> Outcome<Vec<Pid>> {
        let name = format!("napi/{}-", self.near);
        let mut threads = vec![];
        for process in std::fs::read_dir("/proc")? {
            let path = process?.path();
            let number = path
                .file_name()
                .and_then(|n| n.to_str())
                .and_then(|n| n.parse().ok());
            let comm = std::fs::read_to_string(path.join("comm")).unwrap_or_default();
            threads.extend(number.and_then(Pid::from_raw).filter(|_| comm.starts_with(&name)));
        }
        if threads.is_empty() {
            return Err(
                format!("the kernel has no thread {name}*, so its CPU time cannot be measured").into(),
            );
        }
        Ok(threads)
    }

    /// Does `work` while frames are sent, with the NAPI threads on the receiving core however often the kernel replaces them.
    pub fn while_sending<T>(
        &self,
        shape: Shape,
        size: usize,
        rate: Option<u64>,
        work: impl FnOnce() -> Outcome<T>,
    ) -> Outcome<T> {
        let is_done = Arc::new(AtomicBool::new(false));
        let (first_sent, began) = channel();
        let (generator, stop) = (self.generator(shape, size, rate), Arc::clone(&is_done));
        let sender = self.namespace.spawn(move || -> std::io::Result<()> {
            let send = generator()?;
            while !stop.load(Ordering::Relaxed) {
                send(Duration::from_millis(20))?;
                let _ = first_sent.send(());
            }
            Ok(())
        });
        // Fails when the sender has, which its result says.
        let _ = began.recv();
        let done = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    for thread in self.napi_threads().unwrap_or_default() {
                        // Fails when the thread was replaced meanwhile.
                        let _ = pin(thread);
                    }
                    std::thread::sleep(Duration::from_millis(5));
                }
            });
            let done = work();
            is_done.store(true, Ordering::Relaxed);
            done
        });
        sender.join().map_err(|_| "the sender failed")??;
        done
    }

    /// Moves the NAPI threads to the receiving core. With `first` they preempt the receiver whenever they have work, as an
    /// interrupt would.
    pub fn schedule_napi_threads(&self, first: bool) -> Outcome<Vec<Pid>> {
        // veth hands frames with segmentation offload to the sender's core instead, unless captured has them by AF_XDP.
        self.namespace.shell(&format!("ethtool -K {} tso off", self.far));
        let threads = self.napi_threads()?;
        let (policy, priority) = if first { ("--fifo", "2") } else { ("--other", "0") };
        for thread in &threads {
            pin(*thread)?;
            let number = thread.as_raw_nonzero().to_string();
            run(&["chrt", policy, "--pid", priority, &number]);
        }
        Ok(threads)
    }

    /// Frames that the receiving end has accepted so far, however they were sent.
    pub fn reached(&self) -> Outcome<u64> {
        let path = format!("/sys/class/net/{}/statistics/rx_packets", self.near);
        Ok(self.namespace.shell(&format!("cat {path}")).trim().parse()?)
    }

    /// Sends frames from the sending core. Those of a socket are in several flows, and only the others are numbered.
    pub fn send(&self, shape: Shape, size: usize, rate: Option<u64>, time: Duration) -> Outcome<Sent> {
        let generator = self.generator(shape, size, rate);
        let sender = self.namespace.spawn(move || generator()?(time));
        Ok(sender.join().map_err(|_| "the sender failed")??)
    }

    /// Sends these frames from the sending core. They arrive as from a NIC; XDP would have to copy those of a socket.
    pub fn send_frames(&self, frames: &[Vec<u8>], rate: u64) -> Outcome<Sent> {
        let plan = Plan {
            count: Some(frames.len() as u64),
            rate: Some(rate),
            duration: None,
        };
        let (mut sender, mut frames) = (self.forwarding_sender()?, frames.iter());
        let send = || {
            move_to_core(SENDING_CORE)?;
            send_paced(&plan, BATCH as u32, |count| {
                let batch = frames.by_ref().take(count as usize).map(Vec::as_slice);
                sender.send_batch(&Vec::from_iter(batch))
            })
        };
        Ok(std::thread::scope(|scope| scope.spawn(send).join()).map_err(|_| "the sender failed")??)
    }

    pub fn forwarding_sender(&self) -> Outcome<ForwardingSender> {
        let (far, near, [source, copier]) = (self.far.clone(), self.near.clone(), self.source.clone());
        self.inside(move || ForwardingSender::open([&far, &near], [&source, &copier]))
    }

    /// Does `work` in the namespace.
    pub fn inside<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
    ) -> Outcome<T> {
        Ok(self
            .namespace
            .spawn(work)
            .join()
            .map_err(|_| "a thread has panicked")??)
    }

    /// Opens a generator on the calling thread, which must be in the namespace, and moves the thread to the sending core.
    fn generator(
        &self,
        shape: Shape,
        size: usize,
        rate: Option<u64>,
    ) -> impl FnOnce() -> std::io::Result<Generator> + Send + use<> {
        let (far, source) = (self.far.clone(), self.source.clone());
        let from_socket = self.from_socket;
        move || {
            move_to_core(SENDING_CORE)?;
            let plan = move |time| Plan {
                rate,
                duration: Some(time),
                count: None,
            };
            if from_socket {
                let sender = SegmentingSender::open(&far, FLOWS, size)?;
                return Ok(Box::new(move |time| sender.send(&plan(time))));
            }
            if rate.is_some() || live::allowed() {
                return Ok(Box::new(move |time| {
                    let frames = NumberedFrames {
                        shape,
                        sizes: &[size],
                        first: 0,
                    };
                    numbered::send(&far, &frames, &plan(time))
                }));
            }
            let sender = BroadcastSender::open(&far, source.each_ref().map(String::as_str), shape, size)?;
            Ok(Box::new(move |time| sender.send(time)))
        }
    }
}

/// Sends for a time.
type Generator = Box<dyn Fn(Duration) -> std::io::Result<Sent>>;

/// Moves the calling thread.
pub fn move_to_core(core: usize) -> rustix::io::Result<()> {
    set_core(None, core)
}

pub fn set_core(thread: Option<Pid>, core: usize) -> rustix::io::Result<()> {
    let mut cores = CpuSet::new();
    cores.set(core);
    sched_setaffinity(thread, &cores)
}

/// Moves a NAPI thread to the receiving core, with the priority of the receivers.
fn pin(thread: Pid) -> rustix::io::Result<()> {
    set_core(Some(thread), RECEIVING_CORE)?;
    rustix::process::setpriority_process(Some(thread), PRIORITY)
}

//! The programs under test on a link of their own, and the CPU time that traffic costs them.

use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use trawl_control::AttachmentStatus;
use trawl_traffic::pace::Plan;
use trawl_traffic::sender::forward::enable_napi;

use super::results::Round;
use super::sender::{Sender, Traffic};
use super::write_back::KernelWorkers;
use super::{BUSY_POLL, DISK};
use crate::daemon::{Daemon, Listen};
use crate::measure::{finish_backlog, load, run_time_ns};
use crate::network::{BenchNetwork, SENDING_CORE, set_core};
use crate::{Arguments, Outcome};

/// Receivers write their last packets and update their counters within this time.
pub const SETTLING_TIME: Duration = Duration::from_millis(2500);
const MIN_INTERRUPT_INTERVAL: Duration = Duration::from_micros(200);
const MAX_INTERRUPT_INTERVAL: Duration = Duration::from_millis(2);

pub struct Setup {
    /// The processes whose CPU time counts, apart from the daemon.
    pub programs: Vec<u32>,
    pub sender: Sender,
    daemon: Option<Daemon>,
    napi_threads: Vec<u32>,
    /// The share of a core that the processes use without traffic.
    idle_load: f64,
    _napi: Option<OwnedFd>,
    pub network: BenchNetwork,
}

impl Setup {
    /// A link that this build of the daemon receives from, with these options of `serve`.
    pub fn with_daemon(
        program: &Path,
        options: &[&str],
        queues: usize,
        traffic: Traffic,
        arguments: &Arguments,
    ) -> Outcome<Self> {
        let mut setup = Self::new(queues, traffic, arguments)?;
        let directory = format!("--disk-history-dir={}", setup.network.path("history").display());
        let mut options = options.to_vec();
        // A daemon that compares its backends reopens the interface during the measurement. Busy polling implies AF_XDP.
        if !options.contains(&BUSY_POLL) {
            options.push("--backend=af-xdp");
        }
        if options.contains(&DISK) {
            options.push(&directory);
        }
        let options = Vec::from_iter(options.into_iter().map(str::to_owned));
        setup.daemon = Some(Daemon::start_with(
            &setup.network,
            program,
            Listen::Mirror,
            &options,
        )?);
        Ok(setup)
    }

    /// A link with the mix, for a daemon that [`Self::replace_daemon`] starts.
    pub fn without_receiver(arguments: &Arguments) -> Outcome<Self> {
        Self::new(1, Traffic::Mix, arguments)
    }

    /// A link with the mix, for a program that receives by AF_PACKET.
    pub fn without_daemon(queues: usize, arguments: &Arguments) -> Outcome<Self> {
        let setup = Self::new(queues, Traffic::Mix, arguments)?;
        let (network, near) = (&setup.network, setup.network.near.clone());
        let _napi = Some(network.inside(move || enable_napi(&near))?);
        network.namespace.shell(&format!(
            "ethtool -K {} gro off sg off tso off gso off",
            network.near
        ));
        Ok(Self { _napi, ..setup })
    }

    /// Two queues get two cores, and any other number gets one.
    fn new(queues: usize, traffic: Traffic, arguments: &Arguments) -> Outcome<Self> {
        let mut network = BenchNetwork::new(queues, &arguments.directory)?;
        (network.uses_both_cores, network.from_socket) = (queues == 2, queues > 2);
        Ok(Self {
            programs: vec![],
            sender: Sender::open(&network, traffic)?,
            daemon: None,
            napi_threads: vec![],
            idle_load: 0.0,
            _napi: None,
            network,
        })
    }

    pub fn daemon_id(&self) -> Option<u32> {
        self.daemon.as_ref().map(|daemon| daemon.child.id())
    }

    /// Stops the daemon, and then starts another.
    pub fn replace_daemon(&mut self, serve: impl FnOnce(&BenchNetwork) -> Outcome<Daemon>) -> Outcome<()> {
        self.daemon = None;
        self.daemon = Some(serve(&self.network)?);
        Ok(())
    }

    /// The kernel makes new threads whenever the interface is attached.
    pub fn schedule_receive_threads(&mut self) -> Outcome<()> {
        let threads = self.network.schedule_napi_threads(true)?;
        if self.network.uses_both_cores {
            // As with one queue, each thread receives on another core than its frames were sent from.
            set_core(Some(threads[0]), SENDING_CORE)?;
        }
        self.napi_threads = threads
            .iter()
            .map(|id| id.as_raw_nonzero().get().cast_unsigned())
            .collect();
        Ok(())
    }

    /// Opens the connections, and then sends for this long, so that the programs have touched their buffers.
    pub fn warm_up(&mut self, rate: u64, seconds: f64) -> Outcome<()> {
        self.schedule_receive_threads()?;
        self.idle_load = load(&|| self.process_ns(), Duration::from_millis(300))?;
        let mut plan = at_rate(rate, seconds);
        plan.count = plan.count.map(|count| count + self.sender.opening_frames);
        self.measure(&plan).map(drop)
    }

    /// Sends, and waits until the programs are idle and their files are on disk.
    pub fn measure(&mut self, plan: &Plan) -> Outcome<Round> {
        // About one interrupt for each burst, as on a fast link. In a virtual machine, more would outweigh the programs.
        let interval = plan
            .rate
            .map_or(0.0, |rate| self.sender.burst_frames() as f64 / rate as f64);
        self.network.moderate_interrupts(
            Duration::from_secs_f64(interval).clamp(MIN_INTERRUPT_INTERVAL, MAX_INTERRUPT_INTERVAL),
        );
        let directory = self.network.path("");
        let workers = KernelWorkers::after_sync(&directory)?;
        let before = self.times_ns()?;
        let sent = self.sender.send(plan)?;
        let busy_ns = self.times_ns()?.iter().sum::<u64>() - before.iter().sum::<u64>();
        finish_backlog(&|| self.process_ns(), self.idle_load)?;
        let after = self.times_ns()?;
        let each = |ns: u64| ns as f64 / sent.frames as f64;
        let [daemon, programs, receiving] = [0, 1, 2].map(|at| each(after[at] - before[at]));
        Ok(Round {
            sent,
            cores: busy_ns as f64 / 1e9 / sent.seconds,
            daemon,
            programs,
            receiving,
            write_back: each(KernelWorkers::after_sync(&directory)?.ns_since(&workers)),
        })
    }

    /// The run time of the daemon, of the other programs, and of the kernel's receive threads.
    fn times_ns(&self) -> Outcome<[u64; 3]> {
        let sum = |ids: &[u32]| ids.iter().copied().map(run_time_ns).sum::<Outcome<u64>>();
        Ok([
            sum(self.daemon_id().as_slice())?,
            sum(&self.programs)?,
            sum(&self.napi_threads)?,
        ])
    }

    fn process_ns(&self) -> Outcome<u64> {
        self.times_ns().map(|[daemon, programs, _]| daemon + programs)
    }

    pub fn status(&self) -> Outcome<AttachmentStatus> {
        self.daemon.as_ref().ok_or("the link has no daemon")?.status()
    }

    /// The frames that the daemon has not received, and those that it has received and neither stored nor cut.
    pub fn losses(&self) -> Outcome<[u64; 2]> {
        let status = self.status()?;
        let received = status.counters.packets;
        let handled = status.disk_history.map_or(received, |disk| {
            disk.packets + disk.cut_off + disk.encrypted.unwrap_or(0)
        });
        Ok([
            self.sender.total.saturating_sub(received),
            received.saturating_sub(handled),
        ])
    }

    pub fn lost(&self) -> Outcome<u64> {
        Ok(self.losses()?.iter().sum())
    }
}

/// Ends after a count and not after a time, so that all programs get the same frames.
pub fn at_rate(rate: u64, seconds: f64) -> Plan {
    Plan {
        count: Some((rate as f64 * seconds) as u64),
        rate: Some(rate),
        duration: None,
    }
}

//! Divides the CPUs and the memory of a machine among the capture daemon and the analyzers of the starter tap.
//!
//! `docs/contributing/sizing.md` derives the figures. The histories and the archive are shares, which the daemon resolves
//! itself, because only it knows how many taps there are and which disk is mounted.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use trawl_config::suricata_memory;

use crate::configuration::Configuration;
use crate::configuration::site::StarterTap;
use crate::configuration::sizing::{AnalyzerLimits, MAX_THREADS, ZEEK_PROCESS_MIB};
use crate::settings::Settings;

pub mod machine;

/// What one receive queue carries, on a CPU of its own.
pub const QUEUE_MBPS: u64 = 1300;
/// For a NIC that does not report its speed.
const UNKNOWN_LINK_QUEUES: u64 = 16;
/// Analyzers grow up to this multiple of the link speed, because small packets and more rules cost more.
const HEADROOM: u64 = 2;

/// For the receive buffers of a tap with several interfaces, for the archive, and for the daemon itself.
const CAPTURED_OVERHEAD_MIB: u64 = 512;
/// These cover the requests of all other pods during a rolling update with four captures.
const SYSTEM_MILLICORES: u64 = 650;
const SYSTEM_MIB: u64 = 1024;
/// What analyzers leave besides when they grow: the limit of the search engine, and as much for k3s.
const SPARE_MIB: u64 = 2048;
/// Half of the limit, so that further taps can be scheduled.
const THREAD_REQUEST_MILLICORES: u64 = 500;
/// The largest feed ring of a thread.
const RING_MIB: u64 = 32;
const FIXED_REQUEST_MIB: u64 = 512;
/// With less, each update of ET Open restarts Suricata.
const SURICATA_MIB: u64 = 2048;
const SURICATA_THREAD_MIB: u64 = 64;
/// The open connections that a link is assumed to have.
const CONNECTIONS_PER_MBPS: u64 = 100;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Machine {
    pub cpus: u64,
    pub memory_mib: u64,
    /// The sum of the highest speeds that the NICs of the starter tap support, if all report one.
    pub nic_mbps: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Sizing {
    pub machine: Machine,
    pub is_automatic: bool,
    /// The memory limit of the capture daemon, which the kubelet keeps from pods.
    pub captured_mib: u64,
    /// The CPU that the kubelet keeps from pods.
    pub reserved_millicores: u64,
    /// The most receive queues for each NIC of the starter tap. `None` leaves them as they are.
    pub max_queues: Option<u64>,
    pub analyzers: Vec<Allocation>,
    /// Why the chosen analyzers do not fit. `analyzers` then has the fixed sizes.
    pub shortage: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Analyzer {
    Suricata,
    Zeek,
}

/// The resources of one analyzer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Allocation {
    pub analyzer: Analyzer,
    /// The operator starts one thread or process for each CPU of this limit.
    pub cpus: u64,
    pub limit_mib: u64,
    pub request_mib: u64,
    /// The estimated traffic of the link that it can analyze.
    pub mbps: u64,
    /// Whether its memory limits that estimate, and not its CPUs.
    #[serde(default)]
    pub lacks_memory: bool,
}

impl Allocation {
    fn new(analyzer: Analyzer, cpus: u64, tap: &StarterTap) -> Self {
        let thread_mbps = match (analyzer, tap.cut_encrypted) {
            (_, false) => 200,
            (Analyzer::Suricata, true) => 910,
            (Analyzer::Zeek, true) => 270,
        };
        let mbps = cpus * thread_mbps;
        let limit_mib = match analyzer {
            Analyzer::Suricata => SURICATA_MIB + (cpus - 1) * SURICATA_THREAD_MIB,
            Analyzer::Zeek => 1024 + (cpus - 1) * (ZEEK_PROCESS_MIB + 2 * thread_mbps),
        };
        Self {
            analyzer,
            cpus,
            limit_mib,
            request_mib: limit_mib / 2,
            mbps,
            lacks_memory: false,
        }
    }

    /// What the starter tap has without automatic sizing. Other values would restart it in an update.
    fn fixed(analyzer: Analyzer, tap: &StarterTap) -> Self {
        Self {
            request_mib: FIXED_REQUEST_MIB,
            ..Self::new(analyzer, 1, tap)
        }
    }

    /// The traffic that both its CPUs and the link can carry.
    fn carried_mbps(&self, link_mbps: Option<u64>) -> u64 {
        link_mbps.map_or(self.mbps, |link| link.min(self.mbps))
    }

    /// Gives Suricata up to `spare_mib` more for the open connections of its traffic.
    fn with_connections(self, spare_mib: u64, link_mbps: Option<u64>) -> Self {
        if self.analyzer != Analyzer::Suricata {
            return self;
        }
        let wanted = suricata_memory::limit_mib(self.carried_mbps(link_mbps) * CONNECTIONS_PER_MBPS);
        let limit_mib = self.limit_mib + wanted.saturating_sub(SURICATA_MIB).min(spare_mib);
        Self {
            limit_mib,
            request_mib: limit_mib / 2,
            ..self
        }
    }

    /// Lowers the estimate if Suricata's memory cannot hold the open connections of its traffic.
    fn limited_by_memory(mut self, link_mbps: Option<u64>) -> Self {
        let mib = (self.limit_mib).saturating_sub((self.cpus - 1) * SURICATA_THREAD_MIB);
        let mbps = suricata_memory::connections(mib) / CONNECTIONS_PER_MBPS;
        if self.analyzer == Analyzer::Suricata && mbps < self.carried_mbps(link_mbps) {
            (self.mbps, self.lacks_memory) = (mbps, true);
        }
        self
    }

    pub fn request_millicores(&self) -> u64 {
        self.cpus * THREAD_REQUEST_MILLICORES
    }
}

/// An analyzer while it is sized.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    size: Allocation,
    stated: &'a AnalyzerLimits,
}

impl Candidate<'_> {
    /// With the memory that the file states, which is requested whole.
    fn allocation(&self) -> Allocation {
        let with = |mib| Allocation {
            limit_mib: mib,
            request_mib: mib,
            ..self.size
        };
        self.stated.memory_mib().map_or(self.size, with)
    }

    /// With one more CPU, if the file and the operator allow that.
    fn grown(&self, tap: &StarterTap) -> Option<Self> {
        let size = Allocation::new(self.size.analyzer, self.size.cpus + 1, tap);
        let has_memory = self.stated.memory_mib().is_none_or(|mib| size.limit_mib <= mib);
        (self.stated.cpus.is_none() && size.cpus <= MAX_THREADS && has_memory)
            .then_some(Self { size, ..*self })
    }
}

pub fn decide(machine: Machine, settings: &Settings, file: &Configuration) -> Sizing {
    let overrides = file.sizing.clone().unwrap_or_default();
    let mut sizing = Sizing {
        machine,
        is_automatic: overrides.automatic.unwrap_or(settings.is_embedded()),
        captured_mib: captured_mib(machine, settings, file),
        // At most half of the machine, because the kubelet and the pods do not start without CPU of their own.
        reserved_millicores: (file.captured.reserved_millicores)
            .map_or(settings.reserved.millicores, |wanted| {
                u64::from(wanted).min(machine.cpus * 500)
            }),
        max_queues: None,
        analyzers: Vec::new(),
        shortage: None,
    };
    let Some(tap) = &file.tap else { return sizing };
    let link_mbps = overrides.peak_mbps.or(machine.nic_mbps);
    let chosen = [(Analyzer::Suricata, &overrides.suricata)]
        .into_iter()
        .chain(tap.zeek.then_some((Analyzer::Zeek, &overrides.zeek)));
    let mut candidates = Vec::from_iter(chosen.map(|(analyzer, stated)| Candidate {
        size: Allocation::new(analyzer, stated.cpus.unwrap_or(1), tap),
        stated,
    }));
    sizing.shortage = sizing.shortage_of(&candidates);

    if sizing.is_automatic {
        let nics = tap.interfaces().count() as u64;
        // By the link and not by the analyzers, because captures need the packets that an analyzer drops.
        let wanted = link_mbps.map_or(UNKNOWN_LINK_QUEUES, |mbps| mbps.div_ceil(QUEUE_MBPS * nics));
        let queues = wanted.min(machine.cpus / 2 / nics).max(1);
        sizing.max_queues = Some(queues);
        let threads = nics * file.captured.queues.unwrap_or(queues);
        let receive_cpus = file.captured.busy_poll_microseconds.map_or(1, |_| threads)..=threads;
        while let Some(larger) = grow_slowest(&candidates, tap, link_mbps)
            && sizing.has_room_for(&larger, &receive_cpus)
        {
            candidates = larger;
        }
    }
    let spare_mib = sizing.spare_mib(&candidates).unwrap_or(0);
    for candidate in &mut candidates {
        candidate.size = candidate.size.with_connections(spare_mib, link_mbps);
    }
    sizing.analyzers = Vec::from_iter(candidates.iter().map(|candidate| {
        let allocation = match sizing.shortage.is_none() && (sizing.is_automatic || candidate.stated.is_set())
        {
            true => candidate.allocation(),
            false => Allocation::fixed(candidate.size.analyzer, tap),
        };
        allocation.limited_by_memory(link_mbps)
    }));
    sizing
}

/// A quarter of the machine, or up to half of it for a history of a stated size. Reservations take that size once more.
fn captured_mib(machine: Machine, settings: &Settings, file: &Configuration) -> u64 {
    let needed = (file.memory_history.size_mib()).map_or(0, |mib| 2 * mib + CAPTURED_OVERHEAD_MIB);
    let share = needed.clamp(machine.memory_mib / 4, machine.memory_mib / 2);
    (settings.least_captured_memory_mib).map_or(settings.reserved.memory_mib, |least| share.max(least))
}

/// Gives one more CPU to the slowest analyzer that can use it.
fn grow_slowest<'a>(
    candidates: &[Candidate<'a>],
    tap: &StarterTap,
    link_mbps: Option<u64>,
) -> Option<Vec<Candidate<'a>>> {
    let mut larger = candidates.to_vec();
    let (grown, slowest) = larger
        .iter_mut()
        .filter(|candidate| link_mbps.is_none_or(|link| candidate.size.mbps < HEADROOM * link))
        .filter_map(|candidate| Some((candidate.grown(tap)?, candidate)))
        .min_by_key(|(_, candidate)| candidate.size.mbps)?;
    *slowest = grown;
    Some(larger)
}

fn sum(candidates: &[Candidate<'_>], part: impl Fn(Allocation) -> u64) -> u64 {
    candidates.iter().map(Candidate::allocation).map(part).sum()
}

impl Sizing {
    /// Whether the analyzers can reach their limits without taking from the capture daemon or the system.
    fn has_room_for(&self, candidates: &[Candidate<'_>], receive_cpus: &RangeInclusive<u64>) -> bool {
        let fastest = candidates.iter().map(|one| one.size.mbps).max().unwrap_or(0);
        let captured_cpus = (fastest.div_ceil(QUEUE_MBPS))
            .clamp(*receive_cpus.start(), *receive_cpus.end())
            .max(self.reserved_millicores.div_ceil(1000));
        let system_cpus = self.machine.cpus.div_ceil(16);
        sum(candidates, |one| one.cpus) + captured_cpus + system_cpus <= self.machine.cpus
            && self.spare_mib(candidates).is_some()
    }

    /// The memory that is left when the analyzers reach their limits, if they can.
    fn spare_mib(&self, candidates: &[Candidate<'_>]) -> Option<u64> {
        let analyzers_mib = sum(candidates, |one| one.limit_mib + one.cpus * RING_MIB);
        (self.machine.memory_mib).checked_sub(analyzers_mib + self.captured_mib + SYSTEM_MIB + SPARE_MIB)
    }

    /// What the machine lacks to schedule the analyzers beside all other pods, and the remedies.
    fn shortage_of(&self, candidates: &[Candidate<'_>]) -> Option<String> {
        let Machine { cpus, memory_mib, .. } = self.machine;
        let requested =
            sum(candidates, |one| one.request_millicores()) + self.reserved_millicores + SYSTEM_MILLICORES;
        let needed_cpus = candidates
            .iter()
            .map(|one| one.size.cpus)
            .fold(requested.div_ceil(1000), u64::max);
        let analyzers_mib = sum(candidates, |one| one.request_mib + one.cpus * RING_MIB);
        let needed_mib = analyzers_mib + self.captured_mib + SYSTEM_MIB;
        let (lacks_cpus, lacks_memory) = (needed_cpus > cpus, needed_mib > memory_mib);

        let causes = [
            (
                lacks_cpus,
                &*format!("it needs {needed_cpus} CPUs and has {cpus}"),
            ),
            (
                lacks_memory,
                &*format!(
                    "it needs {needed_mib} MiB of memory and has {memory_mib} MiB (analyzers {analyzers_mib}, capture daemon {}, system {SYSTEM_MIB})",
                    self.captured_mib
                ),
            ),
        ];
        let remedies = [
            (true, "use a larger machine"),
            (candidates.len() > 1, "turn off tap.zeek"),
            (
                candidates.iter().any(|one| one.stated.is_set()),
                "lower the values in sizing",
            ),
            (
                lacks_cpus && self.reserved_millicores > 0,
                "lower captured.reservedMillicores",
            ),
        ];
        let list = |all: &[(bool, &str)], separator| {
            Vec::from_iter(all.iter().filter_map(|(applies, text)| applies.then_some(*text))).join(separator)
        };
        let names =
            Vec::from_iter(candidates.iter().map(|one| format!("{:?}", one.size.analyzer))).join(" and ");
        let (causes, remedies) = (list(&causes, ", and "), list(&remedies, ", or "));
        (!causes.is_empty()).then(|| format!("this machine is too small for {names}: {causes}; {remedies}"))
    }
}

#[cfg(test)]
pub mod tests;

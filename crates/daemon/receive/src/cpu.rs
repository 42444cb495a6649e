//! On which CPUs threads run.
//!
//! A receive thread is pinned only to a dedicated CPU: one that was asked for, or an isolated one, where the scheduler
//! does not distribute threads. On any other CPU a pinned thread would wait for whatever else runs there, while others
//! are idle.

use std::io;
use std::str::FromStr;
use std::sync::OnceLock;

use parking_lot::Mutex;
use rustix::process::getpid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::interface::InterfaceName;
use crate::sys::ethtool::Ethtool;

static DEDICATED: OnceLock<Mutex<Vec<DedicatedCpu>>> = OnceLock::new();

struct DedicatedCpu {
    number: usize,
    /// Receive threads that are pinned to it.
    threads: usize,
}

/// CPU numbers, written as the kernel does: `2,4-7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CpuList(CpuSet);

/// A text is no list of CPUs.
#[derive(Clone, Copy, Debug, thiserror::Error, PartialEq, Eq)]
#[error("not a list of CPUs; write numbers and ranges, such as 2,4-7")]
pub struct BadCpuList;

impl FromStr for CpuList {
    type Err = BadCpuList;

    fn from_str(text: &str) -> Result<Self, BadCpuList> {
        let mut set = CpuSet::new();
        for part in text.trim().split(',') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            let number = |text: &str| text.parse::<usize>().ok().filter(|cpu| *cpu < CpuSet::MAX_CPU);
            let (first, last) = number(first).zip(number(last)).ok_or(BadCpuList)?;
            if last < first {
                return Err(BadCpuList);
            }
            (first..=last).for_each(|cpu| set.set(cpu));
        }
        Ok(Self(set))
    }
}

impl CpuList {
    /// Reads a list that the kernel publishes. `None` also when it is empty.
    fn read(path: &str) -> Option<Self> {
        std::fs::read_to_string(path).ok()?.parse().ok()
    }

    fn numbers(&self) -> impl Iterator<Item = usize> {
        (0..CpuSet::MAX_CPU).filter(|cpu| self.0.is_set(*cpu))
    }

    /// The CPUs that are in both lists. `None` when there is none.
    fn common(&self, other: &Self) -> Option<Self> {
        let mut set = CpuSet::new();
        self.numbers()
            .filter(|cpu| other.0.is_set(*cpu))
            .for_each(|cpu| set.set(cpu));
        (set.count() > 0).then_some(Self(set))
    }
}

/// The CPUs that this process may use, as its main thread.
fn allowed() -> CpuList {
    CpuList(sched_getaffinity(Some(getpid())).unwrap_or_default())
}

/// Dedicates these CPUs to receive threads. Call it before the first interface is opened.
///
/// # Errors
/// This process may not use one of them.
pub fn dedicate(cpus: &CpuList) -> io::Result<()> {
    let before = sched_getaffinity(None)?;
    for cpu in cpus.numbers() {
        pin_to(cpu).map_err(|_| {
            let usable: Vec<_> = CpuList(before).numbers().map(|cpu| cpu.to_string()).collect();
            let usable = usable.join(",");
            io::Error::other(format!(
                "CPU {cpu} is not available to this process; choose from {usable}"
            ))
        })?;
    }
    sched_setaffinity(None, &before)?;
    let _ = DEDICATED.set(without_threads(cpus));
    Ok(())
}

fn without_threads(cpus: &CpuList) -> Mutex<Vec<DedicatedCpu>> {
    Mutex::new(
        cpus.numbers()
            .map(|number| DedicatedCpu { number, threads: 0 })
            .collect(),
    )
}

fn dedicated() -> &'static Mutex<Vec<DedicatedCpu>> {
    DEDICATED.get_or_init(|| {
        let isolated = CpuList::read("/sys/devices/system/cpu/isolated");
        isolated
            .filter(|isolated| is_confined_to(&allowed(), isolated))
            .map_or_else(Mutex::default, |_| without_threads(&allowed()))
    })
}

/// Whether a process with these allowed CPUs was given isolated ones only. One that may use others too was not meant to
/// use the isolated ones.
fn is_confined_to(allowed: &CpuList, isolated: &CpuList) -> bool {
    allowed.common(isolated).as_ref() == Some(allowed)
}

fn pin_to(cpu: usize) -> io::Result<()> {
    let mut set = CpuSet::new();
    set.set(cpu);
    Ok(sched_setaffinity(None, &set)?)
}

/// The number of cores for the receive threads that the calling thread starts: the dedicated ones, or else as many as its affinity
/// and the CPU limit of the process allow.
pub fn receiving_cores() -> usize {
    match dedicated().lock().len() {
        0 => std::thread::available_parallelism().map_or(1, usize::from),
        dedicated => dedicated,
    }
}

/// A dedicated CPU on which a receive thread runs. Released on drop.
#[derive(Debug)]
pub struct ReservedCpu(Option<usize>);

/// Pins the calling receive thread to the dedicated CPU with the fewest receive threads, if there is one. Prefers those
/// on which it may run already, which are near its interface.
#[must_use]
pub fn reserve() -> ReservedCpu {
    let near = sched_getaffinity(None).unwrap_or_default();
    let mut dedicated = dedicated().lock();
    let least = dedicated
        .iter_mut()
        .min_by_key(|cpu| (cpu.threads, !near.is_set(cpu.number)));
    ReservedCpu(least.map(|cpu| {
        cpu.threads += 1;
        // An error costs speed only.
        let _ = pin_to(cpu.number);
        cpu.number
    }))
}

impl Drop for ReservedCpu {
    fn drop(&mut self) {
        let mut dedicated = dedicated().lock();
        if let Some(cpu) = dedicated.iter_mut().find(|cpu| Some(cpu.number) == self.0) {
            cpu.threads -= 1;
        }
    }
}

/// Keeps the calling thread off dedicated CPUs, when more than one other CPU is left.
pub fn avoid_dedicated_cpus() {
    let dedicated = dedicated().lock();
    if dedicated.is_empty() {
        return;
    }
    let mut set = allowed().0;
    for cpu in dedicated.iter() {
        set.unset(cpu.number);
    }
    // Pinning writers and senders to a single CPU would be slower than sharing the CPUs of receive threads.
    if set.count() > 1 {
        let _ = sched_setaffinity(None, &set);
    }
}

/// Keeps the calling thread, and the threads that it starts, near a device until it is dropped.
#[derive(Debug)]
pub struct NearDevice(Option<CpuSet>);

/// Moves the calling thread to the NUMA node of an interface. Memory that it touches first is on that node too.
#[must_use]
pub fn move_near(interface: &InterfaceName) -> NearDevice {
    move_to_node(node_cpus(interface))
}

/// The CPUs of the NUMA node of a PCI device. Found by the address that the driver reports: `/sys/class/net` may show
/// another network namespace.
fn node_cpus(interface: &InterfaceName) -> Option<CpuList> {
    let address = Ethtool::open().ok()?.driver(interface).ok()?.bus;
    let node = std::fs::read_to_string(format!("/sys/bus/pci/devices/{address}/numa_node")).ok()?;
    // -1 when the device belongs to no node.
    let node: u32 = node.trim().parse().ok()?;
    CpuList::read(&format!("/sys/devices/system/node/node{node}/cpulist"))
}

fn move_to_node(node: Option<CpuList>) -> NearDevice {
    let before = sched_getaffinity(None).ok();
    let near = node
        .zip(before)
        .and_then(|(node, now)| CpuList(now).common(&node));
    NearDevice(before.filter(|_| near.is_some_and(|near| sched_setaffinity(None, &near.0).is_ok())))
}

impl Drop for NearDevice {
    fn drop(&mut self) {
        if let Some(before) = &self.0 {
            let _ = sched_setaffinity(None, before);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> CpuList {
        text.parse().unwrap()
    }

    #[test]
    fn reads_lists_of_the_kernel() {
        let numbers = |text| list(text).numbers().collect::<Vec<_>>();
        assert_eq!(numbers("0\n"), [0]);
        assert_eq!(numbers("2,4-7"), [2, 4, 5, 6, 7]);
        for bad in ["", "x", "3-1", "1,", "-1", "99999"] {
            assert_eq!(bad.parse::<CpuList>(), Err(BadCpuList), "{bad}");
        }
    }

    #[test]
    fn isolated_cpus_are_dedicated_only_to_a_process_that_has_no_others() {
        for (allowed, isolated, wanted) in
            [("4-5", "4-7", true), ("0-7", "4-7", false), ("0-3", "4-7", false)]
        {
            assert_eq!(
                is_confined_to(&list(allowed), &list(isolated)),
                wanted,
                "{allowed}"
            );
        }
    }

    #[test]
    fn stays_on_the_node_of_the_device_and_returns() {
        // On a thread of its own, whose affinity no other test depends on.
        let moved = std::thread::spawn(|| {
            let before = sched_getaffinity(None).unwrap();
            let first = CpuList(before).numbers().next().unwrap();
            let near = move_to_node(Some(list(&first.to_string())));
            let started = std::thread::spawn(|| sched_getaffinity(None).unwrap().count());
            assert_eq!(
                (sched_getaffinity(None).unwrap().count(), started.join().unwrap()),
                (1, 1)
            );
            drop(near);
            assert_eq!(sched_getaffinity(None).unwrap(), before);
            for elsewhere in [None, Some(list("1023"))] {
                let _near = move_to_node(elsewhere);
                assert_eq!(sched_getaffinity(None).unwrap(), before);
            }
        });
        moved.join().unwrap();
    }
}

//! Refuses to open an interface whose history and receive buffers do not fit: the kernel would end the process, and with it the
//! captures of every other interface.

use super::OpenError;
use crate::sys::available_memory::{self, AvailableMemory, HUGE_PAGE};

/// Memory that stays free for captures, feeds and the process itself.
const KEPT_FREE: u64 = 64 << 20;

/// Whom the kernel charges for memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChargedTo {
    /// The reserved huge pages if enough of them are free, else the cgroup.
    HugePages,
    /// The cgroup of this process, and the machine.
    Cgroup,
    /// Only the machine: rings of AF_PACKET.
    Machine,
}

/// Memory that is about to be allocated.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allocation {
    pub bytes: u64,
    pub charged_to: ChargedTo,
}

impl Allocation {
    pub fn new(bytes: u64, charged_to: ChargedTo) -> Self {
        Self { bytes, charged_to }
    }
}

/// Checks that allocations fit, when they are made in this order.
///
/// # Errors
/// [`OpenError::NoMemory`].
pub(super) fn check(interface: &str, allocations: &[Allocation]) -> Result<(), OpenError> {
    let Charges {
        of_cgroup,
        of_machine,
    } = charges(allocations, available_memory::in_huge_pages());
    let limits = [
        (of_cgroup, available_memory::in_cgroup()),
        (of_machine, available_memory::on_machine()),
    ];
    for (needed, limit) in limits {
        if let Some(limit) = limit.filter(|limit| needed > 0 && !fits(needed, limit)) {
            return Err(refusal(interface, needed, &limit));
        }
    }
    Ok(())
}

/// The bytes that allocations take from the cgroup and from the machine.
struct Charges {
    of_cgroup: u64,
    of_machine: u64,
}

fn charges(allocations: &[Allocation], mut in_huge_pages: u64) -> Charges {
    let (mut of_cgroup, mut of_kernel) = (0u64, 0);
    for &Allocation { bytes, charged_to } in allocations {
        match charged_to {
            ChargedTo::HugePages if bytes <= in_huge_pages => {
                in_huge_pages -= bytes.next_multiple_of(HUGE_PAGE);
            }
            ChargedTo::HugePages | ChargedTo::Cgroup => of_cgroup = of_cgroup.saturating_add(bytes),
            ChargedTo::Machine => of_kernel += bytes,
        }
    }
    Charges {
        of_cgroup,
        of_machine: of_cgroup.saturating_add(of_kernel),
    }
}

fn fits(needed: u64, limit: &AvailableMemory) -> bool {
    needed.saturating_add(KEPT_FREE) <= limit.bytes
}

fn refusal(interface: &str, needed: u64, limit: &AvailableMemory) -> OpenError {
    let mib = |bytes: u64| bytes.div_ceil(1 << 20);
    let missing = mib(needed.saturating_add(KEPT_FREE) - limit.bytes);
    let (left, kept) = (limit.bytes >> 20, mib(KEPT_FREE));
    let (limited_by, remedy) = match limit.cgroup_limit {
        Some(bytes) => (
            format!(
                "the memory limit of this process, {} MiB, leaves {left} MiB",
                mib(bytes)
            ),
            format!("raise the limit (`resources.limits.memory`, or `MemoryMax=`) by {missing} MiB"),
        ),
        None => (
            format!("this machine has {left} MiB left"),
            format!("free {missing} MiB"),
        ),
    };
    OpenError::NoMemory {
        interface: interface.into(),
        reason: format!(
            "it takes {} MiB, {kept} MiB must stay free for captures, and {limited_by}; {remedy}, or reduce `--history`",
            mib(needed)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_pages_and_rings_of_the_kernel_spare_the_cgroup() {
        let (history, buffers) = (Allocation::new(64 << 20, ChargedTo::HugePages), 32 << 20);
        for (kind, huge, wanted) in [
            (ChargedTo::HugePages, 0, (96, 96)),
            (ChargedTo::HugePages, 32, (64, 64)),
            (ChargedTo::HugePages, 64, (32, 32)),
            (ChargedTo::HugePages, 96, (0, 0)),
            (ChargedTo::Machine, 0, (64, 96)),
            (ChargedTo::Machine, 96, (0, 32)),
        ] {
            let Charges {
                of_cgroup,
                of_machine,
            } = charges(&[history, Allocation::new(buffers, kind)], huge << 20);
            assert_eq!((of_cgroup >> 20, of_machine >> 20), wanted, "{kind:?} {huge}");
        }
    }

    #[test]
    fn refusal_names_the_limit_and_the_missing_memory() {
        let limit = |cgroup_limit| AvailableMemory {
            bytes: 100 << 20,
            cgroup_limit,
        };
        assert!(fits(36 << 20, &limit(None)) && !fits(37 << 20, &limit(None)));
        assert_eq!(
            refusal("eth1", 96 << 20, &limit(Some(128 << 20))).to_string(),
            "no memory for the history and the receive buffers of eth1: it takes 96 MiB, 64 MiB must stay free for captures, and the \
             memory limit of this process, 128 MiB, leaves 100 MiB; raise the limit (`resources.limits.memory`, or \
             `MemoryMax=`) by 60 MiB, or reduce `--history`"
        );
        let machine = refusal("eth1", 96 << 20, &limit(None)).to_string();
        assert!(
            machine.contains("this machine has 100 MiB left; free 60 MiB, or"),
            "{machine}"
        );
    }
}

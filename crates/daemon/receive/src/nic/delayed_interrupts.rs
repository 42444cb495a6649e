//! Notices interrupts that are delayed for so long that the NIC's ring overflows, as a killed self-test leaves them.

use trawl_control::{NicState, NicVerdict};

use crate::interface::InterfaceName;
use crate::sys::deferred_interrupts::{self, InterruptSettings};
use crate::sys::device;

/// Fifty times what busy polling uses.
const HARMFUL_NS: u64 = 10_000_000;

/// `None` when the delay is harmless, and when `/sys` does not show the interface.
pub(super) fn verdict(name: &InterfaceName) -> Option<NicVerdict> {
    let index = device::link(name).ok()??.index;
    judge(name, deferred_interrupts::read(name, index).ok()?)
}

fn judge(name: &InterfaceName, [polls, timeout_ns]: InterruptSettings) -> Option<NicVerdict> {
    (polls > 0 && timeout_ns >= HARMFUL_NS).then(|| NicVerdict {
        item: "interrupts".into(),
        found: Some(format!("delayed by {} ms", timeout_ns / 1_000_000)),
        wanted: Some("not delayed".into()),
        state: NicState::Wrong,
        consequence: format!(
            "frames are stamped late, and lost when the ring fills meanwhile; a killed selftest leaves this behind; run as \
             root: cd /sys/class/net/{name} && echo 0 > napi_defer_hard_irqs && echo 0 > gro_flush_timeout"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::deferred_interrupts::{DEFERRED, DELAYED};

    #[test]
    fn delay_of_the_selftest_is_wrong_and_busy_polling_is_not() {
        let state = |settings| judge(&"eth1".parse().unwrap(), settings).map(|verdict| verdict.state);
        assert_eq!(
            [DELAYED, DEFERRED, [0, 0]].map(state),
            [Some(NicState::Wrong), None, None]
        );
    }
}

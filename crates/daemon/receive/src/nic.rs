//! The NIC check: which settings make captures wrong, lossy or slow, and repairing them.
//!
//! [`check`] only reads. [`prepare`] repairs, and takes a [`MirrorInterface`], so that nothing here can change a
//! node interface. A setting that cannot be read is reported as unknown with the reason, never as good.

mod delayed_interrupts;
mod expected_mode;
mod facts;
mod losses;
mod mirror_conflict;
mod probe;
mod repair;
pub mod test_port;
mod verdicts;

use std::path::Path;

use trawl_control::NicVerdict;

use crate::interface::{InterfaceName, MirrorInterface};

pub use crate::sys::nic_losses::MAX_LOSS_LAG;
pub use losses::{loss_lag, loss_verdict};
pub use mirror_conflict::stacked_link_conflict;
pub use repair::{Repairs, delay_interrupts, restore_leftovers};

/// What an interface is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// A mirror interface: receives copies of traffic and carries none of the node's own. No other program
    /// gets its frames.
    Mirror,
    /// A node interface: carries the node's own traffic. Opened by AF_PACKET, and never changed.
    Node,
}

/// Checks an interface without changing it. Returns one verdict per item, always all items in the same order, and
/// then `interrupts` if that is wrong.
#[must_use]
pub fn check(name: &InterfaceName, purpose: Purpose) -> Vec<NicVerdict> {
    let mut all = verdicts::all(&probe::read(name), purpose, &[]);
    all.push(loss_verdict(name, purpose));
    all.extend(delayed_interrupts::verdict(name));
    all
}

/// Repairs what can be repaired of a mirror interface. Call it before the interface is opened, and [`Repairs::check`]
/// afterwards. Needs CAP_NET_ADMIN; without it nothing is changed, and the verdicts say so.
///
/// `defer_interrupts` is for an interface that is busy-polled. The former settings are in `directory` until they are
/// restored, which is created if necessary, so that [`restore_leftovers`] finds them after a crash.
#[must_use]
pub fn prepare(interface: &MirrorInterface, defer_interrupts: bool, directory: &Path) -> Repairs {
    Repairs::make(interface, defer_interrupts, directory)
}

/// Returns why an interface must not be used as a mirror interface: captured would take its frames away from other
/// users. `None` when there is no conflict, also when the interface does not exist, which opening it reports.
#[must_use]
pub fn mirror_conflict(name: &InterfaceName) -> Option<String> {
    mirror_conflict::find(name)
}

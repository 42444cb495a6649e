//! Makes sure that nothing else uses the two ports, and reads them for the report.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail, ensure};
use trawl_dataplane::InterfaceName;
use trawl_dataplane::nic::test_port::{self, Role};
use trawl_dataplane::sys::device;
use trawl_dataplane::sys::interface_state::InterfaceState;

use super::report::{self, Port};
use crate::cli::selftest::SelftestArgs;
use crate::interfaces::Interfaces;
use crate::local_daemon::LocalDaemon;
use crate::mirror_lock::MirrorLock;
use crate::open;

/// Opening a port resets its link, and 10GBASE-T negotiates for many seconds.
const LINK_TIMEOUT: Duration = Duration::from_secs(30);
/// No NIC has a larger MTU; a veth may.
const MAX_MTU: u32 = 16_384;

/// Two ports that may be used for the test.
pub(super) struct Ports {
    /// The smaller of their MTUs.
    pub mtu: u32,
    /// Keeps a daemon from attaching the sending port. The receiving one is locked when it is opened.
    _sender_lock: MirrorLock,
}

/// Checks both ports, and changes nothing.
pub(super) async fn take(args: &SelftestArgs, daemon: &LocalDaemon) -> anyhow::Result<Ports> {
    let (send, receive) = (&args.send, &args.receive);
    let (sender, receiver) = (state(send)?, state(receive)?);
    ensure!(
        sender.index != receiver.index,
        "--send and --receive name the same port; the test needs two, with a cable between them"
    );
    for (name, role) in [(send, Role::Sender), (receive, Role::Receiver)] {
        if let Some(reason) = test_port::conflict(name, role) {
            bail!(reason);
        }
        let attached = daemon
            .attachment_of(&Interfaces::of_options(std::slice::from_ref(name), false)?)
            .await;
        let attached =
            attached.with_context(|| format!("cannot ask the daemon whether it captures on {name}"))?;
        ensure!(
            attached.is_none(),
            "the daemon captures on {name}; detach it for the test"
        );
    }
    ensure!(
        sender.up && receiver.up,
        "{} has no link; join {send} and {receive} by a cable, and wait until `ip link` shows both as UP",
        if sender.up { receive } else { send }
    );
    let lock = MirrorLock::try_acquire(sender.index);
    let lock =
        lock.with_context(|| format!("another trawl-captured process uses {send}; end it for the test"))?;
    if let Some(id) = sender.xdp_program {
        bail!(open::foreign_program(send.as_str(), id));
    }
    Ok(Ports {
        mtu: sender.mtu.min(receiver.mtu).min(MAX_MTU),
        _sender_lock: lock,
    })
}

fn state(name: &InterfaceName) -> anyhow::Result<InterfaceState> {
    open::interface_state(name).map_err(|refused| anyhow!(refused.message))
}

pub(super) fn wait_for_links(ports: [&InterfaceName; 2], interrupted: &AtomicBool) -> anyhow::Result<()> {
    let began = Instant::now();
    for port in ports {
        while !state(port)?.up {
            ensure!(!interrupted.load(Ordering::Relaxed), "interrupted");
            ensure!(
                began.elapsed() < LINK_TIMEOUT,
                "the link of {port} did not come back within {} s after the receiving port was opened",
                LINK_TIMEOUT.as_secs()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }
    Ok(())
}

/// Reads a port, and how its counters have changed since `before`.
pub(super) fn describe(name: &InterfaceName, before: &BTreeMap<String, u64>) -> Port {
    let (found, state) = (test_port::describe(name), state(name).ok());
    Port {
        name: name.to_string(),
        driver: found.driver,
        firmware: found.firmware,
        bits_per_second: device::speed(name),
        mtu: state.as_ref().map(|state| state.mtu),
        queues: state.and_then(|state| state.queues),
        ring: found.ring,
        counters: report::changes(before, test_port::counters(name)),
    }
}

//! Makes sure that nothing else uses the two ports, and reads them for the report.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context, bail, ensure};
use trawl_dataplane::InterfaceName;
use trawl_dataplane::nic::test_port::{self, Role};
use trawl_dataplane::sys::interface_state::{self, InterfaceState};
use trawl_dataplane::sys::{carrier, device};

use super::report::{self, Port};
use crate::attachment::interfaces::Interfaces;
use crate::attachment::mirror_lock::MirrorLock;
use crate::attachment::open;
use crate::cli::selftest::SelftestArgs;
use crate::commands::local_daemon::LocalDaemon;

/// No NIC has a larger MTU; a veth may.
const MAX_MTU: u32 = 16_384;

/// Two ports that may be used for the test.
pub(super) struct Ports {
    /// The smaller of their MTUs.
    pub mtu: u32,
    /// Keeps other trawl-captured processes of this user from opening the sending port as a mirror interface.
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
            .attachment_of(&Interfaces::of_options(std::slice::from_ref(name), true)?)
            .await;
        let attached =
            attached.with_context(|| format!("cannot ask the daemon whether it captures on {name}"))?;
        ensure!(
            attached.is_none(),
            "the daemon captures on {name}; end `trawl-captured attach` or delete the NetworkTap, and wait 30 s"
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
    let state = interface_state::by_name(name).with_context(|| format!("cannot read the state of {name}"))?;
    state.with_context(|| format!("interface {name} not found; check the name with `ip link`"))
}

/// Waits for the links, which opening the receiving port may have reset.
pub(super) fn wait_for_links(ports: [&InterfaceName; 2]) -> anyhow::Result<()> {
    let deadline = Instant::now() + carrier::NEGOTIATION_TIMEOUT;
    for port in ports {
        carrier::wait(state(port)?.index, deadline);
    }
    check_links(ports)
}

pub(super) fn check_links(ports: [&InterfaceName; 2]) -> anyhow::Result<()> {
    for port in ports {
        ensure!(
            state(port).is_ok_and(|state| state.up),
            "the link of {port} went down"
        );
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

//! Drops capabilities: the process keeps four, and cannot gain others.

use anyhow::Context;
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, capability_is_in_bounding_set, clear_ambient_capability_set,
    remove_capability_from_bounding_set, set_capabilities, set_no_new_privs,
};

/// Packet sockets and AF_XDP; attaching programs and setting up NICs and feeds; programs and maps; locked memory for frames.
const NEEDED: [(CapabilitySet, &str); 4] = [
    (CapabilitySet::NET_RAW, "CAP_NET_RAW"),
    (CapabilitySet::NET_ADMIN, "CAP_NET_ADMIN"),
    (CapabilitySet::BPF, "CAP_BPF"),
    (CapabilitySet::IPC_LOCK, "CAP_IPC_LOCK"),
];

/// Drops every capability but the needed four from all sets, and sets `no_new_privs`. Call it before the first thread is
/// started, because threads inherit capabilities, and after everything that needs more of them.
pub(crate) fn drop_unneeded() -> anyhow::Result<()> {
    drop_all_but(NEEDED.iter().map(|(capability, _)| *capability).collect())
}

/// Drops every capability but `CAP_DAC_READ_SEARCH`, for commands that read a history that another user may own.
pub(crate) fn drop_all_but_read_search() -> anyhow::Result<()> {
    drop_all_but(CapabilitySet::DAC_READ_SEARCH)
}

fn drop_all_but(kept: CapabilitySet) -> anyhow::Result<()> {
    set_no_new_privs(true).context("cannot set no_new_privs")?;
    clear_ambient_capability_set().context("cannot clear the ambient capabilities")?;
    let now = capabilities(None).context("cannot read the capabilities of this process")?;
    if now.effective.contains(CapabilitySet::SETPCAP) {
        shrink_bounding_set(kept)?;
    }
    let kept = CapabilitySets {
        effective: now.permitted & kept,
        permitted: now.permitted & kept,
        inheritable: CapabilitySet::empty(),
    };
    set_capabilities(None, kept).context("cannot drop capabilities")
}

/// Needs CAP_SETPCAP. Without it the bounding set stays as it is, and `no_new_privs` makes it useless.
fn shrink_bounding_set(kept: CapabilitySet) -> anyhow::Result<()> {
    for bit in 0..u64::BITS {
        let one = CapabilitySet::from_bits_retain(1 << bit);
        match capability_is_in_bounding_set(one) {
            // Beyond the last capability of this kernel.
            Err(_) => break,
            Ok(true) if !kept.contains(one) => {
                remove_capability_from_bounding_set(one).context("cannot shrink the bounding set")?;
            }
            Ok(_) => {}
        }
    }
    Ok(())
}

/// The needed capabilities that this process lacks.
pub(crate) fn missing() -> Vec<&'static str> {
    let effective = capabilities(None).map_or(CapabilitySet::empty(), |sets| sets.effective);
    let lacks = |(capability, name): &(CapabilitySet, &'static str)| {
        (!effective.contains(*capability)).then_some(*name)
    };
    NEEDED.iter().filter_map(lacks).collect()
}

/// Ends an error message with the capabilities that this process lacks; empty when it has all.
pub(crate) fn missing_hint() -> String {
    match missing() {
        missing if missing.is_empty() => String::new(),
        missing => format!("; this process lacks {}", missing.join(" and ")),
    }
}

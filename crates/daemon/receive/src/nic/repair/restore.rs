//! Restores the settings of an interface: at detach, or after a process was killed.

use std::path::Path;

use super::former_settings::{FormerSettings, leftovers};
use super::{Access, Unchanged, change};
use crate::ring::tpacket::drop_filter;
use crate::sys::deferred_interrupts::{self, InterruptSettings};
use crate::sys::netlink::rtnetlink;

/// Restores the NIC settings that killed processes have left changed and removes their tc filters, on the interface with this
/// index or on all. Returns what was restored, and what could not be.
#[must_use]
pub fn restore_leftovers(directory: &Path, index: Option<u32>) -> Vec<String> {
    let mut messages = drop_filter::remove_leftovers(index);
    for (file, former) in leftovers(directory, index, &mut messages) {
        let (name, index) = (&former.interface, former.index);
        let access = Access::open(|netlink| rtnetlink::by_index(netlink, index));
        match access.ok().filter(|access| access.link.address == former.address) {
            Some(mut access) => {
                let problems = restore(&mut access, &former);
                if problems.is_empty() {
                    file.remove();
                    messages.push(format!(
                        "restored the NIC settings of {name}, which a killed process had left changed"
                    ));
                }
                messages.extend(problems);
            }
            // It may be in another network namespace, so the file stays.
            None => messages.push(format!(
                "a killed process left the NIC settings of {name} changed, and that interface (index {index}) is not here any \
                 more; its former settings are in {}",
                file.path().display()
            )),
        }
    }
    messages
}

/// Restores what is still as captured has set it. Returns a message for each setting that could not be restored.
pub(super) fn restore(access: &mut Access, former: &FormerSettings) -> Vec<String> {
    let (current, index, tool) = (access.current_name(), former.index, &access.tool);
    let name = &former.interface;
    let advice = "if the interface is still there, run";
    let features = match &current {
        Ok(current) => change(tool, current, &former.features(), true),
        Err(why) => former
            .features()
            .iter()
            .map(|f| Unchanged {
                feature: f,
                why: why.clone(),
            })
            .collect(),
    };
    let features = features.into_iter().map(|Unchanged { feature, why }| {
        format!("{feature} of {name} could not be turned on again ({why}); {advice}: ethtool -K {name} {feature} on")
    });
    let key = former.hash_key.as_ref().and_then(|key| {
        let why = match &current {
            Ok(current) => key.restore(tool, current)?,
            Err(why) => why.clone(),
        };
        Some(format!(
            "the hash key of {name} could not be restored ({why}); {advice}: ethtool -X {name} hkey {key}"
        ))
    });
    let interrupts = former.interrupts.and_then(|before| {
        let restored = current.clone().and_then(|current| {
            let now = deferred_interrupts::read(&current, index).map_err(|e| e.to_string())?;
            let settings = former.interrupts(now);
            let write = |settings| deferred_interrupts::write(&current, index, settings);
            settings.map_or(Ok(()), write).map_err(|e| e.to_string())
        });
        let why = restored.err()?;
        let command = interrupt_command(name, before);
        Some(format!(
            "the interrupt settings of {name} could not be restored ({why}); {advice} as root: {command}"
        ))
    });
    let mtu = former.mtu.and_then(|change| {
        let why = change.restore(&mut access.netlink, index).err()?;
        Some(format!(
            "the MTU of {name} could not be restored ({why}); {advice}: ip link set {name} mtu {}",
            change.before
        ))
    });
    features.chain(key).chain(mtu).chain(interrupts).collect()
}

/// The command that sets the interrupt settings of an interface.
pub(super) fn interrupt_command(name: &str, [defer, timeout]: InterruptSettings) -> String {
    format!(
        "echo {defer} > /sys/class/net/{name}/napi_defer_hard_irqs; echo {timeout} > /sys/class/net/{name}/gro_flush_timeout"
    )
}

//! Makes the kernel neglect the ring of a NIC, so that it overflows. The self-test proves the NIC's loss counters that way.
//!
//! After a poll that found frames, the kernel leaves the interrupt masked and polls again when a timer ends. Some drivers,
//! such as vmxnet3, unmask it regardless.

use std::io;
use std::path::Path;

use super::former_settings::{FormerSettings, SettingsFile};
use super::{Access, Repairs};
use crate::interface::MirrorInterface;
use crate::sys::deferred_interrupts::{self, DELAYED};
use crate::sys::netlink::rtnetlink;

/// Delays the interrupts of an interface by half a second, until the result is dropped. The former settings are in
/// `directory` meanwhile, as with [`crate::nic::prepare`].
///
/// # Errors
/// `/sys` or the directory is not writable, or `/sys` shows another network namespace.
pub fn delay_interrupts(interface: &MirrorInterface, directory: &Path) -> io::Result<Repairs> {
    let name = &interface.0;
    let access = Access::open(|netlink| rtnetlink::by_name(netlink, name)).map_err(io::Error::other)?;
    let index = access.link.index;
    let former = FormerSettings {
        interface: name.to_string(),
        index,
        address: access.link.address.clone(),
        features: vec![],
        hash_key: None,
        mtu: None,
        interrupts: Some(deferred_interrupts::read(name, index)?),
    };
    let repairs = Repairs {
        name: name.clone(),
        attempts: vec![],
        mtu: None,
        file: Some(SettingsFile::create(directory, &former)?),
        changed: Some((access, former)),
        notes: vec![],
        queue_buffer_bytes: None,
    };
    deferred_interrupts::write(name, index, DELAYED).map(|()| repairs)
}

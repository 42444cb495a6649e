//! Defers the interrupts of an interface while it is busy-polled (Linux 5.11). Otherwise each frame still causes one, and
//! the kernel's interrupt handler takes the frames before they are polled.

use std::io;
use std::path::Path;

use crate::interface::InterfaceName;

const NAMES: [&str; 2] = ["napi_defer_hard_irqs", "gro_flush_timeout"];

/// Polls that find nothing before interrupts are enabled again, and the nanoseconds after which the kernel polls when
/// captured does not.
pub(crate) type InterruptSettings = [u64; 2];

/// As the kernel's documentation of busy polling recommends.
pub(crate) const DEFERRED: InterruptSettings = [2, 200_000];

/// Long enough for the largest ring to overflow.
pub(crate) const DELAYED: InterruptSettings = [2, 500_000_000];

/// Reads the settings. Needs the `/sys` of the network namespace of the interface.
pub(crate) fn read(interface: &InterfaceName, index: u32) -> io::Result<InterruptSettings> {
    let directory = Path::new("/sys/class/net").join(interface.as_str());
    let number = |name| {
        let text = std::fs::read_to_string(directory.join(name))?;
        text.trim().parse::<u64>().map_err(io::Error::other)
    };
    if number("ifindex")? != u64::from(index) {
        return Err(io::Error::other("/sys shows another network namespace"));
    }
    Ok([number(NAMES[0])?, number(NAMES[1])?])
}

/// Changes the settings. `/sys` must be writable, unless they have these values already.
pub(crate) fn write(interface: &InterfaceName, index: u32, settings: InterruptSettings) -> io::Result<()> {
    if read(interface, index)? == settings {
        return Ok(());
    }
    let directory = Path::new("/sys/class/net").join(interface.as_str());
    let mut values = NAMES.iter().zip(settings);
    values.try_for_each(|(name, value)| std::fs::write(directory.join(name), value.to_string()))
}

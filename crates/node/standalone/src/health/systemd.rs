//! The line `Status:` of `systemctl status`, and the watchdog. See sd_notify(3).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Does nothing outside a service, and never waits.
pub fn notify(status: &str) {
    if let Ok(address) = std::env::var("NOTIFY_SOCKET")
        && let Err(error) = send(&address, &format!("WATCHDOG=1\nSTATUS={status}"))
    {
        tracing::debug!(%error, "cannot notify systemd");
    }
}

fn send(address: &str, message: &str) -> std::io::Result<usize> {
    let address = match address.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(address)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to_addr(message.as_bytes(), &address)
}

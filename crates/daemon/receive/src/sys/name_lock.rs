//! Locks a name for this process, by an abstract socket of that name. Like an interface, the socket belongs to the network
//! namespace. It ends with the process, so no pid has to be checked.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// A lock on a name, released on drop.
#[derive(Debug)]
pub struct NameLock(#[expect(dead_code, reason = "held for its lifetime")] UnixDatagram);

impl NameLock {
    /// Locks a name. `None` when it is locked already.
    pub fn acquire(name: &str) -> Option<Self> {
        let address = SocketAddr::from_abstract_name(format!("trawl-captured/{name}")).ok()?;
        UnixDatagram::bind_addr(&address).ok().map(Self)
    }
}

//! Names and ports that no other test has, in this process or in another.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::UNIX_EPOCH;

use tokio::net::TcpSocket;

/// A name for an object on a shared server.
///
/// It includes the time, because process IDs repeat and an earlier test's namespace may still exist.
pub fn name(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() % 0x10_0000;
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("{prefix}-{}-{seconds:x}-{number}", std::process::id())
}

/// A loopback TCP address that refuses connections until the test, or a program that it starts, listens there.
///
/// A port that was bound and closed again may be given to another test at any time. So a socket stays bound, without
/// listening, until this process ends. Linux then skips the port when it chooses one, but lets a listener with
/// `SO_REUSEADDR` bind it by number. The listeners of `std` and `tokio` set that option.
///
/// # Panics
/// When no port is free.
pub fn address() -> SocketAddr {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("SO_REUSEADDR");
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a free port");
    let address = socket.local_addr().expect("its address");
    std::mem::forget(socket);
    address
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn reserved_address_refuses_connections_until_a_listener_binds_it() {
        let address = super::address();
        assert!(TcpStream::connect(address).is_err());
        let _listener = TcpListener::bind(address).unwrap();
        TcpStream::connect(address).unwrap();
    }
}

//! Tells whether a local TCP connection comes from the user of this process. Only Linux has the table for that.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

const SOCKET_TABLE: &str = "/proc/net/tcp";
/// The only state that is trusted, because the table lists root as the owner of a closed socket.
const ESTABLISHED: &str = "01";

pub fn is_supported() -> bool {
    Path::new(SOCKET_TABLE).exists()
}

/// Whether this user owns the socket that connects from `peer` to `port` of 127.0.0.1.
pub fn is_own_user(peer: SocketAddr, port: u16) -> bool {
    let SocketAddr::V4(peer) = peer else {
        return false;
    };
    let entry = |ip: Ipv4Addr, port: u16| format!("{:08X}:{port:04X}", u32::from_ne_bytes(ip.octets()));
    let (from, to) = (entry(*peer.ip(), peer.port()), entry(Ipv4Addr::LOCALHOST, port));
    let user = rustix::process::geteuid().as_raw().to_string();
    let table = std::fs::read_to_string(SOCKET_TABLE).unwrap_or_default();
    table.lines().any(|line| {
        matches!(
            Vec::from_iter(line.split_whitespace())[..],
            [_, local, remote, ESTABLISHED, _, _, _, owner, ..] if local == from && remote == to && owner == user
        )
    })
}

//! TCP listeners that work in IPv4, IPv6 and dual-stack clusters with the same flags.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket};

/// Connections that wait to be accepted, as with [`TcpListener::bind`].
const BACKLOG: u32 = 1024;

/// Listens on `address`. Both `0.0.0.0` and `[::]` mean every address of both families, or of IPv4 alone where the
/// kernel has no IPv6.
///
/// An IPv4 peer may then appear as `::ffff:192.0.2.1`. Call [`std::net::IpAddr::to_canonical`] before its address is
/// recorded, or compared with a network.
///
/// # Errors
/// The address is in use, or not one of this machine.
pub async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    match address.ip().is_unspecified() {
        true => bind_all(address.port(), TcpSocket::new_v6()),
        false => TcpListener::bind(address).await,
    }
}

fn bind_all(port: u16, ipv6: io::Result<TcpSocket>) -> io::Result<TcpListener> {
    match ipv6 {
        // The sysctl disable_ipv6 does not matter here: such a socket still binds, and accepts IPv4.
        Ok(socket) => {
            // The default follows the sysctl net.ipv6.bindv6only.
            rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
            listen(socket, (Ipv6Addr::UNSPECIFIED, port).into())
        }
        Err(error) => {
            tracing::info!(%error, port, "IPv6 is unavailable; listening on IPv4 only");
            listen(TcpSocket::new_v4()?, (Ipv4Addr::UNSPECIFIED, port).into())
        }
    }
}

fn listen(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpListener> {
    // A restarted program must not wait for the connections of its predecessor to leave TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use tokio::net::TcpStream;

    use super::*;

    const IPV4: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
    const IPV6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);

    /// Connects to the listener at `ip`, and returns the peer that it sees.
    async fn peer(listener: &TcpListener, ip: IpAddr) -> io::Result<IpAddr> {
        let _client = TcpStream::connect((ip, listener.local_addr()?.port())).await?;
        Ok(listener.accept().await?.1.ip().to_canonical())
    }

    #[tokio::test]
    async fn either_wildcard_accepts_both_families() {
        for wildcard in ["0.0.0.0:0", "[::]:0"] {
            let listener = bind(wildcard.parse().unwrap()).await.unwrap();
            for ip in [IPV4, IPV6] {
                assert_eq!(peer(&listener, ip).await.ok(), Some(ip), "{wildcard}");
            }
        }
    }

    #[tokio::test]
    async fn accepts_ipv4_where_sockets_default_to_ipv6_only() {
        let socket = TcpSocket::new_v6().unwrap();
        rustix::net::sockopt::set_ipv6_v6only(&socket, true).unwrap();
        let listener = bind_all(0, Ok(socket)).unwrap();
        assert_eq!(peer(&listener, IPV4).await.unwrap(), IPV4);
    }

    #[tokio::test]
    async fn listens_on_ipv4_where_the_kernel_has_no_ipv6() {
        let listener = bind_all(0, Err(rustix::io::Errno::AFNOSUPPORT.into())).unwrap();
        assert_eq!(peer(&listener, IPV4).await.unwrap(), IPV4);
    }

    #[tokio::test]
    async fn a_named_address_is_not_widened() {
        for ip in [IPV4, IPV6] {
            assert_eq!(bind((ip, 0).into()).await.unwrap().local_addr().unwrap().ip(), ip);
        }
    }

    #[tokio::test]
    async fn refuses_a_port_that_is_in_use_in_one_family() {
        for ip in [IPV4, IPV6] {
            let taken = bind((ip, 0).into()).await.unwrap();
            let error = bind((Ipv4Addr::UNSPECIFIED, taken.local_addr().unwrap().port()).into()).await;
            assert_eq!(error.unwrap_err().kind(), io::ErrorKind::AddrInUse, "{ip}");
        }
    }
}

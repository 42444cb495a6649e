//! Limits on open connections. They bound the memory that unauthenticated clients can take.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::RouterIntoService;
use tokio::net::TcpListener;
use tower::Service;

use crate::shares::{Permit, Shares};

/// How many connections may be open. One takes about 50 KiB with its TLS buffers.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub total: usize,
    pub per_source: usize,
    /// The source that a peer counts for: [`by_address`] or [`by_network`].
    pub source: fn(SocketAddr) -> IpAddr,
}

/// Listens on `address`. Closes connections whose client reads nothing for `write_timeout`: no timeout of HTTP applies
/// while a response waits to be written.
pub async fn listen(address: SocketAddr, write_timeout: Duration) -> io::Result<TcpListener> {
    let listener = crate::listen::bind(address).await?;
    let write_timeout = u32::try_from(write_timeout.as_millis()).unwrap_or(u32::MAX);
    // Connections inherit it from the listener. It applies to a closed receive window as well (tcp(7)).
    rustix::net::sockopt::set_tcp_user_timeout(&listener, write_timeout)?;
    Ok(listener)
}

/// A connection was closed at once.
#[derive(Debug, thiserror::Error)]
#[error("too many connections are open")]
pub struct TooManyConnections;

/// Whether an error of the accept loop is [`TooManyConnections`].
pub fn is_limit(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(<dyn std::error::Error + Send + Sync + 'static>::is::<TooManyConnections>)
}

/// Serves `router` within `limits`. Further connections are closed at once.
pub fn limited(router: Router, limits: Limits) -> LimitedRouter {
    // With the usual soft limit of 1,024 files, connections could leave the program none for its other work.
    crate::file_limit::raise();
    LimitedRouter {
        router: router.into_service(),
        open: Shares::new(limits.total, limits.per_source),
        source: limits.source,
    }
}

/// Creates the service of each connection.
pub struct LimitedRouter {
    router: RouterIntoService<axum::body::Body>,
    open: Shares<IpAddr>,
    source: fn(SocketAddr) -> IpAddr,
}

/// Makes each address a source. This suits clients in the cluster, where the pods of a node share an IPv6 /64 network.
pub fn by_address(peer: SocketAddr) -> IpAddr {
    peer.ip().to_canonical()
}

/// Makes a source of each IPv4 address, and of each IPv6 /64 network, whose addresses one client can all use.
pub fn by_network(peer: SocketAddr) -> IpAddr {
    match by_address(peer) {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

/// Extension of a request: the source of its connection.
#[derive(Clone, Copy, Debug)]
pub struct Source(pub IpAddr);

impl Service<SocketAddr> for LimitedRouter {
    type Response = Connection;
    type Error = TooManyConnections;
    type Future = Ready<Result<Connection, TooManyConnections>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), TooManyConnections>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, peer: SocketAddr) -> Self::Future {
        let source = (self.source)(peer);
        let connection = self.open.try_acquire(source).map(|permit| Connection {
            router: self.router.clone(),
            source,
            _permit: Arc::new(permit),
        });
        ready(connection.ok_or(TooManyConnections))
    }
}

/// The service of one connection. It keeps its permit until the last clone is dropped.
#[derive(Clone)]
pub struct Connection {
    router: RouterIntoService<axum::body::Body>,
    source: IpAddr,
    _permit: Arc<Permit>,
}

impl<B> Service<Request<B>> for Connection
where
    B: axum::body::HttpBody<Data = axum::body::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    type Response = Response;
    type Error = Infallible;
    type Future = <RouterIntoService<axum::body::Body> as Service<Request>>::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<Request>::poll_ready(&mut self.router, cx)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        request.extensions_mut().insert(Source(self.source));
        self.router.call(request.map(axum::body::Body::new))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Instant;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpSocket, TcpStream};
    use trawl_fixtures::wait;

    use super::*;

    #[tokio::test]
    async fn closes_connections_whose_client_reads_nothing() {
        let listener = listen("127.0.0.1:0".parse().unwrap(), Duration::from_secs(1)).await;
        let listener = listener.unwrap().into_std().unwrap();
        listener.set_nonblocking(false).unwrap();
        let _silent = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut connection, _) = listener.accept().unwrap();
        let begun = Instant::now();
        let error = loop {
            if let Err(error) = connection.write_all(&[0; 65_536]) {
                break error;
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        // Without the option, the kernel gives up after many minutes.
        assert!(begun.elapsed() < wait::TIMEOUT, "{:?}", begun.elapsed());
    }

    #[tokio::test]
    async fn closes_connections_above_either_limit() {
        let refused = Arc::new(AtomicU32::new(0));
        let count = refused.clone();
        let handle = axum_server::Handle::new();
        let server = axum_server::bind(SocketAddr::from(([127, 0, 0, 1], 0)))
            .handle(handle.clone())
            .accept_error_handler(move |_, error| {
                count.fetch_add(u32::from(is_limit(error)), Ordering::SeqCst);
            });
        let router = Router::new().route("/", axum::routing::get(|| async { "here" }));
        let limits = Limits {
            total: 3,
            per_source: 2,
            source: by_address,
        };
        tokio::spawn(server.serve(limited(router, limits)));
        let address = handle.listening().await.expect("address");

        let ask_from = async |source: u8| {
            let socket = TcpSocket::new_v4().expect("socket");
            let from = SocketAddr::from(([127, 0, 0, source], 0));
            socket.bind(from).expect("source");
            let mut stream: TcpStream = socket.connect(address).await.expect("connect");
            // What is closed at once may be closed before this is written.
            let _ = stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await;
            let mut answer = [0; 512];
            let read = stream.read(&mut answer).await.unwrap_or(0);
            (stream, String::from_utf8_lossy(&answer[..read]).into_owned())
        };
        let (first, answer) = ask_from(1).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        let (_second, answer) = ask_from(1).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        let (_, answer) = ask_from(1).await;
        assert_eq!(answer, "", "one too many of this source");
        let (_other, answer) = ask_from(2).await;
        assert!(
            answer.starts_with("HTTP/1.1 200"),
            "another source is not limited: {answer}"
        );
        let (_, answer) = ask_from(3).await;
        assert_eq!(answer, "", "one too many of all");
        assert_eq!(refused.load(Ordering::SeqCst), 2);
        drop(first);
        let answer = async || ask_from(1).await.1;
        wait::until("the slot of a closed connection is freed", answer, |answer| {
            answer.starts_with("HTTP/1.1 200")
        })
        .await;
    }

    #[test]
    fn one_ipv6_network_or_ipv4_address_is_one_source() {
        let of = |text: &str| by_network(SocketAddr::new(text.parse().expect("address"), 1));
        assert_eq!(of("2001:db8:0:1::1"), of("2001:db8:0:1:ffff::2"));
        assert_ne!(of("2001:db8:0:1::1"), of("2001:db8:0:2::1"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }
}

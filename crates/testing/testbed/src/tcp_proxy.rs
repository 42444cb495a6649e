//! A TCP proxy that breaks connections, or carries bytes slowly.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// What becomes of all connections, also of those that are open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Up,
    /// They are closed.
    Down,
    /// They stay open, and no response arrives.
    Frozen,
}

/// Forwards to one server; closes connections after some bytes of the response, or pauses between pieces.
pub struct TcpProxy {
    address: SocketAddr,
    forwarded: Arc<AtomicU64>,
    connections: Arc<AtomicUsize>,
    link: watch::Sender<Link>,
}

impl TcpProxy {
    /// The n-th connection closes after `cuts[n]` bytes of the response; `pause` follows each 16 KiB.
    pub async fn start(to: SocketAddr, cuts: Vec<Option<usize>>, pause: Option<Duration>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("port");
        let address = listener.local_addr().expect("address");
        let (forwarded, connections) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicUsize::new(0)));
        let (count, number) = (forwarded.clone(), connections.clone());
        let (link, state) = watch::channel(Link::Up);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let cut = cuts.get(number.fetch_add(1, Ordering::SeqCst)).copied().flatten();
                tokio::spawn(forward(
                    client,
                    to,
                    cut.unwrap_or(usize::MAX),
                    pause,
                    count.clone(),
                    state.clone(),
                ));
            }
        });
        Self {
            address,
            forwarded,
            connections,
            link,
        }
    }

    pub fn set(&self, link: Link) {
        self.link.send_replace(link);
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    /// Bytes of responses that were forwarded.
    pub fn forwarded(&self) -> u64 {
        self.forwarded.load(Ordering::SeqCst)
    }

    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

async fn forward(
    client: TcpStream,
    to: SocketAddr,
    mut left: usize,
    pause: Option<Duration>,
    count: Arc<AtomicU64>,
    mut link: watch::Receiver<Link>,
) {
    let Ok(server) = TcpStream::connect(to).await else {
        return;
    };
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let up = tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
    let mut buffer = vec![0; 16 * 1024];
    while left > 0 {
        let most = buffer.len().min(left);
        let read = tokio::select! {
            biased;
            true = async { link.wait_for(|link| *link == Link::Down).await.is_ok() } => break,
            read = from_server.read(&mut buffer[..most]) => read,
        };
        let Ok(read @ 1..) = read else { break };
        let _ = link.wait_for(|link| *link != Link::Frozen).await;
        if to_client.write_all(&buffer[..read]).await.is_err() {
            break;
        }
        left -= read;
        count.fetch_add(read as u64, Ordering::SeqCst);
        if let Some(pause) = pause {
            tokio::time::sleep(pause).await;
        }
    }
    up.abort();
}

//! A proxy that speaks HTTP CONNECT and SOCKS5. It resolves no name: every host is 127.0.0.1.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

/// User and password, which every client must send.
const LOGIN: &str = "user:p@ss";

pub struct ForwardProxy {
    address: SocketAddr,
    targets: Arc<Mutex<Vec<String>>>,
}

impl ForwardProxy {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("port");
        let proxy = Self {
            address: listener.local_addr().expect("address"),
            targets: Arc::default(),
        };
        let targets = proxy.targets.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serve(client, targets.clone()));
            }
        });
        proxy
    }

    pub fn url(&self, scheme: &str) -> String {
        format!("{scheme}://user:p%40ss@{}", self.address)
    }

    /// `HOST:PORT` of the connections since the last call, without repetitions.
    pub fn take_targets(&self) -> Vec<String> {
        let mut targets = std::mem::take(&mut *self.targets.lock());
        targets.dedup();
        targets
    }
}

async fn serve(mut client: TcpStream, targets: Arc<Mutex<Vec<String>>>) -> io::Result<()> {
    let (target, established) = match client.read_u8().await? {
        5 => (
            socks_target(&mut client).await?,
            &[5, 0, 0, 1, 0, 0, 0, 0, 0, 0][..],
        ),
        _ => (
            connect_target(&mut client).await?,
            &b"HTTP/1.1 200 OK\r\n\r\n"[..],
        ),
    };
    let port: u16 = target
        .rsplit(':')
        .next()
        .and_then(|port| port.parse().ok())
        .expect("port");
    targets.lock().push(target);
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.write_all(established).await?;
    copy_bidirectional(&mut client, &mut server).await.map(drop)
}

async fn connect_target(client: &mut TcpStream) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }
    assert!(
        head.contains(&format!("Basic {}", STANDARD.encode(LOGIN))),
        "{head}"
    );
    Ok(head.split(' ').nth(1).expect("target").into())
}

/// RFC 1928 and RFC 1929.
async fn socks_target(client: &mut TcpStream) -> io::Result<String> {
    let _methods = counted_text(client).await?;
    client.write_all(&[5, 2]).await?;
    let _version = client.read_u8().await?;
    let (user, password) = (counted_text(client).await?, counted_text(client).await?);
    assert_eq!(format!("{user}:{password}"), LOGIN);
    client.write_all(&[1, 0]).await?;
    let host = match client.read_u32().await?.to_be_bytes() {
        [5, 1, 0, 1] => Ipv4Addr::from(client.read_u32().await?).to_string(),
        [5, 1, 0, 3] => counted_text(client).await?,
        other => panic!("SOCKS request {other:?}"),
    };
    Ok(format!("{host}:{}", client.read_u16().await?))
}

async fn counted_text(client: &mut TcpStream) -> io::Result<String> {
    let mut bytes = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into())
}

//! A scripted S3 server in the region eu-west-1, for responses that a real one gives rarely.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use trawl_config::store::{S3Config, StoreBackend, StoreConfig};

use crate::Store;

pub(crate) const KEY: &str = "captures/ns/uid/capture.pcapng";

pub(crate) fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code><Message>words of the server</Message></Error>")
}

/// A server whose responses come from a script, and the request lines that it received.
pub(crate) struct Server {
    pub(crate) store: Store,
    requests: Arc<Mutex<Vec<String>>>,
    _credentials: tempfile::TempDir,
}

impl Server {
    pub(crate) async fn start(script: impl Fn(&str, usize) -> (u16, String) + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(vec![]));
        let log = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // Some tests close the connection during the response.
                let _ = respond(stream, &script, &log).await;
            }
        });
        let credentials = tempfile::tempdir().unwrap();
        for file in ["access-key-id", "secret-access-key"] {
            std::fs::write(credentials.path().join(file), "test").unwrap();
        }
        let config = StoreConfig {
            profile: "test".into(),
            backend: StoreBackend::S3(S3Config {
                endpoint,
                bucket: "bucket".into(),
                region: "us-east-1".into(),
                path_style: true,
                allow_http: true,
                ca_pem: None,
                proxy: None,
            }),
        };
        Self {
            store: Store::open(&config, credentials.path()).unwrap(),
            requests,
            _credentials: credentials,
        }
    }

    pub(crate) fn requests(&self, method: &str) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        requests
            .iter()
            .filter(|r| r.starts_with(method))
            .cloned()
            .collect()
    }
}

async fn respond(
    mut stream: TcpStream,
    script: &impl Fn(&str, usize) -> (u16, String),
    log: &Mutex<Vec<String>>,
) -> std::io::Result<()> {
    let mut head = vec![];
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8_lossy(&head);
    let line = head
        .lines()
        .next()
        .unwrap_or_default()
        .trim_end_matches(" HTTP/1.1")
        .to_owned();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    if length.is_none() && line.starts_with("POST") {
        return send(stream, &line, 411, "").await;
    }
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await?;
    if line.starts_with("GET") && line.contains("?uploads=") {
        let none = "<ListMultipartUploadsResult></ListMultipartUploadsResult>";
        return send(stream, &line, 200, none).await;
    }
    let before = {
        let mut log = log.lock().unwrap();
        log.push(line.clone());
        log.len() - 1
    };
    let (status, body) = script(&line, before);
    send(stream, &line, status, &body).await
}

async fn send(mut stream: TcpStream, line: &str, status: u16, body: &str) -> std::io::Result<()> {
    let head = format!(
        "HTTP/1.1 {status} x\r\nContent-Length: {}\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\
         x-amz-bucket-region: eu-west-1\r\nETag: \"1\"\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    if !line.starts_with("HEAD") {
        stream.write_all(body.as_bytes()).await?;
    }
    stream.shutdown().await
}

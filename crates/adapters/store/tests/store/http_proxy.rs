//! The store behind a real HTTP proxy.

use std::process::{Child, Command};

use super::*;

/// tinyproxy on the loopback interface, until it is dropped.
pub struct HttpProxy {
    pub url: String,
    process: Child,
    directory: tempfile::TempDir,
}

impl HttpProxy {
    pub async fn start() -> Self {
        let (address, directory) = (trawl_fixtures::unique::address(), tempfile::tempdir().unwrap());
        let (config, log) = (directory.path().join("config"), directory.path().join("log"));
        let (ip, port) = (address.ip(), address.port());
        let settings = format!("Listen {ip}\nPort {port}\nLogLevel Connect\nLogFile {log:?}\n");
        std::fs::write(&config, settings).unwrap();
        let process = Command::new("tinyproxy").args(["-d", "-c"]).arg(config).spawn();
        let proxy = Self {
            url: format!("http://{address}"),
            process: process.expect("tinyproxy is installed: run dev/test store"),
            directory,
        };
        let listens = async move || tokio::net::TcpStream::connect(address).await.is_ok();
        trawl_fixtures::wait::until_true("tinyproxy listens", listens).await;
        proxy
    }

    pub fn has_connected_to(&self, host: &str) -> bool {
        let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap();
        log.contains(&format!("CONNECT {host}:"))
    }
}

impl Drop for HttpProxy {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_request_goes_through_the_proxy() {
    let proxy = HttpProxy::start().await;
    let config = S3Config {
        proxy: Some(proxy.url.clone()),
        ..s3_config()
    };
    let (store, prefix) = (s3_store(config, credentials_of("admin")), prefix());
    let (key, (file, hash, bytes)) = (format!("{prefix}/capture.pcapng"), file(9 * MIB));
    let requests = async || {
        [
            put_file(&store, &key, file.path(), bytes.len() as u64, &hash)
                .await
                .map(drop),
            store.head(&key).await.map(drop),
            async { store.get(&key).await?.into_bytes(u64::MAX).await }
                .await
                .map(|read| assert!(read == bytes)),
            store
                .list(&prefix)
                .await
                .map(|listed| assert_eq!(listed.len(), 1)),
            store.delete(&key).await,
        ]
    };
    for result in requests().await {
        result.unwrap();
    }
    assert!(proxy.has_connected_to("127.0.0.1"));
    drop(proxy);
    for result in requests().await {
        assert!(result.as_ref().is_err_and(StoreError::is_retryable), "{result:?}");
    }
}

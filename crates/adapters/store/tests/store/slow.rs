//! Uploads to a slow server, and to one that never reads.

use std::time::{Duration, Instant};

use std::future::pending;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use tokio::net::TcpSocket;

use super::*;

/// Reads a piece every quarter of a second, and responds after the last. `None` never reads.
fn server(pieces: Option<(usize, usize)>) -> Store {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(16 * 1024).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(8).unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let Some((piece, whole)) = pieces else {
            return pending::<()>().await;
        };
        let (mut buffer, mut taken) = (vec![0; piece], 0);
        while taken < whole {
            let wanted = piece.min(whole - taken);
            stream.read_exact(&mut buffer[..wanted]).await.unwrap();
            taken += wanted;
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        let answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nETag: \"x\"\r\n\r\n";
        stream.write_all(answer.as_bytes()).await.unwrap();
        pending::<()>().await;
    });
    let config = S3Config {
        endpoint,
        allow_http: true,
        ca_pem: None,
        ..s3_config()
    };
    s3_store(config, credentials_of("runner"))
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_may_take_long_while_the_server_reads() {
    const SIZE: usize = 8 << 20;
    // 280 pieces of a quarter of a second are 70 seconds.
    let (slow, stalled) = (server(Some((SIZE / 280, SIZE))), server(None));
    let body = Bytes::from(vec![7; SIZE]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &body).unwrap();
    let sha256 = sha256(&body);
    let put = |store: Store| {
        let (path, sha256) = (file.path().to_owned(), sha256.clone());
        async move {
            let begun = Instant::now();
            let put = put_file(&store, "slow/object", &path, SIZE as u64, &sha256);
            (put.await, begun.elapsed())
        }
    };
    let ((taken, long), (ignored, given_up)) = tokio::join!(put(slow), put(stalled));
    assert!(
        taken.is_ok() && long > Duration::from_secs(62),
        "{taken:?} {long:?}"
    );
    assert!(
        ignored.as_ref().is_err_and(StoreError::is_retryable),
        "{ignored:?}"
    );
    assert!(given_up < Duration::from_secs(90), "{given_up:?}");
}

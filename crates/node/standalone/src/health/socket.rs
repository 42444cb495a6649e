//! How `status` asks the running process. A file would keep its last healthy answer after a crash, or on a full disk.
//!
//! The address of a socket has at most 107 bytes, so both ends reach it through a descriptor in `/proc`.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use trawl_coverage::{Kind, Problem};

use crate::directory::STATE;
use crate::service_files;

const FILE: &str = "status.sock";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER_BYTES: u64 = 8 << 20;

/// One problem of an answer.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    #[serde(flatten)]
    pub problem: Problem,
    /// Whether the problem is a step of the start, which ends by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_progress: bool,
}

pub struct StatusSocket(UnixListener);

impl StatusSocket {
    /// The caller has locked the directory.
    pub fn bind(output: &Path) -> io::Result<Self> {
        let state = File::open(output.join(STATE))?;
        let path = format!("/proc/self/fd/{}/{FILE}", state.as_raw_fd());
        let _ = fs::remove_file(&path);
        UnixListener::bind(path).map(Self)
    }

    pub async fn answer_for(&self, time: Duration, problems: &[Entry]) {
        let end = Instant::now() + time;
        while let Ok(Ok((mut client, _))) = timeout_at(end, self.0.accept()).await {
            let answer = serde_json::to_vec(problems).unwrap_or_default();
            tokio::spawn(timeout(
                ANSWER_TIMEOUT,
                async move { client.write_all(&answer).await },
            ));
        }
        sleep_until(end).await;
    }
}

/// The problems of the process in this directory. It is one of them if no process answers.
///
/// # Errors
/// The user may not ask.
pub async fn ask(output: &Path) -> io::Result<Vec<Entry>> {
    let cause = match timeout(ANSWER_TIMEOUT, read(output)).await {
        Ok(Ok(problems)) => return Ok(problems),
        Ok(Err(error)) => match error.kind() {
            ErrorKind::PermissionDenied => return Err(error),
            ErrorKind::ConnectionRefused => "is not running".into(),
            ErrorKind::NotFound => format!("is not running, or has not created {STATE}/{FILE}"),
            _ => format!("gives no valid answer: {error}"),
        },
        Err(_) => format!("has not answered within {ANSWER_TIMEOUT:?}; it is stopped, or hangs"),
    };
    Ok(vec![Entry {
        problem: Problem::new(Kind::NoReport, format!("trawl-standalone {cause}")),
        is_progress: false,
    }])
}

async fn read(output: &Path) -> io::Result<Vec<Entry>> {
    let socket = service_files::locate(output, &Path::new(STATE).join(FILE))?;
    let stream = UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd())).await?;
    let mut answer = Vec::new();
    stream.take(MAX_ANSWER_BYTES).read_to_end(&mut answer).await?;
    Ok(serde_json::from_slice(&answer)?)
}

//! Asks one `trawl-standalone` through the socket in its output directory.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use trawl_api::{ConditionType, NetworkTap, Reason, TapPhase};
use trawl_local::{Answer, NAMESPACE, Refusal, Reply, Request, SOCKET, STATE, TAP_FILE};

use super::Local;

/// Shorter than the time that searches and pages wait for a list.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_ANSWER_BYTES: u64 = 64 << 20;

/// The address of a socket has at most 107 bytes, and root must follow no link that the service has made.
#[cfg(target_os = "linux")]
async fn connect(path: &Path) -> io::Result<UnixStream> {
    use std::os::fd::AsRawFd;

    use rustix::fs::{Mode, OFlags};
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let socket = rustix::fs::open(path, flags, Mode::empty())?;
    UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd())).await
}

/// No sensor runs here, but a copy of its directory can be searched.
#[cfg(not(target_os = "linux"))]
async fn connect(path: &Path) -> io::Result<UnixStream> {
    UnixStream::connect(path).await
}

/// Why a sensor has not answered. The text follows the name of the sensor.
#[derive(Debug, thiserror::Error)]
enum NoAnswer {
    #[error("is not running; start trawl-standalone, or fetch packets with trawl-standalone export")]
    NotRunning,
    #[error("has not answered within {ANSWER_TIMEOUT:?}; read its log")]
    TimedOut,
    #[error("denies access to {SOCKET}; run this with sudo")]
    Denied,
    #[error("gives no valid answer: {0}")]
    Invalid(io::Error),
}

impl From<io::Error> for NoAnswer {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused => Self::NotRunning,
            ErrorKind::TimedOut => Self::TimedOut,
            ErrorKind::PermissionDenied => Self::Denied,
            _ => Self::Invalid(error),
        }
    }
}

#[derive(Debug)]
pub struct Sensor {
    output: PathBuf,
}

impl Sensor {
    pub fn new(output: PathBuf) -> Self {
        Self {
            output: std::path::absolute(&output).unwrap_or(output),
        }
    }

    pub fn output(&self) -> &Path {
        &self.output
    }

    pub async fn ask(&self, request: &Request) -> Answer {
        self.open(request).await.map(|(reply, _)| reply)
    }

    /// Also returns the connection, which has the bytes of a file.
    pub async fn open(&self, request: &Request) -> Result<(Reply, BufReader<UnixStream>), Refusal> {
        match self.exchange_in_time(request).await {
            Ok((answer, rest)) => answer.map(|reply| (reply, rest)),
            Err(cause) => Err(Refusal::new(Refusal::UNAVAILABLE, self.describe(&cause))),
        }
    }

    fn describe(&self, cause: &NoAnswer) -> String {
        format!("the sensor in {} {cause}", self.output.display())
    }

    async fn exchange_in_time(&self, request: &Request) -> Result<(Answer, BufReader<UnixStream>), NoAnswer> {
        let exchange = tokio::time::timeout(ANSWER_TIMEOUT, self.exchange(request)).await;
        Ok(exchange.map_err(|_| NoAnswer::TimedOut)??)
    }

    async fn exchange(&self, request: &Request) -> io::Result<(Answer, BufReader<UnixStream>)> {
        let mut stream = connect(&self.output.join(SOCKET)).await?;
        stream
            .write_all(format!("{}\n", json!(request)).as_bytes())
            .await?;
        let (mut reader, mut line) = (BufReader::new(stream), Vec::new());
        (&mut reader)
            .take(MAX_ANSWER_BYTES)
            .read_until(b'\n', &mut line)
            .await?;
        Ok((serde_json::from_slice(&line)?, reader))
    }

    /// The tap with its status. For a sensor that does not answer, the status names the cause.
    pub async fn tap(&self) -> Value {
        match self.exchange_in_time(&Request::Tap).await {
            Ok((Ok(reply), _)) => reply.value,
            Ok((Err(refusal), _)) => self.saved_tap(TapPhase::Pending, &refusal.message),
            Err(cause @ NoAnswer::NotRunning) => self.saved_tap(TapPhase::Error, &self.describe(&cause)),
            // A sensor that does not answer in time may still watch.
            Err(cause) => self.saved_tap(TapPhase::Pending, &self.describe(&cause)),
        }
    }

    /// The tap as the sensor last saved it, with a status that names the problem.
    fn saved_tap(&self, phase: TapPhase, problem: &str) -> Value {
        let saved = std::fs::read(self.output.join(TAP_FILE)).unwrap_or_default();
        let mut tap = match serde_json::from_slice::<NetworkTap>(&saved) {
            Ok(tap) => json!(tap),
            Err(_) => json!({
                "metadata": {"name": self.output.file_name().unwrap_or_default().to_string_lossy(), "namespace": NAMESPACE},
                "spec": {"type": "NodeInterface", "analyzers": {"suricata": {"enabled": true}}},
            }),
        };
        // A running sensor renews the file. A sensor that has never completed its start has only its state.
        let renewed = self
            .output
            .join(TAP_FILE)
            .metadata()
            .or_else(|_| self.output.join(STATE).metadata())
            .and_then(|file| file.modified());
        let since = renewed.ok().and_then(|time| jiff::Timestamp::try_from(time).ok());
        let condition = json!({
            "type": ConditionType::WorkloadReady.as_str(), "status": "False", "reason": Reason::WorkloadUnavailable.as_str(),
            "message": problem, "lastTransitionTime": since.unwrap_or_default(),
        });
        tap["status"] = json!({
            "observedGeneration": tap["metadata"]["generation"], "phase": phase, "matchedTargets": 1,
            "readyTargets": 0, "conditions": [condition],
        });
        tap
    }
}

impl Local {
    /// The replies of the sensors that run. Fails if none runs; the status of their taps names the others.
    pub(super) async fn ask_all<T: DeserializeOwned>(&self, request: &Request) -> Result<Vec<T>, Refusal> {
        let (mut replies, mut unavailable) = (Vec::new(), None);
        for sensor in self.sensors.iter() {
            match sensor.ask(request).await {
                Ok(reply) => replies.push(serde_json::from_value(reply.value)?),
                Err(refusal) if refusal.code == Refusal::UNAVAILABLE => unavailable = Some(refusal),
                Err(refusal) => return Err(refusal),
            }
        }
        unavailable
            .filter(|_| replies.is_empty())
            .map_or(Ok(replies), Err)
    }

    /// The reply of the sensor that has the tap or the job which the request names.
    pub(super) async fn ask_owner(
        &self,
        request: &Request,
    ) -> Result<(Reply, BufReader<UnixStream>), Refusal> {
        let mut refusals = Vec::new();
        for sensor in self.sensors.iter() {
            match sensor.open(request).await {
                Err(refusal) if [Refusal::NOT_FOUND, Refusal::UNAVAILABLE].contains(&refusal.code) => {
                    refusals.push(refusal);
                }
                answer => return answer,
            }
        }
        // A sensor that is stopped may be the owner.
        let refusal = refusals.into_iter().max_by_key(|refusal| refusal.code);
        Err(refusal.expect("there is a sensor"))
    }
}

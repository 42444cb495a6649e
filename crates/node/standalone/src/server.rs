//! Serves `trawlctl` on the socket in the output directory, in the place of the API server and the gateway of a cluster.
//!
//! The owner and the group of the output directory may connect. Every client may then make every request.

mod admission;
mod jobs;
mod policies;
mod tap;

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};
use trawl_local::{Answer, MAX_JOBS, MAX_REQUEST_BYTES, Refusal, Reply, Request, SOCKET};
use trawl_search::hunt::{REPORT_INTERVAL, RuleHunt};
use trawl_tap::hunt::{Hunts, RunningHunt};

use crate::captures::{Captures, Order};
use crate::directory::Directory;
pub use policies::policies;
pub use tap::LocalTap;

/// Further clients wait, which leaves file descriptors for the captures.
const MAX_CONNECTIONS: usize = 64;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Ends the connection of a client that has stopped reading. The largest capture takes seconds.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(600);
/// How often the file of the tap is renewed, and a socket that could not be made is tried again.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
const CHUNK_BYTES: usize = 256 * 1024;

pub struct Server {
    listener: io::Result<UnixListener>,
    handler: Arc<Handler>,
}

struct Handler {
    tap: LocalTap,
    directory: Arc<Directory>,
    orders: mpsc::Sender<Order>,
    hunts: Hunts,
}

/// What follows an answer.
enum Sequel {
    File(File),
    Hunt(RunningHunt),
}

impl Server {
    /// Clients can connect from now on, and get their answers once [`Self::serve`] runs.
    pub fn bind(tap: LocalTap, captures: &Captures, hunts: Hunts) -> Self {
        let (directory, orders) = (captures.directory(), captures.orders());
        tap.save(directory.path());
        Self {
            listener: listen(directory.path()),
            handler: Arc::new(Handler {
                tap,
                directory,
                orders,
                hunts,
            }),
        }
    }

    /// Runs until the future is dropped. No failure here stops the captures.
    pub async fn serve(mut self) {
        let output = self.handler.directory.path();
        if let Err(error) = &self.listener {
            tracing::warn!(%error, "cannot create {SOCKET}, so trawlctl can only search; retrying");
        }
        let listener = loop {
            match self.listener {
                Ok(listener) => break listener,
                Err(_) => sleep(RENEWAL_INTERVAL).await,
            }
            self.listener = listen(output);
        };
        let (mut connections, mut renewal_due) = (JoinSet::new(), interval(RENEWAL_INTERVAL));
        loop {
            tokio::select! {
                accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                    Ok((stream, _)) => drop(connections.spawn(self.handler.clone().serve(stream))),
                    Err(_) => sleep(Duration::from_millis(100)).await,
                },
                Some(_) = connections.join_next() => {}
                _ = renewal_due.tick() => self.handler.tap.renew(output),
            }
        }
    }
}

/// The caller has locked the directory.
fn listen(output: &Path) -> io::Result<UnixListener> {
    // The address of a socket has at most 107 bytes.
    let directory = File::open(output)?;
    let path = format!("/proc/self/fd/{}/{SOCKET}", directory.as_raw_fd());
    let _ = fs::remove_file(&path);
    let listener = UnixListener::bind(&path)?;
    share_with_group(&output.join(SOCKET), 0o660)?;
    Ok(listener)
}

/// Gives a file the group of its directory and `mode`. The file stays private unless only the owner and that group may enter
/// the directory, because a world-accessible directory was not made to grant access.
fn share_with_group(file: &Path, mode: u32) -> io::Result<()> {
    let directory = file.parent().unwrap_or(file).metadata()?;
    let is_shared = directory.mode() & 0o011 == 0o010 && lchown(file, None, Some(directory.gid())).is_ok();
    fs::set_permissions(file, Permissions::from_mode(if is_shared { mode } else { 0o600 }))
}

async fn write_line(stream: &mut UnixStream, message: &impl serde::Serialize) -> io::Result<()> {
    let line = serde_json::to_string(message)? + "\n";
    timeout(CONNECTION_TIMEOUT, stream.write_all(line.as_bytes())).await?
}

impl Handler {
    async fn serve(self: Arc<Self>, mut stream: UnixStream) -> io::Result<()> {
        let (uid, mut line) = (stream.peer_cred()?.uid(), Vec::new());
        let mut reader = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES));
        timeout(REQUEST_TIMEOUT, reader.read_until(b'\n', &mut line)).await??;
        let mut sequel = None;
        let answer = match serde_json::from_slice(&line) {
            Ok(request) => timeout(CONNECTION_TIMEOUT, self.answer(request, uid, &mut sequel)).await?,
            Err(error) => Err(Refusal::new(
                Refusal::INVALID,
                format!("the sensor cannot read the request ({error}); use the trawlctl of its version"),
            )),
        };
        write_line(&mut stream, &answer).await?;
        match sequel {
            None => Ok(()),
            Some(Sequel::File(file)) => {
                let mut bytes = BufReader::with_capacity(CHUNK_BYTES, tokio::fs::File::from_std(file));
                timeout(CONNECTION_TIMEOUT, tokio::io::copy_buf(&mut bytes, &mut stream))
                    .await?
                    .map(drop)
            }
            Some(Sequel::Hunt(mut running)) => loop {
                let report = running.report(REPORT_INTERVAL).await;
                write_line(&mut stream, &report).await?;
                if report.has_ended {
                    return Ok(());
                }
            },
        }
    }

    async fn answer(self: &Arc<Self>, request: Request, uid: u32, sequel: &mut Option<Sequel>) -> Answer {
        let user = move || {
            uzers::get_user_by_uid(uid)
                .map_or(format!("uid {uid}"), |user| user.name().to_string_lossy().into())
        };
        match request {
            Request::Tap => Ok(Reply::of(self.tap.with_status().await)),
            Request::PatchTap { name, patch } => {
                let patched =
                    self.blocking(move |own| own.tap.patch(&name, patch, &user(), own.directory.path()));
                let warnings = patched.await?;
                Ok(Reply {
                    warnings,
                    ..Reply::of(self.tap.with_status().await)
                })
            }
            Request::Policies => {
                let tap = Box::new(self.tap.with_status().await);
                self.order(|reply| Order::Policies(tap, reply))
                    .await
                    .map(Reply::of)
            }
            Request::JobVersions { name } => {
                self.blocking(move |own| Ok(Reply::of(own.directory.job_versions(name.as_deref())?)))
                    .await
            }
            Request::Jobs { names } => {
                self.blocking(move |own| {
                    let jobs = names
                        .iter()
                        .take(MAX_JOBS)
                        .filter_map(|name| own.directory.job(name));
                    Ok(Reply::of(Vec::from_iter(jobs.map(|job| own.shown(job)))))
                })
                .await
            }
            Request::CreateJob { job } => self.create(job, user).await,
            Request::PatchJob { name, patch } => {
                self.blocking(move |own| own.patch_job(&name, &patch, &user()))
                    .await
            }
            Request::DeleteJob { name } => self.blocking(move |own| own.delete_job(&name, &user())).await,
            Request::File { name, part, partial } => {
                let (header, opened) = self
                    .blocking(move |own| own.open(&name, part, partial, &user()))
                    .await?;
                *sequel = Some(Sequel::File(opened));
                Ok(Reply::of(header))
            }
            Request::SearchArchive { query } => Ok(Reply::of(
                self.tap.search_archive(&serde_json::from_value(query)?).await,
            )),
            Request::Hunt { hunt } => {
                let hunt: RuleHunt = serde_json::from_value(hunt)?;
                let (user, what) = (
                    tokio::task::spawn_blocking(user).await.map_err(io::Error::from)?,
                    hunt.describe(),
                );
                tracing::info!(user, hunt = what, "a user has started a hunt");
                *sequel = Some(Sequel::Hunt(self.hunts.start(hunt)));
                Ok(Reply::of(()))
            }
            Request::PublicKey => Ok(Reply::of(self.directory.public_key())),
        }
    }

    async fn create(self: &Arc<Self>, job: Value, user: impl FnOnce() -> String + Send + 'static) -> Answer {
        let (job, warnings) = self.blocking(move |own| own.admit_job(job, &user())).await?;
        let name = crate::directory::name(&job).to_owned();
        match self.order(|reply| Order::Start(job.into(), reply)).await? {
            Ok(job) => Ok(Reply {
                warnings,
                ..Reply::of(self.shown(job))
            }),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(Refusal::new(
                Refusal::CONFLICT,
                format!("a capture \"{name}\" exists already; choose another name"),
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// The sensor has one thread, which must wait neither for the disk nor for the compiler of filters.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let own = self.clone();
        tokio::task::spawn_blocking(move || work(&own))
            .await
            .map_err(io::Error::from)?
    }

    async fn order<T>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order) -> Result<T, Refusal> {
        let (sender, reply) = oneshot::channel();
        let _ = self.orders.send(order(sender)).await;
        reply
            .await
            .map_err(|_| Refusal::new(Refusal::UNAVAILABLE, "the sensor is stopping"))
    }
}

//! Answers the requests of the sensor.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::group::{Group, TERMINATION_GRACE};
use crate::pipe;
use crate::process::Process;
use crate::protocol::{Invocation, Request, STDOUT, receive_up_to, send};

/// A [`Request::Pipe`] has a file of rules.
const MAX_REQUEST_BYTES: u64 = 64 << 20;

type Connection = BufReader<UnixStream>;

struct Supervisor {
    directory: PathBuf,
    scratch: PathBuf,
    analyzer: Mutex<Group>,
    is_stopping: AtomicBool,
}

/// Serves on `socket` until `stop` resolves, then terminates the analyzer. Commands are run below `scratch`.
///
/// # Errors
/// The socket cannot be bound.
pub async fn serve(socket: &Path, scratch: &Path, stop: impl Future<Output = ()>) -> io::Result<()> {
    // Removes what a killed container has left.
    remove(socket);
    remove(scratch);
    std::fs::create_dir_all(scratch)?;
    let listener = UnixListener::bind(socket)?;
    let supervisor = Arc::new(Supervisor {
        directory: socket.with_file_name(""),
        scratch: scratch.into(),
        analyzer: Mutex::default(),
        is_stopping: AtomicBool::new(false),
    });
    tokio::pin!(stop);
    loop {
        let (stream, _) = tokio::select! {
            accepted = listener.accept() => accepted?,
            () = &mut stop => break,
        };
        tokio::spawn(supervisor.clone().answer(BufReader::new(stream)));
    }
    // The socket stays open meanwhile: when it closes, the sensor knows that the logs are complete.
    let terminate = async {
        supervisor
            .analyzer
            .lock()
            .await
            .terminate(TERMINATION_GRACE)
            .await;
        // For the answer to a sensor that has asked for the same.
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    let answer_meanwhile = async {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(supervisor.clone().answer(BufReader::new(stream)));
        }
        std::future::pending().await
    };
    supervisor.is_stopping.store(true, Ordering::Relaxed);
    tokio::select! {
        () = terminate => Ok(()),
        never = answer_meanwhile => never,
    }
}

impl Supervisor {
    async fn answer(self: Arc<Self>, mut connection: Connection) -> io::Result<()> {
        match receive_up_to(&mut connection, MAX_REQUEST_BYTES).await? {
            Request::Status => {
                let status = self.analyzer.lock().await.status().await;
                reply(&mut connection, Ok(status)).await
            }
            Request::Start { .. } | Request::Run { .. } | Request::Pipe(_)
                if self.is_stopping.load(Ordering::Relaxed) =>
            {
                Ok(())
            }
            Request::Start {
                command,
                further_directories,
                label,
            } => {
                let directories = std::iter::once(&self.directory).chain(&further_directories);
                let directories: Vec<_> = directories.map(PathBuf::as_path).collect();
                let started = self
                    .analyzer
                    .lock()
                    .await
                    .start(&command, &directories, &label)
                    .await;
                reply(&mut connection, started).await
            }
            Request::Terminate => {
                let mut analyzer = self.analyzer.lock().await;
                analyzer.terminate(TERMINATION_GRACE).await;
                let was_killed = std::mem::take(&mut analyzer.was_killed);
                drop(analyzer);
                reply(&mut connection, Ok(was_killed)).await
            }
            Request::Remove { names } => {
                names.iter().for_each(|name| remove(&self.directory.join(name)));
                reply(&mut connection, Ok(())).await
            }
            Request::Run { command, collect } => run(&mut connection, &self.scratch, &command, collect).await,
            Request::Pipe(request) => match pipe::Running::start(request, &self.scratch) {
                Ok(running) => {
                    reply(&mut connection, Ok(())).await?;
                    running.serve(connection.into_inner().into_std()?).await
                }
                Err(error) => reply::<()>(&mut connection, Err(format!("cannot start it: {error}"))).await,
            },
        }
    }
}

/// Deletes a file or a tree, as far as that is possible.
fn remove(path: &Path) {
    if std::fs::remove_file(path)
        .or_else(|_| std::fs::remove_dir_all(path))
        .is_ok()
    {
        // An extracted file can have a name from traffic.
        eprintln!("trawl-sensor: deleted a file or directory that is no readable log from the log volume");
    }
}

async fn reply<T: Serialize>(connection: &mut Connection, result: Result<T, String>) -> io::Result<()> {
    send(connection, &result).await
}

async fn run(
    connection: &mut Connection,
    scratch: &Path,
    command: &Invocation,
    collect: Option<String>,
) -> io::Result<()> {
    let directory = tempfile::tempdir_in(scratch)
        .map_err(|error| format!("cannot create a temporary directory: {error}"));
    let started = directory.and_then(|directory| {
        Ok((
            Process::spawn(
                command,
                directory.path(),
                String::new(),
                collect.as_deref() == Some(STDOUT),
            )?,
            directory,
        ))
    });
    let (mut process, directory) = match started {
        Ok(started) => started,
        Err(problem) => return reply::<()>(connection, Err(problem)).await,
    };
    tokio::select! {
        () = process.wait() => {}
        // The sensor has timed out or restarted.
        _ = connection.read_u8() => {
            process.ask_to_exit();
            process.kill_at(Instant::now() + TERMINATION_GRACE).await;
        }
    }
    let file = collect.and_then(|name| std::fs::File::open(directory.path().join(name)).ok());
    let length = file
        .as_ref()
        .map_or(Ok(0), |file| file.metadata().map(|metadata| metadata.len()))?;
    reply(connection, Ok((process.status().await, length))).await?;
    if let Some(file) = file {
        tokio::io::copy(&mut File::from_std(file), connection).await?;
    }
    Ok(())
}

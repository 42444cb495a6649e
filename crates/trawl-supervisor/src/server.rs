//! Answers the requests of the sensor.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use tokio::fs::File;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;

use crate::process::Process;
use crate::protocol::{Request, STDOUT, receive, send};

type Connection = BufReader<UnixStream>;

struct Supervisor {
    directory: PathBuf,
    scratch: PathBuf,
    analyzer: Mutex<Option<Process>>,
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
    terminate(&mut *supervisor.analyzer.lock().await).await;
    Ok(())
}

impl Supervisor {
    async fn answer(self: Arc<Self>, mut connection: Connection) -> io::Result<()> {
        match receive(&mut connection).await? {
            Request::Status => {
                let status = match &mut *self.analyzer.lock().await {
                    Some(process) => Some(process.status().await),
                    None => None,
                };
                reply(&mut connection, Ok(status)).await
            }
            Request::Start { command, label } => {
                let mut analyzer = self.analyzer.lock().await;
                terminate(&mut analyzer).await;
                let started = Process::spawn(&command, &self.directory, label, false);
                reply(&mut connection, started.map(|process| *analyzer = Some(process))).await
            }
            Request::Terminate => {
                terminate(&mut *self.analyzer.lock().await).await;
                reply(&mut connection, Ok(())).await
            }
            Request::Remove { names } => {
                names.iter().for_each(|name| remove(&self.directory.join(name)));
                reply(&mut connection, Ok(())).await
            }
            Request::Run { command, collect } => run(&mut connection, &self.scratch, &command, collect).await,
        }
    }
}

/// Deletes a file or a tree, as far as that is possible.
fn remove(path: &Path) {
    if std::fs::remove_file(path)
        .or_else(|_| std::fs::remove_dir_all(path))
        .is_ok()
    {
        eprintln!("trawl-sensor: deleted {}", path.display());
    }
}

async fn reply<T: Serialize>(connection: &mut Connection, result: Result<T, String>) -> io::Result<()> {
    send(connection, &result).await
}

async fn terminate(analyzer: &mut Option<Process>) {
    if let Some(mut process) = analyzer.take() {
        process.terminate().await;
    }
}

async fn run(
    connection: &mut Connection,
    scratch: &Path,
    command: &[String],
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
        _ = connection.read_u8() => process.terminate().await,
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

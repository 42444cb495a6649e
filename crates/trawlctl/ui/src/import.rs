//! The records of the file that is shown. A capture is imported when a page first needs them, because Suricata can take
//! minutes, and the summary and the transcripts of a capture do not need Suricata.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::sync::watch;
use trawl_client::Failure;
use trawl_client::search::files::Files;

use crate::hunt::HuntInFile;

/// Longest time that a page waits, before the page says so and reloads.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// The argument `FILE`.
#[derive(Clone, Copy)]
pub struct FileArgument<'a> {
    pub path: &'a Path,
    /// False for a log, a directory and a handover.
    pub is_capture: bool,
    pub import: &'a dyn Fn() -> LocalBoxFuture<'a, Result<Files, Failure>>,
    pub hunt: &'a HuntInFile,
}

#[derive(Clone, Default)]
enum State {
    #[default]
    NotAsked,
    Running,
    Done(Result<Arc<Files>, Failure>),
}

#[derive(Clone, Default)]
pub struct Import(watch::Sender<State>);

impl Import {
    pub async fn run(&self, file: &FileArgument<'_>) -> Result<(), Failure> {
        let result = (file.import)().await.map(Arc::new);
        self.0.send_replace(State::Done(result.clone()));
        result.map(drop)
    }

    /// Imports the file whenever a page asks for the records. Dropping the future stops Suricata.
    pub async fn run_on_demand(&self, file: Option<&FileArgument<'_>>) -> Infallible {
        while let Some(file) = file {
            let _ = self
                .0
                .subscribe()
                .wait_for(|state| matches!(state, State::Running))
                .await;
            // The page shows the failure.
            let _ = self.run(file).await;
        }
        std::future::pending().await
    }

    /// `None` while the import runs. After a failure, or damage in the cache, the next call imports again.
    pub async fn files(&self) -> Option<Result<Arc<Files>, Failure>> {
        self.0.send_if_modified(|state| {
            let begins = match state {
                State::NotAsked => true,
                State::Done(Ok(files)) => files.needs_import(),
                State::Running | State::Done(Err(_)) => false,
            };
            if begins {
                *state = State::Running;
            }
            begins
        });
        let mut states = self.0.subscribe();
        let done = states.wait_for(|state| matches!(state, State::Done(_)));
        let state = tokio::time::timeout(PAGE_TIMEOUT, done).await.ok()?.ok()?.clone();
        let State::Done(result) = state else { return None };
        if result.is_err() {
            self.0.send_replace(State::NotAsked);
        }
        Some(result)
    }
}

//! The long-running tasks of a program.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::signals::ShutdownSignals;

/// Tasks that run until the program is asked to stop. When one of them ends before that, the others stop as well.
#[derive(Debug)]
pub struct Tasks {
    signals: ShutdownSignals,
    shutdown: CancellationToken,
    shutdown_delay: Duration,
    running: JoinSet<TaskError>,
}

/// A task ended before the program was asked to stop.
#[derive(Debug, thiserror::Error)]
#[error("{task} {problem}")]
pub struct TaskError {
    task: &'static str,
    problem: String,
}

impl Tasks {
    /// Handles SIGTERM, SIGINT and SIGHUP from now on.
    ///
    /// # Errors
    /// The kernel refuses a handler.
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            signals: ShutdownSignals::new()?,
            shutdown: CancellationToken::new(),
            shutdown_delay: Duration::ZERO,
            running: JoinSet::new(),
        })
    }

    /// Lets the tasks run on for `delay` after a signal, or until a second one. Kubernetes sends SIGTERM to a pod before
    /// all clients of its Service know that it ends.
    #[must_use]
    pub fn with_shutdown_delay(self, delay: Duration) -> Self {
        Self {
            shutdown_delay: delay,
            ..self
        }
    }

    /// Resolves when the tasks are to stop.
    pub fn shutdown(&self) -> WaitForCancellationFutureOwned {
        self.shutdown.clone().cancelled_owned()
    }

    /// Starts a task, which has to end soon after [`Tasks::shutdown`] resolves. `name` is for errors.
    pub fn spawn<E>(&mut self, name: &'static str, task: impl Future<Output = Result<(), E>> + Send + 'static)
    where
        E: Display + Send + 'static,
    {
        self.running.spawn(async move {
            // In a task of its own, so that a panic has a name too.
            let problem = match tokio::spawn(task).await {
                Ok(Ok(())) => "ended unexpectedly".into(),
                Ok(Err(error)) => format!("failed: {error}"),
                Err(error) => format!("failed: {error}"),
            };
            TaskError { task: name, problem }
        });
    }

    /// Waits for a signal, then up to `grace` for the tasks to end.
    ///
    /// # Errors
    /// A task ended before a signal arrived.
    pub async fn run(mut self, grace: Duration) -> Result<(), TaskError> {
        let outcome = tokio::select! {
            biased;
            () = self.signals.recv() => Ok(()),
            Some(Ok(ended)) = self.running.join_next() => Err(ended),
        };
        tracing::info!("stopping");
        if outcome.is_ok() {
            let _ = timeout(self.shutdown_delay, self.signals.recv()).await;
        }
        self.shutdown.cancel();
        let ended = async { while self.running.join_next().await.is_some() {} };
        if timeout(grace, ended).await.is_err() {
            tracing::warn!(grace_seconds = grace.as_secs(), "some tasks did not end in time");
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const GRACE: Duration = Duration::from_secs(5);

    #[tokio::test]
    async fn a_task_that_ends_early_stops_the_others() {
        let ended = async |task: fn() -> Result<(), &'static str>| {
            let mut tasks = Tasks::new().unwrap();
            let shutdown = tasks.shutdown();
            tasks.spawn("other", async {
                shutdown.await;
                Ok::<_, io::Error>(())
            });
            tasks.spawn("worker", async move { task() });
            tasks.run(GRACE).await.unwrap_err().to_string()
        };
        assert_eq!(ended(|| Ok(())).await, "worker ended unexpectedly");
        assert_eq!(ended(|| Err("no route")).await, "worker failed: no route");
        let panicked = ended(|| panic!("a bug")).await;
        assert!(
            panicked.contains("worker failed") && panicked.contains("a bug"),
            "{panicked}"
        );
    }

    #[tokio::test]
    async fn a_task_that_never_ends_is_left_after_the_grace_period() {
        let mut tasks = Tasks::new().unwrap();
        tasks.spawn("stuck", pending::<io::Result<()>>());
        tasks.spawn("worker", async { Ok::<_, io::Error>(()) });
        assert!(tasks.run(Duration::from_millis(10)).await.is_err());
    }
}

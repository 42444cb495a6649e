//! Helpers for tasks that run side by side.

use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

/// Runs a task, then tells those that wait for its end.
///
/// # Errors
/// Never; the result suits `try_join!`.
pub async fn then_cancel<T>(task: impl Future<Output = T>, ended: &CancellationToken) -> anyhow::Result<T> {
    let output = task.await;
    ended.cancel();
    Ok(output)
}

/// Runs a task that blocks on files on a thread of its own.
///
/// # Errors
/// The task panics.
pub async fn on_thread(task: impl AsyncFnOnce() + Send + 'static) -> anyhow::Result<()> {
    Ok(tokio::task::spawn_blocking(|| Handle::current().block_on(task())).await?)
}

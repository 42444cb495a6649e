//! Gets the table of pods from the worker, after the capture.

use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use trawl_pods::PodTable;
use trawl_pods::sync::{Cursor, PATH, Update};
use trawl_worker_client::WorkerClient;

use crate::SigtermTime;

/// The capture is stored without names after this time.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// `None` after SIGTERM, because a terminating pod needs its time for the upload.
pub(crate) async fn fetch(
    directory: &Path,
    mut sigterm: watch::Receiver<SigtermTime>,
) -> Option<Result<PodTable, String>> {
    tokio::select! {
        biased;
        true = async { sigterm.wait_for(Option::is_some).await.is_ok() } => None,
        table = copy_table(directory) => Some(table),
    }
}

/// `directory` has the worker's address, its CA and the token. The error is for the comments of the file.
async fn copy_table(directory: &Path) -> Result<PodTable, String> {
    let (mut worker, mut problem) = (
        WorkerClient::new(directory),
        "the worker did not answer in time".to_owned(),
    );
    let copy = async {
        let (mut table, mut cursor) = (PodTable::default(), Cursor::default());
        loop {
            match worker
                .post::<Update>(PATH, serde_json::json!(cursor).to_string().as_bytes())
                .await
            {
                Ok(Update {
                    problem: Some(problem),
                    watched,
                    ..
                }) if watched.is_empty() => return Err(problem),
                Ok(update) => {
                    table.apply(&update);
                    cursor = update.cursor;
                    if !update.has_more {
                        return Ok(table);
                    }
                }
                Err(error) => {
                    problem = format!("cannot ask the worker: {}", error.root_cause());
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
    };
    let copied = tokio::time::timeout(TIMEOUT, copy).await;
    copied.unwrap_or(Err(problem))
}

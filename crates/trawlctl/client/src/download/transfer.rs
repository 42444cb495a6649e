//! Transfers with retries, and the check of hash and size.

use std::path::Path;
use std::time::Duration;

use reqwest::{Response, StatusCode, header};
use trawl_artifact::manifest::{MAX_MANIFEST_BYTES, Manifest};
use trawl_artifact::range::{ContentRange, content_range, unsatisfied_range};
use trawl_util::{Backoff, backoff};

use super::gateway::{Artifact, Gateway};
use super::https::describe_error;
use super::part::PartFile;
use super::response::TransferError;
use crate::Failure;
use crate::progress::Progress;

/// Consecutive attempts without a byte.
const MAX_EMPTY_ATTEMPTS: u32 = 5;
/// All attempts.
const MAX_ATTEMPTS: u32 = 30;
/// Largest artifact: the ceiling of `maxSize`.
const MAX_BYTES: u64 = 1 << 30;
const MIN_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(8);

/// Retries with exponential backoff.
struct Retries {
    attempts: u32,
    empty_attempts: u32,
    backoff: Backoff,
}

impl Retries {
    fn new() -> Self {
        Self {
            attempts: 0,
            empty_attempts: 0,
            backoff: backoff(MIN_BACKOFF, MAX_BACKOFF),
        }
    }

    /// Delay after a failed attempt; `None` after the last one.
    fn next_delay(&mut self, received_bytes: bool, asked: Option<Duration>) -> Option<Duration> {
        self.attempts += 1;
        if received_bytes {
            (self.empty_attempts, self.backoff) = (0, backoff(MIN_BACKOFF, MAX_BACKOFF));
        } else {
            self.empty_attempts += 1;
        }
        if self.empty_attempts >= MAX_EMPTY_ATTEMPTS || self.attempts >= MAX_ATTEMPTS {
            return None;
        }
        asked.or(self.backoff.next())
    }

    /// Waits for the next attempt, or returns the failure after the last one.
    async fn wait(
        &mut self,
        error: TransferError,
        received_bytes: bool,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let (failure, wait) = match error {
            TransferError::Final(failure) => return Err(failure),
            TransferError::Retryable { failure, wait } => (failure, wait),
        };
        let Some(wait) = self.next_delay(received_bytes, wait) else {
            return Err(failure);
        };
        progress.note(&format!("{failure}; retrying in {:.1} s", wait.as_secs_f64()));
        tokio::time::sleep(wait).await;
        Ok(())
    }
}

/// Downloads the capture of `manifest` into the file that `open` returns, and checks its hash and size.
pub async fn capture(
    gateway: &Gateway<'_>,
    open: impl FnOnce() -> Result<PartFile, Failure>,
    manifest: &Manifest,
    progress: &Progress,
) -> Result<PartFile, Failure> {
    let mut part = open()?;
    let wanted = &manifest.sha256;
    if let Err(failure) = fetch(gateway, &mut part, wanted, progress).await {
        part.discard_if_empty();
        return Err(failure);
    }
    if part.sha256() != *wanted && part.is_resumed() {
        // The earlier download was of another capture.
        progress.note("the unfinished file does not match the capture; starting over");
        part.restart()?;
        fetch(gateway, &mut part, wanted, progress).await?;
    }
    progress.finish();
    let (size, sha256) = (part.len(), part.sha256());
    if sha256 != *wanted || size != manifest.size_bytes {
        part.discard();
        let problem = match sha256 == *wanted {
            false => format!("its sha256 is {sha256}, Trawl recorded {wanted}"),
            true => format!("it has {size} bytes, the manifest says {}", manifest.size_bytes),
        };
        return Err(
            Failure::new(format!("what the store sent is not the capture: {problem}")).hint(
                "no file was kept; the stored object is damaged or was replaced: tell the administrator",
            ),
        );
    }
    Ok(part)
}

/// Downloads the object `leaf` for the file `output`, and checks nothing.
pub async fn unverified(
    gateway: &Gateway<'_>,
    leaf: &str,
    output: &Path,
    progress: &Progress,
) -> Result<PartFile, Failure> {
    let (mut part, mut retries) = (PartFile::open(output)?, Retries::new());
    // Without a hash, the bytes of an earlier run cannot be told from those of another capture.
    part.restart()?;
    loop {
        let before = part.len();
        let attempt = async { receive(gateway.get(leaf, before).await?.response, &mut part, progress).await };
        let Err(error) = attempt.await else {
            return Ok(part);
        };
        if let Err(failure) = retries.wait(error, part.len() > before, progress).await {
            part.discard();
            return Err(failure);
        }
    }
}

/// Retries until the file has the size that the server announced.
async fn fetch(
    gateway: &Gateway<'_>,
    part: &mut PartFile,
    wanted: &str,
    progress: &Progress,
) -> Result<(), Failure> {
    let mut retries = Retries::new();
    loop {
        let before = part.len();
        match attempt_once(gateway, part, wanted, progress).await {
            Ok(()) => return Ok(()),
            Err(error) => retries.wait(error, part.len() > before, progress).await?,
        }
    }
}

async fn attempt_once(
    gateway: &Gateway<'_>,
    part: &mut PartFile,
    wanted: &str,
    progress: &Progress,
) -> Result<(), TransferError> {
    let Artifact { response, sha256, .. } = gateway.get("download", part.len()).await?;
    let announced =
        sha256.ok_or_else(|| Failure::new("the gateway announced no hash, so nothing could be checked"))?;
    if announced != wanted {
        let failure = Failure::new(format!(
            "the manifest describes another file: its sha256 is {wanted}, Trawl recorded {announced}"
        ));
        return Err(failure
            .hint("no file was kept; one of the two was modified: tell the administrator")
            .into());
    }
    receive(response, part, progress).await
}

/// Writes the body into the file, at the offset that the server states.
async fn receive(
    mut response: Response,
    part: &mut PartFile,
    progress: &Progress,
) -> Result<(), TransferError> {
    let total = match response.status() {
        StatusCode::OK => {
            if part.len() > 0 {
                part.restart()?;
            }
            // `Response::content_length` is unknown for a body that came through the API server.
            let length = response.headers().get(header::CONTENT_LENGTH);
            length.and_then(|length| length.to_str().ok()?.parse().ok())
        }
        StatusCode::PARTIAL_CONTENT => {
            let range = range_header(&response).and_then(content_range);
            let ContentRange { first, total } =
                range.ok_or_else(|| Failure::new("the server sent a part without a Content-Range"))?;
            if first != part.len() {
                return Err(Failure::new("the server sent another part than requested").into());
            }
            Some(total)
        }
        StatusCode::RANGE_NOT_SATISFIABLE => {
            let total = range_header(&response).and_then(unsatisfied_range);
            if total == Some(part.len()) {
                return Ok(());
            }
            part.restart()?;
            return Err(TransferError::retryable(
                "the unfinished file is longer than the capture; starting over",
            ));
        }
        status if status.is_server_error() => {
            return Err(TransferError::retryable(format!("the store answered {status}")));
        }
        status => {
            return Err(Failure::new(format!("the store answered {status}"))
                .hint("try again; if the error persists, tell the administrator")
                .into());
        }
    };
    if total.is_some_and(|total| total > MAX_BYTES) {
        return Err(too_large().into());
    }
    progress.start(part.len(), total);
    loop {
        match response.chunk().await {
            Ok(Some(chunk)) => {
                if part.len() + chunk.len() as u64 > total.unwrap_or(MAX_BYTES).min(MAX_BYTES) {
                    return Err(too_large().into());
                }
                part.append(&chunk)?;
                progress.set_position(part.len());
            }
            Ok(None) => break,
            Err(error) => {
                return Err(TransferError::retryable(format!(
                    "the download was interrupted: {}",
                    describe_error(error)
                )));
            }
        }
    }
    if total.is_some_and(|total| part.len() < total) {
        return Err(TransferError::retryable("the download was interrupted"));
    }
    Ok(())
}

fn too_large() -> Failure {
    Failure::new("the server sends more than a capture can be (1 GiB), or more than it announced")
}

fn range_header(response: &Response) -> Option<&str> {
    response.headers().get(header::CONTENT_RANGE)?.to_str().ok()
}

/// A manifest or an annex.
pub struct Document {
    pub text: Vec<u8>,
    /// Whether the gateway says that the capture has an annex.
    pub has_annex: bool,
}

/// Downloads a document into memory. `what` is the last segment of its path.
pub async fn document(what: &str, gateway: &Gateway<'_>, progress: &Progress) -> Result<Document, Failure> {
    let mut retries = Retries::new();
    loop {
        match document_once(what, gateway).await {
            Ok(document) => return Ok(document),
            Err(error) => retries.wait(error, false, progress).await?,
        }
    }
}

async fn document_once(what: &str, gateway: &Gateway<'_>) -> Result<Document, TransferError> {
    let Artifact {
        mut response,
        has_annex,
        ..
    } = gateway.get(what, 0).await?;
    match response.status() {
        StatusCode::OK => {}
        status if status.is_server_error() => {
            return Err(TransferError::retryable(format!(
                "the store answered {status} for the {what}"
            )));
        }
        status => {
            return Err(
                Failure::new(format!("the store answered {status} for the {what}"))
                    .hint("try again; if the error persists, tell the administrator")
                    .into(),
            );
        }
    }
    let mut text = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| {
        TransferError::retryable(format!(
            "the download of the {what} was interrupted: {}",
            describe_error(error)
        ))
    })? {
        if (text.len() + chunk.len()) as u64 > MAX_MANIFEST_BYTES {
            return Err(Failure::new(format!("the {what} is larger than a manifest can be")).into());
        }
        text.extend_from_slice(&chunk);
    }
    Ok(Document { text, has_annex })
}

//! Has captured fill the capture file. Retries until the capture has started, but never starts a second one.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use trawl_artifact::outcome::FailureReason;
use trawl_artifact::progress::{CaptureStarted, FilterVerdict, ProgressBody};
use trawl_artifact::verify::timestamp;
use trawl_config::pods::RecordingSpec;

use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::event_comment::StatedEvent;
use trawl_control::codec::CodecError;
use trawl_control::{
    CancelHandle, CaptureNotes, Client, ClientError, ConnectionError, Ended, ErrorCode, ExportFlow, Replies,
    Reply, Started,
};
use trawl_text::{MAX_MESSAGE_BYTES, clean};

use crate::run_record::RunRecord;
use crate::{Failure, Progress, Recorder, SigtermTime, capture_file, request};

/// Delay between two attempts to start.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long captured may take to finish the file after the duration, or after a cancellation: more than the 60 s that it
/// gives its own writer, so that a finished file is never taken for a broken one.
const FINISH_TIMEOUT: Duration = Duration::from_secs(75);

/// A capture that started and has ended.
#[derive(Debug)]
pub(crate) struct CaptureRun {
    pub(crate) record: RunRecord,
    pub(crate) last_reply: LastReply,
    /// What the archive has of the alert.
    pub(crate) matched: Option<AlertMatch>,
}

/// What captured reported at the end.
#[derive(Debug)]
pub(crate) enum LastReply {
    /// The file is finished.
    Ended(Box<Ended>),
    /// The connection broke or timed out, for this reason. The file may end inside a packet.
    Missing(String),
}

/// Why an attempt did not start the capture.
enum StartError {
    Final(Failure),
    /// Worth a retry until this long after the first attempt.
    Retryable(Failure, Duration),
}

/// Captures into the new file `path`, and returns when the capture has ended, however it did.
pub(crate) async fn capture(
    job: &RecordingSpec,
    recorder: &Recorder,
    path: &Path,
    progress: Progress<'_>,
    mut sigterm: watch::Receiver<SigtermTime>,
) -> Result<CaptureRun, Failure> {
    let file = capture_file::create(path)?;
    let begun = Instant::now();
    loop {
        if sigterm.borrow().is_some() {
            return Err(Failure::new(
                FailureReason::CaptureFailed,
                "cancelled before the capture began",
            ));
        }
        let (failure, budget) = match attempt(recorder, job, &file, path, progress, &mut sigterm).await {
            Ok(run) => return Ok(run),
            Err(StartError::Final(failure)) => return Err(failure),
            Err(StartError::Retryable(failure, budget)) => (failure, budget.min(recorder.start_budget)),
        };
        if begun.elapsed() + RETRY_DELAY >= budget {
            return Err(failure);
        }
        recorder.has_first_answer.send_replace(true);
        tracing::warn!(%failure, "cannot start the capture; retrying");
        tokio::select! {
            () = sleep(RETRY_DELAY) => {}
            Ok(_) = sigterm.wait_for(Option::is_some) => {}
        }
    }
}

async fn attempt(
    recorder: &Recorder,
    job: &RecordingSpec,
    mut file: &File,
    path: &Path,
    progress: Progress<'_>,
    sigterm: &mut watch::Receiver<SigtermTime>,
) -> Result<CaptureRun, StartError> {
    let client = Client::new(&recorder.socket);
    let captured_version = match client.status().await {
        Ok(status) => status.daemon_version,
        Err(error) => version_after(&error)?,
    };
    // An earlier attempt may have written before it failed.
    file.set_len(0)
        .and_then(|()| file.seek(SeekFrom::Start(0)))
        .map_err(|e| StartError::Final(Failure::internal(format!("capture file: {}", e.kind()))))?;
    let request = request::request(job, request::now_ns());
    let asked_ms = request.pre_trigger_ms;
    let others_pre_trigger_ms = request
        .event
        .as_ref()
        .and_then(|event| event.others_pre_trigger_ms);
    let fingerprint =
        StatedEvent::of_file(&request.comments).and_then(|event| Some(event.fingerprint?.to_owned()));
    let requested = match job.archived_event() {
        None => client.capture(request, file).await,
        Some(event) => {
            let export = ExportFlow {
                fingerprint: event.into(),
                capture: request,
                context: request::context(job),
                context_exclusion: request::context_exclusion(job),
            };
            client.export_flow(export, file).await
        }
    };
    let (mut replies, cancel) = requested.map_err(|e| start_error(&e))?;
    let mut started = wait_for_start(&mut replies, &cancel, recorder, progress, sigterm).await?;
    recorder.has_first_answer.send_replace(true);
    // The manifest shows the window of the job, so that a shortened one is seen as not covered.
    let trimmed_ns = job.pre_trigger_ms.saturating_sub(asked_ms) * 1_000_000;
    started.requested_from_ns = started.requested_from_ns.saturating_sub(trimmed_ns);
    let before_ms = match job.asked_ns {
        _ if job.archived_event().is_some() => 0,
        // The window of a claimed reservation began when the sensor learnt of the request.
        Some(_) => started
            .started_at_ns
            .saturating_sub(started.requested_from_ns)
            .div_ceil(1_000_000),
        None => asked_ms,
    };
    let notes = CaptureNotes {
        omissions: std::mem::take(&mut started.omissions),
        never_record: std::mem::take(&mut started.never_record),
        unauthenticated: started.unauthenticated,
        ..CaptureNotes::default()
    };
    let mut record = RunRecord {
        started,
        captured_version,
        lead_ms: before_ms.saturating_sub(job.pre_trigger_ms),
        others_pre_trigger_ms,
        notes,
    };
    record.save(path).await;
    let last_reply = wait_for_end(
        &mut replies,
        &cancel,
        sigterm,
        Duration::from_millis(job.duration_ms),
        &mut record,
        path,
    )
    .await;
    let has_ended = matches!(last_reply, LastReply::Ended(_));
    let matched = match fingerprint.filter(|_| has_ended) {
        Some(fingerprint) => crate::alert_match::fetch_from_archive(&client, job, &fingerprint).await,
        None => None,
    };
    Ok(CaptureRun {
        matched,
        record,
        last_reply,
    })
}

/// The daemon's version after a failed status request. An unusable status must not cost the capture, but a lost reply is
/// retried.
fn version_after(error: &ClientError) -> Result<String, StartError> {
    match error {
        ClientError::Refused(_)
        | ClientError::Connection(ConnectionError::Codec(
            CodecError::Json { .. } | CodecError::TooLarge { .. },
        )) => {
            tracing::warn!(%error, "cannot read the version of trawl-captured");
            Ok("unknown".into())
        }
        _ => Err(StartError::Retryable(error.into(), Duration::MAX)),
    }
}

/// Waits for the reply `Started`.
async fn wait_for_start(
    replies: &mut Replies,
    cancel: &CancelHandle,
    recorder: &Recorder,
    progress: Progress<'_>,
    sigterm: &mut watch::Receiver<SigtermTime>,
) -> Result<Started, StartError> {
    let (mut cancelled, mut is_waiting) = (false, false);
    loop {
        let reply = tokio::select! {
            reply = replies.next() => reply,
            Ok(_) = sigterm.wait_for(Option::is_some), if !cancelled => {
                cancelled = true;
                let _ = cancel.cancel();
                continue;
            }
        };
        match reply {
            Ok(Some(Reply::Waiting)) => {
                recorder.has_first_answer.send_replace(true);
                if !std::mem::replace(&mut is_waiting, true) {
                    tracing::warn!(
                        "the capture waits, because trawl-captured runs as many captures as it can, or is still reading the disk"
                    );
                }
            }
            Ok(Some(Reply::FilterAccepted)) => {
                let verdict = FilterVerdict {
                    accepted: true,
                    rejects_all: false,
                    message: None,
                };
                progress(ProgressBody::Filter(verdict));
            }
            Ok(Some(Reply::Started(started))) => {
                progress(ProgressBody::Started(CaptureStarted {
                    interface: started.interface.clone(),
                    mode: started.mode_name().into(),
                    started_at: timestamp(started.started_at_ns).unwrap_or_else(jiff::Timestamp::now),
                }));
                return Ok(started);
            }
            Ok(_) => {
                let problem = "trawl-captured ended the capture before it began";
                return Err(StartError::Final(Failure::new(
                    FailureReason::CaptureFailed,
                    problem,
                )));
            }
            Err(error) => {
                record_refused_filter(&error, progress);
                return Err(start_error(&error));
            }
        }
    }
}

/// Writes the progress record of a filter that captured refused.
fn record_refused_filter(error: &ClientError, progress: Progress<'_>) {
    let ClientError::Refused(refusal) = error else {
        return;
    };
    let rejects_all = refusal.code == ErrorCode::FilterRejectsAll;
    if rejects_all || refusal.code == ErrorCode::InvalidFilter {
        let message = Some(clean(&refusal.message, MAX_MESSAGE_BYTES));
        progress(ProgressBody::Filter(FilterVerdict {
            accepted: false,
            rejects_all,
            message,
        }));
    }
}

/// Retries while captured restarts or has no slot, and shortly while it does not know the tap again.
fn start_error(error: &ClientError) -> StartError {
    let failure = Failure::from(error);
    match error {
        ClientError::Unreachable { .. } | ClientError::Closed | ClientError::Connection(_) => {
            StartError::Retryable(failure, Duration::MAX)
        }
        ClientError::Refused(refusal) if refusal.code == ErrorCode::TooManyCaptures => {
            StartError::Retryable(failure, Duration::MAX)
        }
        ClientError::Refused(refusal) if refusal.code == ErrorCode::InterfaceUnavailable => {
            StartError::Retryable(failure, Duration::from_secs(10))
        }
        _ => StartError::Final(failure),
    }
}

/// Waits for the reply `Ended`. SIGTERM cancels the capture, which then still has to be finished.
async fn wait_for_end(
    replies: &mut Replies,
    cancel: &CancelHandle,
    sigterm: &mut watch::Receiver<SigtermTime>,
    duration: Duration,
    record: &mut RunRecord,
    path: &Path,
) -> LastReply {
    let mut deadline = Instant::now() + duration + FINISH_TIMEOUT;
    let mut cancelled = false;
    loop {
        tokio::select! {
            reply = replies.next() => match reply {
                Ok(Some(Reply::Ended(ended))) => {
                    record.notes.clone_from(&ended.notes);
                    return LastReply::Ended(Box::new(ended));
                }
                Ok(Some(Reply::Progress(now))) => {
                    tracing::debug!(packets = now.packets, bytes = now.bytes, elapsed_ms = now.elapsed_ms, "capturing");
                    if let Some(notes) = now.notes {
                        record.notes = notes;
                        record.save(path).await;
                    }
                }
                Ok(_) => return LastReply::Missing("trawl-captured answered out of order".into()),
                Err(error) => return LastReply::Missing(Failure::from(&error).message),
            },
            true = async { sigterm.wait_for(Option::is_some).await.is_ok() }, if !cancelled => {
                cancelled = true;
                deadline = deadline.min(Instant::now() + FINISH_TIMEOUT);
                tracing::info!("cancelling the capture");
                if let Err(error) = cancel.cancel() {
                    tracing::warn!(%error, "cannot cancel");
                }
            }
            () = sleep_until(deadline) => {
                return LastReply::Missing("trawl-captured did not end the capture in time".into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_request_that_times_out_is_retried() {
        let result = version_after(&ClientError::TimedOut(Duration::from_secs(30)));
        assert!(matches!(result, Err(StartError::Retryable(_, Duration::MAX))));
    }
}

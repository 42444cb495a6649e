//! Checks the capture file after the capture, and salvages what a broken capture left.

use std::fs::File;
use std::io;
use std::path::Path;

use jiff::Timestamp;
use trawl_artifact::Measured;
use trawl_artifact::alert_match::AlertMatch;
use trawl_artifact::outcome::{FailureReason, StopReason};
use trawl_artifact::progress::{CaptureEnded, ProgressBody};
use trawl_artifact::verdict::Verdict;
use trawl_artifact::verify::timestamp;
use trawl_config::pods::RecordingSpec;
use trawl_pcapng::FileSummary;
use trawl_pods::PodTable;
use trawl_text::clean;

use crate::annotation::Annotation;
use crate::capture::{CaptureRun, LastReply};
use crate::capture_file::MeasuredFile;
use crate::manifest::CaptureEnd;
use crate::{Failure, PodSource, Progress, capture_file, join, manifest, pod_names, trigger_packet};

/// A file that captured has written. Each step opens it again, because an annotation may replace it.
#[derive(Clone, Copy)]
pub(crate) struct CaptureFile<'a> {
    pub(crate) path: &'a Path,
    pub(crate) annotation: Annotation,
}

impl CaptureFile<'_> {
    async fn open_for<T: Send + 'static>(self, work: fn(&mut File) -> io::Result<T>) -> Result<T, Failure> {
        let path = self.path.to_owned();
        blocking(move || work(&mut capture_file::open(&path)?)).await
    }

    async fn annotate(
        self,
        work: impl Fn(&mut File) -> io::Result<Measured> + Send + 'static,
    ) -> Result<Measured, Failure> {
        let (path, annotation) = (self.path.to_owned(), self.annotation);
        blocking(move || annotation.apply(&path, work)).await
    }
}

/// A file that is to be stored.
pub(crate) struct CheckedFile {
    pub(crate) end: CaptureEnd,
    pub(crate) measured: Measured,
    pub(crate) contents: FileSummary,
    /// Why it is a partial artifact.
    pub(crate) problem: Option<String>,
}

/// Compares the file with what captured reported, and salvages whole packets from a broken one.
pub(crate) async fn check_file(
    spec: &RecordingSpec,
    run: &CaptureRun,
    file: CaptureFile<'_>,
    progress: Progress<'_>,
    pods: Option<PodSource<'_>>,
) -> Result<CheckedFile, Failure> {
    match &run.last_reply {
        LastReply::Ended(ended) if ended.stop_reason != trawl_control::StopReason::Error => {
            let end = CaptureEnd {
                stop_reason: stop_reason(ended.stop_reason),
                ended_at: timestamp(ended.ended_at_ns).unwrap_or_else(Timestamp::now),
                summary: Some(ended.as_ref().clone()),
                salvaged: false,
            };
            let found = file.open_for(capture_file::measure).await?;
            let contents = compare(ended, &found);
            let mut measured = match &contents {
                Ok(_) => judge_event(spec, run, &end, file, found.measured).await?,
                Err(_) => found.measured,
            };
            let cancelled = end.stop_reason == StopReason::Cancelled;
            if let Some(pods) = pods.filter(|_| contents.is_ok() && !cancelled)
                && let Some(table) = pods.await
            {
                measured = name_pods(spec, file, table).await?;
            }
            progress(ended_record(&end, ended.packets, &measured));
            let problem = cancelled.then(|| "the capture was cancelled".to_owned());
            Ok(CheckedFile {
                end,
                measured,
                contents: contents?,
                problem,
            })
        }
        LastReply::Ended(ended) => {
            let problem = ended
                .message
                .as_deref()
                .unwrap_or("trawl-captured gave no reason");
            let problem = format!("the capture failed: {}", clean(problem, 256));
            salvage(spec, run, file, progress, problem, Some(ended)).await
        }
        LastReply::Missing(problem) => salvage(spec, run, file, progress, clean(problem, 256), None).await,
    }
}

async fn salvage(
    spec: &RecordingSpec,
    run: &CaptureRun,
    file: CaptureFile<'_>,
    progress: Progress<'_>,
    problem: String,
    ended: Option<&trawl_control::Ended>,
) -> Result<CheckedFile, Failure> {
    let failure = |why: &str| Failure::new(FailureReason::CaptureFailed, format!("{problem}; {why}"));
    let found = file
        .open_for(capture_file::salvage)
        .await?
        .ok_or_else(|| failure("no whole packet could be salvaged"))?;
    let contents = found
        .measured
        .contents
        .clone()
        .map_err(|e| failure(&e.to_string()))?;
    // The summary by captured counts only when it is about exactly this file.
    let whole =
        ended.is_some_and(|ended| found.has_checksum(&ended.checksum) && balances(ended, contents.packets));
    let end = CaptureEnd {
        stop_reason: StopReason::Error,
        // Nothing shows that the capture still ran after its last packet.
        ended_at: timestamp(ended.map_or_else(
            || {
                contents
                    .last_packet_ns
                    .unwrap_or(0)
                    .max(run.record.started.started_at_ns)
            },
            |ended| ended.ended_at_ns,
        ))
        .unwrap_or_else(Timestamp::now),
        summary: ended.filter(|_| whole).cloned(),
        salvaged: !whole,
    };
    let measured = judge_event(spec, run, &end, file, found.measured).await?;
    progress(ended_record(&end, contents.packets, &measured));
    Ok(CheckedFile {
        end,
        measured,
        contents,
        problem: Some(problem),
    })
}

/// Writes into the capture of an event whether it holds the packets of that event and which events have joined it,
/// and measures it again.
async fn judge_event(
    spec: &RecordingSpec,
    run: &CaptureRun,
    end: &CaptureEnd,
    file: CaptureFile<'_>,
    before: Measured,
) -> Result<Measured, Failure> {
    // A file without the placeholder has no room for a verdict, and readers take it for not checked.
    let has_room = before
        .salvageable
        .comments
        .contains(&Verdict::placeholder().to_comment());
    let Some(event_ns) = spec.event_ns().filter(|_| has_room) else {
        return Ok(before);
    };
    let manifest = manifest::build(spec, &run.record, end, &before, &before.salvageable);
    let matched = crate::alert_match::of_recording(spec, run.matched.clone())
        .filter(|_| AlertMatch::of_file(&before.salvageable.comments).is_none());
    let spec = spec.clone();
    let mut joined = run.record.notes.joined.clone();
    joined.retain(|comment| !before.salvageable.comments.contains(comment));
    let judge = move |file: &mut File| {
        join::name_in_file(file, &joined)?;
        let verdict = trigger_packet::judge(file, &spec, event_ns, &manifest)?;
        if let Some(matched) = &matched {
            crate::alert_match::add_to_file(
                file,
                &spec,
                matched,
                verdict.finding.is_captured() != Some(false),
            )?;
        }
        Ok(capture_file::measure(file)?.measured)
    };
    file.annotate(judge).await
}

/// Names the pods in the file, and measures it again.
async fn name_pods(
    spec: &RecordingSpec,
    file: CaptureFile<'_>,
    table: Result<PodTable, String>,
) -> Result<Measured, Failure> {
    let max_size = spec.max_size_bytes;
    let tunnel_port = spec
        .trigger_packet
        .as_ref()
        .and_then(|packet| packet.details.tunnel_port);
    let name = move |file: &mut File| {
        pod_names::add(file, &table, tunnel_port, max_size)?;
        Ok(capture_file::measure(file)?.measured)
    };
    file.annotate(name).await
}

fn ended_record(end: &CaptureEnd, packet_count: u64, measured: &Measured) -> ProgressBody {
    ProgressBody::Ended(CaptureEnded {
        stop_reason: end.stop_reason,
        ended_at: end.ended_at,
        packet_count,
        size_bytes: measured.size_bytes,
        sha256: measured.sha256.clone(),
    })
}

/// Compares the file with the summary by captured. When they differ, neither can be trusted.
fn compare(ended: &trawl_control::Ended, file: &MeasuredFile) -> Result<FileSummary, Failure> {
    let measured = &file.measured;
    let refuse = |message: String| Err(Failure::new(FailureReason::CaptureFailed, message));
    if measured.size_bytes != ended.bytes {
        return refuse(format!(
            "trawl-captured reports {} bytes, the file has {}",
            ended.bytes, measured.size_bytes
        ));
    }
    if !file.has_checksum(&ended.checksum) {
        return refuse("the file does not have the checksum that trawl-captured reports".into());
    }
    match &measured.contents {
        Err(error) => refuse(format!("the capture file cannot be read as pcapng: {error}")),
        Ok(found) if found.packets != ended.packets => refuse(format!(
            "trawl-captured reports {} packets, the file contains {}",
            ended.packets, found.packets
        )),
        Ok(found) if !balances(ended, found.packets) => {
            refuse("trawl-captured reports a loss balance that does not account for every packet".into())
        }
        Ok(found) => Ok(found.clone()),
    }
}

fn balances(ended: &trawl_control::Ended, packets: u64) -> bool {
    ended.balance.adds_up() && ended.balance.written == packets
}

fn stop_reason(reason: trawl_control::StopReason) -> StopReason {
    match reason {
        trawl_control::StopReason::Duration => StopReason::Duration,
        trawl_control::StopReason::Size => StopReason::Size,
        trawl_control::StopReason::Cancelled => StopReason::Cancelled,
        trawl_control::StopReason::Error => StopReason::Error,
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    let done = done.map_err(|_| Failure::internal("reading the capture file stopped unexpectedly"))?;
    done.map_err(|e| {
        Failure::new(
            FailureReason::CaptureFailed,
            format!("cannot read the capture file: {}", e.kind()),
        )
    })
}

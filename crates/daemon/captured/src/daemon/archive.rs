//! Serves the archive of alert flows: takes events, lists them, and exports their flows.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use trawl_control::validation::{validate_archive_event, validate_capture, validate_context};
use trawl_control::{
    ArchiveFlows, ArchivePage, Connection, ContextDescription, DescribeContext, ErrorCode, ErrorReply,
    ExportFlow, ListArchive, PeerFd, Receipt, Reply, Started,
};
use trawl_dataplane::{clock, export_flow, read_context};
use trawl_history::archive::{Archive, ArchiveSettings, LookupError};
use trawl_history::{ArchiveKey, DiskSpace};

use crate::attachment::open;
use crate::cli::archive::ArchiveArgs;
use crate::cli::history::DiskArgs;
use crate::daemon::capture::output;
use crate::daemon::capture::request::CompiledRequest;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::filter;

/// Less than a client waits for a reply.
const READ_TIMEOUT: Duration = Duration::from_secs(25);
/// How long an export waits for an event that may be on its way to the disk.
const ARRIVAL_TIME: Duration = Duration::from_secs(1);
/// Bounds the memory of exports, and the threads that a hanging disk can block.
static READERS: Semaphore = Semaphore::const_new(2);
/// Pages ask for descriptions of contexts, which must leave one of the readers to exports.
static DESCRIBERS: Semaphore = Semaphore::const_new(1);
/// Less than a gateway waits for a description.
const DESCRIBER_WAIT: Duration = Duration::from_secs(2);

pub(super) fn settings(args: &ArchiveArgs, history: &DiskArgs, key: ArchiveKey) -> ArchiveSettings {
    let has_history = history.size.is_some_and(|size| size != DiskSpace::Bytes(0));
    ArchiveSettings {
        keep_free: args.archive_keep_free,
        history_keep_free: has_history.then_some(history.keep_free),
        ..ArchiveSettings::new(args.archive_dir.clone(), args.archive_size, key)
    }
}

/// Takes all events of a request or none, and returns the tap's new receipts.
pub(crate) async fn add(registry: &Registry, mut request: ArchiveFlows) -> Result<Vec<Receipt>, ErrorReply> {
    request.events.iter().try_for_each(validate_archive_event)?;
    for event in &mut request.events {
        // What an alert has logged may lack the tags or the tunnel by which the filter has excluded its packets.
        let since = event.time_ns.min(clock::realtime_ns())..u64::MAX;
        if !registry.exclusions.within(&request.tap, &since).is_empty() {
            event.remove_payload();
        }
    }
    let tap = (&request.tap).into();
    if !request.events.is_empty() {
        let (attachment, _kept_open) = registry.available(&request.tap).await?;
        attachment
            .engine
            .archive(registry.archive_target(&attachment), request.events)
            .map_err(|error| open::engine_error(&error))?;
        attachment.report_outages();
    }
    Ok(registry.archive.take_receipts(tap))
}

pub(crate) async fn list(registry: &Registry, request: ListArchive) -> Result<ArchivePage, ErrorReply> {
    read(registry, move |archive| archive.list(&request))
        .await?
        .map_err(|error| refusal(&error))
}

pub(crate) async fn describe_context(
    registry: &Registry,
    DescribeContext { tap, context }: DescribeContext,
) -> Result<ContextDescription, ErrorReply> {
    validate_context(&context)?;
    let busy = |_| refusal(&LookupError::NotOpen("it is reading another context".into()));
    let permit = timeout(DESCRIBER_WAIT, DESCRIBERS.acquire())
        .await
        .map_err(busy)?;
    let past = registry.find(&tap).map(|attachment| attachment.engine.past());
    let describe = move |archive: &Archive| {
        let _permit = permit;
        read_context(
            archive,
            (&tap).into(),
            &context,
            context.time_ns,
            past.as_deref(),
            clock::realtime_ns(),
        )
        .map(|found| found.describe())
    };
    read(registry, describe).await?.map_err(|error| refusal(&error))
}

/// Writes the file, and then sends the replies of a capture.
pub(crate) async fn export(
    connection: &Connection,
    registry: &Registry,
    ExportFlow {
        fingerprint,
        capture,
        context,
        context_exclusion,
    }: ExportFlow,
    fd: Option<PeerFd>,
) -> Result<(), ErrorReply> {
    validate_capture(&capture)?;
    context.iter().try_for_each(validate_context)?;
    let output = output::check(fd).await?;
    let compiled = CompiledRequest::new(capture).await?;
    let exclusion =
        filter::compile_exclusion("contextExclusion", context_exclusion.unwrap_or_default()).await?;
    send_reply(connection, &Reply::FilterAccepted).await;
    let (tap, job) = (
        compiled.request.tap.clone(),
        compiled.request.comments.first().cloned(),
    );
    wait_for_event(
        registry,
        ListArchive {
            tap: tap.clone(),
            fingerprint: Some(fingerprint.clone()),
            since_ns: 0,
            until_ns: None,
            cursor: 0,
        },
    )
    .await?;
    let past = registry.past(&tap);
    let write = move |archive: &Archive| {
        let (tap, now_ns) = ((&compiled.request.tap).into(), clock::realtime_ns());
        let flow = archive.flow_of(tap, &fingerprint)?;
        let past = past(&flow.event.interface);
        let context = context.map(|context| {
            read_context(
                archive,
                tap,
                &context,
                flow.event.flow_from_ns,
                past.as_deref(),
                now_ns,
            )
        });
        let context = context.transpose()?.map(|context| context.without(exclusion));
        let spec = compiled.spec_on(flow.event.interface.clone(), None);
        let exported = export_flow(&flow, context.as_ref(), &spec, File::from(output.take()), now_ns);
        let started = Started {
            interface: flow.event.interface.split('+').next().unwrap_or_default().into(),
            mode: Some(flow.event.mode),
            started_at_ns: exported.ended.started_at_ns,
            requested_from_ns: exported.requested_from_ns,
            covered_from_ns: exported.covered_from_ns,
            omissions: exported.ended.notes.omissions.clone(),
            never_record: Vec::new(),
            unauthenticated: false,
            filter: filter::effective(compiled.filter),
        };
        Ok((started, exported.ended, flow.event.time_ns))
    };
    let (mut started, mut ended, event_ns) = read(registry, write).await?.map_err(|error| refusal(&error))?;
    let of_flow = ended.notes.archive.map(|part| part.until_ns);
    let until_ns = of_flow.max(ended.notes.context.as_ref().map(|part| part.until_ns));
    let window = started.requested_from_ns..until_ns.unwrap_or(0).max(event_ns + 1);
    ended.notes.never_record = registry.exclusions.within(&tap, &window);
    started.never_record.clone_from(&ended.notes.never_record);
    tracing::info!(tap = %tap.name, job, packets = ended.packets, bytes = ended.bytes, "exported an archived flow");
    if send_reply(connection, &Reply::Started(started)).await {
        send_reply(connection, &Reply::Ended(ended)).await;
    }
    Ok(())
}

async fn wait_for_event(registry: &Registry, event: ListArchive) -> Result<(), ErrorReply> {
    let deadline = Instant::now() + ARRIVAL_TIME;
    while Instant::now() < deadline && list(registry, event.clone()).await?.events.is_empty() {
        sleep(ARRIVAL_TIME / 5).await;
    }
    Ok(())
}

async fn read<T: Send + 'static>(
    registry: &Registry,
    work: impl FnOnce(&Archive) -> T + Send + 'static,
) -> Result<T, ErrorReply> {
    let archive = Arc::clone(&registry.archive);
    let done = timeout(READ_TIMEOUT, async {
        let permit = READERS.acquire().await;
        tokio::task::spawn_blocking(move || (work(&archive), permit).0).await
    });
    let done = done
        .await
        .map_err(|_| refusal(&LookupError::NotOpen("its disk is slow or hangs".into())))?;
    done.map_err(|_| ErrorReply::new(ErrorCode::Internal, "reading the archive failed unexpectedly"))
}

fn refusal(error: &LookupError) -> ErrorReply {
    ErrorReply::new(ErrorCode::NotArchived, error.to_string())
}

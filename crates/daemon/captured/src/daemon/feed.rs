//! Serves analyzer feeds, for as long as their clients stay connected.

pub(crate) mod shared;
pub(crate) mod veth;

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{MissedTickBehavior, interval};
use trawl_control::validation::validate_selection;
use trawl_control::{Connection, ErrorCode, ErrorReply, Feed};
use trawl_dataplane::feed::{Reader, Selection};
use trawl_dataplane::sys::device;
use trawl_dataplane::{EngineError, FeedHandle, InterfaceName};

use crate::attachment::Attachment;
use crate::attachment::interfaces::Interfaces;
use crate::filter;

/// Feeds at a time, of all taps.
const MAX_FEEDS: usize = 64;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

static FEEDS: Semaphore = Semaphore::const_new(MAX_FEEDS);

fn acquire_permit() -> Result<SemaphorePermit<'static>, ErrorReply> {
    FEEDS.try_acquire().map_err(|_| {
        let message = format!("{MAX_FEEDS} feeds are open, which is the limit; end one first");
        ErrorReply::for_field(ErrorCode::FeedFailed, "tap", message)
    })
}

/// Validates a request, and compiles its filter.
async fn name_and_selection(request: &Feed) -> Result<(InterfaceName, Selection), ErrorReply> {
    let name = request.interface.parse::<InterfaceName>().map_err(|e| {
        ErrorReply::for_field(ErrorCode::FeedFailed, "interface", format!("interface is {e}"))
    })?;
    validate_selection(&request.selection)?;
    let mut selection = Selection {
        filter: None,
        cut_off_bytes: request.selection.cut_off_bytes.map(|bytes| bytes as u32),
        cut_encrypted: request.selection.cut_encrypted,
        reader: match request.interface.starts_with(Feed::SURICATA) {
            true => Reader::Suricata,
            false => Reader::Other,
        },
    };
    if let Some(text) = request.selection.filter.clone() {
        selection.filter = Some(
            filter::compile_off_thread(text, trawl_filter::Options::default())
                .await?
                .filter,
        );
    }
    Ok((name, selection))
}

fn start_failed() -> ErrorReply {
    ErrorReply::for_field(
        ErrorCode::Internal,
        "tap",
        "starting the feed failed unexpectedly",
    )
}

/// The largest MTU among the interfaces of a tap.
fn tap_mtu(tap: &Interfaces) -> Result<u32, ErrorReply> {
    tap.names().iter().try_fold(0, |largest, name| {
        device::mtu(name).map(|mtu| mtu.max(largest)).map_err(|error| {
            let message = format!("cannot read the MTU of {name}: {error}");
            ErrorReply::for_field(ErrorCode::FeedFailed, "tap", message)
        })
    })
}

fn engine_error(error: &EngineError) -> ErrorReply {
    ErrorReply::for_field(ErrorCode::FeedFailed, "tap", error.to_string())
}

/// Returns when the client disconnects, or with the reason why no more frames can be sent. `obstacle` gives those that
/// only one kind of feed has.
async fn watch(
    connection: &mut Connection,
    attachment: &Attachment,
    feed: &FeedHandle,
    obstacle: impl Fn() -> Option<String>,
) -> Result<(), ErrorReply> {
    let mut closed = attachment.lease.subscribe();
    let mut checks = interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let fail = |message: &str| Err(ErrorReply::for_field(ErrorCode::FeedFailed, "tap", message));
    loop {
        tokio::select! {
            _ = connection.receive_body() => return Ok(()),
            _ = closed.wait_for(|closed| *closed) => {
                return fail("the interface of the tap was detached; attach it and request the feed again");
            }
            _ = checks.tick() => {
                let was_closed = || feed.has_ended().then(|| format!("{} was closed", attachment.interfaces));
                if let Some(reason) = attachment.unavailable_reason().or_else(&obstacle).or_else(was_closed) {
                    return fail(&format!("{reason}; request the feed again"));
                }
            }
        }
    }
}

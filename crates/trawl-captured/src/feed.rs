//! Serves analyzer feeds: an interface in the analyzer's network namespace, for as long as the client stays connected.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{MissedTickBehavior, interval};
use trawl_control::{
    CaptureMode, Connection, ErrorCode, ErrorReply, Feed, NicState, NicVerdict, PeerFd, Reply,
};
use trawl_dataplane::feed::{FeedError, FeedOutput, TapLink, Veth};
use trawl_dataplane::sys::device;
use trawl_dataplane::{EngineError, FeedHandle, InterfaceName};

use crate::attachment::Attachment;
use crate::registry::Registry;
use crate::reply::send_reply;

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

/// Serves a feed request until the client disconnects or the feed fails.
pub(crate) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    request: Feed,
    fd: Option<PeerFd>,
) -> Result<(), ErrorReply> {
    let name = request.interface.parse::<InterfaceName>().map_err(|e| {
        ErrorReply::for_field(ErrorCode::FeedFailed, "interface", format!("interface is {e}"))
    })?;
    let Some(namespace) = fd else {
        return Err(ErrorReply::for_field(
            ErrorCode::MissingDescriptor,
            "namespace",
            "send the network namespace as one descriptor",
        ));
    };
    let _permit = acquire_permit()?;
    let (attachment, kept_open) = registry.available(&request.tap).await?;
    let mtu = device::mtu(&attachment.name).map_err(|e| unreadable_mtu(&attachment.name, &e))?;
    let (feed, host_end) = start(&attachment, name.clone(), namespace, mtu).await?;
    drop(kept_open);
    tracing::info!(tap = %request.tap.name, feed = %name, "feed started");
    let mut result = Ok(());
    if send_reply(connection, &Reply::Fed(feed.status())).await {
        result = watch(connection, &attachment, (&feed, &host_end), mtu).await;
    }
    // Dropping waits for the sending thread and removes the interface.
    let _ = tokio::task::spawn_blocking(move || drop(feed)).await;
    tracing::info!(tap = %request.tap.name, feed = %name, "feed ended");
    result
}

async fn start(
    attachment: &Arc<Attachment>,
    name: InterfaceName,
    namespace: PeerFd,
    mtu: u32,
) -> Result<(FeedHandle, InterfaceName), ErrorReply> {
    let attachment = Arc::clone(attachment);
    let started = tokio::task::spawn_blocking(move || {
        let tap = TapLink {
            mtu,
            queues: attachment.engine.queues().len() as u32,
        };
        let veth = Veth::create(&name, namespace.take(), tap).map_err(|e| veth_error(&e))?;
        let host_end = veth.end().clone();
        let mut outputs: Vec<Box<dyn FeedOutput>> = Vec::new();
        let status = attachment.status();
        if has_symmetric_queues(status.mode, &status.nic) {
            for _ in 1..tap.queues {
                outputs.push(Box::new(veth.try_clone().map_err(|e| veth_error(&e))?));
            }
        }
        outputs.push(Box::new(veth));
        let feed = attachment.engine.feed(name.to_string(), outputs);
        feed.map(|feed| (feed, host_end)).map_err(|e| engine_error(&e))
    });
    started.await.unwrap_or_else(|_| {
        Err(ErrorReply::for_field(
            ErrorCode::Internal,
            "tap",
            "starting the feed failed unexpectedly",
        ))
    })
}

/// Whether both directions of a conversation come to the same receive queue.
fn has_symmetric_queues(mode: CaptureMode, nic: &[NicVerdict]) -> bool {
    let is_symmetric =
        |v: &NicVerdict| v.item == "rss" && matches!(v.state, NicState::Good | NicState::Repaired);
    // The kernel distributes the frames for AF_PACKET by a symmetric hash, whatever the NIC does.
    mode == CaptureMode::AfPacket || nic.iter().any(is_symmetric)
}

fn unreadable_mtu(tap: &InterfaceName, error: &io::Error) -> ErrorReply {
    let message = format!("cannot read the MTU of {tap}: {error}");
    ErrorReply::for_field(ErrorCode::FeedFailed, "tap", message)
}

fn veth_error(error: &FeedError) -> ErrorReply {
    ErrorReply::for_field(ErrorCode::FeedFailed, "interface", error.to_string())
}

fn engine_error(error: &EngineError) -> ErrorReply {
    ErrorReply::for_field(ErrorCode::FeedFailed, "tap", error.to_string())
}

/// Returns when the client disconnects, or with the reason why no more frames can be sent.
async fn watch(
    connection: &mut Connection,
    attachment: &Arc<Attachment>,
    (feed, host_end): (&FeedHandle, &InterfaceName),
    mtu: u32,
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
                if let Some(reason) = obstacle(attachment, feed, mtu) {
                    return fail(&format!("{reason}; request the feed again"));
                }
                if device::link(host_end).is_ok_and(|link| link.is_none()) {
                    return fail("the analyzer's interface was deleted, or its network namespace ended; request the feed again");
                }
            }
        }
    }
}

/// Why a feed that began with this MTU no longer gets all frames of its tap.
fn obstacle(attachment: &Attachment, feed: &FeedHandle, mtu: u32) -> Option<String> {
    let name = &attachment.name;
    let raised = device::mtu(name).ok().filter(|now| *now > mtu);
    attachment
        .unavailable_reason()
        .or_else(|| raised.map(|now| format!("the MTU of {name} was raised from {mtu} to {now}")))
        .or_else(|| feed.has_ended().then(|| format!("{name} was closed")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_symmetric_by_the_hash_of_af_packet_or_of_the_nic() {
        let nic = |item: &str, state| {
            let verdict = NicVerdict {
                item: item.into(),
                found: None,
                wanted: None,
                state,
                consequence: String::new(),
            };
            vec![verdict]
        };
        for (mode, nic, symmetric) in [
            (CaptureMode::AfPacket, nic("rss", NicState::Wrong), true),
            (CaptureMode::AfPacket, vec![], true),
            (CaptureMode::ZeroCopy, nic("rss", NicState::Wrong), false),
            (CaptureMode::ZeroCopy, nic("rss", NicState::Repaired), true),
            (CaptureMode::Copy, nic("rss", NicState::Good), true),
            (CaptureMode::Copy, nic("queues", NicState::Good), false),
        ] {
            assert_eq!(has_symmetric_queues(mode, &nic), symmetric, "{mode:?} {nic:?}");
        }
    }
}

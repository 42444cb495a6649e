//! Serves veth feeds: an interface in the analyzer's network namespace.

use std::sync::Arc;

use trawl_control::{
    CaptureMode, Connection, ErrorCode, ErrorReply, Feed, NicState, NicVerdict, PeerFd, Reply,
};
use trawl_dataplane::feed::{FeedError, FeedOutput, Selected, Selection, TapLink, Veth};
use trawl_dataplane::sys::device;
use trawl_dataplane::{FeedHandle, InterfaceName};

use super::{acquire_permit, engine_error, name_and_selection, start_failed, tap_mtu, watch};
use crate::attachment::Attachment;
use crate::attachment::interfaces::Interfaces;
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;

/// Serves a feed request until the client disconnects or the feed fails.
pub(crate) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    request: Feed,
    fd: Option<PeerFd>,
) -> Result<(), ErrorReply> {
    let (name, selection) = name_and_selection(&request).await?;
    let Some(namespace) = fd else {
        return Err(ErrorReply::for_field(
            ErrorCode::MissingDescriptor,
            "namespace",
            "send the network namespace as one descriptor",
        ));
    };
    let _permit = acquire_permit()?;
    let (attachment, kept_open) = registry.available(&request.tap).await?;
    let mtu = tap_mtu(&attachment.interfaces)?;
    let (feed, host_end) = start(&attachment, name.clone(), selection, namespace, mtu).await?;
    drop(kept_open);
    tracing::info!(tap = %request.tap.name, feed = %name, "feed started");
    let mut result = Ok(());
    if send_reply(connection, &Reply::Fed(feed.status())).await {
        let obstacle = || obstacle(&attachment.interfaces, &host_end, mtu);
        result = watch(connection, &attachment, &feed, obstacle).await;
    }
    // Dropping waits for the sending thread and removes the interface.
    let _ = tokio::task::spawn_blocking(move || drop(feed)).await;
    tracing::info!(tap = %request.tap.name, feed = %name, "feed ended");
    result
}

async fn start(
    attachment: &Arc<Attachment>,
    name: InterfaceName,
    selection: Selection,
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
        // With several interfaces the two directions arrive in different queues, whatever their hash.
        if status.interfaces.is_empty() && has_symmetric_queues(status.mode, &status.nic) {
            for _ in 1..tap.queues {
                let sender = veth.try_clone().map_err(|e| veth_error(&e))?;
                outputs.push(Box::new(Selected::new(&selection, mtu, sender)));
            }
        }
        outputs.push(Box::new(Selected::new(&selection, mtu, veth)));
        let feed = attachment.engine.feed(name.to_string(), &selection, outputs);
        feed.map(|feed| (feed, host_end)).map_err(|e| engine_error(&e))
    });
    started.await.unwrap_or_else(|_| Err(start_failed()))
}

/// Whether both directions of a conversation come to the same receive queue.
fn has_symmetric_queues(mode: CaptureMode, nic: &[NicVerdict]) -> bool {
    let is_symmetric =
        |v: &NicVerdict| v.item == "rss" && matches!(v.state, NicState::Good | NicState::Repaired);
    // The kernel distributes the frames for AF_PACKET by a symmetric hash, whatever the NIC does.
    mode == CaptureMode::AfPacket || nic.iter().any(is_symmetric)
}

fn veth_error(error: &FeedError) -> ErrorReply {
    ErrorReply::for_field(ErrorCode::FeedFailed, "interface", error.to_string())
}

/// Why the veth of a feed that began with this MTU no longer carries all frames of its tap.
fn obstacle(tap: &Interfaces, host_end: &InterfaceName, mtu: u32) -> Option<String> {
    if let Some(now) = tap_mtu(tap).ok().filter(|now| *now > mtu) {
        return Some(format!("the MTU of {tap} was raised from {mtu} to {now}"));
    }
    let is_gone = device::link(host_end).is_ok_and(|link| link.is_none());
    is_gone.then(|| "the analyzer's interface was deleted, or its network namespace ended".into())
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

//! Serves feeds through shared memory.

use std::os::fd::AsFd;
use std::sync::Arc;

use tokio::time::timeout;
use trawl_control::server::REPLY_DEADLINE;
use trawl_control::{Connection, ErrorCode, ErrorReply, PeerFd, Reply, SharedFeed};
use trawl_dataplane::feed::RingOutput;
use trawl_feed::{FeedFiles, Geometry, Producer};

use super::{acquire_permit, engine_error, name_and_selection, start_failed, tap_mtu, watch};
use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;

/// Serves a request until the client disconnects or the feed fails.
pub(crate) async fn serve(
    connection: &mut Connection,
    registry: &Registry,
    request: SharedFeed,
    fds: Vec<PeerFd>,
) -> Result<(), ErrorReply> {
    let geometry = Geometry::new(request.rings, request.ring_bytes).ok_or_else(|| {
        let limits = "rings must be 1 to 64, and ringBytes 524288 to 536870912";
        ErrorReply::for_field(ErrorCode::InvalidBounds, "rings", limits)
    })?;
    let [data, cursors] = <[PeerFd; 2]>::try_from(fds)
        .map_err(|_| ErrorReply::new(ErrorCode::MissingDescriptor, "send the memory as two descriptors"))?;
    let (name, selection) = name_and_selection(&request.feed).await?;
    let _permit = acquire_permit()?;
    let (attachment, kept_open) = registry.available(&request.feed.tap).await?;
    let mtu = tap_mtu(&attachment.interfaces)?;
    let (tap, feed_name) = (Arc::clone(&attachment), name.to_string());
    let started = tokio::task::spawn_blocking(move || {
        let (data, cursors) = (data.take(), cursors.take());
        let (producer, doorbells) = Producer::open(&FeedFiles { data, cursors }, geometry).map_err(|e| {
            ErrorReply::for_field(
                ErrorCode::FeedFailed,
                "rings",
                format!("cannot use the memory: {e}"),
            )
        })?;
        let output = RingOutput::new(producer, &selection, mtu);
        let feed = tap.engine.ring_feed(feed_name, &selection, output);
        Ok((feed.map_err(|e| engine_error(&e))?, doorbells))
    });
    let (feed, doorbells) = started.await.unwrap_or_else(|_| Err(start_failed()))?;
    drop(kept_open);
    for doorbell in doorbells {
        let sent = timeout(
            REPLY_DEADLINE,
            connection.send_with_fd(&Reply::Doorbell, doorbell.as_fd()),
        );
        if !matches!(sent.await, Ok(Ok(()))) {
            return Ok(());
        }
    }
    let tap = &request.feed.tap.name;
    tracing::info!(%tap, feed = %name, rings = request.rings, "feed started");
    let mut result = Ok(());
    if send_reply(connection, &Reply::Fed(feed.status())).await {
        result = watch(connection, &attachment, &feed, || None).await;
    }
    tracing::info!(%tap, feed = %name, "feed ended");
    result
}

//! One connection: receives its request and serves it to the end.

use std::sync::Arc;

use trawl_control::server::{REQUEST_DEADLINE, receive_request};
use trawl_control::{Attach, Connection, ErrorReply, PeerFd, Reply, RequestBody};

use crate::daemon::registry::Registry;
use crate::daemon::reply::send_reply;
use crate::daemon::{archive, capture, feed, past, reservation};

/// Serves one client until its request is done or it disconnects.
pub(crate) async fn serve(mut connection: Connection, registry: Arc<Registry>) {
    let result = match receive_request(&mut connection, REQUEST_DEADLINE).await {
        Ok(None) => return,
        Ok(Some((request, fds))) => answer(&mut connection, &registry, request, fds).await,
        Err(refused) => Err(refused),
    };
    if let Err(refused) = result {
        tracing::info!(
            code = refused.code.as_str(),
            field = refused.field,
            message = refused.message,
            "refused"
        );
        send_reply(&connection, &Reply::Error(refused)).await;
    }
}

async fn answer(
    connection: &mut Connection,
    registry: &Registry,
    request: RequestBody,
    mut fds: Vec<PeerFd>,
) -> Result<(), ErrorReply> {
    match request {
        RequestBody::Attach(request) => attach(connection, registry, request).await,
        RequestBody::Detach(request) => {
            registry.detach(&request.tap).await;
            send_reply(connection, &Reply::Detached).await;
            Ok(())
        }
        RequestBody::Status => {
            send_reply(connection, &Reply::Status(registry.status())).await;
            Ok(())
        }
        RequestBody::Capture(request) => capture::serve(connection, registry, request, fds.pop()).await,
        RequestBody::Reserve(request) => {
            reservation::place(registry, request).await?;
            send_reply(connection, &Reply::Reserved).await;
            Ok(())
        }
        RequestBody::Join(request) => {
            let coverage = capture::join(registry, request).await?;
            send_reply(connection, &Reply::Coverage(coverage)).await;
            Ok(())
        }
        RequestBody::SampleAddresses(tap) => {
            let engine = &registry.available(&tap).await?.0.engine;
            // A sample without the excluded traffic would say nothing about the link.
            let addresses = engine
                .exclusion()
                .map_or_else(|| engine.sampled_addresses(), |_| Vec::new());
            send_reply(connection, &Reply::Addresses(addresses)).await;
            Ok(())
        }
        RequestBody::ArchiveFlows(request) => {
            send_reply(
                connection,
                &Reply::Receipts(archive::add(registry, request).await?),
            )
            .await;
            Ok(())
        }
        RequestBody::ListArchive(request) => {
            send_reply(
                connection,
                &Reply::ArchivePage(archive::list(registry, request).await?),
            )
            .await;
            Ok(())
        }
        RequestBody::DescribeContext(request) => {
            let part = archive::describe_context(registry, request).await?;
            send_reply(connection, &Reply::Context(part)).await;
            Ok(())
        }
        RequestBody::ShareDisk(request) => {
            registry.archive.share_disk(request);
            send_reply(connection, &Reply::DiskShared).await;
            Ok(())
        }
        RequestBody::ExportFlow(request) => archive::export(connection, registry, request, fds.pop()).await,
        RequestBody::ReadPast(request) => past::serve(connection, registry, request, fds.pop()).await,
        RequestBody::Feed(request) => feed::veth::serve(connection, registry, request, fds.pop()).await,
        RequestBody::SharedFeed(request) => feed::shared::serve(connection, registry, request, fds).await,
    }
}

/// Keeps an attachment open until the client disconnects or the attachment is closed.
async fn attach(connection: &mut Connection, registry: &Registry, request: Attach) -> Result<(), ErrorReply> {
    let attachment = registry.attach(request).await?;
    let mut closed = attachment.lease.subscribe();
    if send_reply(connection, &Reply::Attached(registry.status_of(&attachment))).await {
        tokio::select! {
            _ = connection.receive_body() => {}
            _ = closed.wait_for(|closed| *closed) => {}
        }
    }
    registry.release(&attachment);
    Ok(())
}

//! Watches that die without an error, as behind a lost NAT entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use futures::{StreamExt, TryStreamExt, future, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use kube::Client;
use kube::client::Body;

use crate::support::prelude::*;

/// A client whose open watches go silent, and never end, when `epoch` changes.
fn silenced_by(client: Client, epoch: Arc<AtomicU32>) -> Client {
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, epoch) = (client.clone(), epoch.clone());
        async move {
            let is_watch = request
                .uri()
                .query()
                .is_some_and(|query| query.contains("watch=true"));
            let opened = epoch.load(Ordering::SeqCst);
            let is_alive = move || !is_watch || epoch.load(Ordering::SeqCst) == opened;
            let (head, body) = client.send(request).await?.into_parts();
            let frames = body.into_data_stream().map_ok(hyper::body::Frame::data);
            let frames = frames
                .map(Some)
                .chain(stream::once(future::ready(None)))
                .then(move |frame| match is_alive() {
                    true => future::Either::Left(future::ready(frame)),
                    false => future::Either::Right(future::pending()),
                });
            Ok::<_, kube::Error>(Response::from_parts(
                head,
                StreamBody::new(frames.filter_map(future::ready)),
            ))
        }
    });
    Client::new(service, "default")
}

#[tokio::test(flavor = "multi_thread")]
async fn capture_is_seen_within_30_seconds_after_watches_went_silent() {
    let mut cluster = TestCluster::new().await;
    let epoch = Arc::new(AtomicU32::new(0));
    cluster.operator_client = silenced_by(cluster.operator_client.clone(), epoch.clone());
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    epoch.fetch_add(1, Ordering::SeqCst);
    let begun = std::time::Instant::now();
    cluster.make_capture("unseen", "mirror").await;
    cluster.until("unseen", "a phase", |s| s.phase.is_some()).await;
    let seconds = begun.elapsed().as_secs();
    assert!((5..30).contains(&seconds), "{seconds} s");
    cluster.end().await;
}

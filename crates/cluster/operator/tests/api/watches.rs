//! Watches that die without an error, as behind a lost NAT entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use futures::{StreamExt, TryStreamExt, future, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use kube::Client;
use kube::client::Body;

use crate::support::prelude::*;

/// The state of the watches of one client.
#[derive(Default)]
struct Watches {
    /// Open watches go silent, and never end, when this changes.
    epoch: AtomicU32,
    /// Whether a watch of CaptureJobs was opened, and whether one has lost an event.
    is_open: AtomicBool,
    has_lost: AtomicBool,
}

fn silenced_by(client: Client, watches: Arc<Watches>) -> Client {
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, watches) = (client.clone(), watches.clone());
        async move {
            let is_watch = request
                .uri()
                .query()
                .is_some_and(|query| query.contains("watch=true"));
            let of_captures = is_watch && request.uri().path().ends_with("/capturejobs");
            let opened = watches.epoch.load(Ordering::SeqCst);
            watches.is_open.fetch_or(of_captures, Ordering::SeqCst);
            let is_alive = move || {
                let is_alive = !is_watch || watches.epoch.load(Ordering::SeqCst) == opened;
                watches
                    .has_lost
                    .fetch_or(of_captures && !is_alive, Ordering::SeqCst);
                is_alive
            };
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
async fn capture_is_seen_soon_after_watches_went_silent() {
    let mut cluster = TestCluster::new().await;
    let watches = Arc::new(Watches::default());
    cluster.operator_client = silenced_by(cluster.operator_client.clone(), watches.clone());
    cluster.restart_operator().await;
    cluster.live_tap("mirror").await;
    wait::until_true("CaptureJobs are watched", async || {
        watches.is_open.load(Ordering::SeqCst)
    })
    .await;
    watches.epoch.fetch_add(1, Ordering::SeqCst);
    cluster.make_capture("unseen", "mirror").await;
    let begun = std::time::Instant::now();
    cluster.until("unseen", "a phase", |s| s.phase.is_some()).await;
    // This bounds a timer, not a speed: a watch is renewed after 20 s, where kube's default is 295 s.
    assert!(begun.elapsed().as_secs() < 40, "{:?}", begun.elapsed());
    assert!(watches.has_lost.load(Ordering::SeqCst), "no watch was silenced");
    cluster.end().await;
}

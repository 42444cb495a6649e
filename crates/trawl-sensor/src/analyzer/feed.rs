//! Keeps a feed of captured open in the network namespace of the pod.

use std::fs::File;

use jiff::Timestamp;
use tokio::sync::watch;
use trawl_control::Feed;
use trawl_control::client::FeedGuard;

use crate::health::identity;
use crate::interface::InterfaceState;
use crate::sensor::Sensor;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FeedState {
    #[default]
    Requested,
    /// Since when; tells one feed from the next.
    Open(Timestamp),
    Closed(String),
}

/// Requests a feed from the capture daemon, and again whenever it closes. Dropping the future ends the feed.
pub async fn request_with_retry(
    sensor: &Sensor,
    name: &str,
    mut tap: watch::Receiver<InterfaceState>,
    state: &watch::Sender<FeedState>,
) {
    loop {
        let _ = tap
            .wait_for(|tap| tap.attachment.as_ref().is_some_and(|own| !own.closed))
            .await;
        let problem = match request(sensor, name).await {
            Ok(mut feed) => {
                state.send_replace(FeedState::Open(Timestamp::now()));
                feed.closed().await.to_string()
            }
            Err(error) => error.to_string(),
        };
        state.send_replace(FeedState::Closed(problem));
        tokio::time::sleep(sensor.timing.feed_retry).await;
    }
}

async fn request(sensor: &Sensor, name: &str) -> anyhow::Result<FeedGuard> {
    let request = Feed {
        tap: identity(&sensor.spec),
        interface: name.into(),
    };
    Ok(sensor
        .captured
        .feed(request, File::open("/proc/self/ns/net")?)
        .await?)
}

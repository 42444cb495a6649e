//! Keeps a feed of the capture daemon open: rings that the sensor relays, or a veth into the network namespace of the pod.

use std::fs::File;

use anyhow::Context as _;
use jiff::Timestamp;
use tokio::sync::watch;
use trawl_api::FeedKind;
use trawl_config::pods::AnalyzerSpec;
use trawl_config::volumes::FEED_SOCKET;
use trawl_control::client::FeedGuard;
use trawl_control::{Feed, FeedSelection};
use trawl_feed::{Geometry, OpenFeed, Relay};

use super::context::{Context, Link};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FeedState {
    #[default]
    Requested,
    /// Since when; tells one feed from the next.
    Open(Timestamp),
    Closed(String),
}

/// The name of an analyzer's feed in the status of the daemon, and of the interface of a veth feed.
pub fn name(spec: &AnalyzerSpec) -> String {
    format!("{}0", spec.name)
}

pub fn selection(spec: &AnalyzerSpec) -> FeedSelection {
    FeedSelection {
        filter: spec.filter.clone(),
        cut_off_bytes: spec.cut_off_bytes,
        cut_encrypted: spec.cut_encrypted,
    }
}

/// The feed of one analyzer.
pub struct Feeder<'a> {
    context: &'a Context,
    spec: AnalyzerSpec,
    /// In the configuration directory, which no other analyzer mounts.
    relay: Result<Relay, String>,
    /// The kind that is wanted, if any.
    pub kind: watch::Sender<Option<FeedKind>>,
    pub state: watch::Sender<FeedState>,
}

impl<'a> Feeder<'a> {
    pub fn new(context: &'a Context, spec: &AnalyzerSpec) -> Self {
        let socket = context.volumes.config(spec.name).join(FEED_SOCKET);
        let relay = Relay::bind(&socket, spec.threads);
        Self {
            context,
            spec: spec.clone(),
            relay: relay.map_err(|error| format!("cannot listen on {}: {error}", socket.display())),
            kind: watch::Sender::default(),
            state: watch::Sender::default(),
        }
    }

    /// The number of rings that no thread of the analyzer has opened.
    pub fn unread_rings(&self) -> u32 {
        self.spec.threads - self.relay.as_ref().map_or(0, Relay::readers) as u32
    }

    /// Never returns. Dropping the future ends the feed.
    pub async fn run(&self, mut tap: watch::Receiver<Link>) {
        let mut wanted = self.kind.subscribe();
        loop {
            let kind = *wanted.borrow_and_update();
            self.set_state(FeedState::Requested);
            tokio::select! {
                () = async { self.keep_open(kind, &mut tap).await }, if kind.is_some() => {}
                _ = wanted.changed() => {}
            }
        }
    }

    async fn keep_open(&self, kind: Option<FeedKind>, tap: &mut watch::Receiver<Link>) {
        loop {
            let attached = tap.wait_for(|tap| tap.attachment.as_ref().is_some_and(|own| !own.closed));
            drop(attached.await);
            let problem = match self.request(kind).await {
                Ok(mut feed) => {
                    self.set_state(FeedState::Open(Timestamp::now()));
                    feed.closed().await.to_string()
                }
                Err(error) => error.to_string(),
            };
            self.set_state(FeedState::Closed(problem));
            tokio::time::sleep(self.context.timing.feed_retry).await;
        }
    }

    fn set_state(&self, state: FeedState) {
        if let Ok(relay) = &self.relay
            && !matches!(state, FeedState::Open(_))
        {
            relay.set_feed(None);
        }
        self.state.send_replace(state);
    }

    async fn request(&self, kind: Option<FeedKind>) -> anyhow::Result<FeedGuard> {
        let request = Feed {
            tap: self.context.tap.clone(),
            interface: name(&self.spec),
            selection: selection(&self.spec),
        };
        let daemon = &self.context.captured;
        if kind == Some(FeedKind::Veth) {
            return Ok(daemon.feed(request, File::open("/proc/self/ns/net")?).await?);
        }
        let relay = self
            .relay
            .as_ref()
            .map_err(|problem| anyhow::anyhow!("{problem}"))?;
        let geometry = Geometry::new(self.spec.threads, u64::from(self.spec.ring_mib()) << 20);
        let feed = OpenFeed::request(daemon, request, geometry.context("too many threads")?).await?;
        relay.set_feed(Some(feed.rings));
        Ok(feed.guard)
    }
}

//! Follows the drops of all nodes, through outages of Relay and of agents.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use trawl_events::event::Event;
use trawl_events::gap::{Gap, GapCause};
use trawl_events::hubble::node_name;
use trawl_util::backoff;

use crate::nodes::{self, Nodes};
use crate::proto::{self, FlowsResponse};
use crate::relay::{Relay, RelayError};
use crate::{Cursor, RelayConfig, flow};

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// A stream says nothing of nodes that come back, so Relay is asked for them.
const NODES_INTERVAL: Duration = Duration::from_secs(3);
/// A stream that has neither flows nor any answer of Relay for so long is replaced. TCP keepalive does not end a
/// connection with unacknowledged requests.
const MAX_SILENCE: Duration = Duration::from_secs(20);

/// What [`follow`] reports, in order.
#[derive(Debug)]
pub enum Update {
    Drop(Box<Event>),
    /// A drop from before the cursor. It only counts towards thresholds.
    Replayed(Box<Event>),
    Gap(Gap),
    /// The nodes whose drops arrive, or why that is not known.
    Connection(Result<BTreeSet<String>, String>),
    /// Where to resume once all earlier updates are processed.
    Cursor(Cursor),
}

/// Follows Relay until the future is dropped. `window` returns the widest window of a threshold.
pub async fn follow(
    config: &RelayConfig,
    cursor: Cursor,
    window: impl Fn() -> Duration,
    updates: mpsc::Sender<Update>,
) {
    let mut follower = Follower {
        cursor,
        updates,
        is_streaming: false,
    };
    let mut delays = backoff(MIN_BACKOFF, MAX_BACKOFF);
    loop {
        let began = Instant::now();
        let Err(error) = follower.stream(config, window()).await else {
            continue;
        };
        if std::mem::take(&mut follower.is_streaming) {
            follower
                .gap(
                    GapCause::Interrupted,
                    "the stream of Hubble Relay was interrupted".into(),
                )
                .await;
            if began.elapsed() > NODES_INTERVAL {
                delays = backoff(MIN_BACKOFF, MAX_BACKOFF);
            }
        }
        let delay = delays.next_delay();
        tracing::warn!(%error, retry_seconds = delay.as_secs(), "no flows from Hubble Relay");
        follower.send(Update::Connection(Err(error.to_string()))).await;
        sleep(delay).await;
    }
}

struct Follower {
    cursor: Cursor,
    updates: mpsc::Sender<Update>,
    is_streaming: bool,
}

impl Follower {
    /// Reads one stream. Succeeds when another one must be opened at once.
    async fn stream(&mut self, config: &RelayConfig, window: Duration) -> Result<(), RelayError> {
        let mut relay = Relay::connect(config).await?;
        let listed = match relay.nodes().await {
            // One agent that hangs must not hide the drops of the others.
            Err(RelayError::NodesUnknown(why)) => Err(why),
            nodes => Ok(nodes?),
        };
        let mut listed_at = Instant::now();
        let (resumed, now) = (self.cursor.clone(), Timestamp::now());
        let mut responses = relay.follow_drops(resumed.since(window, now)).await?;
        self.is_streaming = !listed.as_ref().is_ok_and(Nodes::is_empty);
        match &listed {
            // The watermarks stay, so the first stream with known nodes checks for gaps.
            Err(why) => self.send(Update::Connection(Err(why.to_string()))).await,
            Ok(nodes) if nodes.is_empty() => {}
            Ok(nodes) => {
                // Checks for gaps after opening the stream, so that no overwrite in between is missed.
                for gap in resumed.gaps(nodes, &relay.oldest_flows().await.unwrap_or_default(), now) {
                    self.send(Update::Gap(gap)).await;
                }
                self.send(Update::Connection(Ok(nodes.keys().cloned().collect())))
                    .await;
            }
        }

        let (mut nodes, mut saved) = (listed.unwrap_or_default(), self.cursor.clone());
        let (mut polls, mut heard_at, mut are_nodes_known) = (JoinSet::new(), Instant::now(), true);
        loop {
            if polls.is_empty() {
                polls.spawn(poll_nodes(relay.clone(), listed_at));
            }
            tokio::select! {
                // Watermarks advance only while no flow waits.
                biased;
                response = responses.message() => {
                    let interrupted = self.receive(response?.ok_or(RelayError::Ended)?, &relay, &resumed).await;
                    if !are_nodes_known {
                        // No list shows that they were gone.
                        nodes.retain(|name, _| !interrupted.contains(name));
                    }
                }
                Some(Ok(poll)) = polls.join_next() => {
                    are_nodes_known = poll.nodes.is_ok();
                    match poll.nodes {
                        Ok(current) => {
                            let uninterrupted = nodes::uninterrupted(&nodes, &current, poll.since_last_list);
                            self.cursor.advance(&uninterrupted, poll.asked_at);
                            if uninterrupted.len() < current.len() {
                                return Ok(());
                            }
                            (nodes, listed_at) = (current, Instant::now());
                            self.send(Update::Connection(Ok(nodes.keys().cloned().collect()))).await;
                            saved = self.cursor.clone();
                            self.send(Update::Cursor(saved.clone())).await;
                        }
                        Err(RelayError::NodesUnknown(why)) => {
                            self.send(Update::Connection(Err(why.to_string()))).await;
                            // Drops still arrive, and must not count as new after a restart.
                            if saved != self.cursor {
                                saved = self.cursor.clone();
                                self.send(Update::Cursor(saved.clone())).await;
                            }
                        }
                        Err(error @ RelayError::TimedOut(_)) if heard_at.elapsed() < MAX_SILENCE => {
                            self.send(Update::Connection(Err(error.to_string()))).await;
                            continue;
                        }
                        Err(error) => return Err(error),
                    }
                }
            }
            heard_at = Instant::now();
        }
    }

    /// Returns the nodes whose streams were interrupted.
    async fn receive(&mut self, response: FlowsResponse, relay: &Relay, resumed: &Cursor) -> Vec<String> {
        let flow = response.flow.filter(|flow| relay.is_local(&flow.node_name));
        if let Some(event) = flow.and_then(|flow| flow::to_event(flow, Timestamp::now())) {
            self.cursor.pass(&event);
            let update = if resumed.has_passed(&event) {
                Update::Replayed
            } else {
                Update::Drop
            };
            self.send(update(Box::new(event))).await;
        } else if let Some(lost) = response
            .lost_events
            .filter(|_| relay.is_local(&response.node_name))
        {
            let message = format!("Hubble lost {} events on node {}", lost.count, response.node_name);
            self.gap(GapCause::LostEvents, message).await;
        }
        let failed = response
            .node_status
            .filter(|status| status.state == proto::NODE_ERROR);
        let mut names = failed.unwrap_or_default().node_names;
        names.retain(|name| relay.is_local(name));
        if !names.is_empty() {
            let message = format!("the stream of node {} was interrupted", names.join(", "));
            self.gap(GapCause::Interrupted, message).await;
        }
        names.iter().map(|name| node_name(name).into()).collect()
    }

    async fn gap(&self, cause: GapCause, message: String) {
        self.send(Update::Gap(Gap::new(cause, message))).await;
    }

    async fn send(&self, update: Update) {
        // Without a receiver this future is about to be dropped.
        let _ = self.updates.send(update).await;
    }
}

/// One request for the nodes.
struct Poll {
    asked_at: Timestamp,
    since_last_list: Duration,
    nodes: Result<Nodes, RelayError>,
}

async fn poll_nodes(mut relay: Relay, listed_at: Instant) -> Poll {
    sleep(NODES_INTERVAL).await;
    Poll {
        asked_at: Timestamp::now(),
        since_last_list: listed_at.elapsed(),
        nodes: relay.nodes().await,
    }
}

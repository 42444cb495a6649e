//! Follows the drops of all nodes, through outages of Relay and of agents.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use trawl_events::event::Event;
use trawl_events::gap::{Gap, GapCause};

use crate::proto::{self, FlowsResponse};
use crate::relay::{Nodes, Relay, RelayError};
use crate::{Cursor, RelayConfig, flow};

const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// A stream says nothing of nodes that come back, so Relay is asked for them.
const NODES_INTERVAL: Duration = Duration::from_secs(3);
/// A stream that has neither flows nor an answer about the nodes for so long is replaced. TCP keepalive does not end a
/// connection with unacknowledged requests.
const MAX_SILENCE: Duration = Duration::from_secs(20);

/// What [`follow`] reports, in order.
#[derive(Debug)]
pub enum Update {
    Drop(Box<Event>),
    /// A drop from before the cursor. It only counts towards thresholds.
    Replayed(Box<Event>),
    Gap(Gap),
    /// The nodes whose drops arrive, or why none do.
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
    let mut backoff = MIN_BACKOFF;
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
                backoff = MIN_BACKOFF;
            }
        }
        tracing::warn!(%error, retry_seconds = backoff.as_secs(), "no flows from Hubble Relay");
        follower.send(Update::Connection(Err(error.to_string()))).await;
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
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
        let mut nodes = match relay.nodes().await {
            // One agent that hangs must not hide the drops of the others.
            Err(RelayError::TimedOut(_)) => Nodes::new(),
            nodes => nodes?,
        };
        let (resumed, now) = (self.cursor.clone(), Timestamp::now());
        let mut responses = relay.follow_drops(resumed.since(window, now)).await?;
        self.is_streaming = !nodes.is_empty();
        if self.is_streaming {
            // Checks for gaps after opening the stream, so that no overwrite in between is missed.
            for gap in resumed.gaps(&nodes, &relay.oldest_flows().await.unwrap_or_default(), now) {
                self.send(Update::Gap(gap)).await;
            }
            self.send(Update::Connection(Ok(nodes.keys().cloned().collect())))
                .await;
        }

        let (mut polls, mut heard_at) = (JoinSet::new(), Instant::now());
        loop {
            if polls.is_empty() {
                polls.spawn(poll_nodes(relay.clone()));
            }
            tokio::select! {
                // Watermarks advance only while no flow waits.
                biased;
                response = responses.message() => self.receive(response?.ok_or(RelayError::Ended)?, &resumed).await,
                Some(Ok((asked_at, polled))) = polls.join_next() => match polled {
                    Ok(current) if has_new_node(&nodes, &current) => return Ok(()),
                    Ok(current) => {
                        nodes = current;
                        self.cursor.advance(&nodes, asked_at);
                        self.send(Update::Connection(Ok(nodes.keys().cloned().collect()))).await;
                        self.send(Update::Cursor(self.cursor.clone())).await;
                    }
                    Err(error @ RelayError::TimedOut(_)) if heard_at.elapsed() < MAX_SILENCE => {
                        self.send(Update::Connection(Err(error.to_string()))).await;
                        continue;
                    }
                    Err(error) => return Err(error),
                },
            }
            heard_at = Instant::now();
        }
    }

    async fn receive(&mut self, response: FlowsResponse, resumed: &Cursor) {
        if let Some(event) = response
            .flow
            .and_then(|flow| flow::to_event(flow, Timestamp::now()))
        {
            self.cursor.pass(&event);
            let update = if resumed.has_passed(&event) {
                Update::Replayed
            } else {
                Update::Drop
            };
            self.send(update(Box::new(event))).await;
        } else if let Some(lost) = response.lost_events {
            let message = format!("Hubble lost {} events on node {}", lost.count, response.node_name);
            self.gap(GapCause::LostEvents, message).await;
        } else if let Some(status) = response
            .node_status
            .filter(|status| status.state == proto::NODE_ERROR)
        {
            let message = format!(
                "the stream of node {} was interrupted",
                status.node_names.join(", ")
            );
            self.gap(GapCause::Interrupted, message).await;
        }
    }

    async fn gap(&self, cause: GapCause, message: String) {
        self.send(Update::Gap(Gap::new(cause, message))).await;
    }

    async fn send(&self, update: Update) {
        // Without a receiver this future is about to be dropped.
        let _ = self.updates.send(update).await;
    }
}

async fn poll_nodes(mut relay: Relay) -> (Timestamp, Result<Nodes, RelayError>) {
    sleep(NODES_INTERVAL).await;
    (Timestamp::now(), relay.nodes().await)
}

/// Whether a node has come, has restarted, or has its first events. A stream that reached an agent with fewer than two
/// events stays silent until the agent's ring has turned once (Cilium 1.20).
fn has_new_node(before: &Nodes, current: &Nodes) -> bool {
    current.iter().any(|(name, node)| {
        before.get(name).is_none_or(|old| {
            let has_restarted =
                Duration::from_nanos(node.uptime_ns.saturating_sub(old.uptime_ns)) < NODES_INTERVAL * 9 / 10;
            has_restarted || (old.num_flows < 2 && node.num_flows >= 2)
        })
    })
}

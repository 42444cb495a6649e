//! The worker's client against Cilium's own Relay: `dev/test hubble`, and with a real agent `dev/test cilium`.

mod agent;
mod nodes;
mod relay;

use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use trawl_events::event::Event;
use trawl_hubble::{Cursor, RelayConfig, Update};

/// Follows until it is dropped.
struct Client {
    updates: mpsc::Receiver<Update>,
    _task: JoinSet<()>,
}

impl Client {
    fn resume(config: RelayConfig, cursor: Cursor) -> Self {
        let ((sender, updates), mut task) = (mpsc::channel(10_000), JoinSet::new());
        task.spawn(async move { trawl_hubble::follow(&config, cursor, || Duration::ZERO, sender).await });
        Self { updates, _task: task }
    }

    fn start(config: RelayConfig) -> Self {
        Self::resume(config, Cursor::new(Timestamp::now()))
    }

    /// Skips updates up to the first whose debug text has `words`.
    async fn wait(&mut self, words: &str) -> Result<Update> {
        let (mut skipped, deadline) = (Vec::new(), tokio::time::Instant::now() + Duration::from_secs(60));
        loop {
            let update = tokio::time::timeout_at(deadline, self.updates.recv())
                .await
                .ok()
                .flatten();
            let update = update.with_context(|| format!("no {words} in {skipped:?}"))?;
            if format!("{update:?}").contains(words) {
                return Ok(update);
            }
            skipped.push(update);
        }
    }

    async fn wait_connected(&mut self) -> Result<()> {
        self.wait("Connection(Ok({\"").await.map(drop)
    }

    async fn wait_cursor(&mut self) -> Result<Cursor> {
        let Update::Cursor(cursor) = self.wait("watermark").await? else {
            unreachable!()
        };
        Ok(cursor)
    }

    async fn wait_drop(&mut self) -> Result<Event> {
        let Update::Drop(event) = self.wait("Drop(Event").await? else {
            unreachable!()
        };
        Ok(*event)
    }
}

fn config(url: &str, tls_directory: &str) -> Result<RelayConfig> {
    Ok(RelayConfig {
        url: url.parse()?,
        server_name: "instance.hubble-relay.cilium.io".into(),
        tls_directory: tls_directory.into(),
        cluster: None,
    })
}

//! The worker's own rows for the search engine: Hubble's drops, and the decisions of the policies.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use trawl_events::event::Event;
use trawl_search::answer::Decision;
use trawl_search::delivery::Usage;
use trawl_search::filter::Id;
use trawl_search::row;
use trawl_search_engine::outbox::{self, Outbox};
use trawl_search_engine::{Engine, Sender};

/// The volume of the spool is memory, so that no disk can delay a decision.
const SPOOL_BYTES: u64 = 32 << 20;
const USAGE_INTERVAL: Duration = Duration::from_secs(30);

/// The engine, and the spool of the worker's own rows.
#[derive(Clone, Debug)]
pub struct Search {
    pub(crate) engine: Arc<Engine>,
    pub(crate) outbox: Arc<Outbox>,
    /// `None` while the engine does not answer.
    pub(crate) usage: Arc<Mutex<Option<Usage>>>,
    namespace: String,
}

impl Search {
    pub fn new(engine: Engine, spool: &Path, namespace: &str) -> Self {
        Self {
            engine: Arc::new(engine),
            outbox: Outbox::open(spool, SPOOL_BYTES),
            usage: Arc::default(),
            namespace: namespace.into(),
        }
    }

    /// Delivers the worker's rows, and measures the engine, until `stop`.
    pub async fn run(self, timing: outbox::Timing, stop: impl Future<Output = ()>) {
        let (destination, stopping) = (
            self.engine.clone().destination(Sender::Worker),
            CancellationToken::new(),
        );
        tokio::join!(
            self.outbox.clone().run(destination, timing, stopping.clone()),
            async {
                tokio::select! {
                    () = stop => stopping.cancel(),
                    () = self.measure() => {}
                }
            }
        );
    }

    /// Never returns.
    async fn measure(&self) {
        loop {
            let usage = self.engine.usage(Timestamp::now()).await.ok();
            *self.usage.lock() = usage;
            let has_rows = usage.is_some_and(|usage| usage.stored_since.is_some());
            tokio::time::sleep(if has_rows {
                USAGE_INTERVAL
            } else {
                USAGE_INTERVAL / 6
            })
            .await;
        }
    }

    /// Stores a decided event. An alert itself comes from its sensor.
    pub(crate) fn add(&self, event: &Event, decision: Option<&Decision>) {
        let mut rows = Vec::new();
        if let Some(drop) = event.drop_observation(&self.namespace) {
            row::write_observation(&drop, &mut rows);
        }
        if let Some(decision) = decision {
            row::write_decision(Id(event.id), event.time, decision, &mut rows);
        }
        self.outbox.add(&rows);
    }
}

//! Inserts rows, and finds out whether the engine has them on its disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use jiff::Timestamp;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use trawl_search::delivery::{Check, Checked, Receipt};
use trawl_search::row::{FORMAT, Fields, Sender};

use crate::engine::{Engine, EngineError, send};
use crate::logsql;
use crate::misdated_rows;
use crate::outbox::{Destination, Undelivered};

/// Shorter than the time that a sensor waits for the worker, so that the sensor learns the cause.
const INSERT_TIMEOUT: Duration = Duration::from_secs(10);
/// For each query of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// The fields that the engine sets in each row of an insert.
fn extra_fields(sender: &Sender, receipt: Receipt) -> String {
    let of_sender = sender.fields().into_iter();
    let of_sender = of_sender.map(|(field, value)| format!(",{}={value}", field.name()));
    format!(
        "format={FORMAT},receipt={receipt}{}",
        String::from_iter(of_sender)
    )
}

impl Engine {
    /// Inserts a batch without its misdated rows. The sender's check misses those, and counts them as lost.
    ///
    /// # Errors
    /// The engine did not accept the batch.
    pub async fn forward(&self, sender: &Sender, gzip: Vec<u8>) -> Result<Receipt, EngineError> {
        let old_days = self.old_days.clone();
        // A batch takes milliseconds, for which no alert should wait.
        let kept =
            tokio::task::spawn_blocking(move || misdated_rows::remove(gzip, Timestamp::now(), &old_days))
                .await;
        let kept = kept.map_err(|error| EngineError::Unreachable(error.to_string()))?;
        self.insert(sender, kept).await
    }

    /// Passes on rows in gzip without reading them. Only [`Self::check`] tells whether the engine has kept them.
    ///
    /// # Errors
    /// The engine did not accept them.
    pub async fn insert(
        &self,
        sender: &Sender,
        gzip: impl Into<reqwest::Body>,
    ) -> Result<Receipt, EngineError> {
        let receipt = self.next_receipt();
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("_stream_fields", &logsql::stream_fields())
            .append_pair("extra_fields", &extra_fields(sender, receipt))
            .finish();
        let request = self.post(&self.insert_url, &format!("insert/jsonline?{query}"))?;
        let request = request
            .header(CONTENT_TYPE, "application/stream+json")
            .header(CONTENT_ENCODING, "gzip");
        send(request.body(gzip), INSERT_TIMEOUT).await?;
        Ok(receipt)
    }

    fn next_receipt(&self) -> Receipt {
        let now = Timestamp::now().as_microsecond().unsigned_abs();
        self.last_receipt.fetch_max(now, Ordering::Relaxed);
        self.last_receipt.fetch_add(1, Ordering::Relaxed)
    }

    /// Counts the rows of a sender's inserts, once none of them is only in memory.
    ///
    /// # Errors
    /// A query failed.
    pub async fn check(&self, sender: &Sender, check: &Check) -> Result<Checked, EngineError> {
        let rows = logsql::inserted(&sender.name(), check);
        // Rows pass an invisible buffer and then a part in memory, which has no path. The first count leaves out those in
        // the buffer, and the second those that a crash has taken before the look into memory.
        let visible = self.count(&rows).await?;
        if visible.is_empty() {
            return Ok(Checked::default());
        }
        let in_memory = format!(
            r#"{rows} | fields receipt | block_stats | filter part_path:in("", "inmemory") | limit 1"#
        );
        if !self.query(&in_memory, CHECK_TIMEOUT).await?.rows.is_empty() {
            return Ok(Checked {
                in_memory: true,
                ..Checked::default()
            });
        }
        let counts = self.count(&rows).await?.into_iter();
        let counts =
            counts.filter_map(|(receipt, count)| Some((receipt, count.min(*visible.get(&receipt)?))));
        Ok(Checked {
            rows: counts.collect(),
            ..Checked::default()
        })
    }

    async fn count(&self, rows: &str) -> Result<BTreeMap<Receipt, u64>, EngineError> {
        let query = format!("{rows} | stats by (receipt) count() total");
        let counts = self.query(&query, CHECK_TIMEOUT).await?.rows;
        let read = |row: &Fields| Some((row.get("receipt")?.parse().ok()?, row.get("total")?.parse().ok()?));
        counts
            .iter()
            .map(read)
            .collect::<Option<_>>()
            .ok_or(EngineError::Malformed)
    }

    /// The engine itself as the destination of an outbox.
    pub fn destination(self: Arc<Self>, sender: Sender) -> impl Destination {
        Direct { engine: self, sender }
    }
}

struct Direct {
    engine: Arc<Engine>,
    sender: Sender,
}

impl Destination for Direct {
    async fn insert(&mut self, gzip: Vec<u8>) -> Result<Receipt, Undelivered> {
        Ok(self.engine.forward(&self.sender, gzip).await?)
    }

    async fn check(&mut self, check: &Check) -> Result<Checked, Undelivered> {
        Ok(self.engine.check(&self.sender, check).await?)
    }
}

impl From<EngineError> for Undelivered {
    fn from(error: EngineError) -> Self {
        Self::Engine(error.to_string())
    }
}

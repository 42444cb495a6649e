//! Metrics of the webhooks. Counters exist with the value 0 for every label from the start.

use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;

/// The metrics of the webhooks.
pub struct WebhookMetrics {
    refused: Counter,
    marked: Counter,
}

impl WebhookMetrics {
    /// Registers all metrics.
    pub fn new(metrics: &Metrics) -> Self {
        let unproven = Family::<[(&'static str, &'static str); 1], Counter>::default();
        let counter = |result| unproven.get_or_create(&[("result", result)]).clone();
        let (refused, marked) = (counter("refused"), counter("marked"));
        metrics.registry().register(
            "webhook_unproven_calls",
            "Calls without proof that they came from the API server",
            unproven,
        );
        Self { refused, marked }
    }

    pub fn count_refused(&self) {
        self.refused.inc();
    }

    pub fn count_marked(&self) {
        self.marked.inc();
    }
}

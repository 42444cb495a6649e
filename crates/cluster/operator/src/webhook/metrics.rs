//! Metrics of the webhooks. Counters exist with the value 0 for every label from the start.

use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;

/// The metrics of the webhooks.
pub struct WebhookMetrics {
    refused: Counter,
}

impl WebhookMetrics {
    /// Registers all metrics.
    pub fn new(metrics: &Metrics) -> Self {
        let unproven = Family::<[(&'static str, &'static str); 1], Counter>::default();
        let refused = unproven.get_or_create(&[("result", "refused")]).clone();
        metrics.registry().register(
            "webhook_unproven_calls",
            "Calls without proof that they came from the API server",
            unproven,
        );
        Self { refused }
    }

    pub fn count_refused(&self) {
        self.refused.inc();
    }
}

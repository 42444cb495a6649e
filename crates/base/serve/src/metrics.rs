//! Metrics of a program, in the text format of OpenMetrics.
//!
//! A program registers its families once, when it starts, with a zero for every label value of a closed set, so that
//! an alert can distinguish "nothing happened" from "not measured". Addresses, names and identifiers are never labels.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::registry::Registry;

pub use prometheus_client::{collector, encoding, metrics, registry};

/// Media type of [`Metrics::text`].
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The families of one program. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Metrics {
    registry: Arc<Mutex<Registry>>,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            registry: Arc::new(Mutex::new(Registry::with_prefix("trawl"))),
        }
    }
}

impl Metrics {
    /// The registry for new families, whose names get the prefix `trawl_`.
    pub fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock()
    }

    /// All families with their current values.
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = encoding::text::encode(&mut text, &self.registry());
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registered_counter_is_exported_as_zero_at_once() {
        let metrics = Metrics::default();
        let counter = metrics::counter::Counter::<u64>::default();
        metrics.registry().register("tries", "Attempts", counter.clone());
        assert!(
            metrics.text().contains("trawl_tries_total 0"),
            "{}",
            metrics.text()
        );
        counter.inc();
        assert!(
            metrics.text().contains("trawl_tries_total 1"),
            "{}",
            metrics.text()
        );
    }
}

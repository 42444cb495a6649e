//! Metrics of notifications, for all receivers together.

use trawl_notify::sender::Progress;
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;

#[derive(Clone, Debug, Default)]
pub struct NotificationMetrics {
    results: Family<[(&'static str, &'static str); 1], Counter>,
    failing: Gauge,
}

impl NotificationMetrics {
    pub fn new(metrics: &Metrics) -> Self {
        let (new, mut registry) = (Self::default(), metrics.registry());
        registry.register(
            "notifications",
            "Delivered and dropped notifications, and failed attempts",
            new.results.clone(),
        );
        registry.register(
            "notifications_failing",
            "Whether a receiver may miss notifications",
            new.failing.clone(),
        );
        new.add(Progress {
            is_healthy: true,
            ..Progress::default()
        });
        new
    }

    pub fn add(&self, progress: Progress) {
        for (result, count) in [
            ("delivered", progress.delivered),
            ("failed", progress.failed),
            ("dropped", progress.dropped),
        ] {
            self.results.get_or_create(&[("result", result)]).inc_by(count);
        }
        self.failing.set((!progress.is_healthy).into());
    }
}

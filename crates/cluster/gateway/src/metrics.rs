//! Metrics of the gateway. Users, jobs and addresses are never labels.

use std::pin::Pin;
use std::sync::atomic::AtomicI64;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Bytes;
use futures::Stream;
use futures::stream::BoxStream;
use trawl_search::request::Kind;
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;
use trawl_serve::metrics::metrics::histogram::Histogram;

use crate::error::{ApiError, ErrorCode};
use crate::request::Part;

/// Upper bounds in seconds. A decision takes three requests to the API server and one to the store.
const DECISION_SECONDS: [f64; 10] = [0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 5.0, 10.0];

/// Names and values of labels.
type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The metric families. Cheap to clone.
#[derive(Clone, Debug)]
pub struct GatewayMetrics {
    attempts: Family<Labels<2>, Counter>,
    searches: Family<Labels<2>, Counter>,
    decision_seconds: Family<Labels<1>, Histogram>,
    limited: Family<Labels<1>, Counter>,
    streams: Gauge<i64, AtomicI64>,
    streamed_bytes: Counter,
    connections_refused: Counter,
}

impl GatewayMetrics {
    /// Registers every family, each label value with a zero.
    pub fn new(metrics: &Metrics) -> Self {
        let new = Self {
            attempts: Family::default(),
            searches: Family::default(),
            decision_seconds: Family::new_with_constructor(|| Histogram::new(DECISION_SECONDS)),
            limited: Family::default(),
            streams: Gauge::default(),
            streamed_bytes: Counter::default(),
            connections_refused: Counter::default(),
        };
        for part in Part::ALL.map(Part::as_str) {
            for code in ErrorCode::OF_DOWNLOADS
                .map(ErrorCode::as_str)
                .into_iter()
                .chain(["Allowed"])
            {
                drop(new.attempts.get_or_create(&[("part", part), ("code", code)]));
            }
        }
        for kind in Kind::ALL {
            for result in ErrorCode::OF_SEARCHES
                .map(ErrorCode::as_str)
                .into_iter()
                .chain(["Answered"])
            {
                drop(
                    new.searches
                        .get_or_create(&[("kind", kind.as_str()), ("result", result)]),
                );
            }
        }
        for decision in ["allowed", "denied", "failed"] {
            drop(new.decision_seconds.get_or_create(&[("decision", decision)]));
        }
        for limit in ["everybody", "identity"] {
            drop(new.limited.get_or_create(&[("limit", limit)]));
        }
        let mut registry = metrics.registry();
        let help = "Requests for a capture or a manifest, by result";
        registry.register("gateway_attempts", help, new.attempts.clone());
        let help = "Searches for observations, by result";
        registry.register("gateway_searches", help, new.searches.clone());
        let help = "Time from the request to the decision";
        registry.register("gateway_decision_seconds", help, new.decision_seconds.clone());
        let help = "Attempts refused by a limit";
        registry.register("gateway_limited", help, new.limited.clone());
        let help = "Captures and manifests that the gateway is sending itself";
        registry.register("gateway_streams_active", help, new.streams.clone());
        let help = "Bytes of captures and manifests that the gateway sent itself";
        registry.register("gateway_streamed_bytes", help, new.streamed_bytes.clone());
        let help = "Connections closed because too many were open";
        registry.register(
            "gateway_connections_refused",
            help,
            new.connections_refused.clone(),
        );
        drop(registry);
        new
    }

    /// Counts a request that was decided after `took`.
    pub fn count_decision(&self, part: Part, error: Option<&ApiError>, authenticated: bool, took: Duration) {
        let code = error.map_or("Allowed", |error| error.code.as_str());
        self.attempts
            .get_or_create(&[("part", part.as_str()), ("code", code)])
            .inc();
        let decision = error.map_or("allowed", |error| error.code.decision());
        self.decision_seconds
            .get_or_create(&[("decision", decision)])
            .observe(took.as_secs_f64());
        if error.is_some_and(|error| error.code == ErrorCode::RateLimited) {
            // The global limit is checked before authentication, that of a user after it.
            let limit = if authenticated { "identity" } else { "everybody" };
            self.limited.get_or_create(&[("limit", limit)]).inc();
        }
    }

    pub fn count_search(&self, kind: &'static str, error: Option<&ApiError>) {
        let result = error.map_or("Answered", |error| error.code.as_str());
        self.searches
            .get_or_create(&[("kind", kind), ("result", result)])
            .inc();
    }

    /// Counts a connection that was closed because too many were open.
    pub fn count_refused_connection(&self) {
        self.connections_refused.inc();
    }

    /// Counts a body while it is sent.
    pub fn count_body(&self, body: Body) -> CountedBody {
        self.streams.inc();
        CountedBody {
            body,
            metrics: self.clone(),
        }
    }
}

type Body = BoxStream<'static, Result<Bytes, std::io::Error>>;

/// A body that is being sent. It counts as active until it is dropped.
pub struct CountedBody {
    body: Body,
    metrics: GatewayMetrics,
}

impl Stream for CountedBody {
    type Item = Result<Bytes, std::io::Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = self.body.as_mut().poll_next(cx);
        if let Poll::Ready(Some(Ok(bytes))) = &next {
            self.metrics.streamed_bytes.inc_by(bytes.len() as u64);
        }
        next
    }
}

impl Drop for CountedBody {
    fn drop(&mut self) {
        self.metrics.streams.dec();
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    #[test]
    fn every_outcome_is_exported_as_zero_at_first() {
        let metrics = Metrics::default();
        let _gateway = GatewayMetrics::new(&metrics);
        let text = metrics.text();
        for part in ["download", "manifest"] {
            for code in ErrorCode::OF_DOWNLOADS
                .map(ErrorCode::as_str)
                .into_iter()
                .chain(["Allowed"])
            {
                let line = format!("trawl_gateway_attempts_total{{part=\"{part}\",code=\"{code}\"}} 0");
                assert!(text.contains(&line), "{line}: {text}");
            }
        }
        for line in [
            "trawl_gateway_limited_total{limit=\"everybody\"} 0",
            "trawl_gateway_limited_total{limit=\"identity\"} 0",
            "trawl_gateway_decision_seconds_count{decision=\"failed\"} 0",
            "trawl_gateway_streams_active 0",
            "trawl_gateway_streamed_bytes_total 0",
            "trawl_gateway_connections_refused_total 0",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }

    #[test]
    fn the_two_rate_limits_are_counted_apart() {
        let metrics = Metrics::default();
        let gateway = GatewayMetrics::new(&metrics);
        let error = ApiError::rate_limited("slow down", Duration::from_secs(1));
        gateway.count_decision(Part::Capture, Some(&error), false, Duration::ZERO);
        gateway.count_decision(Part::Capture, Some(&error), true, Duration::ZERO);
        gateway.count_decision(Part::Manifest, None, true, Duration::ZERO);
        let text = metrics.text();
        for line in [
            "limited_total{limit=\"everybody\"} 1",
            "limited_total{limit=\"identity\"} 1",
            "attempts_total{part=\"download\",code=\"RateLimited\"} 2",
            "attempts_total{part=\"manifest\",code=\"Allowed\"} 1",
            "decision_seconds_count{decision=\"allowed\"} 1",
        ] {
            assert!(text.contains(line), "{line}: {text}");
        }
    }

    #[tokio::test]
    async fn an_aborted_body_is_no_longer_active() {
        let metrics = Metrics::default();
        let gateway = GatewayMetrics::new(&metrics);
        let pieces = futures::stream::iter([Ok(Bytes::from_static(b"abc")), Ok(Bytes::from_static(b"de"))]);
        let mut body = gateway.count_body(pieces.boxed());
        body.next().await.expect("piece").expect("bytes");
        assert!(metrics.text().contains("streams_active 1"), "{}", metrics.text());
        drop(body);
        let text = metrics.text();
        assert!(
            text.contains("streams_active 0") && text.contains("streamed_bytes_total 3"),
            "{text}"
        );
    }
}

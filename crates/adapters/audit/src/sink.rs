//! The audit sink, through which programs without a ledger credential commit: mutual TLS 1.3, served by every operator.
//!
//! `POST /v1/records` with an [`Entry`](crate::Entry) as JSON returns 200 and the [`Record`](crate::Record).
//! `GET /v1/state` returns the health of the ledger.

mod client;
mod server;
#[cfg(test)]
mod tests;

use crate::Action;

pub use client::SinkClient;
pub use server::{router, serve, tls};

/// Path of a commit.
const RECORDS_PATH: &str = "/v1/records";
/// Path of the health check.
const HEALTH_PATH: &str = "/v1/state";
/// Largest entry, in bytes.
pub const MAX_ENTRY_BYTES: usize = 64 << 10;
/// Largest record: the entry and the fields that the ledger adds.
const MAX_RECORD_BYTES: usize = MAX_ENTRY_BYTES + (4 << 10);

/// URL of the sink of the installation in `namespace`.
pub fn service_url(namespace: &str) -> String {
    format!("https://trawl-audit.{namespace}.svc:9444")
}

/// A program that may commit through the sink.
#[derive(Debug, PartialEq, Eq)]
pub struct Caller {
    /// Common name of its certificate, and `initiatedBy` of its entries.
    pub name: &'static str,
    /// Actions that it may record.
    pub actions: &'static [Action],
}

/// All programs that may commit through the sink.
pub const CALLERS: [Caller; 3] = [
    Caller {
        name: "trawl-gateway",
        actions: &[Action::ArtifactDownload],
    },
    Caller {
        name: "trawl-worker",
        actions: &[Action::CaptureJobPolicyCreate],
    },
    Caller {
        name: "trawl-mirror",
        actions: &[Action::PortMirrorConfigure, Action::PortMirrorRevert],
    },
];

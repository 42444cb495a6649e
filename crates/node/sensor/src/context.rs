//! What every task of the sensor is given.

use trawl_config::pods::SensorSpec;
use trawl_config::volumes::Volumes;
use trawl_serve::health::Readiness;
use trawl_serve::metrics::Metrics;

use crate::Timing;

/// Component of the sensor in its readiness. Analyzers are none: captures do not depend on them.
pub const READY: &str = "interface";

/// The sensor of one tap on one node.
pub struct Sensor {
    pub spec: SensorSpec,
    pub volumes: Volumes,
    pub node: String,
    pub pod: String,
    pub search_spool_bytes: u64,
    pub client: kube::Client,
    pub captured: trawl_control::Client,
    pub readiness: Readiness,
    pub metrics: Metrics,
    pub timing: Timing,
}

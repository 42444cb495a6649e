//! The metrics of trawl-mirror.

use trawl_api::MirrorPhase;
use trawl_serve::metrics::Metrics;
use trawl_serve::metrics::metrics::counter::Counter;
use trawl_serve::metrics::metrics::family::Family;
use trawl_serve::metrics::metrics::gauge::Gauge;

/// Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct MirrorMetrics {
    leader: Gauge,
    phases: Family<[(&'static str, &'static str); 1], Gauge>,
    pub(crate) drift_repairs: Counter,
}

impl MirrorMetrics {
    pub fn new(metrics: &Metrics) -> Self {
        let (own, mut registry) = (Self::default(), metrics.registry());
        registry.register("mirror_leader", "Whether this replica leads", own.leader.clone());
        registry.register(
            "mirror_portmirrors",
            "PortMirrors by phase, at the leader",
            own.phases.clone(),
        );
        registry.register(
            "mirror_drift_repairs",
            "Changes that replaced a mirror which Trawl had not set",
            own.drift_repairs.clone(),
        );
        own.set_leading(false);
        own
    }

    pub(crate) fn set_leading(&self, is_leading: bool) {
        self.leader.set(is_leading.into());
        self.set_phases(&[]);
    }

    pub(crate) fn set_phases(&self, phases: &[MirrorPhase]) {
        for phase in MirrorPhase::ALL {
            let count = phases.iter().filter(|found| *found == phase).count();
            self.phases
                .get_or_create(&[("phase", phase.as_str())])
                .set(count as i64);
        }
    }
}

//! Decides when Suricata must forget idle connections, so that it has memory for new ones.
//!
//! At the caps for reassembly and HTTP, Suricata keeps its old connections and leaves new ones uninspected. Only a full
//! flow table starts its emergency mode, which ends idle connections with their last alerts and records. So the flow cap is
//! lowered to what is in use, until that mode has begun.

use std::time::{Duration, Instant};

use trawl_events::Blindness;

/// The percentage of the fullest memory cap from which on idle connections are ended.
pub const MAX_PRESSURE: u64 = 85;
/// A lowered cap counts as full, so only statistics this long after its end tell the pressure.
const SETTLING: Duration = Duration::from_secs(2);
/// A lowered cap hides that the pressure has ended by itself.
const MAX_LOWERED: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowCap {
    /// So many bytes, or as little more as Suricata accepts.
    Lowered(u64),
    Configured,
}

/// The state of one run of Suricata.
#[derive(Clone, Copy, Debug)]
pub enum Eviction {
    Watching {
        since: Instant,
    },
    Lowered {
        since: Instant,
        bytes: u64,
        emergencies: Option<u64>,
    },
}

impl Eviction {
    /// Takes the newest statistics, and when they were read. Returns a cap that must be set now.
    pub fn decide(
        &mut self,
        now: Instant,
        counters: &Blindness,
        read_at: Option<Instant>,
    ) -> Option<FlowCap> {
        let in_use = counters.flow_bytes?;
        match self {
            Self::Watching { since } => {
                if read_at <= Some(*since + SETTLING) || counters.pressure < Some(MAX_PRESSURE) {
                    return None;
                }
                *self = Self::Lowered {
                    since: now,
                    bytes: in_use,
                    emergencies: counters.emergencies,
                };
                Some(FlowCap::Lowered(in_use))
            }
            Self::Lowered {
                since, emergencies, ..
            } if counters.emergencies != *emergencies || now - *since > MAX_LOWERED => self.end(now),
            Self::Lowered { bytes, .. } => (in_use < *bytes).then(|| {
                *bytes = in_use;
                FlowCap::Lowered(in_use)
            }),
        }
    }

    /// Returns the configured cap if another one is set.
    pub fn end(&mut self, now: Instant) -> Option<FlowCap> {
        matches!(self, Self::Lowered { .. }).then(|| {
            *self = Self::Watching { since: now };
            FlowCap::Configured
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cap_follows_the_flows_under_pressure_until_an_emergency_or_for_a_minute() {
        use FlowCap::{Configured, Lowered};
        let start = Instant::now();
        let mut eviction = Eviction::Watching { since: start };
        for (second, pressure, flow_bytes, emergencies, cap) in [
            (4, 84, 900, 0, None),
            (6, 85, 900, 0, Some(Lowered(900))),
            (8, 100, 950, 0, None),
            (10, 100, 800, 0, Some(Lowered(800))),
            (12, 100, 800, 1, Some(Configured)),
            (14, 100, 500, 1, None),
            (16, 90, 500, 1, Some(Lowered(500))),
            (76, 100, 500, 1, None),
            (78, 100, 500, 1, Some(Configured)),
            (90, 40, 500, 1, None),
        ] {
            let counters = Blindness {
                pressure: Some(pressure),
                flow_bytes: Some(flow_bytes),
                emergencies: Some(emergencies),
                ..Blindness::default()
            };
            let now = start + Duration::from_secs(second);
            assert_eq!(eviction.decide(now, &counters, Some(now)), cap, "{second}");
        }
    }
}

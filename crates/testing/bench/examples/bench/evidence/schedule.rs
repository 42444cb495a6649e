//! When the frames of the incidents are sent. This is the sender's record, against which all files are checked.

use std::sync::Arc;

use super::incidents::{Incident, Kind};

const PROBES_PER_ALERT: f64 = 4.0;
/// Suricata looks at each flow for its timeout within this time.
const TIMEOUT_DELAY_SECONDS: f64 = 10.0;

#[derive(Default)]
pub struct Schedule {
    pub incidents: Vec<Incident>,
    /// In the order of sending.
    slots: Vec<Slot>,
    /// The frames of the whole run, including the mix.
    pub frames: u64,
    pub rate: u64,
}

struct Slot {
    /// How many frames precede it.
    position: u64,
    incident: usize,
    frame: usize,
}

impl Schedule {
    /// Alerts of all kinds in turn, from `timeout` seconds on. The scan and its severe alerts take the middle third.
    pub fn of_all_kinds(alerts_per_second: u32, seconds: f64, timeout: f64, rate: u64) -> Self {
        let mut schedule = Self {
            rate,
            ..Self::default()
        };
        let alerts = f64::from(alerts_per_second) * seconds;
        let kinds = Kind::ALL
            .into_iter()
            .filter(|kind| *kind != Kind::ScanProbe)
            .cycle();
        let probes = std::iter::repeat(Kind::ScanProbe).zip(shares(alerts * PROBES_PER_ALERT / 3.0));
        for (kind, share) in kinds.zip(shares(alerts)).chain(probes) {
            let matches_at = match kind {
                Kind::Timeout => seconds * share,
                Kind::DuringScan | Kind::ScanProbe => timeout + seconds * (1.0 + share) / 3.0,
                _ => timeout + seconds * share,
            };
            schedule.add(kind, matches_at, timeout);
        }
        schedule.finish(timeout + seconds + TIMEOUT_DELAY_SECONDS.min(timeout))
    }

    /// Each alert has a new flow: half are HTTP requests, and half are probes.
    pub fn of_storm(alerts_per_second: u32, seconds: f64, rate: u64) -> Self {
        let mut schedule = Self {
            rate,
            ..Self::default()
        };
        let kinds = [Kind::FirstRequest, Kind::ScanProbe].into_iter().cycle();
        for (kind, share) in kinds.zip(shares(f64::from(alerts_per_second) * seconds)) {
            schedule.add(kind, seconds * share, 0.0);
        }
        schedule.finish(seconds)
    }

    /// A flow that would begin before the run matches later.
    fn add(&mut self, kind: Kind, matches_at: f64, timeout: f64) {
        let number = self.incidents.len();
        let incident = Incident::new(kind, number as u32, timeout);
        let start = (matches_at - incident.frames[incident.matching].0).max(0.0);
        let slots = incident
            .frames
            .iter()
            .enumerate()
            .map(|(frame, (seconds, _))| Slot {
                position: ((start + seconds) * self.rate as f64) as u64,
                incident: number,
                frame,
            });
        self.slots.extend(slots);
        self.incidents.push(incident);
    }

    /// Queues the frames that are due at the same time, as a link does.
    fn finish(mut self, min_seconds: f64) -> Self {
        self.slots.sort_by_key(|slot| slot.position);
        for slot in &mut self.slots {
            slot.position = slot.position.max(self.frames);
            self.frames = slot.position + 1;
        }
        self.frames = self.frames.max((min_seconds * self.rate as f64) as u64);
        self
    }

    /// The frames with their positions.
    pub fn planted(self: Arc<Self>) -> impl Iterator<Item = (u64, Vec<u8>)> {
        (0..self.slots.len()).map(move |at| {
            let slot = &self.slots[at];
            (
                slot.position,
                self.incidents[slot.incident].frames[slot.frame].1.clone(),
            )
        })
    }
}

/// So many equal steps from 0 towards 1.
fn shares(count: f64) -> impl Iterator<Item = f64> {
    (0..count as u32).map(move |number| f64::from(number) / count)
}

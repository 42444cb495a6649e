//! When the frames of the incidents are sent. This is the sender's record, against which all files are checked.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::incidents::{Incident, Kind};
use crate::{Arguments, Outcome};

const ALERTS_PER_SECOND: u32 = 10;
/// Suricata's default for a connection that has ended.
pub const CLOSED_TIMEOUT: u32 = 60;
/// Suricata looks at each flow for its timeout within this time.
const TIMEOUT_DELAY_SECONDS: f64 = 15.0;
/// The longest run of [`Schedule::of_load`].
const LOAD_SECONDS: f64 = 16.0;
const SCAN_SECONDS: f64 = 20.0;
const PROBES_PER_SECOND: f64 = 200.0;
/// Further alerts at a timeout, within a tenth of that time.
const LATE_BURST: f64 = 1000.0;
const SECONDS_PER_INTRUSION: f64 = 4.0;
/// When each step of an intrusion comes, relative to its alert and as a share of the longest distance.
const STEP_TIMES: [f64; 4] = [-1.0, -0.5, 0.0, 0.6];

#[derive(Default)]
pub struct Schedule {
    pub incidents: Vec<Incident>,
    /// In the order of sending.
    slots: Vec<Slot>,
    /// The frames of the whole run, including the mix.
    pub frames: u64,
    pub rate: u64,
    /// The position at which Trawl is restarted.
    pub restart_at: Option<u64>,
    /// What the contenders get of their core, if not all.
    pub core_share: Option<f64>,
}

struct Slot {
    /// How many frames precede it.
    position: u64,
    incident: usize,
    frame: usize,
}

impl Schedule {
    /// Intrusions, alerts of all kinds in turn, a scan, and a burst of late alerts. Each raises its alert within the run.
    pub fn of_all_kinds(rate: u64, arguments: &Arguments) -> Outcome<Self> {
        let (seconds, timeout) = (arguments.seconds, f64::from(arguments.evidence.timeout));
        let last_alert = seconds - TIMEOUT_DELAY_SECONDS;
        if last_alert < 1.1 * timeout + SCAN_SECONDS {
            return Err("the incidents need more --seconds, or a shorter --timeout".into());
        }
        let mut schedule = Self {
            rate,
            restart_at: Some((seconds / 2.0 * rate as f64) as u64),
            ..Self::default()
        };
        for (number, share) in shares(seconds / SECONDS_PER_INTRUSION).enumerate() {
            // From a fiftieth of the longest distance up to all of it, which is five minutes in a run of fifteen.
            let distance = seconds / 3.0 * 0.02f64.powf((number % 10) as f64 / 9.0);
            let alert_at = distance + share * (last_alert - distance * (1.0 + STEP_TIMES[3]));
            for (kind, time) in Kind::INTRUSION.into_iter().zip(STEP_TIMES) {
                schedule.add(kind, alert_at + time * distance, timeout);
            }
        }
        let alerts = f64::from(arguments.evidence.alerts.unwrap_or(ALERTS_PER_SECOND)) * seconds;
        let probes = std::iter::repeat(Kind::ScanProbe).zip(shares(SCAN_SECONDS * PROBES_PER_SECOND));
        for (kind, share) in Kind::ALERTS.into_iter().cycle().zip(shares(alerts)).chain(probes) {
            let period = match kind {
                _ if kind.stays_open() => 0.0..last_alert - timeout,
                Kind::IdleConnection => 0.9 * timeout..last_alert,
                Kind::DuringScan | Kind::ScanProbe => seconds / 4.0..seconds / 4.0 + SCAN_SECONDS,
                _ => 0.0..last_alert - timeout.min(CLOSED_TIMEOUT.into()),
            };
            schedule.add(kind, period.start + share * (period.end - period.start), timeout);
        }
        for share in shares(LATE_BURST) {
            schedule.add(Kind::Timeout, share * timeout / 10.0, timeout);
        }
        Ok(schedule.finish(seconds))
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

    /// Alerts that come at once, of which every seventh is on a download. Each flow ends within the run.
    pub fn of_load(alerts_per_second: u32, rate: u64, arguments: &Arguments) -> Self {
        let (seconds, mut schedule) = (
            arguments.seconds.min(LOAD_SECONDS),
            Self {
                rate,
                ..Self::default()
            },
        );
        let small = [
            &[Kind::FirstRequest; 4][..],
            &[Kind::FiftiethRequest, Kind::TenthDatagram],
        ]
        .concat();
        let kinds = [&small[..], &[Kind::BulkTransfer], &small, &[Kind::TlsDownload]].concat();
        for (kind, share) in kinds
            .into_iter()
            .cycle()
            .zip(shares(f64::from(alerts_per_second) * seconds))
        {
            let incident = Incident::new(kind, schedule.incidents.len() as u32, 0.0);
            let duration = incident.frames.last().map_or(0.0, |(seconds, _)| *seconds);
            schedule.place(incident, share * (seconds - duration).max(0.0));
        }
        schedule.finish(seconds)
    }

    /// A flow that would begin before the run matches later.
    fn add(&mut self, kind: Kind, matches_at: f64, timeout: f64) {
        let incident = Incident::new(kind, self.incidents.len() as u32, timeout);
        let start = (matches_at - incident.frames[incident.matching].0).max(0.0);
        self.place(incident, start);
    }

    fn place(&mut self, incident: Incident, start: f64) {
        let number = self.incidents.len();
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

    /// The incidents that have a frame at one of these positions.
    pub fn incidents_within(&self, positions: &Range<u64>) -> BTreeSet<usize> {
        let slots = self
            .slots
            .iter()
            .filter(|slot| positions.contains(&slot.position));
        slots.map(|slot| slot.incident).collect()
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

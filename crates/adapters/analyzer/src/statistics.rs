//! Adds up the statistics of an analyzer over its restarts.

use trawl_events::{Blindness, Statistics};

/// More than any link carries between two records. A forged one must not leave the totals no room to grow.
const MAX_INCREASE: u64 = 1 << 34;

/// A counter that shows what an analyzer could not inspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    SessionMemcap,
    SegmentMemcap,
    HttpMemcap,
    FlowMemcap,
    FlowEvicted,
    DefragMemcap,
    Emergency,
    AlertOverflow,
    Gap,
    /// What gaps are a share of: sessions of Suricata, and acknowledgments of Zeek.
    ChanceOfGap,
    InvalidChecksum,
    TcpPacket,
}

impl Sign {
    pub const ALL: [Self; 12] = [
        Self::SessionMemcap,
        Self::SegmentMemcap,
        Self::HttpMemcap,
        Self::FlowMemcap,
        Self::FlowEvicted,
        Self::DefragMemcap,
        Self::Emergency,
        Self::AlertOverflow,
        Self::Gap,
        Self::ChanceOfGap,
        Self::InvalidChecksum,
        Self::TcpPacket,
    ];
    /// Those that count what was dropped at a memory cap, with Suricata's name of that.
    pub const MEMCAPS: [(Self, &'static str); 6] = [
        (Self::SessionMemcap, "stream.memcap"),
        (Self::SegmentMemcap, "stream.reassembly.memcap"),
        (Self::HttpMemcap, "http.memcap"),
        (Self::FlowMemcap, "flow.memcap"),
        (Self::FlowEvicted, "flow.memcap"),
        (Self::DefragMemcap, "defrag.memcap"),
    ];

    fn of(self, Statistics { blindness, .. }: &Statistics) -> Option<u64> {
        match self {
            Self::SessionMemcap => blindness.session_memcap,
            Self::SegmentMemcap => blindness.segment_memcap,
            Self::HttpMemcap => blindness.http_memcap,
            Self::InvalidChecksum => blindness.invalid_checksums,
            Self::TcpPacket => blindness.tcp_packets,
            Self::FlowMemcap => blindness.flow_memcap,
            Self::FlowEvicted => blindness.flow_evicted,
            Self::DefragMemcap => blindness.defrag_memcap,
            Self::Emergency => blindness.emergencies,
            Self::AlertOverflow => blindness.alert_queue_overflow,
            Self::Gap => blindness.reassembly_gaps,
            Self::ChanceOfGap => blindness.tcp_sessions,
        }
    }
}

/// Totals since the sensor started. `None` is "not measured".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StatisticsTotals {
    /// Including `drops`.
    pub packets: Option<u64>,
    pub drops: Option<u64>,
    signs: [Option<u64>; Sign::ALL.len()],
    pub latest: Statistics,
    /// Whether the next totals of Suricata reach back before the start of the sensor.
    needs_baseline: bool,
    /// The failed inserts of the latest record that no memory cap explains.
    unexplained_inserts: u64,
}

impl StatisticsTotals {
    pub fn new(analyzer_ran_before: bool) -> Self {
        Self {
            needs_baseline: analyzer_ran_before,
            ..Self::default()
        }
    }

    pub fn add(&mut self, new: Statistics) {
        let old = std::mem::replace(&mut self.latest, new);
        let mut counted = match new.uptime {
            Some(_) if std::mem::take(&mut self.needs_baseline) => new,
            Some(_) if new.uptime >= old.uptime && new.packets >= old.packets => old,
            _ => Statistics::default(),
        };
        let deferred = self.defer_unexplained_inserts(&new.blindness, &mut counted.blindness);
        add(&mut self.signs[Sign::SegmentMemcap as usize], deferred, None);
        add(&mut self.packets, new.packets, counted.packets);
        add(&mut self.drops, new.drops, counted.drops);
        for (total, sign) in self.signs.iter_mut().zip(Sign::ALL) {
            add(total, sign.of(&new), sign.of(&counted));
        }
    }

    /// Adds the failed inserts that no memory cap explains to `counted`, so that they are left out: a host can cause them
    /// with a few segments far apart. Suricata measures the pressure only once a second, so the next record can still
    /// explain them. Returns those of the previous record if `new` does.
    fn defer_unexplained_inserts(&mut self, new: &Blindness, counted: &mut Blindness) -> Option<u64> {
        let new_peak = new
            .peak_pressure
            .filter(|_| new.peak_pressure > counted.peak_pressure);
        if new.pressure.is_none()
            || new.pressure.max(counted.pressure).max(new_peak) >= Some(Blindness::HIGH_PRESSURE)
        {
            return Some(std::mem::take(&mut self.unexplained_inserts)).filter(|inserts| *inserts > 0);
        }
        let inserts = |blindness: &Blindness| blindness.failed_inserts.unwrap_or(0);
        self.unexplained_inserts = inserts(new).saturating_sub(inserts(counted));
        let segments = counted.segment_memcap.get_or_insert(0);
        *segments = segments.saturating_add(self.unexplained_inserts);
        None
    }

    /// Adds a record of Zeek's capture_loss.log.
    pub fn add_capture_loss(&mut self, gaps: u64, acknowledgments: u64) {
        add(&mut self.signs[Sign::Gap as usize], Some(gaps), None);
        add(
            &mut self.signs[Sign::ChanceOfGap as usize],
            Some(acknowledgments),
            None,
        );
    }

    pub fn sign(&self, sign: Sign) -> Option<u64> {
        self.signs[sign as usize]
    }

    /// What was dropped at the memory cap of this name, or at all of them.
    pub fn memcap_drops(&self, cap: Option<&str>) -> Option<u64> {
        let chosen = Sign::MEMCAPS
            .iter()
            .filter(|(_, name)| cap.is_none_or(|cap| cap == *name));
        chosen
            .filter_map(|(sign, _)| self.sign(*sign))
            .reduce(u64::saturating_add)
    }
}

fn add(total: &mut Option<u64>, new: Option<u64>, counted: Option<u64>) {
    if let Some(new) = new {
        let increase = new.saturating_sub(counted.unwrap_or(0)).min(MAX_INCREASE);
        *total = Some(total.unwrap_or(0).saturating_add(increase));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_and_differences_add_up_over_restarts() {
        let total = |ran_before, records: &[(Option<u64>, u64)]| {
            let mut totals = StatisticsTotals::new(ran_before);
            for &(uptime, packets) in records {
                totals.add(Statistics {
                    uptime,
                    packets: Some(packets),
                    ..Statistics::default()
                });
            }
            (totals.packets, totals.drops)
        };
        assert_eq!(
            total(false, &[(None, u64::MAX), (None, 1)]).0,
            Some(MAX_INCREASE + 1)
        );
        let suricata = [(Some(2), 10), (Some(4), 15), (Some(2), 20)];
        assert_eq!(total(false, &suricata), (Some(35), None));
        assert_eq!(total(true, &suricata), (Some(25), None));
        assert_eq!(total(true, &[(None, 10), (None, 15)]), (Some(25), None));
    }
}

//! The frame counters of a switch over time, and what they say of the window of a capture.
//!
//! A switch does not report the copies that it drops. But it counts what its source ports carry and what its target port
//! sends, and the difference never reached the sensor.

use std::collections::BTreeMap;
use std::ops::Range;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use trawl_api::PortMirrorSpec;
use trawl_api::conditions::{ConditionStatus, ConditionType, ObservedCondition, Reason};
use trawl_artifact::annex::{FrameCounts, MirrorLoss};

/// Least distance of a sample from the window, for counters that lag and clocks that differ.
const MIN_DISTANCE: SignedDuration = SignedDuration::from_secs(1);
/// A sample that is further from the window says too much about other times.
const MAX_DISTANCE: SignedDuration = SignedDuration::from_secs(60);
/// Longer than the longest window and its upload.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(2);
/// Frames that a port sends by itself each second, at most: neighbor discovery, loop protection.
const OWN_FRAMES_PER_SECOND: f64 = 1.0;

/// Frames of one port since its counters were reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PortCounters {
    pub received: u64,
    pub sent: u64,
}

/// Samples of one unchanged mirror, between which no counter was reset. Published as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Series {
    /// Why there are no earlier samples.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    interruption: Option<String>,
    /// Whether the target port was a bridge member, whose other frames can hide a loss.
    pub is_target_bridged: bool,
    samples: Vec<Sample>,
    /// The counters that the last sample adds up.
    #[serde(skip)]
    last: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sample {
    /// When the read began.
    time: Timestamp,
    /// How long it took.
    read_ms: u32,
    sources: u64,
    target: u64,
}

impl Sample {
    fn read_time(&self) -> SignedDuration {
        SignedDuration::from_millis(self.read_ms.into())
    }
}

impl Series {
    /// Drops all samples, because later ones cannot be compared with them.
    pub fn interrupt(&mut self, why: impl Into<String>) {
        self.interruption = Some(why.into());
        self.samples.clear();
        self.last.clear();
    }

    /// Adds the counters that were `read` during this time, and keeps `capacity` samples at most.
    pub fn push(
        &mut self,
        spec: &PortMirrorSpec,
        ports: &BTreeMap<String, PortCounters>,
        read: Range<Timestamp>,
        capacity: usize,
    ) {
        let Some(counters) = relevant_counters(spec, ports) else {
            return self.interrupt("the device reports no frame counters for these ports");
        };
        if self.last.iter().zip(&counters).any(|(before, now)| now < before) {
            self.interrupt("the counters of the device were reset");
        } else if self.samples.last().is_some_and(|last| read.start < last.time) {
            self.interrupt("the clock was set back");
        }
        self.samples.push(Sample {
            time: read.start,
            read_ms: u32::try_from(read.end.duration_since(read.start).as_millis() + 1).unwrap_or(u32::MAX),
            sources: counters[1..]
                .iter()
                .fold(0, |sum, frames| sum.wrapping_add(*frames)),
            target: counters[0],
        });
        self.last = counters;
        self.samples
            .retain(|sample| read.start.duration_since(sample.time) <= MAX_AGE);
        self.thin(capacity);
    }

    /// Removes samples where they are densest, except among the newest quarter.
    fn thin(&mut self, capacity: usize) {
        while self.samples.len() > capacity {
            let gap_without = |index: &usize| {
                self.samples[index + 1]
                    .time
                    .duration_since(self.samples[index - 1].time)
            };
            let densest = (1..self.samples.len() * 3 / 4).min_by_key(gap_without);
            self.samples.remove(densest.unwrap_or(0));
        }
    }

    /// Whether a later sample cannot change [`Series::loss`].
    pub fn extends_beyond(&self, window: &Range<Timestamp>) -> bool {
        self.samples
            .last()
            .is_some_and(|last| last.time.duration_since(window.end) >= MIN_DISTANCE)
    }

    /// What the switch lost between the last sample before `window` and the first after it.
    pub fn loss(&self, window: &Range<Timestamp>) -> MirrorLoss {
        let not_measured = |reason| MirrorLoss::NotMeasured { reason };
        let Some(counts) = self.counts(window) else {
            let begins_late = self
                .samples
                .first()
                .is_none_or(|first| window.start.duration_since(first.time) < MIN_DISTANCE);
            let why = self
                .interruption
                .iter()
                .filter(|_| begins_late)
                .map(|why| format!(": {why}"));
            return not_measured(format!(
                "the counters do not cover the window{}",
                String::from_iter(why)
            ));
        };
        let own_frames =
            (counts.until.duration_since(counts.from).as_secs_f64() * OWN_FRAMES_PER_SECOND) as u64;
        let surplus = counts.target_frames.saturating_sub(counts.source_frames);
        if counts.missing() > counts.tolerance {
            MirrorLoss::Oversubscribed(counts)
        } else if self.is_target_bridged || surplus > counts.tolerance.saturating_add(own_frames) {
            not_measured(format!(
                "the target port also sends other frames, which can hide a loss ({counts})"
            ))
        } else if counts.missing() > 0 {
            not_measured(format!(
                "the difference is within the tolerance of the counters ({counts})"
            ))
        } else {
            MirrorLoss::Complete(counts)
        }
    }

    fn counts(&self, window: &Range<Timestamp>) -> Option<FrameCounts> {
        let is_near = |distance| (MIN_DISTANCE..=MAX_DISTANCE).contains(&distance);
        let before = self
            .samples
            .iter()
            .rfind(|sample| is_near(window.start.duration_since(sample.time) - sample.read_time()))?;
        let after = self
            .samples
            .iter()
            .find(|sample| is_near(sample.time.duration_since(window.end)))?;
        let source_frames = after.sources.checked_sub(before.sources)?;
        let share_while_reading =
            (before.read_time() + after.read_time()).div_duration_f64(after.time.duration_since(before.time));
        Some(FrameCounts {
            from: before.time,
            until: after.time,
            source_frames,
            target_frames: after.target.checked_sub(before.target)?,
            tolerance: (source_frames as f64 * share_while_reading).ceil() as u64,
        })
    }
}

/// What the target has sent, then each mirrored direction of each source.
fn relevant_counters(spec: &PortMirrorSpec, ports: &BTreeMap<String, PortCounters>) -> Option<Vec<u64>> {
    let mut counters = vec![ports.get(&spec.target)?.sent];
    for source in &spec.sources {
        let port = ports.get(source)?;
        counters.extend(spec.direction.has_ingress().then_some(port.received));
        counters.extend(spec.direction.has_egress().then_some(port.sent));
    }
    Some(counters)
}

/// The condition of a CaptureJob.
pub fn condition(loss: &MirrorLoss) -> ObservedCondition {
    let (status, reason) = match loss {
        MirrorLoss::Complete(_) => (ConditionStatus::True, Reason::MirrorComplete),
        MirrorLoss::Oversubscribed(_) => (ConditionStatus::False, Reason::MirrorOversubscribed),
        MirrorLoss::NotMeasured { .. } => (ConditionStatus::Unknown, Reason::NotMeasured),
    };
    ObservedCondition::new(ConditionType::MirrorComplete, status, reason, loss.to_string())
}

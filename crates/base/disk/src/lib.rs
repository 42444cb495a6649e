//! Divides a file system among the stores of a sensor.
//!
//! The stores belong to different programs, so the [`Plan`] tells each how much to leave free. The flow history gives way
//! first, and then new captures are cut or refused. The archive and the observations go on longest.
#![forbid(unsafe_code)]

mod reach;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use reach::{StoredCaptures, WriteRate, describe_expected_reach, expected_reach};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// The lowest size limit that the capture daemon accepts.
pub const MIN_CAPTURE_BYTES: u64 = MIB;
pub const MIN_ARCHIVE_BYTES: u64 = 16 * MIB;
/// Large captures leave room for so many of the smallest.
const SMALL_CAPTURES: u64 = 128;
/// The other stores leave the archive half of its size, and the observations their growth, each up to this.
const MAX_GUARANTEED: u64 = 10 * GIB;
/// The archive holds this much beyond its flows.
const ARCHIVE_HEADROOM: u64 = 256 * MIB;

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    pub total_bytes: u64,
    pub free_bytes: u64,
}

impl Space {
    /// What no store takes by default, because Suricata often logs to the same disk: 5 %, from 16 MiB to 1 GiB, but at most
    /// a quarter.
    #[must_use]
    pub fn reserve_bytes(self) -> u64 {
        (self.total_bytes / 20)
            .clamp(16 * MIB, GIB)
            .min(self.total_bytes / 4)
    }
}

/// What the stores of a file system ask for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    pub archive_bytes: u64,
    /// `None` unless a user has set it.
    pub archive_keep_free_bytes: Option<u64>,
    /// What a history on disk leaves free. 0 without one.
    pub history_keep_free_bytes: u64,
    /// What the search engine leaves free, and what it will still add. Both are 0 without one.
    pub observations_keep_free_bytes: u64,
    pub observations_growth_bytes: u64,
}

/// What the archive has of its file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct ArchiveUsage {
    pub flow_bytes: u64,
    /// The size of its file `reserved`.
    pub reserved_bytes: u64,
    /// What it has held under its last plans. To use that much again is no growth.
    pub held_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Below this much free space, the flow history deletes its oldest packets.
    pub flow_history_keep_free_bytes: u64,
    /// Below this, new captures are refused.
    pub captures_keep_free_bytes: u64,
    /// The other stores leave the archive so much.
    pub archive_guaranteed_bytes: u64,
    /// Beyond this, the archive evicts.
    pub archive_limit_bytes: u64,
    /// What its flows and its file `reserved` take together.
    pub archive_held_bytes: u64,
}

#[must_use]
pub fn plan(space: Space, demand: Demand, archive: ArchiveUsage) -> Plan {
    let size = demand.archive_bytes;
    let guaranteed = (size / 2).clamp(MIN_ARCHIVE_BYTES, MAX_GUARANTEED).min(size);
    let keep_free = demand
        .archive_keep_free_bytes
        .unwrap_or((space.total_bytes / 10).min(10 * GIB));
    let guaranteed_keep_free = demand
        .archive_keep_free_bytes
        .unwrap_or(space.reserve_bytes().min(keep_free));
    // An engine that is set to stop before the archive is meant to give way.
    let growth = demand
        .observations_growth_bytes
        .min(MAX_GUARANTEED)
        .min(space.total_bytes / 10);
    let for_observations = match demand.observations_keep_free_bytes <= keep_free {
        true => demand.observations_keep_free_bytes.saturating_add(growth),
        false => 0,
    };
    let keep_free = keep_free.max(for_observations);

    let taken = archive.flow_bytes + archive.reserved_bytes;
    let available = taken.saturating_add(space.free_bytes);
    let limit = (available.saturating_sub(keep_free))
        .max(available.saturating_sub(guaranteed_keep_free).min(guaranteed))
        .max(archive.held_bytes)
        .max(archive.flow_bytes)
        .min(size);
    let held = (archive.flow_bytes + ARCHIVE_HEADROOM)
        .max(archive.held_bytes.min(guaranteed))
        .min(limit);

    // A history fills its disk down to its own limit, so captures get half of what lies between the two.
    let beside_history = match demand.history_keep_free_bytes > guaranteed_keep_free {
        true => demand.history_keep_free_bytes.midpoint(guaranteed_keep_free),
        false => u64::MAX,
    };
    let for_captures = |taken: u64| {
        let for_others = guaranteed_keep_free
            .max(for_observations)
            .saturating_add(guaranteed.saturating_sub(taken));
        for_others.min(beside_history).max(space.reserve_bytes())
    };
    let others = keep_free.max(demand.history_keep_free_bytes).max(for_captures(0));
    Plan {
        flow_history_keep_free_bytes: others.saturating_add((space.total_bytes / 20).min(2 * GIB)),
        captures_keep_free_bytes: for_captures(taken),
        archive_guaranteed_bytes: guaranteed,
        archive_limit_bytes: limit,
        archive_held_bytes: held,
    }
}

/// The part of a file system that the records of one machine may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsRoom(pub Space);

impl RecordsRoom {
    /// Beyond this, the oldest records are deleted.
    #[must_use]
    pub fn max_bytes(self) -> u64 {
        self.0.total_bytes / 10
    }

    /// Below this, new records wait. The packets of alerts have given way by then.
    #[must_use]
    pub fn keep_free_bytes(self) -> u64 {
        self.0.reserve_bytes() / 2
    }

    #[must_use]
    pub fn is_open(self) -> bool {
        self.0.free_bytes > self.keep_free_bytes()
    }

    /// What the records will still add within their `retention`, if `bytes` took `window`.
    #[must_use]
    pub fn growth_bytes(self, bytes: u64, window: Duration, retention: Duration) -> u64 {
        // The first hours say little, and can include an old log.
        let window = window.max(retention / 30);
        let expected = bytes as f64 * retention.as_secs_f64() / window.as_secs_f64();
        (expected as u64).min(self.max_bytes()).saturating_sub(bytes)
    }
}

/// The part of a file system that new captures may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaptureRoom {
    pub space: Space,
    pub keep_free_bytes: u64,
}

impl CaptureRoom {
    /// `planned` is [`Plan::captures_keep_free_bytes`], if an archive is on the same file system.
    #[must_use]
    pub fn new(space: Space, planned: Option<u64>) -> Self {
        Self {
            space,
            keep_free_bytes: planned.unwrap_or(space.reserve_bytes()),
        }
    }

    #[must_use]
    pub fn bytes(self) -> u64 {
        self.space.free_bytes.saturating_sub(self.keep_free_bytes)
    }

    /// Whether it will soon be used up.
    #[must_use]
    pub fn is_low(self) -> bool {
        let reserve = self.space.reserve_bytes();
        self.bytes() < (self.space.total_bytes / 10).min(5 * GIB).max(2 * reserve) - reserve
    }

    /// The size limit of a new capture, while the running ones may still write `promised_bytes`. `None` refuses it.
    ///
    /// Most captures stay far below their limit, so none is promised all the room.
    #[must_use]
    pub fn size_limit(self, wanted_bytes: u64, promised_bytes: u64) -> Option<u64> {
        let available = self.bytes().saturating_sub(promised_bytes);
        let for_small = (SMALL_CAPTURES * MIN_CAPTURE_BYTES).min(self.bytes() / 2);
        let share = available.saturating_sub(for_small) / 2;
        (available >= MIN_CAPTURE_BYTES).then(|| share.max(MIN_CAPTURE_BYTES).min(wanted_bytes))
    }
}

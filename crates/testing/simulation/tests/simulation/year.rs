//! A sensor that is forgotten for 400 days, on a disk of 320 MiB with the default sizes.

use std::collections::VecDeque;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use trawl_control::{ArchiveEvent, ArchiveOutcome, ArchiveRule, ArchiveStatus};
use trawl_disk::{CaptureRoom, Space};
use trawl_history::archive::{Archive, ArchiveSettings, SteppedArchive};
use trawl_history::{DiskSpace, FileSystem};

use crate::conversation::Hosts;
use crate::export::{event, export};
use crate::scenario::{Alert, BOOT_NS, Conversation, MS, SECOND, Scenario};
use crate::sensor::Sensor;
use crate::wire::{TCP, Tuple};

const DISK_BYTES: u64 = 320 << 20;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const NOISY: ArchiveRule = ArchiveRule { severity: 1, id: 1 };
const SEGMENT_BYTES: usize = 4000;

struct Year {
    sensor: Sensor,
    now_ns: u64,
    /// Has the planted alerts, one for each day.
    planted: Scenario,
    flows: u32,
    /// When each expires, and its size.
    captures: VecDeque<(u64, u64)>,
    refused_captures: u32,
    /// Whether another program takes every byte that is free, and what it has.
    is_filled: bool,
    filler_bytes: u64,
    /// That and the captures.
    others_bytes: Arc<AtomicU64>,
}

fn scenario() -> Scenario {
    Scenario {
        queues: 1,
        max_flow_bytes: 4 << 20,
        has_disk: false,
        has_context: false,
        has_history_on_disk: false,
        captures: vec![],
        conversations: vec![],
        alerts: vec![],
        disturbances: vec![],
    }
}

fn archive_on(others_bytes: &Arc<AtomicU64>) -> impl FnOnce(&Path) -> SteppedArchive + use<> {
    let others_bytes = Arc::clone(others_bytes);
    |directory| {
        let reserved = directory.join("reserved");
        let disk = move |archive: &Archive| {
            let own = archive.status(Sensor::tap()).bytes + reserved.metadata().map_or(0, |file| file.len());
            FileSystem {
                bytes: DISK_BYTES,
                free_bytes: DISK_BYTES.saturating_sub(own + others_bytes.load(Relaxed)),
                is_in_memory: false,
            }
        };
        SteppedArchive::new(
            ArchiveSettings::new(directory.into(), DiskSpace::Percent(10), [1; 32].into()),
            disk,
        )
    }
}

/// The number and the size of the files below a directory. Like the archive, it adds a page to each segment.
fn files_in(directory: &Path) -> (u64, u64) {
    let found = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let each = found.map(|path| {
        if path.is_dir() {
            files_in(&path)
        } else {
            (
                1,
                path.metadata().unwrap().len()
                    + u64::from(path.extension().is_some_and(|own| own == "segment")) * 4096,
            )
        }
    });
    each.fold((1, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
}

impl Year {
    fn new() -> Self {
        let others_bytes = Arc::default();
        Self {
            sensor: Sensor::start_stepped(archive_on(&others_bytes), BOOT_NS),
            now_ns: BOOT_NS,
            planted: scenario(),
            flows: 0,
            captures: VecDeque::new(),
            refused_captures: 0,
            is_filled: false,
            filler_bytes: 0,
            others_bytes,
        }
    }

    fn status(&self) -> ArchiveStatus {
        self.sensor.target.archive.status(Sensor::tap())
    }

    fn capture_bytes(&self) -> u64 {
        self.captures.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Lets the other users of the disk act. Returns what is free.
    fn share_disk(&mut self) -> u64 {
        self.captures.retain(|(expiry_ns, _)| *expiry_ns > self.now_ns);
        let left = DISK_BYTES - files_in(self.sensor.path()).1 - self.capture_bytes();
        // Nothing refuses an allocation here, so the archive can take back the last step of its reserved room.
        assert!(
            left + (1 << 20) >= self.filler_bytes,
            "the archive has written more than was free: {left} {}",
            self.filler_bytes
        );
        self.filler_bytes = if self.is_filled {
            left.max(self.filler_bytes)
        } else {
            0
        };
        self.others_bytes
            .store(self.filler_bytes + self.capture_bytes(), Relaxed);
        left.saturating_sub(self.filler_bytes)
    }

    fn pass(&mut self, ns: u64, mut events: Vec<ArchiveEvent>) -> Vec<ArchiveOutcome> {
        self.now_ns += ns;
        Vec::from_iter(
            self.sensor
                .advance_to(self.now_ns, &mut events)
                .iter()
                .map(|receipt| receipt.outcome),
        )
    }

    /// Lets the archive take what has arrived.
    fn settle(&mut self, events: Vec<ArchiveEvent>) -> Vec<ArchiveOutcome> {
        [
            self.pass(200 * MS, events),
            self.pass(200 * MS, vec![]),
            self.pass(200 * MS, vec![]),
        ]
        .concat()
    }

    fn wait_until(&mut self, ns: u64) {
        self.pass(ns - self.now_ns, vec![]);
        self.share_disk();
    }

    /// Sends a closed connection, and returns it with an alert on its last data.
    fn send(&mut self, segments: usize) -> (Conversation, Alert) {
        self.flows += 1;
        let addresses = [
            (0x6440_0000 | self.flows).to_be_bytes().into(),
            [192, 0, 2, 1].into(),
        ];
        let mut hosts = Hosts::new(
            Tuple {
                addresses,
                protocol: TCP,
                ports: Some([50_000, 80]),
            },
            self.now_ns,
        );
        hosts.handshake(0);
        (0..segments).for_each(|_| hosts.send_acknowledged(0, SEGMENT_BYTES));
        let frame = hosts.conversation.frames.len() - 2;
        hosts.close(0);
        let frames = &hosts.conversation.frames;
        frames
            .iter()
            .for_each(|frame| self.sensor.offer(0, frame.stamp_ns, frame.bytes.clone(), false));
        let alert = Alert {
            frame,
            time_ns: frames[frame].stamp_ns,
            flow_start_ns: Some(frames[0].stamp_ns),
            ..Alert::default()
        };
        self.now_ns = hosts.now_ns;
        (hosts.conversation, alert)
    }

    /// One flow for each rule.
    fn noise(&mut self, rules: impl Iterator<Item = ArchiveRule>, segments: usize) {
        let events = Vec::from_iter(rules.map(|rule| {
            let (conversation, alert) = self.send(segments);
            let mut event = event(
                &Scenario {
                    conversations: vec![conversation],
                    alerts: vec![alert],
                    ..scenario()
                },
                0,
            );
            (event.fingerprint, event.terms.rule) = (format!("noise {}", self.flows), rule);
            event
        }));
        self.settle(events);
        self.share_disk();
    }

    /// Its rule is quiet. On two days of three its flow also raises the noisy rule, at the same time or before.
    fn plant(&mut self, day: u64, has_noise: bool) {
        let (conversation, alert) = self.send(5);
        self.planted.conversations.push(conversation);
        self.planted.alerts.push(Alert {
            conversation: day as usize,
            ..alert
        });
        let mut rare = event(&self.planted, day as usize);
        rare.terms.rule = ArchiveRule {
            severity: 1 + (day % 4) as u8,
            id: 100 + (day % 44) as u32,
        };
        let mut noisy = rare.clone();
        (noisy.fingerprint, noisy.terms.rule) = (format!("beside {day}"), NOISY);
        let outcomes = match (has_noise, day % 3) {
            (true, 1) => self.settle(vec![noisy, rare]),
            (true, 2) => [self.settle(vec![noisy]), self.settle(vec![rare])].concat(),
            _ => self.settle(vec![rare]),
        };
        assert!(
            !outcomes.is_empty() && outcomes.iter().all(|outcome| *outcome == ArchiveOutcome::Whole),
            "day {day}: {outcomes:?}"
        );
    }

    fn has_planted(&self, day: u64) -> bool {
        let file = export(&self.planted, day as usize, &self.sensor, false, self.now_ns);
        file.is_some_and(|file| {
            let sent = self.planted.conversations[day as usize].frames.iter();
            assert!(
                file.frames
                    .into_iter()
                    .eq(sent.map(|frame| (frame.stamp_ns, frame.bytes.clone()))),
                "day {day}"
            );
            assert_eq!(file.objections, [""; 0], "day {day}");
            true
        })
    }

    fn capture(&mut self) {
        let space = Space {
            total_bytes: DISK_BYTES,
            free_bytes: self.share_disk(),
        };
        let planned = self
            .status()
            .capture_reserve
            .and_then(|reserve| reserve.on_disk_of(DISK_BYTES));
        match CaptureRoom::new(space, planned).size_limit(10 << 20, 0) {
            Some(bytes) => self.captures.push_back((self.now_ns + 30 * DAY, bytes)),
            None => self.refused_captures += 1,
        }
        self.share_disk();
    }

    fn live(&mut self, day: u64) {
        let at = |ns: u64| BOOT_NS + day * DAY + ns;
        // The first weeks are quiet, and so are two in each ten.
        let has_noise = day % 70 >= 14;
        self.is_filled = (5..12).contains(&day) || (100..150).contains(&day) || (270..330).contains(&day);
        let expiring = day.checked_sub(30);
        self.wait_until(at(HOUR - MINUTE));
        assert!(expiring.is_none_or(|day| self.has_planted(day)), "day {day}");
        self.wait_until(at(HOUR));
        self.plant(day, has_noise);
        self.wait_until(at(HOUR + MINUTE));
        assert!(expiring.is_none_or(|day| !self.has_planted(day)), "day {day}");
        for hour in [4, 10, 16, 22] {
            self.wait_until(at(hour * HOUR));
            if has_noise {
                self.noise(std::iter::repeat_n(NOISY, 3), 50);
                self.capture();
            }
        }
        if has_noise && day.is_multiple_of(17) {
            (0..5).for_each(|_| {
                self.noise(
                    (1000..1040).map(|id| ArchiveRule {
                        severity: 2 + id as u8 % 2,
                        id,
                    }),
                    3,
                );
            });
        }
        if day % 9 == 8 {
            self.now_ns += 10 * MINUTE;
            self.sensor
                .restart_stepped(archive_on(&self.others_bytes), day.is_multiple_of(2), self.now_ns);
        }
    }

    /// The files of the archive, the memory of its index, and the anonymous memory and the descriptors of this process.
    fn usage(&self) -> [u64; 4] {
        let status = fs::read_to_string("/proc/self/status").unwrap();
        let memory = status.lines().find_map(|line| {
            line.strip_prefix("RssAnon:")?
                .trim_end_matches("kB")
                .trim()
                .parse()
                .ok()
        });
        let descriptors = fs::read_dir("/proc/self/fd").unwrap().count() as u64;
        [
            files_in(self.sensor.path()).0,
            self.status().index_bytes,
            memory.unwrap(),
            descriptors,
        ]
    }
}

#[test]
fn every_rare_alert_lasts_exactly_its_retention_and_nothing_grows() {
    let mut year = Year::new();
    let usage = Vec::from_iter((0..400).map(|day| {
        year.live(day);
        year.usage()
    }));
    // The planted frames that the test keeps take 10 MiB.
    for (kind, slack) in [0, 0, 12 << 10, 0].into_iter().enumerate() {
        // Two equal parts of the cycle of noise, each with a full disk.
        let [early, late] =
            [31..190, 241..400].map(|days| usage[days].iter().map(|day| day[kind]).sum::<u64>() / 159);
        println!("usage {kind}: on average {early}, and later {late}");
        assert!(
            late <= early + early / 16 + slack,
            "usage {kind} has grown from {early} to {late}"
        );
    }
    let status = year.status();
    assert!(year.refused_captures > 100 && status.losses.iter().any(|loss| loss.rule == Some(NOISY)));
    assert_eq!(status.problem, None);
}

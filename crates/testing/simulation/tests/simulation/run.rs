//! Plays a scenario to a sensor. The clock moves in ticks after each step, and leaps through silence.

use std::collections::{HashMap, HashSet};

use fastrand::Rng;

use crate::capture::{PendingCapture, reserve};
use crate::capture_oracle::CaptureOracle;
use crate::export::{ExportedFile, event, export};
use crate::oracle::Oracle;
use crate::scenario::{
    BOOT_NS, Disturbance, MS, NOISE_HOST, RESERVATION_NS, Role, SECOND, Scenario, SentFrame,
};
use crate::sensor::{DiskImage, FLOW_HISTORY_BYTES, HISTORY_BYTES, Sensor};
use crate::wire::{Tuple, UDP, ethernet};

const TICK_NS: u64 = 200 * MS;
const LEAP_NS: u64 = 30 * SECOND;
/// A power cut tears what was written in this last period. The receipts of that time were never sent.
const UNSYNCED_NS: u64 = 3 * SECOND;
const NOISE_BYTES: usize = 4000;

enum Step<'a> {
    Frame(&'a SentFrame),
    Noise(&'a SentFrame),
    Reserve(usize),
    Capture(usize),
    /// Keeps the clock from leaping while a capture waits for the disk.
    Tick,
    Alert(usize),
    Export {
        alert: usize,
        is_final: bool,
    },
    LastSync,
    Stop,
    Kill,
    Start,
}

#[derive(Default)]
pub struct Report {
    pub violations: Vec<String>,
    pub files: Vec<ExportedFile>,
    pub files_with_context: Vec<ExportedFile>,
    pub with_room: usize,
    pub captures: Vec<ExportedFile>,
    /// What each capture was an example of.
    pub kinds: Vec<&'static str>,
}

pub const EXPIRED: &str = "expired reservation";

fn timeline<'a>(scenario: &'a Scenario, noise: &'a [SentFrame]) -> Vec<(u64, Step<'a>)> {
    let frames = scenario
        .conversations
        .iter()
        .flat_map(|conversation| &conversation.frames);
    let mirrored = frames.filter(|frame| frame.role != Role::Unmirrored && frame.stamp_ns >= BOOT_NS);
    let mut all = Vec::from_iter(mirrored.map(|frame| (frame.stamp_ns, Step::Frame(frame))));
    for (alert, stated) in scenario.alerts.iter().enumerate() {
        all.push((stated.arrival_ns, Step::Alert(alert)));
        all.extend(stated.early_export_ns.map(|ns| {
            (
                ns,
                Step::Export {
                    alert,
                    is_final: false,
                },
            )
        }));
    }
    all.extend(noise.iter().map(|frame| (frame.stamp_ns, Step::Noise(frame))));
    for (number, capture) in scenario.captures.iter().enumerate() {
        all.extend(
            capture
                .is_reserved
                .then_some((capture.asked_ns, Step::Reserve(number))),
        );
        all.push((capture.start_ns, Step::Capture(number)));
        all.extend((1..3).map(|second| (capture.start_ns + second * SECOND, Step::Tick)));
    }
    for (kind, period) in &scenario.disturbances {
        match kind {
            Disturbance::Restart => {
                all.extend([(period.start, Step::Stop), (period.end, Step::Start)]);
            }
            Disturbance::PowerCut => all.extend([
                (period.start - UNSYNCED_NS, Step::LastSync),
                (period.start, Step::Kill),
                (period.end, Step::Start),
            ]),
            _ => {}
        }
    }
    all.sort_by_key(|(ns, _)| *ns);
    let end_ns = all.last().unwrap().0 + 900 * SECOND;
    all.extend((0..scenario.alerts.len()).map(|alert| {
        (
            end_ns,
            Step::Export {
                alert,
                is_final: true,
            },
        )
    }));
    all
}

/// The frames with which disturbances overwrite the histories. No two of them are equal.
fn noise(scenario: &Scenario) -> Vec<SentFrame> {
    let mut frames = vec![];
    for (number, (kind, period)) in (0..).zip(&scenario.disturbances) {
        let (bytes, flows, per_second) = match kind {
            Disturbance::Bulk => (HISTORY_BYTES * 5 / 4, scenario.queues, u64::MAX),
            Disturbance::FlowFlood => (FLOW_HISTORY_BYTES, usize::MAX, u64::MAX),
            Disturbance::Churn => (FLOW_HISTORY_BYTES * 5 / 4, usize::MAX, 66),
            _ => continue,
        };
        frames.extend((0..bytes / NOISE_BYTES).map(|at| {
            let source: u32 = 0x6440_0000 | number << 16 | (at % flows) as u32;
            let tuple = Tuple {
                addresses: [source.to_be_bytes().into(), NOISE_HOST.into()],
                protocol: UDP,
                ports: Some([50_000, 9]),
            };
            SentFrame {
                stamp_ns: period.start + at as u64 + at as u64 / per_second * SECOND,
                bytes: ethernet(&tuple.packets(&tuple.datagram(&[0; NOISE_BYTES]), at as u16, 1 << 16)[0]),
                queue: at % flows,
                ..SentFrame::default()
            }
        }));
    }
    frames
}

impl Report {
    /// Judges the captures of a daemon that has stopped, or has had the time to finish them.
    fn add_captures(&mut self, scenario: &Scenario, noise: &[SentFrame], captures: &mut Vec<PendingCapture>) {
        for mut capture in captures.drain(..) {
            let mut oracle = CaptureOracle::new(scenario, noise, capture.number, capture.has_claimed);
            oracle.stored = std::mem::take(&mut capture.stored);
            let file = capture.finish();
            self.violations.extend(oracle.judge(file.as_ref()).err());
            self.kinds.extend(file.iter().flat_map(|file| oracle.kinds(file)));
            self.captures.extend(file);
        }
    }
}

pub fn run(scenario: &Scenario) -> Report {
    let (noise, mut captures, mut reserved) = (noise(scenario), vec![], HashSet::new());
    let mut sensor = Sensor::start(scenario, &DiskImage::default(), BOOT_NS);
    let (mut report, mut events, mut outcomes, mut synced) =
        (Report::default(), vec![], HashMap::new(), None);
    let (mut now_ns, mut last_ns) = (BOOT_NS, BOOT_NS);
    for (ns, step) in timeline(scenario, &noise) {
        let may_wait_in_ring = matches!(step, Step::Frame(_) | Step::Noise(_));
        while now_ns + if may_wait_in_ring { 3 * MS } else { 0 } < ns {
            now_ns = ns.min(
                now_ns
                    + if now_ns < last_ns + SECOND {
                        TICK_NS
                    } else {
                        LEAP_NS
                    },
            );
            let receipts = sensor.advance_to(now_ns, &mut events);
            if synced.is_none() {
                outcomes.extend(
                    receipts
                        .iter()
                        .map(|receipt| (receipt.serial as usize, receipt.outcome)),
                );
            }
        }
        last_ns = ns;
        sensor.set_overloaded(scenario.has(&[Disturbance::Overload], ns..ns + 1));
        let feeds = [Disturbance::CuttingFeed, Disturbance::UncutFeed];
        sensor.set_feeds(feeds.map(|feed| scenario.has(&[feed], ns..ns + 1)));
        match step {
            Step::Frame(frame) => sensor.offer(
                frame.queue,
                ns,
                frame.bytes.clone(),
                scenario.has(&[Disturbance::RingFull], ns..ns + 1),
            ),
            Step::Noise(frame) => sensor.offer(frame.queue, ns, frame.bytes.clone(), false),
            Step::Reserve(number) => {
                reserved.extend(reserve(scenario, number, &mut sensor, ns).then_some(number));
            }
            Step::Capture(number) => {
                let Some(capture) = PendingCapture::start(scenario, number, &mut sensor, ns) else {
                    continue;
                };
                let is_in_time = ns < scenario.captures[number].asked_ns + RESERVATION_NS;
                if capture.has_claimed != (reserved.contains(&number) && is_in_time) {
                    report.violations.push(format!(
                        "capture {number} has claimed a reservation: {}",
                        capture.has_claimed
                    ));
                }
                report
                    .kinds
                    .extend((reserved.contains(&number) && !is_in_time).then_some(EXPIRED));
                captures.push(capture);
            }
            Step::Tick => {}
            Step::Alert(alert) => events.push(event(scenario, alert)),
            Step::Export { alert, is_final } => {
                let file = export(scenario, alert, &sensor, false, ns);
                if scenario.has_context {
                    let with_context = export(scenario, alert, &sensor, true, ns);
                    let objections = with_context.iter().flat_map(|file| file.objections.clone());
                    report.violations.extend(objections);
                    report.files_with_context.extend(with_context);
                }
                let oracle = Oracle::new(scenario, alert, outcomes.get(&alert).copied());
                report.with_room += usize::from(is_final && oracle.had_room());
                report
                    .violations
                    .extend(oracle.judge(file.as_ref(), is_final).err());
                report.files.extend(file);
            }
            Step::LastSync => synced = Some(sensor.disk()),
            Step::Stop => {
                sensor.stop();
                report.add_captures(scenario, &noise, &mut captures);
            }
            Step::Kill => {
                // The recorder salvages the file of a capture that is cut off, which is not simulated.
                captures.retain_mut(PendingCapture::has_ended);
                report.add_captures(scenario, &noise, &mut captures);
                sensor.kill();
            }
            Step::Start => {
                reserved.clear();
                let mut disk = sensor.at_kill.take().unwrap_or_else(|| sensor.disk());
                if let Some(earlier) = synced.take() {
                    disk.tear(&earlier, &mut Rng::with_seed(ns));
                }
                sensor = Sensor::start(scenario, &disk, ns);
            }
        }
    }
    report.add_captures(scenario, &noise, &mut captures);
    assert_eq!(sensor.reserved_bytes(), 0, "a reservation has kept memory");
    report
}

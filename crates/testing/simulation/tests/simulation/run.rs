//! Plays a scenario to a sensor. The clock moves in ticks after each step, and leaps through silence.

use std::collections::HashMap;

use fastrand::Rng;

use crate::export::{ExportedFile, event, export};
use crate::oracle::Oracle;
use crate::scenario::{BOOT_NS, Disturbance, MS, Role, SECOND, Scenario, SentFrame};
use crate::sensor::{DiskImage, FLOW_HISTORY_BYTES, HISTORY_BYTES, Sensor};
use crate::wire::{Tuple, UDP, ethernet};

const TICK_NS: u64 = 200 * MS;
const LEAP_NS: u64 = 30 * SECOND;
/// A power cut tears what was written for so long before it. The receipts of that time were never sent.
const UNSYNCED_NS: u64 = 3 * SECOND;
const NOISE_BYTES: usize = 4000;

enum Step<'a> {
    Frame(&'a SentFrame),
    Noise { queue: usize, flow: u32 },
    Alert(usize),
    Export { alert: usize, is_final: bool },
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
}

fn timeline(scenario: &Scenario) -> Vec<(u64, Step<'_>)> {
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
    for (number, (kind, period)) in (0..).zip(&scenario.disturbances) {
        let noise = |bytes: usize, flows: usize| {
            (0..bytes / NOISE_BYTES).map(move |at| {
                let (queue, flow) = (at % flows, number << 16 | (at % flows) as u32);
                (period.start + at as u64, Step::Noise { queue, flow })
            })
        };
        match kind {
            Disturbance::Bulk => all.extend(noise(HISTORY_BYTES * 5 / 4, scenario.queues)),
            Disturbance::FlowFlood => all.extend(noise(FLOW_HISTORY_BYTES, usize::MAX)),
            Disturbance::Churn => {
                let steps = (0..).zip(noise(FLOW_HISTORY_BYTES * 5 / 4, usize::MAX));
                all.extend(steps.map(|(at, (ns, step))| (ns + at / 66 * SECOND, step)));
            }
            Disturbance::RingFull | Disturbance::Overload => {}
            Disturbance::Restart => {
                all.extend([(period.start, Step::Stop), (period.end, Step::Start)]);
            }
            Disturbance::PowerCut => all.extend([
                (period.start - UNSYNCED_NS, Step::LastSync),
                (period.start, Step::Kill),
                (period.end, Step::Start),
            ]),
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

fn noise(flow: u32) -> Vec<u8> {
    let tuple = Tuple {
        addresses: [(0x6440_0000 | flow).to_be_bytes().into(), [192, 0, 2, 1].into()],
        protocol: UDP,
        ports: Some([50_000, 9]),
    };
    ethernet(&tuple.packets(&tuple.datagram(&[0; NOISE_BYTES]), 0, 1 << 16)[0])
}

pub fn run(scenario: &Scenario) -> Report {
    let mut sensor = Sensor::start(scenario.queues, scenario.has_disk, &DiskImage::default(), BOOT_NS);
    let (mut report, mut events, mut outcomes, mut synced) =
        (Report::default(), vec![], HashMap::new(), None);
    let (mut now_ns, mut last_ns) = (BOOT_NS, BOOT_NS);
    for (ns, step) in timeline(scenario) {
        let may_wait_in_ring = matches!(step, Step::Frame(_) | Step::Noise { .. });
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
        match step {
            Step::Frame(frame) => sensor.offer(
                frame.queue,
                ns,
                frame.bytes.clone(),
                scenario.has(&[Disturbance::RingFull], ns..ns + 1),
            ),
            Step::Noise { queue, flow } => sensor.offer(queue, ns, noise(flow), false),
            Step::Alert(alert) => events.push(event(scenario, alert)),
            Step::Export { alert, is_final } => {
                let file = export(scenario, alert, &sensor, false, ns);
                if scenario.has_context {
                    report
                        .files_with_context
                        .extend(export(scenario, alert, &sensor, true, ns));
                }
                let oracle = Oracle::new(scenario, alert, outcomes.get(&alert).copied());
                report.with_room += usize::from(is_final && oracle.had_room());
                report
                    .violations
                    .extend(oracle.judge(file.as_ref(), is_final).err());
                report.files.extend(file);
            }
            Step::LastSync => synced = Some(sensor.disk()),
            Step::Stop => sensor.stop(),
            Step::Kill => sensor.kill(),
            Step::Start => {
                let mut disk = sensor.at_kill.take().unwrap_or_else(|| sensor.disk());
                if let Some(earlier) = synced.take() {
                    disk.tear(&earlier, &mut Rng::with_seed(ns));
                }
                sensor = Sensor::start(scenario.queues, scenario.has_disk, &disk, ns);
            }
        }
    }
    report
}

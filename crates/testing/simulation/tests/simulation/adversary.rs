//! An adversary who knows the rules of fairness, and sends a hundred times the honest bytes to hide one intrusion a day.
//!
//! The stores have their default shares of a disk of 320 MiB, apart from the archive. The clock moves in steps of half a minute.

use std::collections::BTreeSet;
use std::net::IpAddr;

use trawl_artifact::omission::OmissionCause;
use trawl_control::{ArchiveEvent, ArchiveLossCause, ArchiveOutcome, ArchiveRule, ContextScope, Receipt};

use crate::conversation::Hosts;
use crate::export::{ExportedFile, event, export};
use crate::scenario::{Alert, BOOT_NS, Conversation, MS, SECOND, Scenario, SentFrame};
use crate::sensor::{DiskImage, Sensor, Sizes};
use crate::wire::{ACK, SYN, TCP, Tuple, UDP, ethernet};

const SIZES: Sizes = Sizes {
    archive_bytes: 48 << 20,
    flow_memory_bytes: 2 << 20,
    flow_ring_bytes: 64 << 20,
    daily_bytes: 160 << 20,
};
const STEP_NS: u64 = 30 * SECOND;
const DAY_STEPS: u64 = 2880;
/// The step of each day in which the severe alert is raised.
const ALERT_STEP: u64 = 1500;
const VICTIM: [u8; 4] = [10, 0, 0, 5];
const INTRUDER: [u8; 4] = [203, 0, 113, 9];
const QUIET_HOST: [u8; 4] = [10, 0, 0, 7];
const BULK_BYTES: usize = 4000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Attack {
    RepeatedSyn,
    ForgedSyns,
    Scan,
    TinyFlowsFromFew,
    TinyFlowsFromMany,
    MinorAlerts,
}

const ATTACKS: [Attack; 6] = [
    Attack::MinorAlerts,
    Attack::RepeatedSyn,
    Attack::ForgedSyns,
    Attack::Scan,
    Attack::TinyFlowsFromFew,
    Attack::TinyFlowsFromMany,
];

fn tuple(from: impl Into<IpAddr>, to: impl Into<IpAddr>, ports: [u16; 2]) -> Tuple {
    Tuple {
        addresses: [from.into(), to.into()],
        protocol: TCP,
        ports: Some(ports),
    }
}

fn anyone(number: u32) -> [u8; 4] {
    (number.wrapping_mul(0x9e37_79b1) >> 2 | 0x4000_0000).to_be_bytes()
}

fn port(number: u32) -> u16 {
    1024 + (number % 60_000) as u16
}

fn has_all(file: &ExportedFile, frames: &[SentFrame]) -> bool {
    let is_in_file = |frame: &SentFrame| {
        file.frames
            .iter()
            .any(|own| (own.0, &own.1) == (frame.stamp_ns, &frame.bytes))
    };
    frames.iter().all(is_in_file)
}

struct Site {
    sensor: Sensor,
    now_ns: u64,
    /// Has the flows with an alert that is checked, and those alerts.
    planted: Scenario,
    /// The frames of this step.
    wire: Vec<(u64, Vec<u8>)>,
    events: Vec<ArchiveEvent>,
    receipts: Vec<Receipt>,
    /// Makes each flow different.
    count: u32,
    sent_bytes: usize,
}

impl Site {
    fn new() -> Self {
        let planted = Scenario {
            queues: 1,
            max_flow_bytes: 4 << 20,
            has_disk: true,
            has_context: true,
            has_history_on_disk: false,
            captures: vec![],
            conversations: vec![],
            alerts: vec![],
            disturbances: vec![],
        };
        Self {
            sensor: Sensor::start_with(SIZES, &planted, &DiskImage::default(), BOOT_NS),
            now_ns: BOOT_NS + SECOND,
            planted,
            wire: vec![],
            events: vec![],
            receipts: vec![],
            count: 0,
            sent_bytes: 0,
        }
    }

    fn next(&mut self) -> u32 {
        self.count += 1;
        self.count
    }

    fn send(&mut self, frames: &[SentFrame]) {
        self.sent_bytes += frames.iter().map(|frame| frame.bytes.len()).sum::<usize>();
        self.wire
            .extend(frames.iter().map(|frame| (frame.stamp_ns, frame.bytes.clone())));
    }

    fn send_one(&mut self, tuple: Tuple, payload: &[u8]) {
        let bytes = ethernet(&tuple.packets(payload, 1, 1 << 16)[0]);
        self.sent_bytes += bytes.len();
        self.wire
            .push((self.now_ns + 10_000 * self.wire.len() as u64, bytes));
    }

    /// Sends a request and its answer, and leaves the connection open.
    fn open(&mut self, tuple: Tuple, bytes: usize) -> Hosts {
        let mut hosts = Hosts::new(tuple, self.now_ns + 1000 * self.wire.len() as u64);
        hosts.handshake(0);
        (0..2).for_each(|side| hosts.send_acknowledged(side, bytes));
        self.send(&hosts.conversation.frames);
        hosts
    }

    fn close(&mut self, mut hosts: Hosts) -> Conversation {
        let sent = hosts.conversation.frames.len();
        hosts.now_ns = hosts.now_ns.max(self.now_ns);
        hosts.close(0);
        self.send(&hosts.conversation.frames[sent..]);
        hosts.conversation
    }

    fn connect(&mut self, from: [u8; 4], to: [u8; 4], service: u16, bytes: usize) -> Conversation {
        let own = port(self.next());
        let hosts = self.open(tuple(from, to, [own, service]), bytes);
        self.close(hosts)
    }

    /// Raises a severe alert on the request of a flow, or at its timeout. Returns the number of the alert.
    fn plant(&mut self, conversation: &Conversation, is_late: bool) -> usize {
        let (number, frames) = (self.planted.alerts.len(), &conversation.frames);
        self.planted.alerts.push(Alert {
            conversation: number,
            frame: 3,
            time_ns: if is_late { self.now_ns } else { frames[3].stamp_ns },
            flow_start_ns: Some(frames[0].stamp_ns),
            is_late,
            rule: 1,
            ..Alert::default()
        });
        self.planted.conversations.push(conversation.clone());
        let mut raised = event(&self.planted, number);
        raised.context.each_host = !is_late;
        self.events.push(raised);
        number
    }

    /// An alert of a noisy rule, which needs the other flows between its hosts.
    fn raise_minor(&mut self, conversation: Conversation) {
        let number = self.plant(&conversation, false);
        self.planted.alerts.truncate(number);
        self.planted.conversations.truncate(number);
        let (id, raised) = (self.next(), self.events.last_mut().unwrap());
        (raised.serial, raised.fingerprint) = (u64::MAX, format!("minor {id}"));
        raised.terms.rule = ArchiveRule {
            severity: 3,
            id: 9000 + id % 3,
        };
        raised.context = ContextScope {
            each_host: false,
            between_hosts: true,
        };
    }

    /// The attack is at its densest around the intrusion. Large frames make up the rest of these bytes.
    fn attack(&mut self, attack: Attack, is_near_alert: bool, bytes: usize) {
        let until_bytes = self.sent_bytes + bytes;
        for _ in 0..if is_near_alert { 150 } else { 1 } {
            let n = self.next();
            match attack {
                Attack::RepeatedSyn => {}
                Attack::ForgedSyns => {
                    let forged = tuple(anyone(n), VICTIM, [port(n), 22]);
                    self.send_one(forged, &forged.tcp([n, 0], SYN, 0));
                    let reply = forged.sent_by(1);
                    self.send_one(reply, &reply.tcp([1, n + 1], SYN | ACK, 0));
                }
                Attack::Scan => {
                    for probe in [
                        tuple(VICTIM, anyone(n), [61_000, 445]),
                        tuple(INTRUDER, VICTIM, [61_000, port(n)]),
                    ] {
                        self.send_one(probe, &probe.tcp([n, 0], SYN, 0));
                    }
                }
                Attack::TinyFlowsFromFew => drop(self.connect(anyone(n % 8), VICTIM, 22, 1)),
                Attack::TinyFlowsFromMany => drop(self.connect(anyone(n), VICTIM, 80, 1)),
                Attack::MinorAlerts if is_near_alert && n.is_multiple_of(8) => {
                    let hosts = self.open(tuple(anyone(n), VICTIM, [port(n), 80]), 10);
                    self.raise_minor(hosts.conversation);
                }
                Attack::MinorAlerts => {}
            }
        }
        if attack == Attack::MinorAlerts {
            for _ in 0..2 {
                let from = anyone(self.next());
                let noisy = self.connect(from, VICTIM, 80, BULK_BYTES);
                self.raise_minor(noisy);
            }
        }
        while self.sent_bytes < until_bytes {
            let n = self.next();
            match attack {
                Attack::RepeatedSyn => {
                    let same = tuple(INTRUDER, VICTIM, [1234, 9]);
                    self.send_one(same, &same.tcp([1, 0], SYN, BULK_BYTES));
                }
                Attack::ForgedSyns | Attack::Scan | Attack::MinorAlerts => {
                    let to = if attack == Attack::ForgedSyns {
                        VICTIM
                    } else {
                        [10, 0, n as u8, (n >> 8) as u8]
                    };
                    let flood = Tuple {
                        protocol: UDP,
                        ..tuple(anyone(n), to, [port(n), port(7 * n)])
                    };
                    self.send_one(flood, &flood.datagram(&[0; BULK_BYTES]));
                }
                Attack::TinyFlowsFromFew => drop(self.connect(anyone(n % 8), VICTIM, 22, BULK_BYTES)),
                Attack::TinyFlowsFromMany => drop(self.connect(anyone(n), VICTIM, 80, BULK_BYTES)),
            }
        }
    }

    /// Plays the frames of this step, and lets the rest of a period pass. A kill comes two seconds after the alerts.
    fn finish_step(&mut self, period_ns: u64, is_killed: bool) {
        self.wire.sort_by_key(|(ns, _)| *ns);
        let last_ns = self.wire.last().map_or(self.now_ns, |(ns, _)| *ns);
        for (ns, bytes) in self.wire.drain(..) {
            self.sensor.offer(0, ns, bytes, false);
        }
        let ticks = if is_killed || !self.events.is_empty() {
            8
        } else {
            2
        };
        for tick in 1..=ticks {
            let receipts = self
                .sensor
                .advance_to(last_ns + tick * 2 * SECOND / ticks, &mut self.events);
            self.receipts
                .extend(receipts.into_iter().filter(|receipt| receipt.serial != u64::MAX));
        }
        if is_killed {
            self.sensor.kill();
            let disk = self.sensor.at_kill.take().unwrap();
            self.sensor = Sensor::start_with(SIZES, &self.planted, &disk, last_ns + 5 * SECOND);
        }
        self.now_ns += period_ns;
    }

    fn export(&self, number: usize, with_context: bool) -> ExportedFile {
        let file = export(&self.planted, number, &self.sensor, with_context, self.now_ns).unwrap();
        assert_eq!(file.objections, [""; 0]);
        file
    }

    /// How long ago the oldest of these flows was, from which on the stores have each of them whole.
    fn reach_ns(&self, flows: &[Conversation]) -> u64 {
        let stored = BTreeSet::from_iter(
            self.sensor
                .stored_frames(&(self.now_ns - DAY_STEPS * STEP_NS..self.now_ns)),
        );
        let is_stored = |frame: &SentFrame| stored.contains(&(frame.stamp_ns, frame.bytes.clone()));
        let oldest = flows
            .iter()
            .rev()
            .take_while(|flow| flow.frames.iter().all(is_stored))
            .last();
        oldest.map_or(0, |flow| self.now_ns - flow.frames[0].stamp_ns)
    }
}

/// What a run has left: each severe alert with the steps of its intrusion, and the reach of the quiet host on each day.
#[derive(Default)]
struct Outcome {
    intrusions: Vec<(usize, Vec<Conversation>)>,
    reaches_ns: Vec<u64>,
    honest_bytes: usize,
}

fn live(site: &mut Site, days: u64, attack_of: impl Fn(u64) -> Option<Attack>) -> Outcome {
    let (mut outcome, mut quiet_flows, mut shell) = (Outcome::default(), Vec::new(), None);
    let (mut steps, mut alert) = (Vec::new(), 0);
    for (day, step) in (0..days).flat_map(|day| (0..DAY_STEPS).map(move |step| (day, step))) {
        let before_bytes = site.sent_bytes;
        let host = [10, 0, 1, step as u8 % 20];
        site.connect(host, [198, 51, 100, step as u8 % 50], 443, 200);
        if step % 20 == 1 {
            quiet_flows.push(site.connect(QUIET_HOST, [198, 51, 100, 200], 443, 300));
        }
        match step.checked_signed_diff(ALERT_STEP).unwrap() {
            -18 | 6 => steps.push(site.connect([203, 0, 113, 77], VICTIM, 22, 1500)),
            -2 | 18 => steps.push(site.connect(VICTIM, [203, 0, 113, 50], 50_050, 1500)),
            0 => {
                let own = port(site.next());
                let hosts = site.open(tuple(INTRUDER, VICTIM, [own, 80]), 1500);
                alert = site.plant(&hosts.conversation, false);
                shell = Some(hosts);
            }
            2 => site.planted.conversations[alert] = site.close(shell.take().unwrap()),
            19 => outcome.intrusions.push((alert, std::mem::take(&mut steps))),
            _ => {}
        }
        outcome.honest_bytes += site.sent_bytes - before_bytes;
        if let Some(attack) = attack_of(day) {
            let due_bytes = (101 * outcome.honest_bytes).saturating_sub(site.sent_bytes);
            site.attack(attack, step.abs_diff(ALERT_STEP) <= 20, due_bytes.min(400_000));
        }
        // Each attack meets a kill in every second round.
        let is_killed = step == ALERT_STEP && (day + day / ATTACKS.len() as u64).is_multiple_of(2);
        site.finish_step(STEP_NS, is_killed);
        if step == DAY_STEPS - 1 {
            outcome.reaches_ns.push(site.reach_ns(&quiet_flows));
        }
    }
    outcome
}

#[test]
fn noise_erases_no_intrusion_and_leaves_a_quiet_host_a_quarter_of_its_reach() {
    let days = crate::variable("TRAWL_SIMULATION_DAYS").unwrap_or(ATTACKS.len() as u64);
    let undisturbed_ns = live(&mut Site::new(), 1, |_| None).reaches_ns[0];
    let (mut site, attack_of) = (Site::new(), |day: u64| ATTACKS[day as usize % ATTACKS.len()]);
    let outcome = live(&mut site, days, |day| Some(attack_of(day)));
    let hours = |ns: &u64| *ns as f64 / 3600e9;
    println!(
        "{} honest bytes of {}; hours of reach: {:.1} without noise, {:.1?} with it",
        outcome.honest_bytes,
        site.sent_bytes,
        hours(&undisturbed_ns),
        Vec::from_iter(outcome.reaches_ns.iter().map(hours))
    );
    assert!(site.sent_bytes >= 100 * outcome.honest_bytes);
    assert!(outcome.reaches_ns.iter().all(|ns| 4 * ns >= undisturbed_ns));
    assert_eq!(site.receipts.len() as u64, days);
    assert!(
        site.receipts
            .iter()
            .all(|receipt| receipt.outcome == ArchiveOutcome::Whole)
    );
    for (day, (alert, steps)) in (0..).zip(&outcome.intrusions) {
        let (file, attack) = (site.export(*alert, true), attack_of(day));
        assert!(
            has_all(&file, &site.planted.conversations[*alert].frames),
            "day {day}: {attack:?}"
        );
        let kept = Vec::from_iter(steps.iter().map(|step| has_all(&file, &step.frames)));
        assert_eq!(
            kept, [true; 4],
            "day {day}: {attack:?}: {:?}",
            file.manifest.context
        );
    }
    let losses = site.sensor.target.archive.status(Sensor::tap()).losses;
    assert!(!losses.is_empty() && losses.iter().all(|loss| loss.cause == ArchiveLossCause::Evicted));
}

#[test]
fn late_alerts_say_whose_flows_gave_way() {
    let (mut site, mut flows) = (Site::new(), Vec::new());
    for step in 0..60 {
        if step == 50 {
            flows.push(site.connect(QUIET_HOST, [198, 51, 100, 200], 443, 300));
            flows.extend(
                (0..40)
                    .map(|_| site.connect(INTRUDER, VICTIM, 80, BULK_BYTES))
                    .last(),
            );
        }
        (0..60).for_each(|_| drop(site.connect(INTRUDER, VICTIM, 80, BULK_BYTES)));
        site.finish_step(3 * SECOND, false);
    }
    let status = site.sensor.rings_on_disk[0].flows_status(site.now_ns);
    assert_eq!(status.problem, None);
    let text = status.gave_way.unwrap();
    assert!(
        text.ends_with("loudest hosts give way, lately most of 203.0.113.9"),
        "{text}"
    );
    // The memory has the flows no longer.
    site.finish_step(10 * SECOND, true);
    let alerts = Vec::from_iter(flows.iter().map(|flow| site.plant(flow, true)));
    (0..2).for_each(|_| site.finish_step(3 * SECOND, false));
    let [quiet, loud] = [0, 1].map(|flow| site.export(alerts[flow], false));
    let gave_way = |file: &ExportedFile| {
        file.manifest
            .omissions
            .iter()
            .any(|gap| gap.cause == OmissionCause::GaveWay)
    };
    assert!(has_all(&quiet, &flows[0].frames) && !gave_way(&quiet));
    assert!(!has_all(&loud, &flows[1].frames) && gave_way(&loud));
}

#[test]
fn kill_after_a_scan_costs_a_severe_alert_neither_its_flow_nor_its_context() {
    let mut site = Site::new();
    for _ in 0..10 {
        for _ in 0..300 {
            let n = site.next();
            let probed = site.open(tuple(anyone(n), [10, 0, 0, 50], [30_000, 80]), 10);
            site.raise_minor(probed.conversation);
        }
        site.finish_step(3 * SECOND, false);
    }
    let mut shell = site.open(tuple(INTRUDER, VICTIM, [40_000, 4444]), 10);
    let alert = site.plant(&shell.conversation, false);
    site.finish_step(3 * SECOND, false);
    // More than the flow history has of a flow.
    let sent = shell.conversation.frames.len();
    shell.now_ns = site.now_ns + MS;
    (0..20).for_each(|_| shell.send_acknowledged(1, BULK_BYTES));
    site.send(&shell.conversation.frames[sent..]);
    site.finish_step(10 * SECOND, true);
    let (shell, step) = (
        site.close(shell),
        site.connect(VICTIM, [203, 0, 113, 50], 443, 300),
    );
    (0..60).for_each(|_| site.finish_step(STEP_NS, false));
    site.sensor.stop();
    let file = site.export(alert, true);
    assert!(has_all(&file, &shell.frames) && has_all(&file, &step.frames));
}

#[test]
fn without_a_disk_a_flood_leaves_the_steps_in_memory() {
    for attack in ATTACKS {
        let mut site = Site::new();
        site.planted.has_disk = false;
        let sizes = Sizes {
            flow_memory_bytes: 8 << 20,
            ..SIZES
        };
        site.sensor = Sensor::start_with(sizes, &site.planted, &DiskImage::default(), BOOT_NS);
        let (mut steps, mut alert) = (Vec::new(), 0);
        for step in 0..70 {
            match step {
                22 | 50 => steps.push(site.connect(VICTIM, [203, 0, 113, 50], 50_050, 300)),
                40 => {
                    let exploit = site.connect(INTRUDER, VICTIM, 80, 300);
                    alert = site.plant(&exploit, false);
                }
                _ => {}
            }
            site.attack(attack, true, 1_500_000);
            site.finish_step(STEP_NS, false);
        }
        let file = site.export(alert, true);
        assert_eq!(
            Vec::from_iter(steps.iter().map(|step| has_all(&file, &step.frames))),
            [true; 2],
            "{attack:?}"
        );
    }
}

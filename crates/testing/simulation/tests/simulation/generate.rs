//! Makes a scenario from a seed: conversations, the alerts that Suricata would raise on them, and disturbances.

use fastrand::Rng;

use crate::conversation;
use crate::scenario::Disturbance::{Bulk, Churn, FlowFlood, PowerCut, Restart, RingFull};
use crate::scenario::{
    Alert, BOOT_NS, CLOSED_TIMEOUT, Capture, CaptureKind, DATAGRAM_TIMEOUT, MS, Naming, RESERVATION_NS, Role,
    SECOND, Scenario, TCP_TIMEOUT,
};
use crate::wire::TCP;

pub fn scenario(seed: u64, has_disk: bool) -> Scenario {
    let rng = &mut Rng::with_seed(seed);
    let mut scenario = Scenario {
        queues: rng.usize(1..5),
        max_flow_bytes: if rng.u8(..4) == 0 { 64 << 10 } else { 4 << 20 },
        has_disk,
        has_context: false,
        has_history_on_disk: false,
        captures: vec![],
        conversations: Vec::from_iter((1..=12).map(|number| {
            conversation::random(
                number,
                BOOT_NS - 30 * SECOND + rng.u64(..600 * SECOND),
                false,
                rng,
            )
        })),
        alerts: vec![],
        disturbances: vec![],
    };
    scenario.alerts = (0..20).filter_map(|_| alert(&scenario, rng)).collect();
    let kinds = match has_disk {
        true => [
            Churn,
            Restart,
            Churn,
            Bulk,
            FlowFlood,
            *rng.choice(&[RingFull, PowerCut]).unwrap(),
        ],
        false => [Bulk, FlowFlood, FlowFlood, RingFull, Restart, PowerCut],
    };
    let kinds = &kinds[..rng.choice([1, 3, 4, 6, 6]).unwrap()];
    for _ in 0..rng.u8(..12) {
        // Close to a frame or an alert, where it does most harm.
        let alert = rng.choice(&scenario.alerts).unwrap();
        let near_ns = if rng.bool() {
            alert.arrival_ns
        } else {
            rng.choice(scenario.flow(alert)).unwrap().stamp_ns
        };
        let mut span = || {
            let most = rng.choice([3 * MS, SECOND, 30 * SECOND]).unwrap();
            rng.u64(1..most)
        };
        let from_ns = (near_ns + span() - span()).max(BOOT_NS + 10 * SECOND);
        let mut period = from_ns..from_ns + span();
        if !scenario.has(
            &[Restart, PowerCut],
            period.start - 10 * SECOND..period.end + 10 * SECOND,
        ) {
            let kind = *rng.choice(kinds).unwrap();
            if kind == Churn {
                period.end = period.start + 10 * SECOND;
            }
            scenario.disturbances.push((kind, period));
        }
    }
    scenario
}

/// The scenario of a seed, with unusual connections, contexts, captures and the history on disk. These have random numbers of
/// their own, so that the rare cases of known seeds remain.
pub fn full_scenario(seed: u64) -> Scenario {
    let (mut scenario, rng) = (scenario(seed, seed % 2 == 1), &mut Rng::with_seed(!seed));
    (scenario.has_history_on_disk, scenario.has_context) = (seed.is_multiple_of(3), seed.is_multiple_of(5));
    let restart_ns = BOOT_NS + rng.u64(50 * SECOND..600 * SECOND);
    if scenario.has_history_on_disk
        && !scenario.has(
            &[Restart, PowerCut],
            restart_ns - 10 * SECOND..restart_ns + 11 * SECOND,
        )
    {
        let kind = rng.choice([Restart, PowerCut]).unwrap();
        scenario
            .disturbances
            .push((kind, restart_ns..restart_ns + SECOND));
    }
    // Shortly before a disturbance, so that a later capture needs another store than the history in memory.
    let near = |scenario: &Scenario, rng: &mut Rng| {
        let disturbance = rng.choice(&scenario.disturbances);
        disturbance.map_or(BOOT_NS + 100 * SECOND, |(_, period)| period.start) - rng.u64(..20 * SECOND)
    };
    for number in 13..16 {
        let start_ns = if rng.bool() {
            near(&scenario, rng)
        } else {
            BOOT_NS + rng.u64(..600 * SECOND)
        };
        scenario
            .conversations
            .push(conversation::random(number, start_ns, true, rng));
        let alerts = Vec::from_iter((0..2).filter_map(|_| alert_in(&scenario, usize::from(number) - 1, rng)));
        scenario.alerts.extend(alerts);
    }
    for number in 16..19 {
        let start_ns = near(&scenario, rng);
        scenario
            .conversations
            .push(conversation::mirrored_twice(number, start_ns, rng));
    }
    scenario.captures = (0..8)
        .filter_map(|_| capture(&scenario, near(&scenario, rng), rng))
        .collect();
    scenario
}

/// A capture whose window includes the time `near_ns`, unless the capture is of an event.
fn capture(scenario: &Scenario, near_ns: u64, rng: &mut Rng) -> Option<Capture> {
    let span = |rng: &mut Rng| {
        let most_ms = rng.choice([2000, 30_000, 30_000, 300_000]).unwrap();
        rng.u64(1000..most_ms) * MS
    };
    let (mut pre_trigger_ns, mut duration_ns, later_ns) = (span(rng), span(rng).min(40 * SECOND), span(rng));
    let mut conversations = Vec::from_iter((0..scenario.conversations.len()).filter(|_| rng.bool()));
    conversations.push(scenario.conversations.len() - 1);
    let (kind, asked_ns) = match rng.u8(..3) {
        0 => {
            pre_trigger_ns += later_ns;
            (CaptureKind::Manual, near_ns + later_ns)
        }
        1 => {
            let from_ns = near_ns - pre_trigger_ns;
            duration_ns += std::mem::take(&mut pre_trigger_ns);
            (CaptureKind::Period { from_ns }, from_ns + duration_ns + later_ns)
        }
        _ => {
            let numbers = 0..scenario.alerts.len();
            let exact = numbers.filter(|number| scenario.alerts[*number].naming == Naming::Exact);
            let exact = Vec::from_iter(exact);
            let after_noise = exact.iter().filter(|number| {
                let time_ns = scenario.alerts[**number].time_ns;
                scenario.has(&[Bulk, Churn, FlowFlood], time_ns - pre_trigger_ns..time_ns)
            });
            let alert = *rng.choice(Vec::from_iter(after_noise)).or(rng.choice(&exact))?;
            let others_pre_trigger_ns = pre_trigger_ns;
            pre_trigger_ns += if rng.bool() { span(rng) } else { 0 };
            conversations.push(scenario.alerts[alert].conversation);
            (
                CaptureKind::Event {
                    alert,
                    others_pre_trigger_ns,
                },
                scenario.alerts[alert].arrival_ns + rng.u64(..later_ns / 8),
            )
        }
    };
    let has_filter = matches!(kind, CaptureKind::Period { .. }) || rng.u8(..3) > 0;
    let delay_ns = [0, rng.u64(..RESERVATION_NS), RESERVATION_NS + SECOND][rng.usize(..3)];
    (asked_ns > BOOT_NS).then(|| Capture {
        kind,
        asked_ns,
        is_reserved: delay_ns > 0 && !matches!(kind, CaptureKind::Period { .. }) && rng.u8(..4) > 0,
        start_ns: asked_ns + delay_ns,
        pre_trigger_ns,
        duration_ns,
        conversations: has_filter.then_some(conversations),
        has_noise: !has_filter || rng.u8(..3) == 0,
        max_size: rng.choice([256 << 10, 1 << 20, 64 << 20]).unwrap(),
        snaplen: rng.choice([0, 0, 96]).unwrap(),
        drops_duplicates: rng.bool(),
    })
}

pub fn alert(scenario: &Scenario, rng: &mut Rng) -> Option<Alert> {
    alert_in(scenario, rng.usize(..scenario.conversations.len()), rng)
}

fn alert_in(scenario: &Scenario, number: usize, rng: &mut Rng) -> Option<Alert> {
    let conversation = &scenario.conversations[number];
    let mut alert = Alert {
        conversation: number,
        frame: rng.usize(..conversation.frames.len()),
        rule: rng.u32(1..3),
        ..Alert::default()
    };
    let trigger = Some(scenario.trigger(&alert))
        .filter(|frame| !frame.hides_inner_flow && !matches!(frame.role, Role::Unmirrored | Role::Forged))?;
    alert.naming = match rng.u8(..20) {
        _ if conversation.tunnel.is_some() && (trigger.connection.is_none() || rng.bool()) => Naming::Outer,
        _ if trigger.connection.is_none() => Naming::Addressless,
        _ if trigger.role == Role::Portless => Naming::Portless,
        0 => Naming::Foreign,
        1 | 2 if conversation.tuple.protocol == TCP => Naming::Forwarded,
        _ => Naming::Exact,
    };
    let timeout = if scenario.named(&alert).protocol == TCP {
        TCP_TIMEOUT
    } else {
        DATAGRAM_TIMEOUT
    };
    let mut flow = scenario.flow(&alert);
    flow.retain(|frame| frame.role != Role::Unmirrored);
    let tracked = flow
        .chunk_by(|one, next| next.stamp_ns - one.stamp_ns <= timeout)
        .find(|frames| frames.last().unwrap().stamp_ns >= trigger.stamp_ns)?;
    // EVE has microseconds.
    let logged = |ns: u64| ns - ns % 1000;
    alert.time_ns = logged(trigger.stamp_ns);
    if !matches!(alert.naming, Naming::Portless | Naming::Addressless) {
        let missed = if rng.u8(..8) == 0 {
            rng.usize(..tracked.len())
        } else {
            0
        };
        alert.flow_start_ns = Some(logged(tracked[missed].stamp_ns).min(alert.time_ns));
        alert.is_late = rng.u8(..4) == 0;
    }
    if alert.is_late {
        let last = tracked.last()?;
        let is_closed = last.role == Role::Closing && timeout == TCP_TIMEOUT;
        alert.frame = conversation
            .frames
            .iter()
            .position(|frame| frame.stamp_ns == last.stamp_ns)?;
        alert.time_ns = logged(last.stamp_ns + if is_closed { CLOSED_TIMEOUT } else { timeout });
    }
    alert.logs_frame = !alert.is_late && rng.bool();
    let most_delay = rng.choice([5 * MS, SECOND, 20 * SECOND])?;
    alert.arrival_ns = (alert.time_ns + rng.u64(MS..most_delay)).max(BOOT_NS);
    alert.early_export_ns = (rng.u8(..3) == 0).then(|| alert.arrival_ns + (SECOND << rng.u8(..11)));
    Some(alert)
}

//! Makes a scenario from a seed: conversations, the alerts that Suricata would raise on them, and disturbances.

use fastrand::Rng;

use crate::conversation;
use crate::scenario::Disturbance::{Bulk, Churn, FlowFlood, PowerCut, Restart, RingFull};
use crate::scenario::{
    Alert, BOOT_NS, CLOSED_TIMEOUT, DATAGRAM_TIMEOUT, MS, Naming, Role, SECOND, Scenario, TCP_TIMEOUT,
};
use crate::wire::TCP;

pub fn scenario(seed: u64, has_disk: bool) -> Scenario {
    let rng = &mut Rng::with_seed(seed);
    let mut scenario = Scenario {
        queues: rng.usize(1..5),
        max_flow_bytes: if rng.u8(..4) == 0 { 64 << 10 } else { 4 << 20 },
        has_disk,
        has_context: false,
        conversations: Vec::from_iter((1..=12).map(|number| {
            conversation::random(number, BOOT_NS - 30 * SECOND + rng.u64(..600 * SECOND), rng)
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

pub fn alert(scenario: &Scenario, rng: &mut Rng) -> Option<Alert> {
    let number = rng.usize(..scenario.conversations.len());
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

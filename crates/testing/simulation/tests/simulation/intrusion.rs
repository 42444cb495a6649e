//! An intrusion of four steps with one alert, among the flows of other hosts. The oracle of its context is the list of steps.

use fastrand::Rng;
use trawl_artifact::context::ContextPart;
use trawl_artifact::omission::OmissionCause;

use crate::conversation::Hosts;
use crate::export::ExportedFile;
use crate::run::run;
use crate::scenario::Disturbance::{Churn, PowerCut, Restart};
use crate::scenario::{Alert, BOOT_NS, Conversation, Disturbance, MS, SECOND, Scenario, SentFrame};
use crate::wire::{TCP, Tuple};

const ALERT_NS: u64 = BOOT_NS + 2000 * SECOND;
const VICTIM: [u8; 4] = [10, 0, 0, 5];
const SERVER: [u8; 4] = [198, 51, 100, 9];
/// The conversations of the scenario that are steps of the intrusion. The first has the alert.
const STEPS: usize = 4;

fn at(seconds: i64) -> u64 {
    ALERT_NS.saturating_add_signed(seconds * SECOND as i64)
}

fn connection(client: [u8; 4], server: [u8; 4], port: u16, ns: u64) -> Conversation {
    let tuple = Tuple {
        addresses: [client.into(), server.into()],
        protocol: TCP,
        ports: Some([port, 7000]),
    };
    let mut hosts = Hosts::new(tuple, ns);
    hosts.handshake(0);
    (0..2).for_each(|side| hosts.send_acknowledged(side, 300));
    hosts.close(0);
    hosts.conversation
}

fn intrusion(disturbances: &[(Disturbance, i64)]) -> Scenario {
    let conversations = vec![
        connection(VICTIM, SERVER, 40_000, at(0)),
        connection(VICTIM, [10, 0, 0, 53], 40_001, at(-540)),
        connection(VICTIM, [203, 0, 113, 4], 40_002, at(-60)),
        connection(VICTIM, [10, 0, 0, 6], 40_003, at(540)),
        connection(VICTIM, SERVER, 40_004, at(-700)),
        connection(VICTIM, SERVER, 40_005, at(700)),
        connection([10, 0, 0, 7], [10, 0, 0, 53], 40_006, at(5)),
    ];
    let [start_ns, time_ns] = [0, 3].map(|frame| conversations[0].frames[frame].stamp_ns);
    Scenario {
        queues: 2,
        max_flow_bytes: 4 << 20,
        has_disk: true,
        has_context: true,
        has_history_on_disk: false,
        captures: vec![],
        conversations,
        alerts: vec![Alert {
            frame: 3,
            time_ns,
            flow_start_ns: Some(start_ns),
            arrival_ns: time_ns + MS,
            ..Alert::default()
        }],
        disturbances: Vec::from_iter(
            disturbances
                .iter()
                .map(|(kind, second)| (*kind, at(*second)..at(second + 5))),
        ),
    }
}

fn has(file: &ExportedFile, frame: &SentFrame) -> bool {
    file.frames
        .iter()
        .any(|(ns, bytes)| (*ns, bytes) == (frame.stamp_ns, &frame.bytes))
}

/// The last file of the first alert, and which conversations it has whole. Each missing frame of a step must lie in a gap.
#[track_caller]
fn exported(scenario: &Scenario) -> (ContextPart, Vec<usize>) {
    let report = run(scenario);
    assert!(report.violations.is_empty(), "{}", report.violations.concat());
    for file in &report.files_with_context {
        assert_eq!(file.objections, [""; 0]);
        let context = file.manifest.context.as_ref().unwrap();
        let sent = scenario
            .conversations
            .iter()
            .flat_map(|conversation| &conversation.frames);
        let of_flow = scenario.conversations[0]
            .frames
            .iter()
            .filter(|frame| has(file, frame))
            .count();
        assert_eq!(sent.filter(|frame| has(file, frame)).count(), file.frames.len());
        assert_eq!(context.packets as usize, file.frames.len() - of_flow);
        for frame in scenario.conversations[1..STEPS]
            .iter()
            .flat_map(|step| &step.frames)
        {
            let time = jiff::Timestamp::from_nanosecond(frame.stamp_ns.into()).unwrap();
            let is_stated = context.gaps.iter().any(|gap| {
                gap.host == std::net::IpAddr::from(VICTIM) && (gap.from..gap.until).contains(&time)
            });
            assert!(
                has(file, frame) || is_stated || time >= context.until,
                "{time} {context:?}"
            );
        }
    }
    let file = report.files_with_context.last().unwrap();
    let is_whole = |number: &usize| {
        scenario.conversations[*number]
            .frames
            .iter()
            .all(|frame| has(file, frame))
    };
    (
        file.manifest.context.clone().unwrap(),
        (0..scenario.conversations.len()).filter(is_whole).collect(),
    )
}

#[test]
fn context_has_the_steps_of_ten_minutes_to_each_side_and_no_other_host() {
    let (context, whole) = exported(&intrusion(&[
        (Churn, -300),
        (Churn, -30),
        (Churn, 100),
        (Churn, 560),
    ]));
    assert_eq!(whole, [0, 1, 2, 3]);
    assert_eq!(context.shortfalls(), [""; 0]);
}

#[test]
fn restart_costs_a_context_only_its_own_seconds() {
    for kind in [Restart, PowerCut] {
        for second in [-300, 30, 300] {
            let (context, whole) = exported(&intrusion(&[(Churn, -30), (kind, second)]));
            assert_eq!(whole, [0, 1, 2, 3], "{kind:?} at {second}: {context:?}");
            assert_eq!(context.gaps.len(), 2, "{kind:?} at {second}: {context:?}");
            for gap in context.gaps {
                assert_eq!(gap.cause, OmissionCause::NotRecorded);
                assert!(
                    kind == PowerCut || gap.until.duration_since(gap.from).as_secs() < 8,
                    "{gap:?}"
                );
            }
        }
    }
}

#[test]
fn alert_at_the_timeout_has_the_context_of_its_traffic() {
    let mut scenario = intrusion(&[(Churn, 30), (Restart, 200), (Churn, 400)]);
    let alert = &mut scenario.alerts[0];
    (alert.is_late, alert.time_ns, alert.arrival_ns) = (true, at(600), at(601));
    assert_eq!(exported(&scenario).1, [0, 1, 2, 3]);
}

#[test]
fn early_export_has_the_past_and_says_that_more_follows() {
    let mut scenario = intrusion(&[(Churn, -30)]);
    scenario.alerts[0].early_export_ns = Some(at(3));
    exported(&scenario);
    let file = run(&scenario).files_with_context.remove(0);
    assert!(
        scenario.conversations[..3]
            .iter()
            .all(|step| step.frames.iter().all(|frame| has(&file, frame)))
    );
    assert!(
        file.manifest
            .context
            .unwrap()
            .shortfalls()
            .concat()
            .contains("export it again")
    );
}

#[test]
fn without_the_disk_a_context_keeps_its_steps_and_states_what_it_may_lack() {
    let scenario = Scenario {
        has_disk: false,
        ..intrusion(&[(Churn, -300), (Churn, -280)])
    };
    let (context, whole) = exported(&scenario);
    assert_eq!(whole, [0, 1, 2, 3]);
    assert!(context.shortfalls().concat().contains("no record of that time"));
}

#[test]
fn server_of_the_whole_site_does_not_pull_in_its_clients() {
    let mut scenario = intrusion(&[]);
    let first = scenario.conversations.len();
    let clients = (0..1000_u16).map(|number| {
        connection(
            [10, 1, (number >> 8) as u8, number as u8],
            SERVER,
            40_000,
            at(i64::from(number) - 500),
        )
    });
    scenario.conversations.extend(clients);
    let (context, whole) = exported(&scenario);
    assert_eq!(whole[..STEPS], [0, 1, 2, 3]);
    assert!(
        whole.iter().filter(|number| **number >= first).count() < 300,
        "{}",
        whole.len()
    );
    assert!(
        context
            .gaps
            .iter()
            .all(|gap| (gap.host, gap.cause) == (SERVER.into(), OmissionCause::NoRoomForOtherFlows))
    );
    assert!(!context.gaps.is_empty());
}

#[test]
fn busy_server_keeps_the_nearest_of_the_flows_that_it_begins() {
    let mut scenario = intrusion(&[]);
    let clients =
        (0..20).map(|number| connection([10, 1, 0, number], VICTIM, 40_000, at(i64::from(number) - 10)));
    scenario.conversations.extend(clients);
    let first = scenario.conversations.len();
    let queries = (0..400_u16).map(|number| {
        connection(
            VICTIM,
            [10, 0, 0, 9],
            41_000 + number,
            at(3 * i64::from(number) - 599),
        )
    });
    scenario.conversations.extend(queries);
    let (_, whole) = exported(&scenario);
    let queries = Vec::from_iter(whole.iter().filter_map(|number| number.checked_sub(first)));
    assert!(whole.contains(&2), "{whole:?}");
    assert!((140..260).all(|number| queries.contains(&number)), "{queries:?}");
    assert!(queries.len() <= 128, "{queries:?}");
}

#[test]
fn no_disturbance_hides_a_step_without_a_stated_gap() {
    for seed in 0..20 {
        let mut rng = Rng::with_seed(seed);
        let kinds = [
            Churn,
            Restart,
            PowerCut,
            Disturbance::FlowFlood,
            Disturbance::Bulk,
        ];
        let disturbances =
            [-540, -60, 100, 540].map(|second| (rng.choice(kinds).unwrap(), second + rng.i64(-6..6)));
        let mut scenario = intrusion(&disturbances);
        scenario.alerts[0].early_export_ns = Some(at(rng.i64(2..700)));
        println!("seed {seed}: {disturbances:?}");
        exported(&scenario);
    }
}

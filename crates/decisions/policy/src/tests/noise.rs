//! Random alerts, limits and failures, against a model of what each capture file contains.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use trawl_artifact::join::Coverage;

use super::*;

const HOUR_MS: u64 = 3_600_000;
const PRE_TRIGGER_MS: u64 = 10_000;
const COOLDOWN_MS: u64 = 60_000;
const TEMPLATES: [&str; 5] = [
    "host {{source.ip}} and host {{destination.ip}}",
    "src host {{source.ip}}",
    "port {{source.port}} and port {{destination.port}}",
    "port 1000",
    "",
];

#[derive(Clone, Copy, Debug)]
struct Alert {
    at: u64,
    host: u8,
    port: u16,
    vlan: u16,
    rule: u32,
    is_reply: bool,
    flow_age: u64,
    on_second_node: bool,
}

impl Alert {
    fn source(&self) -> u8 {
        if self.is_reply { 9 } else { self.host }
    }

    fn flow(&self) -> (u8, u16, u16) {
        (self.host, self.port, self.vlan)
    }

    fn event(&self) -> Event {
        let mut ends =
            [(self.host, self.port), (9, 443)].map(|(host, port)| (format!("10.0.0.{host}"), port));
        ends.rotate_left(self.is_reply.into());
        let mut event = alert(
            self.at,
            json!({
                "src_ip": ends[0].0, "src_port": ends[0].1, "dest_ip": ends[1].0, "dest_port": ends[1].1, "vlan": [self.vlan],
                "alert": {"signature_id": self.rule}, "flow": {"start": at(self.at - self.flow_age)},
            }),
        );
        if self.on_second_node {
            event.node = "sensor-2".into();
        }
        event
    }
}

#[derive(Clone, Copy, Debug)]
struct Settings {
    template: usize,
    snaplen: u32,
    duration_ms: u64,
    /// Per hour, rule and source.
    limits: [Option<usize>; 3],
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The job's status does not show it.
    Full,
    /// The newest file has nothing from before its own alert.
    ShortHistory,
    Failed,
    DaemonSilent,
    Restart,
}

struct File {
    job: CaptureJob,
    policy: usize,
    settings: Settings,
    alert: Alert,
    from: u64,
    until: u64,
    has_failed: bool,
    was_asked: bool,
    named: Vec<String>,
}

impl File {
    fn contains(&self, other: &Alert, snaplen: u32) -> bool {
        let own = &self.alert;
        let is_selected = [
            own.host == other.host,
            own.source() == other.source(),
            own.port == other.port,
            other.port == 1000,
            true,
        ][self.settings.template];
        let reach = if own.flow() == other.flow() {
            self.job.spec.effective_pre_trigger().as_millis() as u64
        } else {
            PRE_TRIGGER_MS
        };
        is_selected
            && !self.has_failed
            && own.on_second_node == other.on_second_node
            && [0, snaplen].contains(&self.settings.snaplen)
            && own.at - reach <= other.at - other.flow_age
            && (self.from..self.until).contains(&other.at)
    }
}

fn settings() -> impl Strategy<Value = Settings> {
    let limits = (1..12_usize, option::of(1..4_usize), option::of(1..6_usize));
    (
        0..TEMPLATES.len(),
        prop_oneof![Just(0), Just(96)],
        prop_oneof![Just(5000), Just(300_000)],
        limits,
    )
        .prop_map(
            |(template, snaplen, duration_ms, (hour, rule, source))| Settings {
                template,
                snaplen,
                duration_ms,
                limits: [Some(hour), rule, source],
            },
        )
}

/// `at` is the pause before it.
fn alerts() -> impl Strategy<Value = Alert> {
    let pause = prop_oneof![8 => 2..2000_u64, 3 => 2..100_000_u64, 1 => 2..HOUR_MS];
    let age = prop_oneof![3 => Just(0), 1 => 0..60_000_u64];
    (
        pause,
        1..3_u8,
        1000..1002_u16,
        1..3_u16,
        1..4_u32,
        any::<bool>(),
        age,
        prop::bool::weighted(0.1),
    )
        .prop_map(
            |(at, host, port, vlan, rule, is_reply, flow_age, on_second_node)| Alert {
                at,
                host,
                port,
                vlan,
                rule,
                is_reply,
                flow_age,
                on_second_node,
            },
        )
}

fn start(policies: &[Settings], files: &[File]) -> Engine {
    let tap = ResolvedTap {
        nodes: [NODE.into(), "sensor-2".into()].into(),
        ..ResolvedTap::on_node(TAP, NODE)
    };
    let mut engine = Engine::default();
    engine.set_policies(policies.iter().enumerate().map(|(number, settings)| {
        let [hour, rule, source] = settings.limits;
        let spec = json!({
            "capture": {"filterTemplate": TEMPLATES[settings.template], "snaplen": settings.snaplen, "duration": format!("{}ms", settings.duration_ms)},
            "rateLimit": {"maxCapturesPerHour": hour, "maxCapturesPerRule": rule, "maxCapturesPerSource": source},
        });
        Policy::new(&object(ON_ALERTS, &number.to_string(), spec), Ok(tap.clone())).unwrap()
    }));
    files.iter().for_each(|file| engine.add_job(&file.job, at(0)));
    engine
}

fn named<'a>(files: &'a mut [File], name: &str) -> &'a mut File {
    files
        .iter_mut()
        .find(|file| file.job.metadata.name.as_deref() == Some(name))
        .unwrap()
}

fn is_limited(files: &[File], policy: usize, settings: Settings, alert: &Alert) -> bool {
    let recent = files
        .iter()
        .filter(|file| file.policy == policy && file.alert.at + HOUR_MS > alert.at);
    let counts = [
        recent.clone().count(),
        recent
            .clone()
            .filter(|file| file.alert.rule == alert.rule)
            .count(),
        recent
            .filter(|file| file.alert.source() == alert.source())
            .count(),
    ];
    counts
        .into_iter()
        .zip(settings.limits)
        .any(|(count, limit)| limit.is_some_and(|limit| count >= limit))
}

fn run(policies: &[Settings], steps: Vec<(Alert, Option<Fault>)>) {
    let (mut engine, mut files, mut millis) = (start(policies, &[]), Vec::<File>::new(), HOUR_MS);
    let mut covered: Vec<(String, Alert)> = Vec::new();
    for (mut alert, fault) in steps {
        match (fault, files.last_mut()) {
            (Some(Fault::Full), Some(file)) => file.until = file.until.min(millis + 1),
            (Some(Fault::ShortHistory), Some(file)) if !file.was_asked => file.from = file.alert.at,
            (Some(Fault::Failed), Some(file)) => {
                (file.has_failed, file.job.status) =
                    (true, serde_json::from_value(json!({"phase": "Failed"})).unwrap());
                engine.add_job(&file.job, at(millis));
            }
            (Some(Fault::Restart), _) => engine = start(policies, &files),
            _ => {}
        }
        millis += alert.at;
        alert.at = millis;
        let (event, now) = (alert.event(), at(millis));
        for (number, policy) in engine.select(&event).unwrap().into_iter().enumerate() {
            while let Some(request) = engine.join_request(&event, &policy, now) {
                let file = named(&mut files, &request.capture);
                let coverage = Coverage {
                    from: at(file.from),
                    until: at(file.until.min(millis + 1)),
                    is_final: file.until <= millis,
                };
                file.was_asked = true;
                file.named.extend(request.description.clone());
                let answer = Some(coverage).filter(|_| !matches!(fault, Some(Fault::DaemonSilent)));
                engine.add_answer(&event, &policy, &request, answer, now);
            }
            let settings = policies[number];
            match engine.decide(&event, &policy, now).unwrap() {
                Outcome::Created(mut job) => {
                    assert!(!is_limited(&files, number, settings, &alert));
                    job.metadata.creation_timestamp = serde_json::from_value(json!(now)).unwrap();
                    engine.add_job(&job, now);
                    covered.push((job.metadata.name.clone().unwrap(), alert));
                    files.push(File {
                        job: *job,
                        policy: number,
                        settings,
                        alert,
                        from: 0,
                        until: millis + settings.duration_ms,
                        has_failed: false,
                        was_asked: false,
                        named: vec![format!("{:032x}", event.id)],
                    });
                }
                Outcome::Duplicate {
                    job: name,
                    may_lack_start,
                } => {
                    let file = named(&mut files, &name);
                    assert_eq!(may_lack_start, file.from > alert.at - alert.flow_age);
                    assert!(
                        file.contains(&alert, settings.snaplen),
                        "{alert:?} is not in the file of {:?}",
                        file.alert
                    );
                    assert!(
                        file.named
                            .iter()
                            .any(|text| text.contains(&format!("{:032x}", event.id)))
                    );
                    covered.push((name, alert));
                }
                Outcome::Cooldown(name) => {
                    let file = named(&mut files, &name);
                    assert!(!file.has_failed && [0, settings.snaplen].contains(&file.settings.snaplen));
                    let is_repeated = |earlier: &Alert| {
                        (earlier.flow(), earlier.rule) == (alert.flow(), alert.rule)
                            && millis - earlier.at < COOLDOWN_MS
                    };
                    assert!(
                        covered
                            .iter()
                            .any(|(job, earlier)| *job == name && is_repeated(earlier))
                    );
                }
                Outcome::RateLimited(_) => assert!(is_limited(&files, number, settings, &alert)),
                other => panic!("{other}"),
            }
        }
    }
}

proptest! {
    #[test]
    fn limits_hold_and_no_duplicate_lacks_its_alert(
        policies in vec(settings(), 1..3),
        steps in vec((alerts(), option::weighted(0.2, prop::sample::select(&[Fault::Full, Fault::ShortHistory, Fault::Failed, Fault::DaemonSilent, Fault::Restart][..]))), 1..50),
    ) {
        run(&policies, steps);
    }
}

#[test]
fn storm_needs_few_answers_and_a_new_rule_is_still_named() {
    let mut engine = engine(ON_ALERTS, json!({}));
    let created =
        (0..1000).flat_map(|port| jobs(&mut engine, &alert(port, json!({"src_port": 1 + port})), at(port)));
    assert_eq!(created.count(), 1);
    let request = |rule| {
        engine.join_request(
            &alert(1000, json!({"alert": {"signature_id": rule}})),
            &engine.policies()[0],
            at(1000),
        )
    };
    assert_eq!(request(7), None);
    assert!(request(8).unwrap().description.unwrap().starts_with("rule 8 at "));
}

#[test]
fn job_without_a_node_covers_nothing_and_ends_its_cooldown_with_the_node() {
    let mut engine = Engine::default();
    let set_node = |engine: &mut Engine, node| {
        let policy = |name| {
            Policy::new(
                &object(ON_ALERTS, name, json!({})),
                Ok(ResolvedTap::on_node(TAP, node)),
            )
        };
        engine.set_policies(["a", "b"].map(|name| policy(name).unwrap()));
    };
    let outcomes = |engine: &mut Engine, millis| {
        let decided = engine
            .evaluate_all(&alert(millis, json!({})), at(millis))
            .unwrap();
        Vec::from_iter(decided.iter().map(|(_, outcome)| outcome.name()))
    };
    set_node(&mut engine, "elsewhere");
    assert_eq!(outcomes(&mut engine, 0), ["Created", "Cooldown"]);
    assert_eq!(outcomes(&mut engine, 1000), ["Cooldown", "Cooldown"]);
    set_node(&mut engine, NODE);
    assert_eq!(outcomes(&mut engine, 2000), ["Created", "Duplicate"]);
}

#[test]
fn connection_with_an_unknown_start_is_not_called_covered() {
    let mut engine = engine(ON_ALERTS, json!({}));
    let mut outcome = |port: u16, flow| {
        let event = alert(20_000 + u64::from(port), json!({"src_port": port, "flow": flow}));
        engine.evaluate_all(&event, event.time).unwrap()[0].1.to_string()
    };
    outcome(1, json!({}));
    assert!(outcome(2, json!({"start": at(20_000)})).starts_with("covered by"));
    assert!(outcome(3, json!({})).ends_with("may lack earlier packets of the flow"));
}

#[test]
fn ended_jobs_of_past_days_are_forgotten() {
    let mut engine = engine(ON_ALERTS, json!({}));
    let mut job = jobs(&mut engine, &alert(0, json!({})), at(0)).remove(0);
    for hour in 0..1000 {
        job.metadata.name = Some(hour.to_string());
        job.status =
            serde_json::from_value(json!({"phase": "Expired", "requestedAt": at(hour * HOUR_MS)})).unwrap();
        engine.add_job(&job, at(hour * HOUR_MS));
    }
    assert!((49..=52).contains(&engine.history.job_names().len()));
}

//! `dev/bench policy`: events per second of one core, and memory, by the number of policies.

use std::hint::black_box;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::{Value, json};
use trawl_events::category::CATEGORIES;
use trawl_events::event::Event;
use trawl_events::{Format, Normalized, Normalizer, Observation, Origin};
use trawl_policy::{Engine, Policy, ResolvedTap};
use trawl_worker::authenticate::SensorIdentity;
use trawl_worker::{batch, record};

const EVENTS: usize = 100_000;
const ROUNDS: usize = 5;
const POLICIES: [usize; 3] = [1, 100, 1000];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Workload {
    /// 5,000 rules of all categories on 1,000 flows. One policy in ten lists a category, the others five rules.
    Alerts,
    /// From 1,000 namespaces. Each policy lists one, and has a threshold.
    Drops,
    /// Equal alerts that every policy matches.
    Storm,
}

impl Workload {
    fn trigger(self, number: usize) -> Value {
        let lists = match self {
            Self::Alerts if number.is_multiple_of(10) => {
                json!({"severities": [1, 2], "categories": [CATEGORIES[number / 10 % CATEGORIES.len()].short_name]})
            }
            Self::Alerts => {
                json!({"severities": [1, 2, 3, 4], "ruleIDs": Vec::from_iter(number * 5..number * 5 + 5)})
            }
            Self::Storm => json!({"severities": [1]}),
            Self::Drops => {
                let threshold = json!({"count": 5, "window": "1m"});
                let lists = json!({"reasons": ["POLICY_DENIED"], "sourceNamespaces": [format!("n{number}")], "threshold": threshold});
                return json!({"type": "HubbleDrop", "hubbleDrop": lists});
            }
        };
        json!({"type": "SuricataAlert", "suricataAlert": lists})
    }

    fn engine(self, policies: usize) -> Engine {
        let mut engine = Engine::default();
        engine.set_policies((0..policies).map(|number| {
            let spec = json!({
                "tapRef": {"name": "tap"}, "armed": true, "trigger": self.trigger(number),
                "capture": {"duration": "1m", "maxSize": "1Mi", "filterTemplate": "host {{source.ip}} and host {{destination.ip}}"},
                "rateLimit": {"maxCapturesPerHour": 10, "cooldown": "1m"},
            });
            let policy = trawl_api::CapturePolicy::new(&format!("policy-{number}"), serde_json::from_value(spec).unwrap());
            Policy::new(&policy, Ok(ResolvedTap::on_node("tap", "node"))).unwrap()
        }));
        engine
    }

    /// An event as the worker receives it.
    fn encode(self, number: usize, time: Timestamp) -> Vec<u8> {
        let alert = alert(
            if self == Self::Storm {
                0
            } else {
                number * 7919 % 5000
            },
            time,
        );
        if let (Self::Drops, Some(flow)) = (self, &alert.flow) {
            let mut response =
                trawl_hubble::flow::encode("node", time, flow, 133, &format!("n{}", number % 1000));
            // Merges the field `uuid` into the flow.
            response.extend([&[0x0a, 39, 0x92, 0x02, 36], format!("{number:036}").as_bytes()].concat());
            return response;
        }
        serde_json::to_vec(&alert).unwrap()
    }

    fn decode(self, bytes: &[u8], sensor: &SensorIdentity, now: Timestamp) -> Event {
        match self {
            Self::Drops => trawl_hubble::flow::decode(bytes, now).unwrap(),
            _ => batch::check(bytes, sensor).unwrap().alerts.remove(0),
        }
    }
}

fn alert(rule: usize, time: Timestamp) -> Observation {
    let category = CATEGORIES[rule % CATEGORIES.len()].description;
    let line = json!({
        "timestamp": time, "event_type": "alert", "proto": "TCP", "community_id": "1:LQU9qZlK+B5F3KDmev6m5PMibrg=",
        "src_ip": format!("10.0.{}.{}", rule % 10, rule % 1000 / 10), "src_port": 40000, "dest_ip": "192.0.2.1", "dest_port": 443,
        "alert": {"signature_id": rule, "rev": 1, "severity": rule % 4 + 1, "category": category, "signature": "A message of usual length, as in public rules"},
    });
    match Normalizer::new(Origin::local("tap", "node")).normalize(
        &mut Format::Eve,
        line.to_string().as_bytes(),
        time,
    ) {
        Ok(Normalized::Observation(alert)) => alert,
        other => panic!("{other:?}"),
    }
}

fn resident_kib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .unwrap();
    line.trim_end_matches("kB").trim().parse().unwrap()
}

/// Events per second without and with decoding and the decision record, MiB of the engine, and jobs. In a process of its
/// own, so that memory is not reused. The first events fill the hourly limits, and are not timed.
fn measure(workload: Workload, policies: usize) -> [f64; 4] {
    trawl_serve::logs::LogArgs::default().init();
    let (now, sensor) = (
        Timestamp::now(),
        SensorIdentity {
            tap: Origin::local("tap", "node").tap,
            node: "node".into(),
        },
    );
    let count = if workload == Workload::Storm {
        EVENTS / policies
    } else {
        EVENTS
    };
    let encoded: Vec<_> = (0..3 * count)
        .map(|n| workload.encode(n, now - Duration::from_micros((3 * count - n) as u64)))
        .collect();
    let events: Vec<_> = encoded[..2 * count]
        .iter()
        .map(|bytes| workload.decode(bytes, &sensor, now))
        .collect();
    let (before, mut engine) = (resident_kib(), workload.engine(policies));
    let [_, alone] = [&events[..count], &events[count..]].map(|events| {
        let began = Instant::now();
        events
            .iter()
            .for_each(|event| drop(black_box(engine.evaluate(event, now).unwrap())));
        began.elapsed()
    });
    let began = Instant::now();
    for bytes in &encoded[2 * count..] {
        let event = workload.decode(bytes, &sensor, now);
        record::log(&event, &engine.evaluate(&event, now).unwrap(), 0);
    }
    let [alone, whole] = [alone, began.elapsed()].map(|time| count as f64 / time.as_secs_f64());
    [
        alone,
        whole,
        (resident_kib() - before) / 1024.0,
        engine.history.job_names().len() as f64,
    ]
}

fn main() -> anyhow::Result<()> {
    let rows = [Workload::Alerts, Workload::Drops, Workload::Storm]
        .map(|workload| POLICIES.map(|policies| (workload, policies)))
        .concat();
    let argument = std::env::args()
        .nth(1)
        .ok_or_else(|| anyhow::anyhow!("usage: policy OUTPUT.json"))?;
    if let Ok(row) = argument.parse::<usize>() {
        println!("{}", json!(measure(rows[row].0, rows[row].1)));
        return Ok(());
    }
    let mut rounds = vec![Vec::<[f64; 4]>::new(); rows.len()];
    for row in (0..rows.len()).cycle().take(rows.len() * ROUNDS) {
        let child = std::process::Command::new(std::env::current_exe()?)
            .arg(row.to_string())
            .stderr(std::process::Stdio::null())
            .output()?;
        rounds[row].push(serde_json::from_slice(&child.stdout)?);
    }
    println!(
        "| events | policies | engine, events/s | time, of 1 policy | with decoding and log | MiB | jobs |\n|---|---|---|---|---|---|---|"
    );
    let (mut results, mut of_one) = (Vec::new(), 0.0);
    for ((workload, policies), mut rounds) in rows.into_iter().zip(rounds) {
        let [alone, whole, mib, jobs] = [0, 1, 2, 3].map(|column| {
            rounds
                .select_nth_unstable_by(ROUNDS / 2, |a, b| a[column].total_cmp(&b[column]))
                .1[column]
        });
        if policies == 1 {
            of_one = alone;
        }
        println!(
            "| {workload:?} | {policies} | {alone:.0} | {:.1} | {whole:.0} | {mib:.0} | {jobs} |",
            of_one / alone
        );
        results.push(json!({"events": format!("{workload:?}"), "policies": policies, "engine": alone, "whole": whole, "mib": mib}));
    }
    Ok(std::fs::write(argument, json!(results).to_string())?)
}

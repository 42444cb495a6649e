//! Times the searches behind the pages, and checks that each finds what was stored.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};
use trawl_events::Observation;
use trawl_search::row;

use crate::Column;
use crate::gateway::GatewayClient;
use crate::ingest::{Cost, Senders};
use crate::office::RESOLVER;

const ROUNDS: usize = 20;

/// The median and the 95th percentile of `ROUNDS` runs, each with another of the alerts.
async fn times(
    alerts: &[Observation],
    mut run: impl AsyncFnMut(&Observation) -> Result<Duration>,
) -> Result<String> {
    let mut times = Vec::new();
    for round in 0..ROUNDS {
        times.push(run(&alerts[round * alerts.len() / ROUNDS]).await?);
    }
    times.sort();
    let [median, high] = [50, 95].map(|percent| times[ROUNDS * percent / 100 - 1].as_secs_f64());
    Ok(format!("{median:.2} s, {high:.2} s"))
}

/// Of all kinds. One in a thousand is a name of the office's servers.
fn indicators() -> Vec<String> {
    let text = |number: u32| match (number % 1000, number % 5) {
        (0, _) => format!("site{}.example", number / 10 + 100),
        (_, 0) => format!("bad{number}.example"),
        (_, 1) => std::net::Ipv4Addr::from(number.wrapping_mul(2_246_822_519)).to_string(),
        (_, 2) => format!("2001:db8:{:x}::/48", number / 5),
        (_, 3) => format!("http://bad{number}.example/gate"),
        _ => format!("{:064x}", u128::from(number) * 0x9e37_79b9_7f4a_7c15),
    };
    (0..100_000).map(text).collect()
}

struct Search {
    title: &'static str,
    /// The request that an alert leads to.
    request: fn(&Value) -> String,
    /// Judges the answer, given the number of all stored alerts.
    is_right: fn(&Value, u64) -> bool,
}

fn parameter(alert: &Value, pointer: &str) -> String {
    let text = alert.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

const SEARCHES: [Search; 8] = [
    Search {
        title: "the newest records",
        request: |_| "records".into(),
        is_right: |answer, _| has_items(answer, "/observations"),
    },
    Search {
        title: "a name that no record has",
        request: |_| "records?name=absent.example".into(),
        is_right: |answer, _| {
            answer["observations"] == json!([]) && has_items(answer, "/coverage/taps_stored_since")
        },
    },
    Search {
        title: "Alerts page",
        request: |_| "alerts".into(),
        is_right: |answer, alerts| answer["total"] == alerts && has_items(answer, "/rules"),
    },
    Search {
        title: "pivot by community ID",
        request: |alert| format!("records?community_id={}", parameter(alert, "/flow/community_id")),
        // The alert and its connection.
        is_right: |answer, _| {
            answer["observations"]
                .as_array()
                .is_some_and(|found| found.len() == 2)
        },
    },
    Search {
        title: "page of an alert",
        request: |alert| format!("context?id={}", parameter(alert, "/id")),
        is_right: |answer, _| has_items(answer, "/related"),
    },
    Search {
        title: "its timeline",
        request: |alert| {
            let [address, time] = ["/flow/source/ip", "/event_time"].map(|field| parameter(alert, field));
            format!("timeline?address={address}&time={time}")
        },
        is_right: |answer, _| has_items(answer, "/entries"),
    },
    Search {
        title: "page of a host",
        request: |alert| format!("host?address={}", parameter(alert, "/flow/source/ip")),
        is_right: |answer, _| has_items(answer, "/outbound/items"),
    },
    Search {
        title: "page of the resolver",
        request: |_| format!("host?address={RESOLVER}"),
        is_right: |answer, _| has_items(answer, "/inbound/items"),
    },
];

fn has_items(answer: &Value, list: &str) -> bool {
    match answer.pointer(list) {
        Some(Value::Array(items)) => !items.is_empty(),
        Some(Value::Object(entries)) => !entries.is_empty(),
        _ => false,
    }
}

/// The time from a sensor's spool until a search finds the observation.
async fn arrival(senders: &Senders, client: &mut GatewayClient, alert: &Observation) -> Result<Duration> {
    let (mut new, mut rows, now) = (alert.clone(), Vec::new(), Timestamp::now());
    (new.event_time, new.id) = (now, format!("{:032x}", now.as_nanosecond()));
    row::write_sensor_observation(&new, &mut rows);
    senders.outboxes.first().context("no outbox")?.add(&rows);
    let (began, search) = (Instant::now(), format!("records?since={now}&id={}", new.id));
    while !has_items(&client.search(&search).await?.0, "/observations") {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(began.elapsed())
}

pub async fn measure(senders: &Senders, cost: &Cost) -> Result<Column> {
    let (mut client, mut column) = (GatewayClient::of(&senders.engine).await, Column::new());
    let alerts = &cost.sample_alerts;
    for Search {
        title,
        request,
        is_right,
    } in SEARCHES
    {
        let run = async |alert: &Observation| {
            let (answer, elapsed) = client.search(&request(&json!(alert))).await?;
            ensure!(
                is_right(&answer, cost.alert_count),
                "{title}: wrong answer: {answer}"
            );
            Ok(elapsed)
        };
        column.push((title, times(alerts, run).await?));
    }
    let (found, elapsed) = client.hunt(&json!({"indicators": indicators()})).await?;
    ensure!(
        has_items(&found, "/answer/hits") && !has_items(&found, "/answer/problems"),
        "the hunt failed: {found}"
    );
    column.push((
        "hunt for 100,000 indicators",
        format!("{:.1} s", elapsed.as_secs_f64()),
    ));
    let arrival = async |alert: &Observation| arrival(senders, &mut client, alert).await;
    column.push(("from the spool until it is found", times(alerts, arrival).await?));
    client.end().await;
    Ok(column)
}

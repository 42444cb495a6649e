//! Searches in an engine with little memory, and with other limits.

use std::io::Write;

use trawl_fixtures::observations::{CLIENT, SERVER, alert};
use trawl_testbed::gateway::TestEngine;
use trawl_testbed::gateway::search::client_of;

use crate::*;

const PER_MINUTE: i64 = 1000;
const MINUTES: i64 = 150;

/// Rows with only the fields that are counted.
fn bare_rows(fields: &str, minutes: std::ops::Range<i64>, now: Timestamp) -> Vec<u8> {
    let mut rows = Vec::new();
    for minute in minutes {
        let time = now - SignedDuration::from_mins(minute);
        let start = format!(
            r#"{{"_time":"{time}",{fields},"flow.source.ip":"{CLIENT}","flow.destination.ip":"{SERVER}""#
        );
        for id in minute * PER_MINUTE..(minute + 1) * PER_MINUTE {
            writeln!(rows, r#"{start},"_msg":"-","id":"{id:032x}"}}"#).unwrap();
        }
    }
    rows
}

fn restart(engine: &mut TestEngine, flag: &str) {
    // Only a shutdown writes all rows to the disk. A snapshot skips those that are being merged.
    engine.process.stop();
    engine.process.restart(&[flag]);
    // The old client still has connections to the old process.
    engine.client = client_of(&engine.process.url());
}

#[tokio::test]
async fn busy_host_is_counted_in_parts_that_add_up() {
    let (mut engine, now) = (TestEngine::start(), ago(1));
    for first in (0..MINUTES).step_by(50) {
        engine
            .add_rows(
                &Sender::Worker,
                &bare_rows(r#""observation_type":"connection""#, first..first + 50, now),
            )
            .await;
    }
    engine.add([alert(u128::MAX, ago(80_000))]).await;
    // Too little for the ids of all connections.
    restart(&mut engine, "-memory.allowedBytes=32MiB");
    let (address, mut until) = (SERVER.parse().unwrap(), None);
    for (count, is_cut) in [(50_000, true), (50_000, true), (50_000, false)] {
        let host = search(&engine.client).host(address, None, until).await.unwrap();
        until = host.counted_since.inbound;
        assert_eq!(
            (
                host.inbound.items[0].connections,
                host.inbound.truncated,
                until.is_some()
            ),
            (count, is_cut, is_cut)
        );
        assert_eq!((host.counted_since.outbound, host.rules.items.len()), (None, 1));
    }

    restart(&mut engine, "-memory.allowedBytes=4MiB");
    let refused = search(&engine.client).host(address, None, None).await;
    assert_eq!(refused, Err(EngineError::OutOfMemory));
}

#[tokio::test]
async fn refusal_names_the_limit_whatever_the_search_says() {
    let mut engine = TestEngine::start();
    for (flag, value) in [("-search.maxQueryLen", "10"), ("-search.maxQueryTimeRange", "1h")] {
        restart(&mut engine, &format!("{flag}={value}"));
        let refused = all_records(&engine.client, &filter("tap=]+9MB+of+memory")).await;
        assert_eq!(refused, Err(EngineError::Limit(flag)));
    }
}

#[tokio::test]
async fn rule_with_more_alerts_than_ids_is_still_counted() {
    let engine = TestEngine::start();
    let fields = r#""observation_type":"signature","rule_id":2019401,"severity":2"#;
    engine
        .add_rows(&Sender::Worker, &bare_rows(fields, 0..101, ago(60)))
        .await;
    engine.add([alert(u128::MAX, ago(1))]).await;
    let host = search(&engine.client)
        .host(SERVER.parse().unwrap(), None, None)
        .await;
    assert_eq!(host.unwrap().rules.items[0].count, 101_001);
}

#[tokio::test]
async fn timeline_of_a_million_records_is_shortened() {
    let (engine, now) = (TestEngine::start(), ago(1));
    for _ in 0..50 {
        engine
            .add_rows(
                &Sender::Worker,
                &bare_rows(r#""observation_type":"connection""#, 0..20, now),
            )
            .await;
    }
    let time = now - SignedDuration::from_secs(570);
    engine.add([alert(u128::MAX, time)]).await;
    let found = search(&engine.client)
        .timeline(CLIENT.parse().unwrap(), time)
        .await
        .unwrap();
    assert!(found.shortened && found.until.duration_since(found.since).as_secs() < 60);
    assert_eq!(found.entries.len(), 1);
}

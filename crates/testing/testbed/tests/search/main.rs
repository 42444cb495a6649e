//! Searches in a real VictoriaLogs, and the delivery to it while it fails.

mod answers;
mod blind_periods;
mod both_stores;
mod busy_host;
mod clock;
mod engines;
mod faults;
mod filters;
mod hunts;
mod noise;
mod packets;
mod pages;
mod paging;
mod pods;
mod stored;
mod suricata;
mod timeline;
mod two_stores;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use trawl_events::Observation;
use trawl_events::observation::Tap;
use trawl_investigation::Search;
use trawl_search::answer::Records;
use trawl_search::request::{Kind, Request};
use trawl_search::{Filter, row};
use trawl_search_engine::{Engine, EngineError, Sender};

fn ago(seconds: i64) -> Timestamp {
    Timestamp::now() - SignedDuration::from_secs(seconds)
}

fn sensor(tap: &str, node: &str) -> Sender {
    Sender::Sensor {
        tap: Tap {
            namespace: "trawl-system".into(),
            name: tap.into(),
            uid: format!("uid-{tap}").into(),
        },
        node: node.into(),
    }
}

fn rows(observations: impl IntoIterator<Item = Value>) -> Vec<u8> {
    let mut rows = Vec::new();
    for observation in observations {
        row::write_observation(&serde_json::from_value(observation).unwrap(), &mut rows);
    }
    rows
}

fn id(observation: &Observation) -> u128 {
    u128::from_str_radix(&observation.id, 16).unwrap()
}

fn filter(query: &str) -> Filter {
    match Request::parse(Kind::Alerts, query).unwrap() {
        Request::Alerts { filter } => filter,
        other => panic!("{other:?}"),
    }
}

fn search(engine: &Engine) -> Search<'_, Engine> {
    Search::new(engine, Timestamp::now())
}

async fn all_records(engine: &Engine, filter: &Filter) -> Result<Records, EngineError> {
    search(engine).records(filter, 5000).await
}

/// The ids that match, in their order.
async fn found(engine: &Engine, filter: &Filter) -> Vec<u128> {
    let records = all_records(engine, filter).await.unwrap();
    assert_eq!((records.truncated, records.coverage.unreadable), (false, 0));
    let mut ids = Vec::from_iter(records.observations.iter().map(id));
    ids.sort_unstable();
    ids
}

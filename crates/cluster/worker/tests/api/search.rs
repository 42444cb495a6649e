//! The worker between the sensors and a real search engine.

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_events::Observation;
use trawl_fixtures::victoria_logs::VictoriaLogs;
use trawl_investigation::Search as Query;
use trawl_search::delivery::{CHECK_PATH, INSERT_PATH};
use trawl_search::row;
use trawl_search_engine::outbox;
use trawl_testbed::gateway::TestEngine;
use trawl_testbed::gateway::search::{client_of, gzip};
use trawl_worker::Search;

use crate::support::*;

async fn start(
    site: &Site,
    identity: &str,
    engine: &TestEngine,
    spool: &tempfile::TempDir,
) -> Result<Replica> {
    let search = Search::new(
        client_of(&engine.process.url()),
        &spool.path().join(identity),
        &site.namespace,
    );
    tokio::spawn(
        search
            .clone()
            .run(outbox::Timing::default(), std::future::pending()),
    );
    Replica::start_with(site, identity, short_timers(), Some(search)).await
}

fn batch_of(alert: &Observation) -> Vec<u8> {
    let mut rows = Vec::new();
    row::write_sensor_observation(alert, &mut rows);
    gzip(&rows)
}

#[tokio::test(flavor = "multi_thread")]
async fn any_replica_stores_an_alert_and_the_leader_its_decision() -> Result<()> {
    let ((site, sensor), engine, spool) = (Site::new().await?, TestEngine::start(), tempfile::tempdir()?);
    let leader = start(&site, "first", &engine, &spool).await?;
    site.wait_for_phase(&leader, &sensor, PolicyPhase::Armed).await?;
    let (standby, line) = (start(&site, "second", &engine, &spool).await?, sensor.alert(1));
    let alert: Observation = serde_json::from_str(&line)?;
    for (token, status) in [
        (None, 401),
        (Some("wrong"), 401),
        (Some(sensor.token.as_str()), 200),
    ] {
        assert_eq!(
            standby.post(INSERT_PATH, token, batch_of(&alert)).await?.status(),
            status
        );
    }
    leader.push(&sensor, &line).await?;

    let context = async || {
        Query::new(&engine.client, Timestamp::now())
            .context(alert.id.parse().ok()?)
            .await
            .ok()?
    };
    let context = wait::until_some("the decision", async || {
        context().await.filter(|found| found.decision.is_some())
    })
    .await;
    assert_eq!(context.observation, alert);
    let job = site.jobs().await?[0].name_any();
    assert_eq!(
        json!(context.decision.map(|decision| decision.outcomes)),
        json!([{"policy": POLICY, "outcome": "Created", "message": job, "capture": job}])
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_become_jobs_while_inserts_wait_for_a_stopped_engine() -> Result<()> {
    let ((site, sensor), engine, spool) = (Site::new().await?, TestEngine::start(), tempfile::tempdir()?);
    let worker = start(&site, "first", &engine, &spool).await?;
    site.wait_for_phase(&worker, &sensor, PolicyPhase::Armed).await?;
    engine.process.signal("STOP");
    let batch = batch_of(&serde_json::from_str(&sensor.alert(1))?);
    let inserts = (0..40).map(|_| worker.post(INSERT_PATH, Some(&sensor.token), batch.clone()));
    let mut inserts = std::pin::pin!(futures::future::try_join_all(inserts));
    let line = sensor.alert(2);
    tokio::select! {
        _ = &mut inserts => panic!("the alert has waited for the inserts"),
        answer = worker.push(&sensor, &line) => assert_eq!(answer?.decided, 1),
    }
    assert_eq!(site.jobs().await?.len(), 1);
    assert!(
        inserts
            .await?
            .iter()
            .all(|answer| answer.status() == StatusCode::BAD_GATEWAY)
    );
    site.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_without_an_engine_tells_its_sensors() -> Result<()> {
    let (site, sensor) = Site::new().await?;
    let worker = Replica::start(&site, "first", short_timers()).await?;
    for path in [INSERT_PATH, CHECK_PATH] {
        assert_eq!(
            worker.post(path, Some(&sensor.token), "").await?.status(),
            StatusCode::NOT_FOUND
        );
    }
    site.end().await
}

#[tokio::test]
async fn expiry_container_refuses_an_empty_directory_on_another_node() {
    let data = tempfile::tempdir().unwrap();
    // A container that passes the check ends at this occupied address.
    let occupied = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupied.local_addr().unwrap();
    let is_refused_on = async |node: &str| {
        let container = tokio::process::Command::new(env!("CARGO_BIN_EXE_trawl-worker"))
            .arg(format!("--expire-observations={}", data.path().display()))
            .arg(format!("--search-url=http://{address}"))
            .arg(format!("--health-listen={address}"))
            .envs([("TRAWL_ENGINE_NODE", node), ("TRAWL_OBSERVATIONS_NODE", "first")])
            .output();
        String::from_utf8_lossy(&container.await.unwrap().stderr).contains("belong on node first")
    };
    assert!(is_refused_on("second").await);
    assert!(!is_refused_on("first").await);
    std::fs::create_dir_all(data.path().join("partitions/20260101")).unwrap();
    assert!(!is_refused_on("second").await);
}

#[tokio::test]
async fn expiry_container_is_ready_only_while_it_works() {
    let data = tempfile::tempdir().unwrap();
    let mut engine = VictoriaLogs::start(data.path(), &["-retentionPeriod=100y"]);
    let health = std::net::TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr());
    let health = health.unwrap();
    let _container = tokio::process::Command::new(env!("CARGO_BIN_EXE_trawl-worker"))
        .arg(format!("--expire-observations={}", data.path().display()))
        .arg(format!("--search-url={}", engine.url()))
        .arg(format!("--health-listen={health}"))
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let answers = async |status: u16, words: &str| {
        wait::until_true(words, async || {
            match client.get(format!("http://{health}/readyz")).send().await {
                Ok(answer) => answer.status() == status && answer.text().await.unwrap().contains(words),
                Err(_) => false,
            }
        })
        .await;
    };
    answers(503, "set RETENTION").await;
    engine.restart(&[
        "-retentionPeriod=100y",
        "-pushmetrics.extraLabel=trawl_retention=\"30d\"",
    ]);
    answers(200, "ok").await;
}

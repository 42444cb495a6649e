//! Many requests at once.

use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use futures::future::{join_all, select_all};
use tokio::net::TcpSocket;
use trawl_api::webhooks::{HOOKED, Purpose};
use trawl_fixtures::wait;

use crate::support::hooks::{Hooks, named, say, tap};

/// The API server calls from 127.0.0.1.
const POD: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_admissions_are_all_answered_and_recorded_once() {
    let hooks = Hooks::new().await;
    // Connections and caches are warm before the clock runs.
    hooks
        .admin()
        .create(&named("capturejob-manual", "warm"))
        .await
        .unwrap();
    let begin = Instant::now();
    let all = (0..500).map(|n| {
        let user = hooks.admin();
        tokio::spawn(async move {
            let mut job = named("capturejob-manual", &format!("load-{n}"));
            job["spec"]["filter"] = format!("host 10.0.{}.{} and tcp port 443", n / 250, n % 250).into();
            let start = Instant::now();
            user.create(&job).await.map(|_| start.elapsed())
        })
    });
    let mut times: Vec<Duration> = Vec::new();
    for outcome in join_all(all).await {
        times.push(outcome.unwrap().unwrap_or_else(|e| panic!("{}", e.message)));
    }
    let whole = begin.elapsed();
    times.sort();
    let at = |part: usize| times[times.len() * part / 100].as_secs_f64() * 1e3;
    say(&format!(
        "500 concurrent admissions (mutating, validating, recorded): p50 {:.0} ms, p95 {:.0} ms, p99 {:.0} ms, all in {:.0} ms",
        at(50),
        at(95),
        at(99),
        whole.as_secs_f64() * 1e3
    ));
    let records = hooks.records();
    assert_eq!(
        records
            .iter()
            .filter(|r| r.entry.resource.name.starts_with("load-"))
            .count(),
        500
    );
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_bodies_of_one_pod_do_not_block_the_api_server() {
    let hooks = Hooks::new().await;
    let client = reqwest::Client::builder()
        .no_proxy()
        .http1_only()
        .local_address(POD);
    let client = client.tls_danger_accept_invalid_certs(true).build().unwrap();
    for (purpose, name) in [(Purpose::Mutate, "mutate"), (Purpose::Validate, "validate")] {
        let url = format!("https://{}{}", hooks.listen, HOOKED[0].path(purpose));
        let call = || {
            let body = reqwest::Body::wrap_stream(futures::stream::pending::<std::io::Result<Vec<u8>>>());
            tokio::spawn(
                client
                    .post(&url)
                    .header("content-length", 6 << 20)
                    .body(body)
                    .send(),
            )
        };
        let first = call();
        // In a queue for all, one of these would take each place that becomes free.
        let keep_calling = async {
            loop {
                drop(call());
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let create = async {
            assert!(!first.await.unwrap().unwrap().status().is_success());
            hooks.analyst().create(&tap(name)).await.unwrap();
        };
        tokio::select! {
            () = keep_calling => {}
            () = create => {}
        }
        assert_eq!(hooks.records_of(name).len(), 1);
    }
    hooks.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_of_one_pod_are_limited() {
    let hooks = Hooks::new().await;
    let mut open = Vec::new();
    for _ in 0..1300 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((POD, 0).into()).unwrap();
        open.push(socket.connect(hooks.listen).await.unwrap());
    }
    // A timeout would close the oldest connection first, and the limit closes the newest.
    let closed = select_all(open.iter().map(|stream| Box::pin(stream.readable())));
    let (_, first_closed, _) = tokio::time::timeout(wait::TIMEOUT, closed).await.unwrap();
    assert!(first_closed >= 1200, "{first_closed}");
    hooks.analyst().create(&tap("genuine")).await.unwrap();
    hooks.end().await;
}

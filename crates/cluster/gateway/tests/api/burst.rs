//! Speed of decisions for many requests at once.

use std::time::{Duration, Instant};

use futures::StreamExt;
use trawl_testbed::gateway::Site;

use crate::GATEWAY;

/// Users with a full burst each, together the burst of the global limit.
const CALLERS: usize = 20;
const EACH: usize = 10;

#[tokio::test(flavor = "multi_thread")]
async fn decides_and_records_a_full_burst_within_seconds() {
    let site = Site::new(GATEWAY).await;
    let mut tokens = Vec::new();
    for number in 0..CALLERS {
        let name = format!("caller-{number}");
        site.analyst(&name).await;
        tokens.push(site.token(&name).await);
    }
    site.ready("good", b"bytes").await;
    let http = site.http();
    let attempts = (0..CALLERS * EACH).map(|number| {
        let request = http.get(site.url("good", "download"));
        let request = request.bearer_auth(&tokens[number % CALLERS]);
        async move {
            let began = Instant::now();
            let answer = request.send().await.expect("answer");
            (answer.status().as_u16(), began.elapsed())
        }
    });
    let began = Instant::now();
    let answers = futures::stream::iter(attempts).buffer_unordered(32);
    let answers: Vec<(u16, Duration)> = answers.collect().await;
    let took = began.elapsed();
    assert!(answers.iter().all(|(status, _)| *status == 200), "{answers:?}");
    assert_eq!(site.gateway.sink.records().len(), CALLERS * EACH);
    let mut times: Vec<Duration> = answers.iter().map(|(_, time)| *time).collect();
    times.sort();
    println!(
        "{} decisions in {took:?}: {:.0}/s, p50 {:?}, p95 {:?}",
        times.len(),
        times.len() as f64 / took.as_secs_f64(),
        times[times.len() / 2],
        times[times.len() * 95 / 100]
    );
    assert!(took < Duration::from_secs(60), "{took:?}");
    site.end().await;
}

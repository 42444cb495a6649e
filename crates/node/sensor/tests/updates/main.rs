//! Rule updates with the real daemon, supervisor and Suricata 8, under an enforced memory limit.

mod container;
#[path = "../support/pod.rs"]
mod pod;
mod rules;

use std::fs;
use std::time::{Duration, Instant};

use container::Container;
use etherparse::PacketBuilder;
use pod::{Alerts, LIMIT_BYTES, attach_and_wait, prepare, start_daemon};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trawl_analyzer::managed::{self, AnalyzerReport};
use trawl_config::pods::Analyzer::Suricata;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

/// Their segments take three quarters of the cap for reassembly.
const CONNECTIONS: u32 = 30_000;
const PATIENCE: Duration = Duration::from_secs(900);

fn segment(connection: u32, payload: &str) -> Vec<u8> {
    let mut frame = Vec::new();
    PacketBuilder::ethernet2([2; 6], [4; 6])
        .ipv4(((10 << 24) + connection).to_be_bytes(), [198, 51, 100, 1], 64)
        .tcp(40_000, 7000, 1, 65_535)
        .ack(1)
        .write(&mut frame, payload.as_bytes())
        .unwrap();
    frame
}

/// Loads so many rules and updates them three times, while connections open. Returns how often Suricata
/// was started again.
async fn update_three_times(count: u32) -> u32 {
    let (root, namespace) = (tempfile::tempdir().unwrap(), NetworkNamespace::new());
    namespace.add_veth(&[NEAR], &[FAR]);
    let link = watch::Sender::default();
    let suricata = std::env::var("TRAWL_SURICATA_8").expect("dev/test updates sets TRAWL_SURICATA_8");
    let context = prepare(root.path(), &suricata, link.subscribe());
    let _daemon = start_daemon(&namespace, &context);
    let container = Container::start(&context.volumes.logs(Suricata), LIMIT_BYTES);
    let (publish, report) = watch::channel(AnalyzerReport::new(Suricata));
    let (_site, site) = watch::channel(Some(Ok(Default::default())));
    let (alerts, stop) = (Alerts::default(), CancellationToken::new());

    let update = async {
        let _stop = stop.drop_guard_ref();
        let (sender, mut connections) = (namespace.sender(FAR), 1..);
        let (mut first_cache, mut restarts, mut uptime) = (None, 0, None);
        for edition in 0..=3 {
            let (began, mark, new) = (Instant::now(), rules::mark(edition), root.path().join("new"));
            fs::write(&new, rules::generate(count, edition)).unwrap();
            fs::rename(new, root.path().join("upstream/all.rules")).unwrap();
            while !(alerts.0.lock().contains(&mark) && report.borrow().status.healthy) {
                for number in connections.by_ref().take(500) {
                    sender.send(&segment(number % CONNECTIONS, "harmless")).unwrap();
                }
                sender
                    .send(&segment(CONNECTIONS + connections.start, &mark))
                    .unwrap();
                sleep(Duration::from_secs(1)).await;
                let report = report.borrow();
                assert_eq!((container.oom_kills(), report.restarts), (0, 0), "{report:?}");
                assert!(began.elapsed() < PATIENCE, "{report:?}");
                restarts +=
                    u32::from(std::mem::replace(&mut uptime, report.statistics.latest.uptime) > uptime);
            }
            let (status, cache) = (report.borrow().status.clone(), container.cache_bytes());
            eprintln!(
                "edition {edition}: peak of {} MiB, cache of {} KiB",
                container.peak_mib(),
                cache >> 10
            );
            assert_eq!(
                (status.rules_loaded, status.feed_drops),
                (Some(count.into()), Some(0))
            );
            assert!(
                cache < 3 * *first_cache.get_or_insert(cache),
                "the cache is empty, or grows"
            );
        }
        restarts
    };
    let analyze = managed::run(
        &context,
        &context.spec.analyzers[0],
        site,
        Box::new(alerts.clone()),
        publish,
        &stop,
    );
    let (restarts, analyzed, _) = tokio::join!(
        update,
        analyze,
        stop.run_until_cancelled(attach_and_wait(&context, &link))
    );
    analyzed.unwrap();
    restarts
}

#[tokio::test]
async fn few_rules_are_reloaded() {
    assert_eq!(update_three_times(1000).await, 0);
}

#[tokio::test]
async fn fifty_thousand_rules_are_updated_within_one_gibibyte() {
    assert_eq!(update_three_times(50_000).await, 3);
}

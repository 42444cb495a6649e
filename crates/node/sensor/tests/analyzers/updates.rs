//! Rule updates of Suricata 8 with 1Gi.

use std::fs;
use std::time::{Duration, Instant};

use etherparse::PacketBuilder;
use tokio::time::sleep;
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::suricata_memory;
use trawl_traffic::conversation::ethernet;
use trawl_traffic::recorded::{Dialogue, SERVER_NAME};
use trawl_traffic::test_support::FAR;

use crate::container::Container;
use crate::{PATIENCE, Pod, rules, suricata_8};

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
    let pod = Pod::new(Suricata, &suricata_8(), |_| {});
    let (container, report) = (Container::start(&pod), &pod.report);
    let has_alert = |mark: &str| {
        let all = pod.observations.0.lock();
        all.iter()
            .any(|one| one["details"]["signature"]["message"] == mark)
    };
    let update = async {
        let (sender, mut connections) = (pod.namespace.sender(FAR), 1..);
        let (mut first_cache, mut restarts, mut uptime) = (None, 0, None);
        for edition in 0..=3 {
            let (began, mark, new) = (Instant::now(), rules::mark(edition), pod.path("new"));
            fs::write(&new, rules::generate(count, edition)).unwrap();
            fs::rename(new, pod.path("upstream/all.rules")).unwrap();
            while !(has_alert(&mark) && report.borrow().status.healthy) {
                // They time out after 300 s, so this many a second keep the promised number open. A fifth of them are HTTP.
                for number in connections
                    .by_ref()
                    .take(suricata_memory::connections(1024) as usize / 300)
                {
                    let dialogue = if number % 5 == 0 {
                        Dialogue::Http
                    } else {
                        Dialogue::Tls13
                    };
                    for (_, packet) in dialogue.packets(number, SERVER_NAME) {
                        sender.send(&ethernet(&packet)).unwrap();
                    }
                }
                sender.send(&segment(connections.start, &mark)).unwrap();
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
    pod.run(update).await
}

#[tokio::test]
async fn few_rules_are_reloaded() {
    assert_eq!(update_three_times(1000).await, 0);
}

#[tokio::test]
async fn fifty_thousand_rules_are_updated_within_one_gibibyte() {
    assert_eq!(update_three_times(50_000).await, 3);
}

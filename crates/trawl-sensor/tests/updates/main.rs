//! Rule updates with the real daemon, supervisor and Suricata 8, under an enforced memory limit.

mod container;
mod rules;

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use container::Container;
use etherparse::PacketBuilder;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trawl_analyzer::logs::Sink;
use trawl_analyzer::managed::{self, AnalyzerReport, Context, Link};
use trawl_config::analyzers::{AnalyzerSettings, Upstream};
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::pods::{AnalyzerSpec, SensorSource};
use trawl_config::volumes::Volumes;
use trawl_control::{Attach, Client, InterfaceSpec, Source};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

const LIMIT_BYTES: u64 = 1 << 30;
/// Their segments take three quarters of the cap for reassembly.
const CONNECTIONS: u32 = 30_000;
const PATIENCE: Duration = Duration::from_secs(900);
/// Moves the library for feeds from its path in a pod to `$0`.
const WRAPPER: &str = r#"LD_PRELOAD=${LD_PRELOAD:+$0} exec "$@""#;

#[derive(Clone, Default)]
struct Alerts(Arc<Mutex<String>>);

impl Sink for Alerts {
    fn store(&mut self, alerts: &[u8]) {
        self.0.lock().push_str(str::from_utf8(alerts).unwrap());
    }
}

fn prepare(root: &Path, link: watch::Receiver<Link>) -> Context {
    let (volumes, text) = (Volumes(root.into()), |path: &Path| path.display().to_string());
    let suricata = std::env::var("TRAWL_SURICATA_8").expect("dev/test updates sets TRAWL_SURICATA_8");
    let mut settings = AnalyzerSettings::new(Suricata);
    settings.image = Some("suricata".into());
    settings.command = [
        "sh",
        "-c",
        WRAPPER,
        &text(&root.join(trawl_feed::LIBRARY)),
        &suricata,
    ]
    .map(String::from)
    .into();
    settings.config_directory = text(&volumes.config(Suricata));
    settings.log_directory = text(&volumes.logs(Suricata));
    settings.upstream = Some(Upstream::Directory {
        path: text(&root.join("upstream")),
    });
    let analyzer = AnalyzerSpec {
        memory_bytes: LIMIT_BYTES,
        ..AnalyzerSpec::new(Suricata, settings)
    };
    let tap = json!({"namespace": "a", "name": "b", "uid": "c"});
    let spec = json!({
        "tap": tap, "source": SensorSource::MirrorInterface, "interface": NEAR, "promiscuous": true,
        "analyzers": [analyzer], "spoolBytes": 1, "content": {"refreshSeconds": 20},
    });
    let spec = serde_json::from_value(spec).unwrap();
    let state = managed::state::state_directory(&spec, &volumes);
    for directory in [
        state,
        volumes.config(Suricata),
        volumes.logs(Suricata),
        root.join("upstream"),
    ] {
        fs::create_dir_all(directory).unwrap();
    }
    trawl_feed::install_library(root).unwrap();
    Context {
        spec,
        tap: serde_json::from_value(tap).unwrap(),
        volumes,
        node: "node".into(),
        captured: Client::new(root.join("captured.sock")),
        timing: managed::Timing::default(),
        link,
        alerts: watch::Sender::default().subscribe(),
    }
}

/// Never returns.
async fn keep_attached(context: &Context, link: &watch::Sender<Link>) {
    wait::until_true("the daemon listens", async || {
        context.captured.status().await.is_ok()
    })
    .await;
    let source = Source::MirrorInterface(InterfaceSpec {
        interface: NEAR.into(),
        promiscuous: true,
    });
    let _attachment = context
        .captured
        .attach(Attach::new(context.tap.clone(), source))
        .await
        .unwrap();
    loop {
        let mut status = context.captured.status().await.unwrap();
        link.send_replace(Link {
            attachment: status.attachments.pop(),
            packets: 0,
            polled_at: Some(Instant::now()),
            features: status.features,
        });
        sleep(Duration::from_secs(1)).await;
    }
}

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
    let context = prepare(root.path(), link.subscribe());
    let daemon = Path::new(env!("CARGO_BIN_EXE_trawl-sensor")).with_file_name("trawl-captured");
    let mut daemon = namespace.command(daemon.to_str().unwrap());
    let _daemon = KillOnDrop::spawn(daemon.args(["serve", "--socket"]).arg(context.captured.socket()));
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
        stop.run_until_cancelled(keep_attached(&context, &link))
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

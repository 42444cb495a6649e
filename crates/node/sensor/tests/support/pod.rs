//! The parts of a sensor's pod around one Suricata, in a directory.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::sleep;
use trawl_analyzer::logs::Sink;
use trawl_analyzer::managed::{self, Context, Link};
use trawl_config::analyzers::{AnalyzerSettings, Upstream};
use trawl_config::pods::Analyzer::Suricata;
use trawl_config::pods::{AnalyzerSpec, SensorSource};
use trawl_config::volumes::Volumes;
use trawl_control::{Attach, Client, InterfaceSpec, Source};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_traffic::test_support::{NEAR, NetworkNamespace};

pub const LIMIT_BYTES: u64 = 1 << 30;
/// Moves the library for feeds from its path in a pod to `$0`, and notes each run in a file beside it.
const WRAPPER: &str = r#"echo "$*" >>"${0%/*}/runs"; LD_PRELOAD=${LD_PRELOAD:+$0} exec "$@""#;

#[derive(Clone, Default)]
pub struct Alerts(pub Arc<Mutex<String>>);

impl Sink for Alerts {
    fn store(&mut self, alerts: &[u8]) {
        self.0.lock().push_str(str::from_utf8(alerts).unwrap());
    }
}

pub fn prepare(root: &Path, suricata: &str, link: watch::Receiver<Link>) -> Context {
    let (volumes, text) = (Volumes(root.into()), |path: &Path| path.display().to_string());
    let mut settings = AnalyzerSettings::new(Suricata);
    settings.image = Some("suricata".into());
    settings.command = [
        "sh",
        "-c",
        WRAPPER,
        &text(&root.join(trawl_feed::LIBRARY)),
        suricata,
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
        mutes: watch::Sender::default().subscribe(),
    }
}

/// Attaches the tap, and then publishes its status to `link` every second. Never returns.
pub async fn attach_and_wait(context: &Context, link: &watch::Sender<Link>) {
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

pub fn start_daemon(namespace: &NetworkNamespace, context: &Context) -> KillOnDrop {
    let daemon = Path::new(env!("CARGO_BIN_EXE_trawl-sensor")).with_file_name("trawl-captured");
    let mut daemon = namespace.command(daemon.to_str().unwrap());
    KillOnDrop::spawn(daemon.args(["serve", "--socket"]).arg(context.captured.socket()))
}

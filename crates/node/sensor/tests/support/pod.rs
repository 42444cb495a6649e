//! The parts of a sensor's pod around one analyzer, in a directory, with a capture daemon on a link of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trawl_analyzer::logs::Sink;
use trawl_analyzer::managed::site::SiteLayer;
use trawl_analyzer::managed::{self, AnalyzerReport, Context, Link};
use trawl_config::analyzers::{AnalyzerSettings, Upstream};
use trawl_config::pods::{Analyzer, AnalyzerSpec, SensorSource};
use trawl_config::volumes::Volumes;
use trawl_control::{Attach, Client, InterfaceSpec, Source};
use trawl_events::{AlertPayload, Observation};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_traffic::test_support::{FAR, NEAR, NetworkNamespace};

/// Moves the library for feeds from its path in a pod to `$0`, and notes each run in a file beside it.
const WRAPPER: &str = r#"echo "$*" >>"${0%/*}/runs"; LD_PRELOAD=${LD_PRELOAD:+$0} exec "$@""#;

#[derive(Clone, Default)]
pub struct Observations(pub Arc<Mutex<Vec<Value>>>);

impl Observations {
    /// The rule of each alert.
    pub fn rules(&self) -> Vec<u64> {
        let all = self.0.lock();
        Vec::from_iter(
            all.iter()
                .filter_map(|one| one["details"]["signature"]["rule_id"].as_u64()),
        )
    }
}

impl Sink for Observations {
    fn observe(&mut self, observation: &Observation, _: AlertPayload) {
        self.0.lock().push(json!(observation));
    }

    fn store(&mut self, _: &[u8]) {}
}

pub struct Pod {
    pub context: Context,
    pub namespace: NetworkNamespace,
    pub site: watch::Sender<SiteLayer>,
    pub observations: Observations,
    pub report: watch::Sender<AnalyzerReport>,
    /// The size of the history in memory, instead of the daemon's default.
    pub history_bytes: Option<u64>,
    link: watch::Sender<Link>,
    root: tempfile::TempDir,
}

impl Pod {
    /// The analyzer has one thread and 1 GiB, unless `adjust` changes that. Its content is in the directory `upstream`.
    pub fn new(analyzer: Analyzer, program: &str, adjust: impl FnOnce(&mut AnalyzerSpec)) -> Self {
        let (root, namespace) = (tempfile::tempdir().unwrap(), NetworkNamespace::new());
        namespace.add_veth(&[NEAR], &[FAR]);
        let (volumes, text) = (Volumes(root.path().into()), |path: &Path| {
            path.display().to_string()
        });
        let (library, upstream) = (
            root.path().join(trawl_feed::LIBRARY),
            root.path().join("upstream"),
        );
        let mut settings = AnalyzerSettings::new(analyzer);
        settings.image = Some(analyzer.to_string());
        settings.command = ["sh", "-c", WRAPPER, &text(&library), program]
            .map(String::from)
            .into();
        settings.config_directory = text(&volumes.config(analyzer));
        settings.log_directory = text(&volumes.logs(analyzer));
        settings.upstream = Some(Upstream::Directory {
            path: text(&upstream),
        });
        let mut own = AnalyzerSpec::new(analyzer, settings);
        adjust(&mut own);
        let tap = json!({"namespace": "a", "name": "b", "uid": "c"});
        let spec = json!({
            "tap": tap, "source": SensorSource::MirrorInterface, "interface": NEAR, "promiscuous": true,
            "analyzers": [own], "spoolBytes": 1, "content": {"refreshSeconds": 20},
        });
        let spec = serde_json::from_value(spec).unwrap();
        let state = managed::state::state_directory(&spec, &volumes);
        let workers = own
            .further_workers()
            .map(|number| volumes.worker_logs(analyzer, number));
        for directory in workers.chain([state, volumes.config(analyzer), volumes.logs(analyzer), upstream]) {
            fs::create_dir_all(directory).unwrap();
        }
        trawl_feed::install_library(root.path()).unwrap();
        let link = watch::Sender::default();
        Self {
            context: Context {
                spec,
                tap: serde_json::from_value(tap).unwrap(),
                volumes,
                node: "node".into(),
                captured: Client::new(root.path().join("captured.sock")),
                timing: managed::Timing::default(),
                link: link.subscribe(),
                alerts: watch::Sender::default().subscribe(),
                mutes: watch::Sender::default().subscribe(),
            },
            namespace,
            site: watch::Sender::new(Some(Ok(Default::default()))),
            observations: Observations::default(),
            report: watch::Sender::new(AnalyzerReport::new(analyzer)),
            history_bytes: None,
            link,
            root,
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    pub fn spec(&self) -> &AnalyzerSpec {
        &self.context.spec.analyzers[0]
    }

    pub fn status(&self) -> trawl_api::AnalyzerStatus {
        self.report.borrow().status.clone()
    }

    /// Runs the daemon and the analyzer beside `steps`, and then reads the analyzer's last records.
    pub async fn run<T>(&self, steps: impl Future<Output = T>) -> T {
        let daemon = Path::new(env!("CARGO_BIN_EXE_trawl-sensor")).with_file_name("trawl-captured");
        let mut daemon = self.namespace.command(daemon.to_str().unwrap());
        let _daemon = KillOnDrop::spawn(
            daemon
                .args(["serve", "--socket"])
                .arg(self.context.captured.socket()),
        );
        let (stop, sink) = (CancellationToken::new(), Box::new(self.observations.clone()));
        let analyze = managed::run(
            &self.context,
            self.spec(),
            self.site.subscribe(),
            sink,
            self.report.clone(),
            &stop,
        );
        let steps = async {
            let _stop = stop.drop_guard_ref();
            steps.await
        };
        let (result, analyzed, _) =
            tokio::join!(steps, analyze, stop.run_until_cancelled(self.attach_and_wait()));
        analyzed.unwrap();
        result
    }

    /// Attaches the tap, and then publishes its status every second. Never returns.
    async fn attach_and_wait(&self) {
        let daemon = &self.context.captured;
        wait::until_true("the daemon listens", async || daemon.status().await.is_ok()).await;
        let source = Source::MirrorInterface(InterfaceSpec {
            interface: NEAR.into(),
            promiscuous: true,
        });
        let request = Attach {
            history_bytes: self.history_bytes,
            ..Attach::new(self.context.tap.clone(), source)
        };
        let _attachment = daemon.attach(request).await.unwrap();
        loop {
            let mut status = daemon.status().await.unwrap();
            self.link.send_replace(Link {
                attachment: status.attachments.pop(),
                packets: 0,
                polled_at: Some(Instant::now()),
            });
            sleep(Duration::from_secs(1)).await;
        }
    }
}

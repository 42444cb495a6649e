//! Runs Suricata with the code and the settings of a cluster's sensor.
//!
//! The directory of `--suricata` takes the place of the volumes of a pod, and a supervisor under another user the place of
//! the analyzer's container. Suricata therefore reaches neither the signing key nor the socket of the daemon.

mod rotation;
pub mod rules_copy;
pub mod site_files;
pub mod supervisor;

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use rustix::fs::Mode;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};
use trawl_analyzer::logs::LogState;
use trawl_analyzer::managed::state::state_directory;
use trawl_analyzer::managed::{self, AnalyzerReport, Context, Timing};
use trawl_config::analyzers::{AnalyzerSettings, ContentSettings, FeedSetting, Upstream};
use trawl_config::pods::{Analyzer, AnalyzerSpec, ObjectIdentity, SensorSource, SensorSpec};
use trawl_config::volumes::Volumes;
use trawl_control::Client;
use trawl_coverage::of_analyzer;

use crate::Args;
use crate::captured::Captured;
use crate::health::{CHECK_INTERVAL, Part, Reports};
use crate::hunts::Hunting;
use supervisor::OwnSupervisor;

/// The directory holds Unix sockets, whose paths have at most 107 bytes.
const MAX_DIRECTORY_BYTES: usize = 64;
/// The log is on disk, where `--never-record` allows no payload.
const WITHOUT_PAYLOAD: [&str; 2] = [
    "--set=outputs.0.eve-log.types.0.alert.packet=no",
    "--set=outputs.0.eve-log.types.0.alert.metadata.app-layer=no",
];

pub struct ManagedSuricata {
    pub feed_name: String,
    report: watch::Receiver<AnalyzerReport>,
    task: Option<JoinHandle<anyhow::Result<()>>>,
    stop: DropGuard,
    supervisor: Option<OwnSupervisor>,
    _inputs: JoinSet<()>,
}

impl ManagedSuricata {
    /// Returns `None` without `--suricata`. `log` is the progress of the reader of alerts.
    pub fn start(
        args: &Args,
        (tap, node): (&ObjectIdentity, &str),
        captured: &Captured,
        log: watch::Receiver<LogState>,
        hunting: Hunting,
    ) -> anyhow::Result<Option<Self>> {
        let Some(root) = &args.managed.directory else {
            return Ok(None);
        };
        let volumes = volumes(root)?;
        let analyzer = analyzer_spec(args, &volumes)?;
        let context = Context {
            spec: sensor_spec(args, tap),
            tap: trawl_recorder::request::tap_identity(tap),
            volumes: volumes.clone(),
            node: node.into(),
            captured: Client::new(captured.socket()),
            timing: Timing::default(),
            link: captured.link(),
            // No alert waits for a worker, and the reader of alerts applies the mutes.
            alerts: watch::Sender::default().subscribe(),
            mutes: watch::Sender::default().subscribe(),
        };
        create_volumes(&context).with_context(|| format!("--suricata {}", root.display()))?;
        let is_separate = args.managed.separate_supervisor;
        let supervisor = (!is_separate)
            .then(|| OwnSupervisor::start(&volumes))
            .transpose()?;

        let mut inputs = JoinSet::new();
        let ((publish_site, site), (publish_logs, logs)) =
            (watch::channel(None), watch::channel(LogState::default()));
        inputs.spawn(site_files::follow(
            args.managed.clone(),
            volumes.clone(),
            publish_site,
        ));
        inputs.spawn(rotation::run(volumes.logs(Analyzer::Suricata), log, publish_logs));
        inputs.spawn(rules_copy::run(
            volumes.config(Analyzer::Suricata),
            args.managed.home_net.clone(),
            args.output.clone(),
        ));
        let (publish_report, report) = watch::channel(AnalyzerReport::new(Analyzer::Suricata));
        inputs.spawn(hunting.run(&context, &analyzer, publish_report.clone()));
        let (stopping, feed_name) = (CancellationToken::new(), managed::feed_name(&analyzer));
        let stop = stopping.clone().drop_guard();
        let task = tokio::spawn(async move {
            let scratch = supervisor::scratch(&volumes);
            managed::run_on_one_machine(
                &context,
                &analyzer,
                &scratch,
                site,
                logs,
                publish_report,
                &stopping,
            )
            .await
        });
        Ok(Some(Self {
            feed_name,
            report,
            task: Some(task),
            stop,
            supervisor,
            _inputs: inputs,
        }))
    }

    /// Reports the state of Suricata. Returns when nothing can restart Suricata any more.
    pub async fn supervise(&mut self, reports: &Reports) -> anyhow::Error {
        loop {
            if let Some(task) = self.task.take_if(|task| task.is_finished()) {
                return anyhow!("the control of Suricata has ended: {:?}", task.await);
            }
            if let Some(status) = self.supervisor.as_mut().and_then(OwnSupervisor::exit_status) {
                return anyhow!("the supervisor of Suricata has ended with {status}");
            }
            let AnalyzerReport {
                status,
                is_layer_pending,
                ..
            } = self.report.borrow().clone();
            reports.set_layer_pending(is_layer_pending);
            reports.set(Part::Analyzer, of_analyzer(&status));
            reports.set_analyzer(status);
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns when Suricata has written its last records.
    pub async fn stop(self) {
        drop(self.stop);
        if let Some(task) = self.task {
            let _ = task.await;
        }
        if let Some(supervisor) = self.supervisor {
            supervisor.stop().await;
        }
    }
}

pub fn volumes(root: &Path) -> anyhow::Result<Volumes> {
    let absolute = std::path::absolute(root)?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+@".contains(&byte);
    ensure!(
        (absolute.to_str())
            .is_some_and(|text| text.len() <= MAX_DIRECTORY_BYTES && text.bytes().all(is_plain)),
        "--suricata {}: must be a path of at most {MAX_DIRECTORY_BYTES} letters, digits and /._-+@",
        absolute.display()
    );
    Ok(Volumes(absolute))
}

/// The file that the command `name` runs.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let mut candidates = std::env::split_paths(&path).map(|directory| directory.join(name));
    candidates.find(|file| file.is_file())
}

/// Like [`find_program`], for a program whose Debian package has the same name.
pub fn require_program(name: &str) -> anyhow::Result<PathBuf> {
    find_program(name).with_context(|| {
        format!(
            "{name} is not installed; run sudo apt install {name}, on Debian 12 with -t bookworm-backports and that suite in the sources of apt"
        )
    })
}

fn create_volumes(Context { spec, volumes, .. }: &Context) -> anyhow::Result<()> {
    // Suricata reads its rules as another user. The mode of the top directory keeps all other users out.
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
    let logs = volumes.logs(Analyzer::Suricata);
    for (directory, mode) in [
        (volumes.state(), 0o700),
        (volumes.programs(), 0o755),
        (volumes.config(Analyzer::Suricata), 0o755),
        (volumes.log_volume(Analyzer::Suricata), 0o755),
        (logs, 0o2770),
        // suricata-update copies the modes of its directories, and the service may set no set-group-ID bit.
        (supervisor::work_directory(volumes), 0o770),
    ] {
        fs::create_dir_all(&directory)?;
        fs::set_permissions(&directory, Permissions::from_mode(mode))?;
    }
    let state = state_directory(spec, volumes);
    DirBuilder::new().recursive(true).mode(0o700).create(state)?;
    trawl_feed::install_library(&volumes.programs())?;
    Ok(())
}

fn sensor_spec(args: &Args, tap: &ObjectIdentity) -> SensorSpec {
    SensorSpec {
        tap: tap.clone(),
        source: match args.mirror {
            true => SensorSource::MirrorInterface,
            false => SensorSource::NodeInterface,
        },
        interface: tap.name.clone(),
        additional_interfaces: args.interfaces.iter().skip(1).cloned().collect(),
        promiscuous: true,
        max_silence_seconds: args.max_silence.map(|time| time.as_secs()),
        accepted_problems: args.accept.clone(),
        never_record: args.never_record.clone(),
        analyzers: Vec::new(),
        content: ContentSettings::default(),
        spool_bytes: 0,
    }
}

fn analyzer_spec(args: &Args, volumes: &Volumes) -> anyhow::Result<AnalyzerSpec> {
    let name = Analyzer::Suricata;
    let program = require_program("suricata")?;
    let file = program.metadata()?;
    let mut settings = AnalyzerSettings {
        // Another Suricata checks the rules again.
        image: Some(format!("{} {} {}", program.display(), file.len(), file.mtime())),
        config_directory: volumes.config(name).display().to_string(),
        log_directory: volumes.logs(name).display().to_string(),
        upstream: args
            .managed
            .fetch_rules
            .as_ref()
            .map(|url| Upstream::SuricataUpdate {
                arguments: Vec::from_iter(url.iter().map(|url| format!("--url={url}"))),
            }),
        feed: FeedSetting::SharedMemory,
        ..AnalyzerSettings::new(name)
    };
    if args.never_record.is_some() {
        settings.command.extend(WITHOUT_PAYLOAD.map(String::from));
    }
    let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u32);
    let machine = rustix::system::sysinfo();
    let machine_bytes = machine.totalram.saturating_mul(machine.mem_unit.into());
    Ok(AnalyzerSpec {
        threads: args.feed.threads.unwrap_or((cpus / 2).clamp(1, 8)),
        memory_bytes: (args.managed.suricata_memory).unwrap_or((machine_bytes / 2).clamp(1 << 30, 8 << 30)),
        filter: args.feed.feed_filter.clone(),
        cut_off_bytes: args.feed.cut_off,
        cut_encrypted: args.feed.cut_encrypted,
        logs_protocols: true,
        ..AnalyzerSpec::new(name, settings)
    })
}

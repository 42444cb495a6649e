//! The programs of a sensor on one interface, without a cluster.
//!
//! trawl-sensor runs the analyzers through their supervisors and reads their logs, as in a pod. It reaches no API server and
//! no worker, so its alerts stay in its spool. trawl-standalone applies the policy to the same log, on the same tap.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use serde_json::json;
use tempfile::TempDir;
use trawl_control::Client;
use trawl_traffic::test_support::{NEAR, NetworkNamespace};

use crate::Arguments;
use crate::accounts::{self, ANALYZERS, Account, Counts};
use crate::analyzer_counts::{self, ZeekStatistics};
use crate::process::{self, Process};
use crate::sender::Sent;
use crate::waiter::Waiter;

pub const HISTORY_BYTES: u64 = 256 << 20;
const FLOW_HISTORY_BYTES: u64 = 128 << 20;
pub const DAEMON: &str = "trawl-captured";
/// The processes of [`ANALYZERS`], as the report names them.
pub const ANALYZER_PROCESSES: [&str; 2] = ["suricata", "stand-in for zeek"];
const SETTLING_TIMEOUT: Duration = Duration::from_secs(90);
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const EVE: &str = "volumes/suricata-logs/files/eve.json";
const STAND_IN: &str = include_str!("../../../../../dev/analyzers/zeek-stand-in");
/// The two bytes after the mark are the stream.
const RULES: &str = r#"
alert udp any any -> any 9999 (msg:"SOAK alert"; content:"TRWL|00 01|"; depth:6; priority:3; sid:1; rev:1;)
alert udp any any -> any 9999 (msg:"SOAK severe alert"; content:"TRWL|00 02|"; depth:6; priority:1; sid:2; rev:1;)
"#;
/// Runs the supervisor of analyzer $2 as its container would: with the volumes $1 at /trawl, and a /tmp of its own.
const CONTAINER: &str = r#"
mount -t tmpfs tmpfs /run && cd /run && mkdir run tmp trawl
for name in bin dev etc lib lib64 proc sys usr var; do
  if [ -e /$name ]; then mkdir $name; mount -n --rbind /$name $name; fi
done
mount -n --bind "$1" trawl
exec chroot . /trawl/bin/trawl-sensor supervise "/trawl/$2-logs/files"
"#;

/// Ends the programs in the order of its fields, and then deletes their files.
pub struct Setup {
    standalone: Process,
    sensor: Process,
    supervisors: Vec<Process>,
    captured: Process,
    client: Client,
    pub zeek_statistics: ZeekStatistics,
    directory: TempDir,
}

impl Setup {
    /// Starts the programs. They can take traffic after [`Setup::wait_until_ready`].
    pub fn start(
        arguments: &Arguments,
        namespace: &NetworkNamespace,
        pre_trigger_seconds: u64,
    ) -> anyhow::Result<Self> {
        let directory = fs::canonicalize(&arguments.directory)
            .and_then(|parent| TempDir::with_prefix_in("trawl-soak-", parent))
            .with_context(|| format!("cannot write to {}", arguments.directory.display()))?;
        let (work, binaries) = (directory.path(), fs::canonicalize(&arguments.binaries)?);
        write_files(work, &binaries, pre_trigger_seconds)?;
        let start = |name: &str, words: &str, more: &[&str]| {
            let mut command = process::command(namespace);
            command.arg(binaries.join(name)).args(words.split(' ')).args(more);
            command.current_dir(work).env("KUBECONFIG", "kubeconfig");
            command.env("XDG_STATE_HOME", work);
            Process::start(name, &mut command)
        };
        // With a fixed backend, because a comparison of the two reopens the interface, and the feeds then count anew.
        let captured = start(
            DAEMON,
            "serve --socket=./socket --socket-group=0 --backend=af-xdp --disk-history=4Gi --disk-history-dir=history",
            &[
                &format!("--history={HISTORY_BYTES}"),
                &format!("--flow-history={FLOW_HISTORY_BYTES}"),
                "--archive-dir=archive",
                "--archive-size=256Mi",
                "--flow-history-disk=256Mi",
            ],
        )?;
        let supervisors = ANALYZERS.iter().map(|name| {
            let mut command = process::command(namespace);
            command.args(["unshare", "--mount", "sh", "-ec", CONTAINER, "sh"]);
            command.arg(work.join("volumes")).arg(name);
            Process::start(&format!("supervisor of {name}"), &mut command)
        });
        let supervisors = supervisors.collect::<Result<_, _>>()?;
        let sensor = start(
            "trawl-sensor",
            "run --socket=socket --volumes=volumes --node-name=soak --pod-name=soak --health-listen=127.0.0.1:8081",
            &["--spec", &sensor_spec(work)],
        )?;
        let standalone = start(
            "trawl-standalone",
            "--socket=socket --policy=policy.yaml --output=captures --mirror",
            &["--interface", NEAR, "--eve", EVE],
        )?;
        Ok(Self {
            standalone,
            sensor,
            supervisors,
            captured,
            client: Client::new(work.join("socket")).with_answer_timeout(Duration::from_secs(15)),
            zeek_statistics: ZeekStatistics::new(work.join("volumes/zeek-logs/files/stats.log")),
            directory,
        })
    }

    /// Waits until both analyzers have a feed and have written statistics. Returns the process of every program.
    pub fn wait_until_ready(&mut self, waiter: &mut Waiter) -> anyhow::Result<BTreeMap<String, u32>> {
        let began = Instant::now();
        loop {
            let state = self.counts(Sent::default(), waiter).and_then(|counts| {
                let problems = accounts::problems(&counts.accounts());
                ensure!(problems.is_empty(), problems.join("; "));
                self.process_ids()
            });
            match state {
                Ok(ids) => return Ok(ids),
                Err(_) if waiter.is_interrupted => bail!("interrupted while the programs started"),
                Err(error) if began.elapsed() > START_TIMEOUT => {
                    return Err(error.context("the programs have not started; the JSON file has their logs"));
                }
                Err(_) => waiter.sleep(POLL_INTERVAL),
            }
        }
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        let own = [&self.captured, &self.sensor, &self.standalone];
        own.into_iter().chain(&self.supervisors)
    }

    fn process_ids(&self) -> anyhow::Result<BTreeMap<String, u32>> {
        let mut ids: BTreeMap<_, _> = self.processes().map(|p| (p.name.clone(), p.id())).collect();
        for (name, supervisor) in ANALYZER_PROCESSES.iter().zip(&self.supervisors) {
            let id = supervisor.only_child();
            ids.insert(
                (*name).into(),
                id.with_context(|| format!("{name} does not run"))?,
            );
        }
        Ok(ids)
    }

    /// The last lines of each program.
    pub fn logs(&self) -> BTreeMap<String, Vec<String>> {
        let lines = |process: &Process| process.output.lock().last_lines.iter().cloned().collect();
        self.processes().map(|p| (p.name.clone(), lines(p))).collect()
    }

    pub fn captures(&self) -> PathBuf {
        self.directory.path().join("captures")
    }

    /// What the flow history holds, up to the size that it may have.
    pub fn flow_history_bytes(&self, waiter: &Waiter) -> Option<u64> {
        let status = waiter.runtime.block_on(self.client.status()).ok()?;
        let flows = status.attachments.into_iter().next()?.history?.flows?;
        Some(flows.used_bytes.min(FLOW_HISTORY_BYTES))
    }

    pub fn counts(&mut self, sent: Sent, waiter: &Waiter) -> anyhow::Result<Counts> {
        self.zeek_statistics.follow();
        let status = waiter.runtime.block_on(self.client.status())?;
        let daemon = status.attachments.into_iter().next();
        let suricata = analyzer_counts::suricata(&self.directory.path().join(EVE));
        let observed = self.sensor.output.lock();
        Ok(Counts {
            sent,
            daemon: daemon.context("trawl-captured has no interface attached")?,
            analyzed: [suricata, self.zeek_statistics.packets],
            observed_alerts: observed.alerts,
            observed_severe_alerts: observed.severe_alerts,
            decided_alerts: self.standalone.output.lock().alerts,
        })
    }

    /// The counts as soon as these accounts agree after the last frame, or as they are when they have had time enough.
    pub fn settled_counts(
        &mut self,
        sent: Sent,
        waiter: &mut Waiter,
        accounts: fn(&Counts) -> Vec<Account>,
    ) -> anyhow::Result<Counts> {
        let began = Instant::now();
        let mut has_agreed = false;
        loop {
            let counts = self.counts(sent, waiter);
            let agrees = counts
                .as_ref()
                .is_ok_and(|counts| accounts::problems(&accounts(counts)).is_empty());
            // Twice in a row, because a count that is too high passes the right value on its way.
            if agrees && has_agreed || began.elapsed() > SETTLING_TIMEOUT {
                return counts;
            }
            has_agreed = agrees;
            waiter.sleep(POLL_INTERVAL);
        }
    }
}

/// Its tap is the one that trawl-standalone makes of the interface, so that both hold the same attachment.
fn sensor_spec(work: &Path) -> String {
    let analyzer = |kind: &str, command: &str| {
        let name = kind.to_lowercase();
        json!({
            "name": kind, "threads": 1, "memoryBytes": 2u64 << 30, "hasNetRaw": false, "includeSensitiveFields": false,
            "settings": {
                "image": "soak", "command": [command], "feed": "sharedMemory",
                "configDirectory": format!("/trawl/{name}-config"),
                "logDirectory": format!("/trawl/{name}-logs/files"),
                "upstream": {"directory": {"path": work.join(name)}},
            },
        })
    };
    let spec = json!({
        "tap": {"namespace": "local", "name": NEAR, "uid": format!("standalone-{NEAR}")},
        "source": "MirrorInterface", "interface": NEAR, "promiscuous": true,
        "analyzers": [analyzer("Suricata", "/usr/bin/suricata"), analyzer("Zeek", "/trawl/bin/zeek")],
        "content": {"refreshSeconds": 300, "maxMiB": 64},
        "spoolBytes": 64 << 20,
    });
    spec.to_string()
}

fn write_files(work: &Path, binaries: &Path, pre_trigger_seconds: u64) -> anyhow::Result<()> {
    let policy = json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CapturePolicy", "metadata": {"name": "soak"},
        "spec": {
            "tapRef": {"name": "soak"}, "armed": true,
            "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": [1]}},
            "capture": {"preTrigger": format!("{pre_trigger_seconds}s"), "duration": "1s", "maxSize": "1Gi"},
            "rateLimit": {"maxCapturesPerHour": 100, "cooldown": "10s"},
        },
    });
    // Nothing listens there in the network namespace of the soak.
    let kubeconfig = json!({
        "current-context": "none",
        "contexts": [{"name": "none", "context": {"cluster": "none"}}],
        "clusters": [{"name": "none", "cluster": {"server": "http://127.0.0.1:6443"}}],
    });
    for (name, text) in [
        ("policy.yaml", policy.to_string().as_str()),
        ("kubeconfig", &kubeconfig.to_string()),
        ("suricata/soak.rules", RULES),
        ("zeek/soak.zeek", "# No script of its own.\n"),
        ("volumes/bin/zeek", STAND_IN),
        // trawl-standalone starts only with a log.
        (EVE, ""),
    ] {
        let path = work.join(name);
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(path, text)?;
    }
    fs::set_permissions(work.join("volumes/bin/zeek"), fs::Permissions::from_mode(0o755))?;
    for name in ANALYZERS {
        fs::create_dir(work.join(format!("volumes/{name}-config")))?;
    }
    let mut init = Command::new(binaries.join("trawl-sensor"));
    init.args(["init", "--volumes=volumes", "--spec", &sensor_spec(work)]);
    let output = init.current_dir(work).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "trawl-sensor init: {errors}");
    Ok(())
}

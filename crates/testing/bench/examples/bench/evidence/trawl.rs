//! Trawl with the history and the policies of the Debian package.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::contender::Contender;
use super::files::wait_until;
use crate::daemon::Daemon;
use crate::network::BenchNetwork;
use crate::suricata::Program;
use crate::{Arguments, Outcome};

const POLICIES: [&str; 2] = [
    include_str!("../../../../../../deploy/samples/capturepolicy-suricata.yaml"),
    include_str!("../../../../../../deploy/samples/capturepolicy-low-severity.yaml"),
];
const UNIT: &str = include_str!("../../../../../../deploy/systemd/trawl-captured.service");
const FLOWS_ON_DISK: &str = "--flow-history-disk";
/// The directory of the archive, or of the packet log.
pub const PACKETS: &str = "packets";
/// The output directory of trawl-standalone, and its log.
pub const CAPTURES: &str = "captures";
pub const LOG: &str = "standalone.log";

pub const OWN_SURICATA: &[&str] = &["--eve=eve.json"];

/// One build of the programs, and how it receives.
pub struct Installation {
    pub captured: PathBuf,
    pub is_mirror: bool,
    /// An earlier build may have no flow history on disk.
    has_flows_on_disk: bool,
    disk_mebibytes: u64,
}

impl Installation {
    pub fn of(contender: Contender, arguments: &Arguments) -> Outcome<Self> {
        let captured = match contender {
            Contender::Before => arguments
                .before
                .as_ref()
                .ok_or("the peer 'before' needs --before")?,
            _ => &arguments.captured,
        };
        let help = Command::new(captured).args(["serve", "--help"]).output()?;
        Ok(Self {
            captured: std::path::absolute(captured)?,
            is_mirror: contender != Contender::Package,
            has_flows_on_disk: String::from_utf8_lossy(&help.stdout).contains(FLOWS_ON_DISK),
            disk_mebibytes: arguments.evidence.disk,
        })
    }

    pub fn standalone(&self) -> PathBuf {
        self.captured.with_file_name("trawl-standalone")
    }

    /// Starts the daemon. It divides `--disk` as the defaults divide a file system.
    pub fn serve(&self, network: &BenchNetwork) -> Outcome<Daemon> {
        let third = self.disk_mebibytes / 3;
        let mut sizes = vec![format!("--archive-size={third}Mi")];
        sizes.extend(
            self.has_flows_on_disk
                .then(|| format!("{FLOWS_ON_DISK}={}Mi", 2 * third)),
        );
        serve(network, &self.captured, &sizes)
    }

    /// Returns when it has attached the interface. `source` are the flags that give it its alerts.
    pub fn start_standalone(&self, network: &BenchNetwork, source: &[&str]) -> Outcome<Program> {
        // The peer `before` may have other defaults.
        let mut fields = String::from("spec:\n  archiveFlows: true\n");
        if self.has_flows_on_disk {
            fields += "  flowHistoryOnDisk: true\n";
        }
        let policies = POLICIES.join("---\n").replace("spec:\n", &fields);
        fs::write(network.path("policy.yaml"), policies)?;
        let [_, log] =
            ["eve.json", LOG].map(|name| File::options().create(true).append(true).open(network.path(name)));
        let (log, mut command) = (log?, network.command());
        let earlier_bytes = log.metadata()?.len() as usize;
        command
            .arg(self.standalone())
            .args(["-i", &network.near, "-o", CAPTURES])
            .args(["--policy=policy.yaml", "--socket=captured.sock"])
            .args(source)
            .args(self.is_mirror.then_some("--mirror"))
            .current_dir(network.path(""))
            .stderr(log.try_clone()?)
            .stdout(log);
        let program = Program(command.spawn()?);
        wait_until("trawl-standalone to start", || {
            Ok(String::from_utf8_lossy(&fs::read(network.path(LOG))?[earlier_bytes..]).contains("watching "))
        })?;
        Ok(program)
    }
}

/// Starts this build of the daemon with the history of the package, and with these sizes of its stores.
pub fn serve(network: &BenchNetwork, program: &Path, sizes: &[String]) -> Outcome<Daemon> {
    let history = UNIT
        .lines()
        .find_map(|line| line.strip_prefix("Environment=TRAWL_HISTORY="));
    let options = [
        format!("--history={}", history.ok_or("the systemd unit sets no history")?),
        format!("--archive-dir={}", network.path(PACKETS).display()),
        // A daemon that compares its backends reopens the interface during the measurement.
        "--backend=af-xdp".into(),
    ];
    Daemon::serve(network, program, &[&options, sizes].concat())
}

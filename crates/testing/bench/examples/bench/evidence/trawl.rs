//! Trawl as the Debian package sets it up.

use std::fs::{self, File};
use std::path::PathBuf;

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
/// The directory of the archive, or of the packet log.
pub const PACKETS: &str = "packets";
/// The output directory of trawl-standalone, and its log.
pub const CAPTURES: &str = "captures";
pub const LOG: &str = "standalone.log";

pub fn standalone(arguments: &Arguments) -> std::io::Result<PathBuf> {
    std::path::absolute(arguments.captured.with_file_name("trawl-standalone"))
}

/// Starts this build of the daemon with the history of the package, and with these sizes of its stores.
pub fn serve(network: &BenchNetwork, program: &std::path::Path, sizes: &[String]) -> Outcome<Daemon> {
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

/// Divides `--disk` as the defaults divide a file system. An earlier build may have no flow history on disk.
pub fn sizes(has_flow_history: bool, arguments: &Arguments) -> Vec<String> {
    let third = arguments.evidence.disk / 3;
    let flows = has_flow_history.then(|| format!("--flow-history-disk={}Mi", 2 * third));
    flows
        .into_iter()
        .chain([format!("--archive-size={third}Mi")])
        .collect()
}

/// Returns when it has attached the interface.
pub fn start_standalone(network: &BenchNetwork, arguments: &Arguments) -> Outcome<Program> {
    fs::write(network.path("policy.yaml"), POLICIES.join("---\n"))?;
    let [_, log] =
        ["eve.json", LOG].map(|name| File::options().create(true).append(true).open(network.path(name)));
    let (log, mut command) = (log?, network.command());
    let earlier_bytes = log.metadata()?.len() as usize;
    command
        .arg(standalone(arguments)?)
        .args(["-i", &network.near, "-o", CAPTURES])
        .args("--policy=policy.yaml --eve=eve.json --socket=captured.sock --mirror".split(' '))
        .current_dir(network.path(""))
        .stderr(log.try_clone()?)
        .stdout(log);
    let program = Program(command.spawn()?);
    wait_until("trawl-standalone to start", || {
        Ok(String::from_utf8_lossy(&fs::read(network.path(LOG))?[earlier_bytes..]).contains("watching "))
    })?;
    Ok(program)
}

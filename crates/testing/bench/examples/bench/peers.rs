//! The programs that captured is compared with. Each process writes one file.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::Outcome;
use crate::network::BenchNetwork;

/// MiB of receive buffer: what captured takes for an interface, history and reserve, unless it is told otherwise.
const BUFFER_MIB: usize = 96;
/// Least share of one of many processes. It holds all that a filter lets through in a run.
const MIN_BUFFER_MIB: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    Tcpdump,
    Dumpcap,
    Netsniff,
}

pub const PEERS: [Peer; 3] = [Peer::Tcpdump, Peer::Dumpcap, Peer::Netsniff];

impl Peer {
    pub fn name(self) -> &'static str {
        match self {
            Self::Tcpdump => "tcpdump",
            Self::Dumpcap => "dumpcap",
            Self::Netsniff => "netsniff-ng",
        }
    }

    /// Starts one of so many `processes` and waits for its file. An empty filter is none.
    pub fn start(
        self,
        network: &BenchNetwork,
        file: &Path,
        filter: &str,
        processes: usize,
    ) -> Outcome<FileWriter> {
        let mut command = network.command();
        let mib = (BUFFER_MIB / processes).max(MIN_BUFFER_MIB);
        self.arguments(&mut command, &network.near, file, filter, mib);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let mut writing = FileWriter {
            child,
            file: file.to_owned(),
        };
        let began = Instant::now();
        while !file.exists() {
            if let Some(status) = writing.child.try_wait()? {
                return Err(format!(
                    "{} ended before it began, with {status}: {command:?}",
                    self.name()
                )
                .into());
            }
            if began.elapsed() > Duration::from_secs(10) {
                return Err(format!("{} does not begin to write", self.name()).into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(writing)
    }

    fn arguments(self, command: &mut Command, near: &str, file: &Path, filter: &str, mib: usize) {
        let filter = Some(filter).filter(|filter| !filter.is_empty());
        match self {
            Self::Tcpdump => {
                let kib = (mib * 1024).to_string();
                command.args(["tcpdump", "-Z", "root", "-n", "-i", near, "-B", &kib, "-w"]);
                command.arg(file).args(filter);
            }
            Self::Dumpcap => {
                let mib = mib.to_string();
                command.args(["dumpcap", "-q", "-i", near, "-B", &mib, "-w"]);
                command
                    .arg(file)
                    .args(filter.iter().flat_map(|filter| ["-f", filter]));
            }
            Self::Netsniff => {
                let size = format!("{mib}MiB");
                command.args(["netsniff-ng", "--in", near, "--ring-size", &size, "-s", "--out"]);
                command.arg(file).args(filter);
            }
        }
    }
}

/// A running program that writes a file.
pub struct FileWriter {
    pub child: Child,
    pub file: PathBuf,
}

impl FileWriter {
    /// Ends it by SIGINT, as Ctrl-C does.
    pub fn finish(&mut self) -> Outcome<()> {
        kill_process(Pid::from_child(&self.child), Signal::INT)?;
        self.child.wait()?;
        Ok(())
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_file(&self.file);
    }
}

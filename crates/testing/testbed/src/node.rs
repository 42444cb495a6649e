//! Finds processes of pods on this machine, and sends signals to them.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

/// A process of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: u32,
    pub cmdline: String,
}

/// Processes named `program` whose command line contains `needle`.
pub fn processes(program: &str, needle: &str) -> Vec<Process> {
    let Ok(dir) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    dir.filter_map(|e| e.ok()?.file_name().to_str()?.parse::<u32>().ok())
        .filter_map(|pid| {
            let raw = fs::read(Path::new("/proc").join(pid.to_string()).join("cmdline")).ok()?;
            let cmdline = String::from_utf8_lossy(&raw).replace('\0', " ");
            let argv0 = cmdline.split(' ').next()?.rsplit('/').next()?.to_owned();
            // The search engine's pod runs the worker's program too, but is no worker.
            let is_expiry = cmdline.contains(" --expire-observations");
            (argv0 == program && cmdline.contains(needle) && !is_expiry).then_some(Process { pid, cmdline })
        })
        .collect()
}

/// Processes named `program` in the pods of one cluster only, whose node's network namespace is `netns`.
pub fn processes_of_pods(program: &str, needle: &str, netns: &str) -> Vec<Process> {
    let cluster = netns.trim_start_matches("trawl-node-");
    let prefix = format!("/trawl-{cluster}/");
    let inside = |p: &Process| {
        fs::read_to_string(format!("/proc/{}/cgroup", p.pid)).is_ok_and(|groups| groups.contains(&prefix))
    };
    processes(program, needle).into_iter().filter(inside).collect()
}

/// The one-letter state of a process, `T` when it is stopped; nothing when it is gone.
pub fn state(pid: u32) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit(") ")
        .next()?
        .chars()
        .next()
        .filter(|state| *state != 'Z')
}

/// The parent process.
pub fn parent(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit(") ").next()?.split(' ').nth(1)?.parse().ok()
}

/// Sends `signal` (for example `KILL`) and fails unless the process was there to receive it.
pub fn signal(pid: u32, signal: &str) -> Result<()> {
    let status = Command::new("kill")
        .args([&format!("-{signal}"), &pid.to_string()])
        .status()?;
    if !status.success() {
        bail!("process {pid} could not be sent {signal}");
    }
    Ok(())
}

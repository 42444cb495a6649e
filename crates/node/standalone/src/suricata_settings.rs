//! Asks the user's Suricata for its `HOME_NET`, which its log does not tell.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use ipnet::IpNet;
use tokio::process::Command;
use trawl_analyzer::home_networks;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The options that choose settings. Each has a value.
const OPTIONS: [&str; 3] = ["-c", "--include", "--set"];

/// How a Suricata was started. The default is with the configuration that its package installs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SuricataCommand {
    /// Absent for the `suricata` of the search path.
    program: Option<OsString>,
    /// Only those of [`OPTIONS`], with their values.
    arguments: Vec<OsString>,
    directory: Option<PathBuf>,
}

impl SuricataCommand {
    /// Of the program that runs on the feed. `None` unless that is Suricata itself.
    pub fn of_feed(words: &[OsString]) -> Option<Self> {
        trawl_feed::is_suricata(words).then(|| Self {
            program: words.first().cloned(),
            arguments: setting_arguments(words.iter().cloned()),
            directory: std::env::current_dir().ok(),
        })
    }

    pub fn is_of_feed(&self) -> bool {
        self.program.is_some()
    }

    /// Of a directory in `/proc`. `None` when it is another program, or cannot be read.
    pub fn of_process(process: &Path) -> Option<Self> {
        // Its main thread has this name, whatever its file is called.
        std::fs::read(process.join("comm"))
            .ok()
            .filter(|name| name.starts_with(b"Suricata"))?;
        let line = std::fs::read(process.join("cmdline")).ok()?;
        let words = line
            .split(|byte| *byte == 0)
            .map(|word| OsString::from_vec(word.into()));
        Some(Self {
            program: None,
            arguments: setting_arguments(words),
            directory: std::fs::read_link(process.join("cwd")).ok(),
        })
    }

    /// `None` when `HOME_NET` is no list of networks, such as `any`.
    pub async fn home_networks(&self) -> anyhow::Result<Option<Vec<IpNet>>> {
        // Never the program of the other process, which may belong to a user with fewer rights.
        let mut command = Command::new(self.program.as_deref().unwrap_or("suricata".as_ref()));
        command.arg("--dump-config").args(&self.arguments);
        command.current_dir(self.directory.as_deref().unwrap_or("/".as_ref()));
        let output = tokio::time::timeout(TIMEOUT, command.stdin(Stdio::null()).kill_on_drop(true).output());
        let output = output.await?.context("cannot run suricata")?;
        ensure!(
            output.status.success(),
            "suricata --dump-config has ended with {}",
            output.status
        );
        Ok(home_networks::parse_home_net(&String::from_utf8_lossy(
            &output.stdout,
        )))
    }
}

fn setting_arguments(mut words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut chosen = Vec::new();
    while let Some(word) = words.next() {
        let bytes = word.as_encoded_bytes();
        if let Some(option) = OPTIONS.iter().find(|option| bytes.starts_with(option.as_bytes())) {
            let value = (bytes.len() == option.len()).then(|| words.next()).flatten();
            chosen.extend([word].into_iter().chain(value));
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_options_for_settings_are_kept() {
        let line = "suricata -D -c a.yaml --af-packet --set=x=1 --pidfile p --set y=2 -cb.yaml --include";
        assert_eq!(
            setting_arguments(line.split(' ').map(OsString::from)).join(" ".as_ref()),
            "-c a.yaml --set=x=1 --set y=2 -cb.yaml --include"
        );
    }
}

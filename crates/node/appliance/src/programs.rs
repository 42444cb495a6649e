//! Runs the programs of the system.

use std::ffi::OsStr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::settings::Settings;

impl Settings {
    /// A program of the system, whatever the `PATH` of the caller is.
    pub fn command<A: AsRef<OsStr>>(
        &self,
        program: impl AsRef<OsStr>,
        arguments: impl IntoIterator<Item = A>,
    ) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null());
        if let Some(path) = &self.search_path {
            command.env("PATH", path);
        }
        command
    }

    /// Runs it, and returns what it prints.
    pub fn run<A: AsRef<OsStr>>(
        &self,
        program: &str,
        arguments: impl IntoIterator<Item = A>,
    ) -> Result<String> {
        output(&mut self.command(program, arguments))
    }

    pub fn reboot(&self) -> Result<()> {
        self.run("systemctl", ["--no-block", "reboot"]).map(drop)
    }
}

/// The error has the last lines that the program has complained with.
pub fn output(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let name = name.rsplit('/').next().unwrap_or_default();
    let output = command.output().with_context(|| format!("cannot start {name}"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    let lines = Vec::from_iter(complaint.lines());
    ensure!(
        output.status.success(),
        "{name} failed ({}): {}",
        output.status,
        lines[lines.len().saturating_sub(4)..].join("\n")
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

//! Checks Trawl's configuration with an analyzer outside a pod. The build of the analyzer's image runs this.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use trawl_config::analyzers::AnalyzerSettings;
use trawl_config::pods::{Analyzer, AnalyzerSpec};

use super::{program, suricata, zeek};

/// Suricata's check fails without a rule.
const RULE: &str = "alert ip $HOME_NET any -> any any (msg:\"check\"; classtype:misc-activity; sid:1;)\n";

/// Runs the program in the `PATH` on the files of a tap with the defaults, which it writes into a new `directory`.
pub fn run(name: Analyzer, directory: &Path) -> Result<()> {
    fs::create_dir(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let directory = fs::canonicalize(directory)?;
    let arguments = match name {
        Analyzer::Suricata => {
            fs::write(directory.join("check.rules"), RULE)?;
            suricata::check_arguments(&directory.to_string_lossy())
        }
        Analyzer::Zeek => zeek::check_arguments(&directory.to_string_lossy()),
    };
    program::configure(&AnalyzerSpec::new(name, AnalyzerSettings::new(name)), &directory)?;
    let status = Command::new(name.to_string())
        .args(arguments)
        .current_dir(&directory)
        .status();
    let status = status.with_context(|| format!("cannot start {name}"))?;
    ensure!(
        status.success(),
        "{name} refuses the configuration in {} ({status})",
        directory.display()
    );
    Ok(())
}

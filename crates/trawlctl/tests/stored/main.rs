//! What earlier versions have stored opens whole. The files are in `testing/fixtures/stored`.

mod audit_list;
mod bucket;
mod captures;
mod documents;
mod ledger;
mod machine;

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;
use trawl_fixtures::stored;

/// The versions that have left captures and configuration files.
const VERSIONS: [&str; 4] = ["105d3af", "b9d0b08", "801334b0", "d7bf8c57"];

/// Runs trawlctl without a cluster. No argument has a space.
fn run(directory: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trawlctl"));
    command.env_clear().env("KUBECONFIG", "/nonexistent");
    command.current_dir(directory).args(arguments.split(' '));
    command.output().unwrap()
}

/// The JSON documents that a successful command prints.
fn trawlctl(directory: &Path, arguments: &str) -> Vec<Value> {
    let output = run(directory, &format!("{arguments} -o json"));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "trawlctl {arguments}: {stdout}{stderr}");
    stored::documents(&stdout)
}

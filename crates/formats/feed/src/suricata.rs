//! What the command line of the user's Suricata says.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::process::{Command, Stdio};

/// Whether it names a log directory.
pub fn has_log_directory(command: &[OsString]) -> bool {
    command
        .iter()
        .any(|word| word.as_encoded_bytes().starts_with(b"-l"))
}

/// The settings with which it would run, by names such as `outputs.1.eve-log.enabled`. It reads no traffic for this.
///
/// # Errors
/// It cannot be run, or cannot load its configuration.
pub fn settings(program: &OsString, arguments: &[OsString]) -> io::Result<BTreeMap<String, String>> {
    let mut command = Command::new(program);
    let output = command
        .arg("--dump-config")
        .args(arguments)
        .stdin(Stdio::null())
        .output()?;
    let [text, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if !output.status.success() {
        let cause = text.lines().chain(errors.lines()).last().unwrap_or_default();
        return Err(io::Error::other(format!(
            "--dump-config has ended with {}: {cause}",
            output.status
        )));
    }
    let pairs = text.lines().filter_map(|line| line.split_once(" = "));
    Ok(pairs.map(|(name, value)| (name.into(), value.into())).collect())
}

//! Reads and extends the command line of the user's Suricata.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The name of the EVE log in a log directory.
pub const EVE_FILE: &str = "eve.json";
const YAML_HEADER: &str = "%YAML 1.1\n---\n";
/// An index beyond the user's outputs.
const OUTPUT: &str = "outputs.9999";

/// Whether a command line starts Suricata itself.
pub fn is_suricata(command: &[OsString]) -> bool {
    let name = command.first().and_then(|program| Path::new(program).file_name());
    name.and_then(OsStr::to_str)
        .is_some_and(|name| name.starts_with("suricata"))
}

/// The directory that its last `-l` names.
#[must_use]
pub fn log_directory(command: &[OsString]) -> Option<PathBuf> {
    let at = command
        .iter()
        .rposition(|word| word.as_bytes().starts_with(b"-l"))?;
    match &command[at].as_bytes()[2..] {
        [] => command.get(at + 1).map(PathBuf::from),
        attached => Some(OsStr::from_bytes(attached).into()),
    }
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

/// Writes YAML settings to a file that Suricata may read as another user, and returns the argument that includes it.
///
/// # Errors
/// The file cannot be written.
pub fn write_include(path: &Path, settings: &str) -> io::Result<OsString> {
    fs::write(path, format!("{YAML_HEADER}{settings}\n"))?;
    fs::set_permissions(path, Permissions::from_mode(0o644))?;
    Ok(OsString::from_iter([OsStr::new("--include="), path.as_os_str()]))
}

/// The settings that Suricata must include beside [`private_log_arguments`]. Suricata 8 demands that the types of a log
/// are a sequence, which `--set` cannot declare.
#[must_use]
pub fn private_log_settings() -> String {
    format!("{OUTPUT}.eve-log.types: []")
}

/// The arguments that make a Suricata with these settings write alerts and statistics to [`EVE_FILE`], and no other file of
/// records. Its usual records have the payload of traffic that raised no alert, such as FTP passwords.
///
/// Its outputs to syslog, sockets and scripts stay. The payload of an alert is its packet and its transaction.
/// `logs_protocols` adds the records that searches need, for a reader that deletes the log once it has stored them.
#[must_use]
pub fn private_log_arguments(
    settings: &BTreeMap<String, String>,
    logs_payload: bool,
    logs_protocols: bool,
) -> Vec<String> {
    let files = settings
        .keys()
        .filter(|key| match key.split('.').collect::<Vec<_>>()[..] {
            ["outputs", index, kind, "enabled"] if !["syslog", "lua"].contains(&kind) => {
                let filetype = settings.get(&format!("outputs.{index}.{kind}.filetype"));
                filetype.is_none_or(|filetype| filetype == "regular")
            }
            _ => false,
        });
    let own: [&str; _] = [
        "enabled=yes",
        &format!("filename={EVE_FILE}"),
        "community-id=true",
        "types.0=alert",
        &format!("types.0.alert.packet={logs_payload}"),
        &format!("types.0.alert.metadata.app-layer={logs_payload}"),
        "types.0.alert.metadata.rule.raw=yes",
        "types.1=stats",
    ];
    let protocols = [
        "types.2=flow",
        "types.3=dns",
        "types.4=http",
        "types.4.http.extended=yes",
        "types.5=tls",
        "types.5.tls.extended=yes",
        "types.5.tls.ja4=on",
        "types.6=files",
        "types.6.files.force-hash.0=sha256",
    ];
    let own = own.iter().chain(protocols.iter().filter(|_| logs_protocols));
    let own = own.map(|setting| format!("{OUTPUT}.eve-log.{setting}"));
    let all = files
        .map(|key| format!("{key}=no"))
        .chain(["stats.enabled=yes".into(), format!("{OUTPUT}=eve-log")]);
    Vec::from_iter(all.chain(own).map(|setting| format!("--set={setting}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_log_directory_counts_in_either_spelling() {
        let of = |line: &str| log_directory(&Vec::from_iter(line.split(' ').map(OsString::from)));
        assert_eq!(of("suricata --pcap=trawl0"), None);
        assert_eq!(of("suricata -l a -v"), Some("a".into()));
        assert_eq!(of("suricata -l a -lb"), Some("b".into()));
    }

    #[test]
    fn only_outputs_to_files_are_turned_off() {
        let settings = [
            ("outputs.0.fast.enabled", "yes"),
            ("outputs.1.eve-log.enabled", "yes"),
            ("outputs.1.eve-log.filetype", "redis"),
            ("outputs.2.syslog.enabled", "yes"),
        ];
        let mut all = private_log_arguments(
            &settings.map(|(key, value)| (key.into(), value.into())).into(),
            true,
            false,
        );
        all.retain(|argument| argument.ends_with("=no"));
        assert_eq!(all, ["--set=outputs.0.fast.enabled=no"]);
    }

    #[test]
    fn log_without_payload_has_neither_packets_nor_transactions() {
        let all = private_log_arguments(&BTreeMap::new(), false, true);
        assert!(all.iter().any(|setting| setting.ends_with("=dns")));
        for setting in [".alert.packet=false", ".alert.metadata.app-layer=false"] {
            assert!(all.iter().any(|argument| argument.ends_with(setting)), "{all:?}");
        }
    }
}

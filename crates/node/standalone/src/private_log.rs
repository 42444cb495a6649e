//! The log of a Suricata that this program starts, unless `--eve` names one.
//!
//! Suricata's usual records have the payload of traffic that raised no alert, such as FTP passwords. So this log has only
//! alerts and statistics, and replaces Suricata's other files. `trawl-captured feed` closes and rotates it.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use trawl_feed::suricata;
use trawl_tail::Cursor;

use crate::Args;
use crate::directory::STATE;

const DIRECTORY: &str = "suricata";
const FILE: &str = "eve.json";
/// An index beyond the user's outputs.
const OUTPUT: &str = "outputs.9999";
const DELETION_INTERVAL: Duration = Duration::from_secs(5);

pub struct PrivateLog {
    pub directory: PathBuf,
    cursor_file: PathBuf,
}

impl PrivateLog {
    /// `None` if the log is the user's own.
    pub fn create(args: &Args, cursor_file: PathBuf) -> anyhow::Result<Option<Self>> {
        if args.eve.is_some() || !trawl_feed::is_suricata(&args.feed.program) {
            return Ok(None);
        }
        ensure!(
            !suricata::has_log_directory(&args.feed.program),
            "Suricata has -l, but --eve does not name its log; leave -l out to give it a private log"
        );
        let directory = args.output.join(STATE).join(DIRECTORY);
        if !directory.exists() {
            // A saved position belongs to another log.
            let _ = fs::remove_file(&cursor_file);
            let created = DirBuilder::new().mode(0o700).create(&directory);
            created.with_context(|| format!("cannot create {}", directory.display()))?;
        }
        let new = Self {
            directory,
            cursor_file,
        };
        // Suricata owns the directory, and must not lead this program to another file.
        if new.file().symlink_metadata().is_ok_and(|file| !file.is_file()) {
            fs::remove_file(new.file()).with_context(|| format!("{} is no file", new.file().display()))?;
        }
        Ok(Some(new))
    }

    pub fn file(&self) -> PathBuf {
        self.directory.join(FILE)
    }

    /// Deletes the rotated files whose alerts are decided, until it is dropped.
    pub async fn delete_finished(log: Option<&Self>) {
        let Some(log) = log else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(DELETION_INTERVAL).await;
            let (directory, cursor_file) = (log.directory.clone(), log.cursor_file.clone());
            let _ = tokio::task::spawn_blocking(move || delete_finished(&directory, &cursor_file)).await;
        }
    }
}

/// What stays after a failure is deleted by later rotations.
fn delete_finished(directory: &Path, cursor_file: &Path) {
    let saved: Vec<Cursor> =
        serde_json::from_slice(&fs::read(cursor_file).unwrap_or_default()).unwrap_or_default();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let is_finished = entry
            .metadata()
            .is_ok_and(|file| saved.iter().any(|cursor| cursor.has_finished(&file)));
        if is_finished && entry.file_name() != FILE {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// The arguments that make a Suricata with these settings write the log, and no other file of records. Its outputs to
/// syslog, sockets and scripts stay. The payload of an alert is its packet and its transaction.
pub fn arguments(settings: &BTreeMap<String, String>, logs_payload: bool) -> Vec<String> {
    let files = settings
        .keys()
        .filter(|key| match key.split('.').collect::<Vec<_>>()[..] {
            ["outputs", index, kind, "enabled"] if !["syslog", "lua"].contains(&kind) => {
                let filetype = settings.get(&format!("outputs.{index}.{kind}.filetype"));
                filetype.is_none_or(|filetype| filetype == "regular")
            }
            _ => false,
        });
    let own = [
        "enabled=yes",
        &format!("filename={FILE}"),
        "community-id=true",
        "types.0=alert",
        &format!("types.0.alert.packet={logs_payload}"),
        &format!("types.0.alert.metadata.app-layer={logs_payload}"),
        "types.0.alert.metadata.rule.raw=yes",
        "types.1=stats",
    ]
    .map(|setting| format!("{OUTPUT}.eve-log.{setting}"));
    let all = files
        .map(|key| format!("{key}=no"))
        .chain(["stats.enabled=yes".into(), format!("{OUTPUT}=eve-log")]);
    Vec::from_iter(all.chain(own).map(|setting| format!("--set={setting}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outputs_to_files_are_turned_off() {
        let settings = [
            ("outputs.0.fast.enabled", "yes"),
            ("outputs.1.eve-log.enabled", "yes"),
            ("outputs.1.eve-log.filetype", "redis"),
            ("outputs.2.syslog.enabled", "yes"),
        ];
        let mut all = arguments(
            &settings.map(|(key, value)| (key.into(), value.into())).into(),
            true,
        );
        all.retain(|argument| argument.ends_with("=no"));
        assert_eq!(all, ["--set=outputs.0.fast.enabled=no"]);
    }

    #[test]
    fn log_without_payload_has_neither_packets_nor_transactions() {
        let all = arguments(&BTreeMap::new(), false);
        for setting in [".alert.packet=false", ".alert.metadata.app-layer=false"] {
            assert!(all.iter().any(|argument| argument.ends_with(setting)), "{all:?}");
        }
    }
}

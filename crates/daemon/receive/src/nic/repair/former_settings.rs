//! What captured changes on an interface, with the values before. Kept in a file meanwhile, from which another process
//! restores them when this one was killed.
//!
//! A file belongs to the process that has locked it. The lock ends with the process, also in another container.

use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use trawl_util::{Flush, replace_file_with};

use super::HARMFUL_FEATURES;
use super::hash_key::HashKey;
use super::mtu::MtuChange;
use crate::clock;
use crate::sys::deferred_interrupts::{DEFERRED, DELAYED, InterruptSettings};

const PREFIX: &str = "nic-";
/// A file is a few hundred bytes long.
const MAX_LENGTH: u64 = 1 << 16;

/// Changed settings, and their values before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FormerSettings {
    /// The name at that time.
    pub interface: String,
    /// Stays when the interface is renamed.
    pub index: u32,
    /// Tells the interface from a later one with the same index.
    pub address: Vec<u8>,
    /// Features that were on.
    pub features: Vec<String>,
    pub hash_key: Option<HashKey>,
    pub mtu: Option<MtuChange>,
    pub interrupts: Option<InterruptSettings>,
}

impl FormerSettings {
    pub fn is_empty(&self) -> bool {
        self.features.is_empty() && self.hash_key.is_none() && self.mtu.is_none() && self.interrupts.is_none()
    }

    /// The features to turn on again. Only those that captured turns off, whatever the file has.
    pub fn features(&self) -> Vec<&'static str> {
        let is_former = |name: &&str| self.features.iter().any(|f| f == name);
        HARMFUL_FEATURES.into_iter().filter(is_former).collect()
    }

    /// The interrupt settings to restore: the former ones, except those that another program has changed meanwhile. `None` when
    /// nothing is to be changed.
    pub fn interrupts(&self, now: InterruptSettings) -> Option<InterruptSettings> {
        let before = self.interrupts?;
        let is_ours = |i: usize| [DEFERRED[i], DELAYED[i]].contains(&now[i]);
        let restored = [0, 1].map(|i| if is_ours(i) { before[i] } else { now[i] });
        (restored != now).then_some(restored)
    }
}

/// A locked file with the former settings of an interface.
#[derive(Debug)]
pub(super) struct SettingsFile {
    path: PathBuf,
    #[expect(dead_code, reason = "locked for its lifetime")]
    lock: File,
}

impl SettingsFile {
    /// Writes a file, which appears in the directory when it is complete and locked.
    pub fn create(directory: &Path, settings: &FormerSettings) -> io::Result<Self> {
        std::fs::create_dir_all(directory)?;
        let name = format!("{PREFIX}{}-{}.json", settings.index, clock::realtime_ns());
        let path = directory.join(name);
        let unfinished = path.with_extension("new");
        let lock = replace_file_with(&path, &unfinished, 0o666, Flush::Nothing, |file| {
            file.try_lock()?;
            file.write_all(&serde_json::to_vec(settings)?)?;
            file.try_clone()
        })?;
        Ok(Self { path, lock })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the file after the settings were restored. Another process would find nothing to restore in it.
    pub fn remove(self) {
        let _ = std::fs::remove_file(&self.path);
    }

    /// Takes over a file of a process that has ended. `None` when it belongs to a running one, or was removed.
    fn take_over(path: &Path) -> io::Result<Option<(Self, FormerSettings)>> {
        let lock = match File::open(path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(None),
            locked => locked?,
        }
        // Its former owner may have removed it before the lock was free.
        if lock.metadata()?.nlink() == 0 {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        (&lock).take(MAX_LENGTH).read_to_end(&mut bytes)?;
        let settings = serde_json::from_slice(&bytes)?;
        let path = path.to_owned();
        Ok(Some((Self { path, lock }, settings)))
    }
}

/// Files that killed processes have left, of one interface or of all. Adds to `problems` which could not be read.
pub(super) fn leftovers(
    directory: &Path,
    index: Option<u32>,
    problems: &mut Vec<String>,
) -> Vec<(SettingsFile, FormerSettings)> {
    let prefix = index.map_or(PREFIX.into(), |index| format!("{PREFIX}{index}-"));
    let is_settings = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str());
        name.is_some_and(|name| name.starts_with(&prefix) && name.ends_with(".json"))
    };
    // Without the directory nothing was left.
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let paths = files.map(|file| file.path()).filter(is_settings);
    let take_over = |path: PathBuf| {
        SettingsFile::take_over(&path).unwrap_or_else(|e| {
            problems.push(format!(
                "{} is ignored, because it cannot be read ({e}): it had the NIC settings from before a killed process changed \
                 them; check the interface with `trawl-captured check`, and delete the file",
                path.display()
            ));
            None
        })
    };
    paths.filter_map(take_over).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn settings() -> FormerSettings {
        FormerSettings {
            interface: "eth1".into(),
            index: 7,
            address: vec![2, 0, 0, 0, 0, 1],
            features: vec!["rx-gro".into(), "rx-lro".into()],
            hash_key: Some(HashKey {
                before: vec![1, 2, 3],
                symmetric: vec![0x6d, 0x5a, 0x6d],
            }),
            mtu: Some(MtuChange {
                before: 1500,
                raised: 1642,
            }),
            interrupts: Some([0, 0]),
        }
    }

    fn found(directory: &Path, index: Option<u32>) -> (Vec<FormerSettings>, Vec<String>) {
        let mut problems = vec![];
        let files = leftovers(directory, index, &mut problems);
        (
            files.into_iter().map(|(_, settings)| settings).collect(),
            problems,
        )
    }

    #[test]
    fn a_file_is_left_over_only_without_its_process() {
        let directory = tempfile::tempdir().unwrap();
        let file = SettingsFile::create(directory.path(), &settings()).unwrap();
        assert_eq!(found(directory.path(), None), (vec![], vec![]), "it is in use");
        drop(file);
        assert_eq!(found(directory.path(), Some(7)).0, [settings()]);
        assert_eq!(found(directory.path(), Some(70)), (vec![], vec![]));
        let (file, _) = leftovers(directory.path(), None, &mut vec![]).remove(0);
        file.remove();
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn reads_a_file_without_an_mtu() {
        let file =
            r#"{"interface":"eth1","index":7,"address":[],"features":[],"hashKey":null,"interrupts":null}"#;
        assert_eq!(serde_json::from_str::<FormerSettings>(file).unwrap().mtu, None);
    }

    #[test]
    fn restores_only_interrupt_settings_that_captured_made() {
        let former = FormerSettings {
            interrupts: Some([0, 7]),
            ..settings()
        };
        assert_eq!(former.interrupts(DEFERRED), Some([0, 7]));
        assert_eq!(former.interrupts([5, DEFERRED[1]]), Some([5, 7]));
        assert_eq!(former.interrupts([5, 6]), None);
    }

    #[test]
    fn turns_on_only_features_that_captured_turns_off() {
        let former = FormerSettings {
            features: vec!["loopback".into(), "rx-gro".into()],
            ..settings()
        };
        assert_eq!(former.features(), ["rx-gro"]);
    }

    proptest! {
        #[test]
        fn ignores_a_damaged_file_and_names_it(
            cut in 0usize..200,
            at in 0usize..200,
            byte: u8,
            noise in proptest::collection::vec(any::<u8>(), 0..200),
        ) {
            let directory = tempfile::tempdir().unwrap();
            let whole = serde_json::to_vec(&settings()).unwrap();
            let mut changed = whole.clone();
            changed[at % whole.len()] = byte;
            let damaged = [&whole[..cut % whole.len()], &changed, &noise];
            for (number, bytes) in damaged.into_iter().enumerate() {
                std::fs::write(directory.path().join(format!("nic-{number}-1.json")), bytes).unwrap();
            }
            let (read, problems) = found(directory.path(), None);
            prop_assert_eq!(read.len() + problems.len(), 3);
            prop_assert!(problems.iter().any(|p| p.contains("nic-0-1.json is ignored")));
        }
    }
}

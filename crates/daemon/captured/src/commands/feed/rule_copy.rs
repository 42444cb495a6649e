//! A copy of Suricata's rule directory for a user who may not read it. `suricata-update` creates it for root alone.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use tempfile::TempDir;
use trawl_account::Account;
use trawl_feed::suricata;

const SETTINGS: &str = "rules.yaml";
const RULES: &str = "rules";
/// `suricata-update` puts datasets one level down.
const DEPTH: usize = 2;

/// The time and the length of each file, by its path in the directory.
type Versions = BTreeMap<PathBuf, (SystemTime, u64)>;

pub(super) struct RuleCopy {
    source: PathBuf,
    /// Suricata's group may read it. It stays root's own, so that Suricata cannot redirect the next copy.
    directory: TempDir,
    argument: OsString,
    copied: Versions,
}

impl RuleCopy {
    /// `None` if the account may read the rules where they are.
    pub fn if_needed(source: &Path, account: Account) -> anyhow::Result<Option<Self>> {
        let is_locked_out = |file: &PathBuf| account.is_locked_out(&source.join(file));
        if !source.is_absolute() || !versions(source).keys().any(is_locked_out) {
            return Ok(None);
        }
        let directory = super::private_directory()?;
        let path = std::path::absolute(directory.path())?;
        chown(&path, None, Some(account.gid))?;
        fs::set_permissions(&path, Permissions::from_mode(0o750))?;
        // Not with --set, which a reload of the rules forgets.
        let rules = serde_json::json!(path.join(RULES));
        let argument = suricata::write_include(&path.join(SETTINGS), &format!("default-rule-path: {rules}"))?;
        let mut new = Self {
            source: source.into(),
            directory,
            argument,
            copied: Versions::new(),
        };
        new.update()?;
        Ok(Some(new))
    }

    /// Makes Suricata read the copy.
    pub fn argument(&self) -> &OsStr {
        &self.argument
    }

    /// Copies what has changed, for Suricata's next reload.
    pub fn update(&mut self) -> io::Result<()> {
        let (present, root) = (versions(&self.source), self.directory.path());
        for (name, _) in self.copied.extract_if(.., |name, _| !present.contains_key(name)) {
            fs::remove_file(root.join(RULES).join(name))?;
        }
        for (name, version) in present {
            if self.copied.get(&name) == Some(&version) {
                continue;
            }
            let (copy, partial) = (root.join(RULES).join(&name), root.join("partial"));
            for directory in copy.ancestors().skip(1).take_while(|above| *above != root) {
                fs::create_dir_all(directory)?;
                fs::set_permissions(directory, Permissions::from_mode(0o755))?;
            }
            io::copy(
                &mut File::open(self.source.join(&name))?,
                &mut File::create(&partial)?,
            )?;
            fs::set_permissions(&partial, Permissions::from_mode(0o644))?;
            fs::rename(partial, copy)?;
            self.copied.insert(name, version);
        }
        Ok(())
    }
}

fn versions(source: &Path) -> Versions {
    let (mut found, mut open) = (Versions::new(), vec![PathBuf::new()]);
    while let Some(directory) = open.pop() {
        for entry in fs::read_dir(source.join(&directory))
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = directory.join(entry.file_name());
            match entry.path().metadata() {
                Ok(file) if file.is_file() => {
                    found.insert(
                        name,
                        (file.modified().unwrap_or(SystemTime::UNIX_EPOCH), file.len()),
                    );
                }
                Ok(file) if file.is_dir() && name.iter().count() < DEPTH => open.push(name),
                _ => {}
            }
        }
    }
    found
}

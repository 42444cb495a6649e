//! Brings a backup back in two steps. The command unpacks and verifies it beside the state. The next boot, before
//! anything else runs, moves it into place by renames that it can repeat after a power cut.

use std::fs::{self, File, FileTimes, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use tar::{Entry, EntryType};

use crate::backup::{CAPTURES, DATABASE_DIRECTORY, FORMAT, PARTS, ROOT, SUMS, sum_line};
use crate::files::{self, Hashed};
use crate::settings::Settings;
use crate::{archive_key, facts, notes};

/// The names of the staged state: while it is unpacked, and when it is verified. The rename commits the restore.
const UNPACKING: &str = "trawl-restore.new";
const READY: &str = "trawl-restore";
/// What restores have replaced, except for the captures and the archive key.
const REPLACED: &str = "trawl-replaced";
/// Captures are staged in their own directory, which may be another disk: until the old ones are deleted, and after.
const STAGED_CAPTURES: &str = ".restore";
const MOVING_CAPTURES: &str = ".restore-moving";
/// Exists from the moment the state is in place until the captures are too.
const CAPTURES_PENDING: &str = "trawl-restore.captures";
/// The node asks the restored server for these again.
const NODE_FILES: &str = "rancher/k3s/agent";

pub async fn run(settings: &Settings, from: &Path, replaces_captures: bool) -> Result<()> {
    ensure!(
        settings.is_embedded(),
        "this sensor joins a cluster, and that cluster stores its captures; see docs/operate/backup.md"
    );
    let has_own_flows = archive_key::reads_all_flows(&facts::attachments().await.unwrap_or_default());
    let stage_key = |key: &[u8], credential: &Path| match archive_key::current() {
        Some(current) if current == key => Ok(()),
        Some(_) if has_own_flows => {
            println!(
                "this sensor keeps its archive key, because its archive has flows and none needs the saved key"
            );
            Ok(())
        }
        _ => archive_key::encrypt(settings, key, credential),
    };
    let count = stage(Path::new(ROOT), files::open(from)?, replaces_captures, stage_key)
        .context("nothing was restored")?;
    println!(
        "{count} files are verified; the sensor reboots with them, and then needs `trawlctl connect` again"
    );
    settings.reboot()
}

/// Returns the number of files. `stage_key` gets the saved archive key, and the path for its credential.
fn stage(
    root: &Path,
    input: impl Read,
    replaces_captures: bool,
    stage_key: impl FnOnce(&[u8], &Path) -> Result<()>,
) -> Result<usize> {
    let (unpacking, captures) = (root.join(UNPACKING), root.join(CAPTURES));
    let staged_captures = captures.join(STAGED_CAPTURES);
    ensure!(
        !root.join(READY).exists(),
        "another backup is verified already; reboot to finish its restore"
    );
    let clean_up = || files::remove(&unpacking).and(files::remove(&staged_captures));
    clean_up()?;
    // Also after the unpacking, during which a policy may have captured.
    let may_replace = || {
        let own = trawl_content::tree::files(&captures).unwrap_or_default();
        ensure!(
            replaces_captures || own.iter().all(|file| file.starts_with(STAGED_CAPTURES)),
            "this sensor has captures of its own; back it up, then pass --replace to delete them"
        );
        Ok(())
    };
    may_replace()?;
    let unpacked = make_private(&unpacking)
        .and_then(|()| Ok(fs::create_dir_all(&staged_captures)?))
        .and_then(|()| unpack(input, &unpacking, &staged_captures))
        .and_then(|(count, key)| {
            key.map_or(Ok(()), |key| {
                stage_key(&key, &unpacking.join(archive_key::CREDENTIAL))
            })?;
            may_replace().map(|()| count)
        });
    let count = unpacked.inspect_err(|_| drop(clean_up()))?;
    rustix::fs::sync();
    files::rename(&unpacking, &root.join(READY))?;
    rustix::fs::sync();
    Ok(count)
}

fn make_private(directory: &Path) -> Result<()> {
    fs::create_dir_all(directory)?;
    Ok(fs::set_permissions(directory, Permissions::from_mode(0o700))?)
}

/// Unpacks a backup into two directories, and returns the number of its files and its archive key, which it does not write.
///
/// # Errors
/// It is no backup, it is damaged, or it cannot be written.
pub fn unpack(
    input: impl Read,
    state: &Path,
    captures: &Path,
) -> Result<(usize, Option<[u8; archive_key::BYTES]>)> {
    const DAMAGED: &str = "the backup is damaged or cut off; copy it again";
    let mut archive = tar::Archive::new(io::BufReader::new(input));
    let mut entries = archive.entries()?;
    let first = entries
        .next()
        .and_then(Result::ok)
        .filter(|entry| *entry.path_bytes() == *FORMAT.0.as_bytes());
    let format = text_of(
        first.context("the file is not the output of `trawl-appliance backup`")?,
        64,
    );
    ensure!(
        format.ok().context(DAMAGED)? == FORMAT.1,
        "the backup has a newer format; update this sensor first"
    );
    let (mut sums, mut key) = (String::new(), None);
    for entry in entries {
        // The errors of the tar reader quote what it has read.
        let mut entry = entry.ok().context(DAMAGED)?;
        let name = entry.path().ok().context(DAMAGED)?.into_owned();
        if name == Path::new(SUMS) {
            ensure!(
                text_of(entry, sums.len() + 1).is_ok_and(|stated| stated == sums),
                DAMAGED
            );
            ensure!(state.join(DATABASE_DIRECTORY).is_dir(), DAMAGED);
            return Ok((sums.lines().count(), key));
        }
        if name == Path::new(archive_key::ENTRY) {
            let mut bytes = Hashed::new(entry);
            bytes
                .read_exact(key.insert([0; archive_key::BYTES]))
                .ok()
                .context(DAMAGED)?;
            sums += &sum_line(&bytes.finish(), &name);
            continue;
        }
        let target = place_of(&name, state, captures).context("the backup contains an unexpected path")?;
        let hash = unpack_entry(&mut entry, &target).with_context(|| format!("cannot unpack {name:?}"))?;
        sums.extend(hash.map(|hash| sum_line(&hash, &name)));
    }
    bail!(DAMAGED)
}

fn text_of(entry: impl Read, max_bytes: usize) -> io::Result<String> {
    io::read_to_string(entry.take(max_bytes as u64))
}

/// `None` for a path outside the parts of a backup.
fn place_of(name: &Path, state: &Path, captures: &Path) -> Option<PathBuf> {
    if !name.components().all(|part| matches!(part, Component::Normal(_))) {
        return None;
    }
    match name.strip_prefix(CAPTURES) {
        Ok(inner) => Some(captures.join(inner)),
        Err(_) => state_parts()
            .any(|part| name.starts_with(part))
            .then(|| state.join(name)),
    }
}

fn state_parts() -> impl Iterator<Item = &'static str> {
    PARTS.into_iter().chain([DATABASE_DIRECTORY])
}

/// Makes only files and directories, so that no path can lead elsewhere. Returns the hash of a file.
fn unpack_entry(entry: &mut Entry<'_, impl Read>, target: &Path) -> Result<Option<String>> {
    let header = entry.header().clone();
    let (file, hash) = match header.entry_type() {
        EntryType::Directory => (
            fs::create_dir_all(target).and_then(|()| File::open(target))?,
            None,
        ),
        EntryType::Regular => {
            target.parent().map_or(Ok(()), fs::create_dir_all)?;
            let mut file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(target)?;
            let mut bytes = Hashed::new(entry);
            io::copy(&mut bytes, &mut file)?;
            (file, Some(bytes.finish()))
        }
        _ => bail!("it is a link or a special file"),
    };
    fchown(
        &file,
        Some(header.uid()?.try_into()?),
        Some(header.gid()?.try_into()?),
    )?;
    file.set_permissions(Permissions::from_mode(header.mode()? & 0o2777))?;
    // k3s refuses certificates that are newer than those in its database.
    let modified = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(header.mtime()?));
    file.set_times(FileTimes::new().set_modified(modified.context("its time is invalid")?))?;
    Ok(hash)
}

/// At boot, before the name of the node is read.
pub fn finish_state() {
    if let Err(error) = move_state(Path::new(ROOT)) {
        notes::put(
            notes::RESTORE,
            &Err(format!("{error:#}; the next boot tries again")),
        );
    }
}

/// At boot, when the data disk is mounted.
pub fn finish_captures() {
    match move_captures(Path::new(ROOT)) {
        Ok(false) => {}
        Ok(true) => notes::put(
            notes::RESTORE,
            &Ok(format!(
                "done; the earlier ledger and signing key are in {ROOT}/{REPLACED}"
            )),
        ),
        Err(error) => notes::put(
            notes::RESTORE,
            &Err(format!("{error:#}; the next boot tries again")),
        ),
    }
}

fn move_state(root: &Path) -> Result<()> {
    let (ready, replaced) = (root.join(READY), root.join(REPLACED));
    if !ready.exists() {
        return Ok(());
    }
    make_private(&replaced)?;
    let credential = (
        archive_key::CREDENTIAL,
        root.join(archive_key::REPLACED_CREDENTIAL),
    );
    let parts = state_parts()
        .map(|part| (part, replaced.join(part)))
        .chain([credential]);
    for (part, kept) in parts.filter(|(part, _)| ready.join(part).exists()) {
        if root.join(part).exists() {
            files::rename(&root.join(part), &unused_path(&kept)?)?;
        }
        files::rename(&ready.join(part), &root.join(part))?;
    }
    let node_files = files::entries(&root.join(NODE_FILES))?;
    node_files
        .iter()
        .filter(|path| path.is_file())
        .try_for_each(|path| files::remove(path))?;
    File::create(root.join(CAPTURES_PENDING))?;
    rustix::fs::sync();
    files::remove(&ready)
}

/// Returns the first of `path`, `path.2`, `path.3` and so on that does not exist.
fn unused_path(path: &Path) -> Result<PathBuf> {
    let (mut candidate, mut number) = (path.to_owned(), 1);
    while candidate
        .try_exists()
        .with_context(|| format!("cannot read {}", candidate.display()))?
    {
        number += 1;
        candidate = format!("{}.{number}", path.display()).into();
    }
    Ok(candidate)
}

/// Returns whether there was something to do.
fn move_captures(root: &Path) -> Result<bool> {
    let (captures, pending) = (root.join(CAPTURES), root.join(CAPTURES_PENDING));
    let (staged, moving) = (captures.join(STAGED_CAPTURES), captures.join(MOVING_CAPTURES));
    if !pending.exists() {
        return Ok(false);
    }
    if staged.exists() {
        let old = files::entries(&captures)?;
        old.iter()
            .filter(|entry| **entry != staged)
            .try_for_each(|entry| files::remove(entry))?;
        files::rename(&staged, &moving)?;
    }
    ensure!(
        moving.exists(),
        "the captures of the backup are on the data disk, which is not mounted; k3s waits for them until you delete {}",
        pending.display()
    );
    for entry in files::entries(&moving)? {
        files::rename(&entry, &captures.join(entry.file_name().unwrap_or_default()))?;
    }
    rustix::fs::sync();
    files::remove(&pending)?;
    files::remove(&moving).map(|()| true)
}

#[cfg(test)]
mod tests;

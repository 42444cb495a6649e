//! A second disk for history, archive and captures. They keep their paths, on which its directories are mounted.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::disks::{self, DATA_LABEL, Device};
use crate::settings::Settings;
use crate::{applied, configure, files, notes};

pub const MOUNT_POINT: &str = "/var/lib/trawl-data";
pub const CAPTURES: &str = "/var/lib/trawl/captures";
/// On the data disk: the next boot empties it.
pub const RESET_MARK: &str = "reset";

const HISTORY: &str = "/var/lib/trawl/history";
const ARCHIVE: &str = "/var/lib/trawl/archive";
const MIN_GIB: u64 = 1;

/// Without its data disk the sensor stores captures on the state partition, and keeps no other packets on disk.
pub fn prepare(settings: &Settings) -> Result<()> {
    let file = applied::configuration(settings).and_then(Result::ok);
    // A stick that installs must leave the disk to the sensor that it makes.
    let Some(name) = file
        .filter(|file| file.install.is_none())
        .and_then(|file| file.data_disk)
    else {
        return Ok(());
    };
    let meanwhile =
        format!("checking {name} and moving data to it; the sensor captures nothing until that is done");
    notes::put(notes::DATA_DISK, &Err(meanwhile));
    match mount(settings, Path::new(&name)) {
        Ok(path) => notes::put(
            notes::DATA_DISK,
            &Ok(format!("{} has history and captures", path.display())),
        ),
        Err(error) => {
            let effect = "until then captures go to the state partition, the history stays in memory, and no flow is archived";
            notes::put(
                notes::DATA_DISK,
                &Err(format!("{error:#}\ncorrect that, and reboot; {effect}")),
            );
            configure::keep_packets_off_disk()?;
        }
    }
    Ok(())
}

/// Whether the captures lie on the data disk.
pub fn is_mounted() -> bool {
    let device = |path| fs::metadata(path).map(|found| found.dev()).ok();
    device(MOUNT_POINT).is_some() && device(MOUNT_POINT) != device("/var/lib")
}

/// Whether the machine has a data disk that it does not use.
pub fn is_unused() -> bool {
    Path::new("/dev/disk/by-label").join(DATA_LABEL).exists() && !is_mounted()
}

struct Choice<'a> {
    disk: &'a Device,
    /// The disk must be formatted.
    is_new: bool,
}

/// Names such as `/dev/sdb` change, so the label comes first.
fn choose<'a>(all: &'a [Device], path: &Path) -> Result<Choice<'a>> {
    let labelled = Vec::from_iter(all.iter().filter(|disk| disk.is_data_disk()));
    match (labelled.iter().find(|disk| disk.path == path), &labelled[..]) {
        (Some(disk), _) | (None, [disk]) => Ok(Choice { disk, is_new: false }),
        (None, []) => Ok(Choice {
            disk: disks::unused(all, path, MIN_GIB)?,
            is_new: true,
        }),
        (None, _) => bail!("several disks have the label {DATA_LABEL}; put one of them into dataDisk"),
    }
}

fn mount(settings: &Settings, name: &Path) -> Result<PathBuf> {
    let disks::Awaited { path, all } = disks::wait_for(settings, name)?;
    let Choice { disk, is_new } = choose(&all, &path)?;
    let with_disk =
        |flags: &[&str]| Vec::from_iter(flags.iter().map(PathBuf::from).chain([disk.path.clone()]));
    if is_new {
        let name = disk.path.display();
        ensure!(
            disks::signatures(settings, disk)?.is_empty() && disks::is_blank(disk)?,
            "{name} has data, and is unchanged; to erase it, run `wipefs --all {name} && dd if=/dev/zero of={name} bs=1M count=1`"
        );
        settings.run("mkfs.ext4", with_disk(&["-q", "-m0", "-L", DATA_LABEL]))?;
    }
    if !is_mounted() {
        // Below 4 it has repaired what it found.
        let checked = settings
            .command("fsck.ext4", with_disk(&["-y"]))
            .status()
            .context("cannot start fsck.ext4")?;
        ensure!(
            checked.code().is_some_and(|code| code < 4),
            "{} has errors that cannot be repaired",
            disk.path.display()
        );
        let mut arguments = with_disk(&["--mkdir", "-t", "ext4", "-o", "noatime,nodev,nosuid"]);
        arguments.push(MOUNT_POINT.into());
        settings.run("mount", arguments)?;
    }
    let root = Path::new(MOUNT_POINT);
    let places = [
        (Path::new(HISTORY), root.join("history")),
        (Path::new(CAPTURES), root.join("captures")),
        (Path::new(ARCHIVE), root.join("archive")),
    ];
    if root.join(RESET_MARK).exists() {
        places
            .iter()
            .try_for_each(|(_, on_disk)| files::remove(on_disk))?;
        rustix::fs::sync();
        files::remove(&root.join(RESET_MARK))?;
    }
    for (place, on_disk) in &places {
        // Two histories or archives cannot be merged, so only the first one moves.
        let is_merged = *place == Path::new(CAPTURES);
        take_over(settings, place, on_disk, is_merged)
            .with_context(|| format!("cannot move {}", place.display()))?;
    }
    Ok(disk.path.clone())
}

/// Copies what the state partition has in `place`, deletes it there, and mounts the copy on it. A power cut loses nothing.
fn take_over(settings: &Settings, place: &Path, on_disk: &Path, is_merged: bool) -> Result<()> {
    fs::create_dir_all(place)?;
    let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
    if identity(place) == identity(on_disk) {
        return Ok(());
    }
    let copy = |to: &Path| {
        settings.run(
            "cp",
            [
                Path::new("--archive"),
                Path::new("--no-target-directory"),
                place,
                to,
            ],
        )
    };
    let is_first = !on_disk.exists();
    if is_first {
        let unfinished = on_disk.with_extension("new");
        copy(&unfinished).inspect_err(|_| drop(files::remove(&unfinished)))?;
        rustix::fs::sync();
        fs::rename(unfinished, on_disk)?;
    } else if is_merged {
        copy(on_disk)?;
    }
    if is_first || is_merged {
        rustix::fs::sync();
        files::entries(place)?
            .iter()
            .try_for_each(|entry| files::remove(entry))?;
    }
    settings
        .run("mount", [Path::new("--bind"), on_disk, place])
        .map(drop)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::disks::tests::{disk, machine};

    #[test]
    fn disk_is_found_by_its_label_when_names_change() {
        let labelled = |path: &str| disk(&json!({"path": path, "label": DATA_LABEL}));
        let chosen = |others: &[serde_json::Value]| match choose(&machine(others), Path::new("/dev/vdb")) {
            Ok(Choice { disk, is_new }) => format!("{} {is_new}", disk.path.display()),
            Err(error) => error.to_string(),
        };
        assert_eq!(chosen(&[disk(&json!({}))]), "/dev/vdb true");
        assert_eq!(
            chosen(&[disk(&json!({})), labelled("/dev/vdc")]),
            "/dev/vdc false"
        );
        assert_eq!(
            chosen(&[labelled("/dev/vdc"), labelled("/dev/vdb")]),
            "/dev/vdb false"
        );
        assert!(chosen(&[labelled("/dev/vdc"), labelled("/dev/vdd")]).starts_with("several disks"));
        assert!(chosen(&[]).starts_with("there is no disk /dev/vdb"));
    }
}

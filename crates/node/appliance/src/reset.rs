//! Erases the state of a sensor. The next boot makes the partition anew, as the first one did.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::boot_entries::{self, State};
use crate::data_disk::{self, MOUNT_POINT, RESET_MARK};
use crate::disks::{self, STATE_LABEL};
use crate::settings::Settings;
use crate::{applied, new_version, state};

/// `name` must be that of the sensor, so that a command in the wrong terminal erases nothing.
pub fn run(settings: &Settings, name: &str) -> Result<()> {
    let image = settings.image()?;
    let file = applied::configuration(settings)
        .and_then(Result::ok)
        .context("this sensor has no valid trawl.json")?;
    ensure!(
        file.name == name,
        "this sensor is {}; nothing was erased",
        file.name
    );
    let entries = boot_entries::list(&image.id).context("cannot list the kernel images")?;
    ensure!(
        !entries
            .iter()
            .any(|entry| matches!(entry.state, State::New | State::OnTrial)),
        "a new version has not passed its checks yet; reboot into it first"
    );
    ensure!(
        file.data_disk.is_none() && !data_disk::is_unused() || data_disk::is_mounted(),
        "the data disk is not mounted, so it would keep its captures; see trawl-appliance status"
    );
    let all = disks::list(settings)?;
    let disk = disks::booted(&all)?;
    let partition = disk
        .partition(STATE_LABEL)
        .context("this disk has no state partition")?;
    let path = partition.path.to_string_lossy();
    let number = path
        .rsplit(|character: char| !character.is_ascii_digit())
        .next()
        .unwrap_or_default();

    // The next boot would take the slot of an interrupted update for a missing one.
    let _lock = new_version::lock()?;
    new_version::clean_up(settings)?;
    if data_disk::is_mounted() {
        state::replace(&Path::new(MOUNT_POINT).join(RESET_MARK), b"")?;
    }
    // The kernel keeps its own table, so the partition stays mounted until the reboot.
    let flags = ["--no-reread", "--no-tell-kernel", "--force", "--delete"].map(Path::new);
    settings.run(
        "sfdisk",
        flags.into_iter().chain([&*disk.path, Path::new(number)]),
    )?;
    println!(
        "{name} reboots without its captures, history, archive, ledger and keys; its SSH host key will be new"
    );
    settings.reboot()
}

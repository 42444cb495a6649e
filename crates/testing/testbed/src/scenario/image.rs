//! The slots of a flashed sensor.

use anyhow::{Context, Result};
use serde::Deserialize;

use super::{check, eventually};
use crate::command::shell;

#[derive(Debug, Deserialize)]
struct Partition {
    partlabel: String,
    size: u64,
    mountpoints: Vec<Option<String>>,
    /// The verity device, while the slot is in use.
    #[serde(default)]
    children: Vec<serde_json::Value>,
}

pub async fn booted(version: &str, rolled_back: Option<&str>) -> Result<()> {
    let failed =
        shell("systemctl is-system-running --wait >&2 || true; systemctl --failed --plain --no-legend")
            .await?;
    check("no unit has failed", failed.is_empty(), failed)?;
    let running = running_version().await?;
    check(&format!("version {version} runs"), running == version, running)?;

    let all = partitions().await?;
    let [_, _, hash_a, store_a, hash_b, store_b, state] = &all[..] else {
        return check("there are seven partitions", false, all);
    };
    check(
        "both slots have the same size",
        (hash_a.size, store_a.size) == (hash_b.size, store_b.size),
        &all,
    )?;
    check(
        "the state is mounted",
        state.mountpoints.contains(&Some("/var".into())),
        state,
    )?;
    let verity =
        shell("cat /sys/dev/block/$(findmnt -no MAJ:MIN /nix/store | tail -n 1 | tr -d ' ')/dm/uuid").await?;
    check("the store is behind dm-verity", verity.contains("VERITY"), verity)?;
    check(
        "it is that of this version",
        !store(&all, version)?.children.is_empty(),
        &all,
    )?;

    let entries = shell("ls /boot/EFI/Linux").await?;
    check(
        "its boots are not counted",
        entries.contains(&format!("_{version}.efi")),
        &entries,
    )?;
    if let Some(bad) = rolled_back {
        check(
            &format!("version {bad} has no tries left"),
            entries.contains(&format!("_{bad}+0-")),
            &entries,
        )?;
        eventually(
            "the status says so",
            &format!("trawl-appliance status | grep '{bad} was rolled back'"),
        )
        .await?;
        // A reboot would end this program.
        shell("systemctl start trawl-update; systemctl start trawl-reboot; sleep 3").await?;
        let after = shell("systemctl is-system-running; ls /boot/EFI/Linux").await?;
        check(
            "the next update does not try it again",
            after == format!("running\n{entries}"),
            after,
        )?;
    }
    Ok(())
}

pub async fn update(to: &str) -> Result<()> {
    shell("systemctl start trawl-update || { journalctl -u trawl-update -n 30 >&2; false; }").await?;
    let (all, running) = (partitions().await?, running_version().await?);
    check(
        &format!("version {to} is in the other slot"),
        store(&all, to)?.children.is_empty(),
        &all,
    )?;
    check(
        "the running version has kept its slot",
        !store(&all, &running)?.children.is_empty(),
        &all,
    )?;
    let entries = shell("ls /boot/EFI/Linux").await?;
    check(
        "its boots will be counted",
        entries.contains(&format!("_{to}+")) && entries.lines().count() == 2,
        entries,
    )
}

async fn running_version() -> Result<String> {
    shell(". /etc/os-release; echo $IMAGE_VERSION").await
}

async fn partitions() -> Result<Vec<Partition>> {
    let script = "lsblk --json --bytes --sort START --tree -o NAME,PARTLABEL,SIZE,MOUNTPOINTS /dev/$(lsblk -no PKNAME /dev/disk/by-partlabel/trawl-esp)";
    let disks: serde_json::Value = serde_json::from_str(&shell(script).await?)?;
    Ok(Vec::deserialize(&disks["blockdevices"][0]["children"])?)
}

fn store<'a>(all: &'a [Partition], version: &str) -> Result<&'a Partition> {
    let label = format!("store_{version}");
    all.iter()
        .find(|partition| partition.partlabel == label)
        .with_context(|| format!("no {label} in {all:?}"))
}

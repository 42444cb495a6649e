//! The disks of the machine, and whether one of them may be written.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use rustix::fs::OFlags;
use serde::Deserialize;

use crate::settings::Settings;

pub const ESP_LABEL: &str = "trawl-esp";
pub const CONFIGURATION_LABEL: &str = "TRAWL-CONF";
pub const STATE_LABEL: &str = "trawl-state";
pub const DATA_LABEL: &str = "trawl-data";

const COLUMNS: &str = "--output=PATH,TYPE,SIZE,RO,TRAN,MODEL,FSTYPE,LABEL,PARTLABEL,PARTUUID,MOUNTPOINTS";
/// Some controllers take that long to show their disks.
const WAIT: &str = "--timeout=30";

/// A disk, a partition, or what is built on one, as `lsblk` prints it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Device {
    pub path: PathBuf,
    #[serde(rename = "type")]
    pub kind: String,
    pub size: u64,
    pub ro: bool,
    pub tran: Option<String>,
    pub model: Option<String>,
    pub fstype: Option<String>,
    pub label: Option<String>,
    pub partlabel: Option<String>,
    pub partuuid: Option<String>,
    pub mountpoints: Vec<Option<String>>,
    pub children: Vec<Device>,
}

impl Device {
    /// Itself, and all that is on it.
    pub fn tree(&self) -> Vec<&Self> {
        std::iter::once(self)
            .chain(self.children.iter().flat_map(Self::tree))
            .collect()
    }

    pub fn partition(&self, label: &str) -> Option<&Self> {
        self.children
            .iter()
            .find(|part| part.partlabel.as_deref() == Some(label))
    }

    pub fn mount_points(&self) -> impl Iterator<Item = &str> {
        self.tree()
            .into_iter()
            .flat_map(|device| device.mountpoints.iter().flatten())
            .map(String::as_str)
    }

    /// Whether the system that runs is read from it.
    pub fn is_booted(&self) -> bool {
        self.mount_points()
            .any(|point| ["/usr", "/nix/store"].contains(&point))
    }

    pub fn is_data_disk(&self) -> bool {
        self.label.as_deref() == Some(DATA_LABEL)
    }

    fn is_disk(&self) -> bool {
        ["disk", "loop"].contains(&&*self.kind) && self.size > 0
    }
}

#[derive(Deserialize)]
struct Listing {
    blockdevices: Vec<Device>,
}

pub fn list(settings: &Settings) -> Result<Vec<Device>> {
    let listing = settings.run("lsblk", ["--json", "--bytes", "--tree", COLUMNS])?;
    let listing: Listing = serde_json::from_str(&listing).context("cannot read the output of lsblk")?;
    Ok(listing.blockdevices)
}

pub fn booted(all: &[Device]) -> Result<&Device> {
    all.iter()
        .find(|disk| disk.is_booted())
        .context("cannot find the disk that this system runs from")
}

pub struct Awaited {
    /// The path of the awaited disk, with links such as those in `/dev/disk` resolved.
    pub path: PathBuf,
    pub all: Vec<Device>,
}

/// Waits until the disk of this name appears or the wait times out, and lists all disks.
pub fn wait_for(settings: &Settings, name: &Path) -> Result<Awaited> {
    // A disk that does not come is reported with those that did.
    let _ = settings.run(
        "udevadm",
        [Path::new("wait"), Path::new(WAIT), Path::new("--"), name],
    );
    Ok(Awaited {
        path: fs::canonicalize(name).unwrap_or_else(|_| name.into()),
        all: list(settings)?,
    })
}

/// The disk of this path, if nothing uses it and it has this size.
pub fn unused<'a>(all: &'a [Device], path: &Path, min_gib: u64) -> Result<&'a Device> {
    let name = path.display();
    let Some(disk) = all.iter().find(|disk| disk.path == path && disk.is_disk()) else {
        match all
            .iter()
            .find(|disk| disk.children.iter().any(|part| part.path == path))
        {
            Some(disk) => bail!(
                "{name} is a partition; name a whole disk, such as {}",
                disk.path.display()
            ),
            None => bail!("there is no disk {name}; these are the disks:{}", lines_of(all)),
        }
    };
    if disk.is_booted() {
        bail!(
            "{name} is the disk that this system runs from; these are the disks:{}",
            lines_of(all)
        );
    }
    if let Some(point) = disk.mount_points().next() {
        bail!("{name} is in use: it is mounted at {point}");
    }
    if let Some(user) = disk.tree()[1..].iter().find(|device| device.kind != "part") {
        bail!("{name} is in use by {}", user.path.display());
    }
    if disk.ro {
        bail!("{name} is read-only");
    }
    if disk.size >> 30 < min_gib {
        bail!(
            "{name} is too small: it has {} GiB and needs {min_gib} GiB",
            disk.size >> 30
        );
    }
    Ok(disk)
}

/// The partition tables and file systems that the disk begins with, read from the disk itself.
pub fn signatures(settings: &Settings, disk: &Device) -> Result<Vec<String>> {
    let flags = ["--no-act", "--noheadings", "--output=TYPE"].map(Path::new);
    let found = settings.run("wipefs", flags.into_iter().chain([&*disk.path]))?;
    let on_partitions = disk.children.iter().filter_map(|part| part.fstype.as_deref());
    let mut all = Vec::from_iter(found.split_whitespace().chain(on_partitions).map(String::from));
    all.sort();
    all.dedup();
    Ok(all)
}

/// Whether its first MiB is that of a new disk. Fails if a program or the kernel holds the disk.
pub fn is_blank(disk: &Device) -> Result<bool> {
    let mut start = Vec::new();
    File::options()
        .read(true)
        .custom_flags(OFlags::EXCL.bits().cast_signed())
        .open(&disk.path)
        .and_then(|file| file.take(1 << 20).read_to_end(&mut start))
        .with_context(|| format!("{} is in use or cannot be read", disk.path.display()))?;
    Ok([0, 0xff]
        .iter()
        .any(|blank| start.iter().all(|byte| byte == blank)))
}

/// The names of the disks that hold an image of Trawl. It needs no program, because the status asks often.
pub fn with_image() -> Vec<String> {
    let has_label = |partition: &PathBuf| {
        let facts = fs::read_to_string(partition.join("uevent")).unwrap_or_default();
        facts
            .lines()
            .any(|line| line.strip_prefix("PARTNAME=") == Some(ESP_LABEL))
    };
    let disk_of = |partition: PathBuf| {
        let disk = fs::canonicalize(partition.join("..")).ok()?;
        Some(format!("/dev/{}", disk.file_name()?.to_str()?))
    };
    let partitions = fs::read_dir("/sys/class/block").into_iter().flatten().flatten();
    let mut names = Vec::from_iter(
        partitions
            .map(|entry| entry.path())
            .filter(has_label)
            .filter_map(disk_of),
    );
    names.sort();
    names
}

fn lines_of(all: &[Device]) -> String {
    let line = |disk: &Device| {
        let words = [
            disk.tran.as_deref(),
            disk.model.as_deref(),
            disk.is_booted().then_some("(runs this system)"),
        ];
        let words = Vec::from_iter(words.into_iter().flatten()).join(" ");
        format!("\n{:<15} {} GiB {words}", disk.path.display(), disk.size >> 30)
    };
    all.iter().filter(|disk| disk.is_disk()).map(line).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A stick that runs version 2, and these other disks.
    pub fn machine(others: &[Value]) -> Vec<Device> {
        let part = |number, label: &str| json!({"path": format!("/dev/sda{number}"), "type": "part", "size": 64 << 20, "partlabel": label, "partuuid": format!("uuid-{number}")});
        let mut store = part(4, "store_2");
        store["children"] =
            json!([{"path": "/dev/mapper/usr", "type": "crypt", "mountpoints": ["/nix/store", "/usr"]}]);
        let parts = [
            part(1, ESP_LABEL),
            part(2, CONFIGURATION_LABEL),
            part(3, "hash_2"),
            store,
        ];
        let stick = json!({"path": "/dev/sda", "type": "disk", "size": 8_u64 << 30, "tran": "usb", "children": parts});
        let all = std::iter::once(stick).chain(others.iter().cloned());
        serde_json::from_value(all.collect()).expect("disks")
    }

    pub fn disk(fields: &Value) -> Value {
        let mut disk =
            json!({"path": "/dev/vdb", "type": "disk", "size": 32_u64 << 30, "mountpoints": [null]});
        for (field, value) in fields.as_object().expect("object") {
            disk[field] = value.clone();
        }
        disk
    }

    #[test]
    fn disk_that_cannot_be_taken_says_why() {
        let on_it = |child| json!({"children": [{"path": "/dev/vdb1", "type": "part", "children": [child]}]});
        for (path, fields, words) in [
            (
                "/dev/vdc",
                json!({"model": "SSD"}),
                "no disk /dev/vdc; these are the disks:\n/dev/sda        8 GiB usb (runs this system)\n/dev/vdb        32 GiB SSD",
            ),
            ("/dev/sda", json!({}), "the disk that this system runs from"),
            (
                "/dev/sda2",
                json!({}),
                "is a partition; name a whole disk, such as /dev/sda",
            ),
            ("/dev/vdb", json!({"type": "rom"}), "no disk /dev/vdb"),
            (
                "/dev/vdb",
                json!({"mountpoints": ["/mnt"]}),
                "in use: it is mounted at /mnt",
            ),
            (
                "/dev/vdb",
                on_it(json!({"type": "lvm", "mountpoints": ["[SWAP]"]})),
                "mounted at [SWAP]",
            ),
            (
                "/dev/vdb",
                on_it(json!({"path": "/dev/md0", "type": "raid1"})),
                "in use by /dev/md0",
            ),
            ("/dev/vdb", json!({"ro": true}), "read-only"),
            (
                "/dev/vdb",
                json!({"size": (21_u64 << 30) - 1}),
                "too small: it has 20 GiB and needs 21 GiB",
            ),
        ] {
            let found = unused(&machine(&[disk(&fields)]), Path::new(path), 21).map(drop);
            assert!(
                found
                    .as_ref()
                    .is_err_and(|error| error.to_string().contains(words)),
                "{words}: {found:?}"
            );
        }
        assert!(unused(&machine(&[disk(&json!({}))]), Path::new("/dev/vdb"), 32).is_ok());
    }
}

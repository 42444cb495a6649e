//! At boot, takes a corrected `trawl.json` from a USB stick.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::configuration::site::DiskHistory;
use crate::configuration::{self, Configuration, Mode};
use crate::disks::{self, Device, ESP_LABEL};
use crate::settings::Settings;
use crate::{applied, notes, state};

/// The kernel pauses before it reads a stick, and some sticks are slow to start.
const WAIT: Duration = Duration::from_secs(10);
const MASS_STORAGE_CLASS: &str = "08";

/// In the state: the [`Storage`] of the last valid file.
pub const STORAGE: &str = "storage";

/// The settings whose change can erase data, or put it out of reach.
#[derive(Serialize, Deserialize)]
pub struct Storage {
    history: DiskHistory,
    data_disk: Option<String>,
    bucket: Option<String>,
    #[serde(default)]
    archive: ArchiveStorage,
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
struct ArchiveStorage {
    size: Option<String>,
    keep_free: Option<String>,
    /// The state must not have the key itself.
    key_hash: Option<Vec<u8>>,
}

impl Storage {
    /// `None` for the file of a stick that installs.
    pub fn of(file: &Configuration) -> Option<Self> {
        file.install.is_none().then(|| Self {
            history: file.history.clone(),
            data_disk: file.data_disk.clone(),
            bucket: file.store.as_ref().map(|store| store.s3.bucket.clone()),
            archive: ArchiveStorage {
                size: file.archive.size.clone(),
                keep_free: file.archive.keep_free.clone(),
                key_hash: file.archive.key_bytes().map(|key| Sha256::digest(key).to_vec()),
            },
        })
    }

    /// The first field in which `file` differs.
    fn changed_by(&self, file: &Configuration) -> Option<&'static str> {
        let Some(new) = Self::of(file) else {
            return Some("install");
        };
        let changes = [
            ("history", new.history != self.history),
            ("archive", new.archive != self.archive),
            (
                "dataDisk",
                new.data_disk != self.data_disk && self.data_disk.is_some(),
            ),
            ("store", new.bucket != self.bucket),
        ];
        changes
            .into_iter()
            .find(|(_, differs)| *differs)
            .map(|(field, _)| field)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Decision<'a> {
    NoFile,
    Same,
    Refuse(String),
    Take(&'a [u8]),
}

/// Replaces the file of the machine, or says why not. A failure leaves the machine with the file that it has.
pub fn correct(settings: &Settings) {
    let own = configuration::read(&settings.file).ok();
    if !settings.accepts_usb || own.as_deref().is_some_and(is_turned_off) {
        return;
    }
    let outcome = files_on_sticks(settings).and_then(|files| {
        match decide(own.as_deref(), &state::load(STORAGE), &files, settings.mode) {
            Decision::NoFile => Ok(None),
            Decision::Same => Ok(Some(Ok(
                "trawl.json on the USB stick is the one in use; remove the stick".into(),
            ))),
            Decision::Refuse(why) => Ok(Some(Err(format!(
                "trawl.json on the USB stick was not taken: {why}"
            )))),
            Decision::Take(bytes) => replace(settings, own.as_deref(), bytes).map(|()| {
                Some(Ok(
                    "trawl.json was taken from the USB stick; remove the stick".into()
                ))
            }),
        }
    });
    let failed = |error| {
        Some(Err(format!(
            "trawl.json was not taken from a USB stick: {error:#}"
        )))
    };
    if let Some(outcome) = outcome.unwrap_or_else(failed) {
        notes::put(notes::USB, &outcome);
    }
}

/// Looks at the text, so that a mistake elsewhere in the file does not open the machine to sticks again.
fn is_turned_off(own: &[u8]) -> bool {
    let mut text = String::from_utf8_lossy(own).into_owned();
    text.retain(|character| !character.is_whitespace() && character != '\0');
    text.contains("\"usb\":false")
}

fn decide<'a>(
    own: Option<&[u8]>,
    last_storage: &str,
    files: &'a [Vec<u8>],
    mode: Option<Mode>,
) -> Decision<'a> {
    let Some(first) = files.first() else {
        return Decision::NoFile;
    };
    if files.iter().any(|other| other != first) {
        return Decision::Refuse("several sticks have different files; leave one in, and reboot".into());
    }
    if own == Some(first) {
        return Decision::Same;
    }
    let file = match Configuration::check(first, mode) {
        Ok(file) => file,
        Err(problems) => return Decision::Refuse(format!("correct it, and reboot\n{}", problems.join("\n"))),
    };
    let storage = match own.and_then(|own| Configuration::parse(own, mode).ok()) {
        Some(current) => Storage::of(&current),
        None => serde_json::from_str(last_storage).ok(),
    };
    match storage.and_then(|storage| storage.changed_by(&file)) {
        Some("install") => {
            Decision::Refuse("its field install could erase data of this sensor; remove it".into())
        }
        Some(field) => Decision::Refuse(format!(
            "its field {field} could erase data of this sensor; keep it as it was, and change it over SSH"
        )),
        None => Decision::Take(first),
    }
}

fn replace(settings: &Settings, own: Option<&[u8]>, bytes: &[u8]) -> Result<()> {
    let directory = settings.file.parent().context("trawl.json has a directory")?;
    let remount = |options: &str| settings.run("mount", [Path::new("-o"), Path::new(options), directory]);
    remount("remount,rw")?;
    let previous = settings.file.with_file_name("trawl.previous.json");
    let written = own.map_or(Ok(()), |own| state::replace(&previous, own));
    let written = written.and_then(|()| state::replace(&settings.file, bytes));
    if let Err(error) = remount("remount,ro") {
        eprintln!("{error:#}");
    }
    written
}

fn files_on_sticks(settings: &Settings) -> Result<Vec<Vec<u8>>> {
    let (start, expected) = (Instant::now(), count_sticks());
    if expected == 0 {
        return Ok(Vec::new());
    }
    let is_usb = |disk: &&Device| disk.tran.as_deref() == Some("usb");
    while disks::list(settings)?.iter().filter(is_usb).count() < expected && start.elapsed() < WAIT {
        std::thread::sleep(Duration::from_millis(500));
    }
    // Only udev knows the file systems. If it is slow, what it has found so far counts.
    let _ = settings.run("udevadm", ["settle", "--timeout=10"]);
    let all = disks::list(settings)?;
    let files = volumes(&all)
        .into_iter()
        .map(|volume| read_from(settings, volume.path, volume.fstype));
    files.filter_map(Result::transpose).collect()
}

fn count_sticks() -> usize {
    let interfaces = fs::read_dir("/sys/bus/usb/devices")
        .into_iter()
        .flatten()
        .flatten();
    let classes =
        interfaces.filter_map(|entry| fs::read_to_string(entry.path().join("bInterfaceClass")).ok());
    classes.filter(|class| class.trim() == MASS_STORAGE_CLASS).count()
}

#[derive(Debug, PartialEq, Eq)]
struct Volume<'a> {
    path: &'a Path,
    fstype: &'a str,
}

/// The file systems that sticks are sold with. A stick with an image of Trawl has the file of another machine.
fn volumes(all: &[Device]) -> Vec<Volume<'_>> {
    let sticks = all
        .iter()
        .filter(|disk| disk.tran.as_deref() == Some("usb") && disk.partition(ESP_LABEL).is_none());
    let volumes = sticks.flat_map(Device::tree).filter_map(|device| {
        Some(Volume {
            path: &device.path,
            fstype: device.fstype.as_deref()?,
        })
    });
    volumes
        .filter(|volume| ["vfat", "exfat"].contains(&volume.fstype))
        .collect()
}

fn read_from(settings: &Settings, volume: &Path, kind: &str) -> Result<Option<Vec<u8>>> {
    let point = Path::new(applied::DIRECTORY).join("stick");
    let flags = ["--mkdir", "-t", kind, "-o", "ro,nodev,noexec,nosuid"].map(Path::new);
    settings.run("mount", flags.into_iter().chain([volume, &point]))?;
    let file = configuration::read(&point.join("trawl.json"));
    let is_misnamed = point.join("trawl.json.txt").exists();
    settings.run("umount", [&point])?;
    match file {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            anyhow::ensure!(
                !is_misnamed,
                "the file is named trawl.json.txt; rename it, and reboot"
            );
            Ok(None)
        }
        file => file
            .map(Some)
            .with_context(|| format!("cannot read it from {}", volume.display())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::configuration::tests::{file, joining};
    use crate::disks::tests::{disk, machine};

    #[test]
    fn only_one_valid_file_that_erases_nothing_is_taken() {
        let (own, corrected) = (file(&json!({})), file(&json!({"name": "sensor-2"})));
        let installs = file(&json!({"install": {"disk": "/dev/vda", "overwrite": true}}));
        let decision = |own: Option<&[u8]>, files: &[&Vec<u8>]| {
            let files = Vec::from_iter(files.iter().copied().cloned());
            format!("{:?}", decide(own, "", &files, Some(Mode::Join)))
        };
        for (files, words) in [
            (&[][..], "NoFile"),
            (&[&own], "Same"),
            (&[&corrected, &corrected], "Take"),
            (&[&corrected, &own], "several sticks"),
            (&[&file(&json!({"name": "A"}))], "name: must be"),
            (&[&installs], "field install could erase"),
            (
                &[&file(&json!({"history": {"size": "0"}}))],
                "field history could erase",
            ),
            (
                &[&file(&json!({"archive": {"size": "64Mi"}}))],
                "field archive could erase",
            ),
            (
                &[&file(&json!({"archive": {"key": "A".repeat(43) + "="}}))],
                "field archive could erase",
            ),
        ] {
            assert!(decision(Some(&own), files).contains(words), "{words}");
        }
        for not_configured in [
            None,
            Some(&b"{"[..]),
            Some(&file(&json!({"install": {"disk": "/dev/vdx"}}))),
        ] {
            assert!(decision(not_configured, &[&installs]).starts_with("Take"));
        }
    }

    #[test]
    fn stick_cannot_drop_the_data_disk_of_a_sensor_whose_file_is_broken() {
        let fields = json!({"dataDisk": "/dev/sdb"});
        let last = serde_json::to_string(&Storage::of(&joining(&fields))).unwrap();
        let decision = |fields| {
            format!(
                "{:?}",
                decide(Some(b"{"), &last, &[file(fields)], Some(Mode::Join))
            )
        };
        assert!(decision(&fields).starts_with("Take"));
        let without = json!({});
        assert!(decision(&without).contains("field dataDisk could erase"));
    }

    #[test]
    fn refusal_of_sticks_outlives_a_mistake_in_the_file() {
        assert!(is_turned_off(b"{\"usb\" :\n false, \"name\": }"));
        assert!(!is_turned_off(&file(&json!({"usb": true}))));
    }

    #[test]
    fn internal_disks_and_sticks_with_an_image_are_not_read() {
        let stick =
            |kind: &str| disk(&json!({"tran": "usb", "children": [{"path": "/dev/sdb1", "fstype": kind}]}));
        let image = json!({"tran": "usb", "children": [{"partlabel": ESP_LABEL, "fstype": "vfat"}]});
        let all = machine(&[
            stick("exfat"),
            stick("ext4"),
            disk(&image),
            disk(&json!({"tran": "sata", "fstype": "vfat"})),
        ]);
        assert_eq!(
            volumes(&all),
            [Volume {
                path: Path::new("/dev/sdb1"),
                fstype: "exfat"
            }]
        );
    }
}

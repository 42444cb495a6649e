//! Copies the running version to another disk. That disk then holds what flashing would have put there, and `trawl.json`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value};

use crate::boot_entries;
use crate::configuration::syntax;
use crate::disks::{self, CONFIGURATION_LABEL, Device, ESP_LABEL, STATE_LABEL};
use crate::settings::{Image, Settings};
use crate::{applied, console, files, notes, programs};

/// The type of partition that Windows and macOS show as a drive.
const DRIVE_TYPE: &str = "ebd0a0a2-b9e5-4433-87c0-68b6b72699c7";

/// What may be erased.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Erase {
    Nothing,
    /// A stick that is left in a machine, or put into the wrong one, must not erase a sensor.
    AllButSensors,
    Anything,
}

/// Does what the field `install` asks for, and turns the machine off.
pub fn as_configured(settings: &Settings) -> Result<()> {
    let Some(target) = applied::configuration(settings).and_then(|file| file.ok()?.install) else {
        return Ok(());
    };
    let erase = if target.overwrite {
        Erase::AllButSensors
    } else {
        Erase::Nothing
    };
    notes::put(
        notes::INSTALL,
        &Err(format!("copying to {}; do not turn the machine off", target.disk)),
    );
    let outcome = run(settings, Path::new(&target.disk), erase).map_err(|error| format!("{error:#}"));
    notes::put(notes::INSTALL, &outcome);
    let done = outcome.map_err(anyhow::Error::msg)?;
    println!("{done}");
    console::print_on_consoles(&format!("\nTrawl: {done}\n"));
    settings.run("systemctl", ["--no-block", "poweroff"]).map(drop)
}

/// Returns what to tell the user.
pub fn run(settings: &Settings, name: &Path, erase: Erase) -> Result<String> {
    let image = settings.image()?;
    let disks::Awaited { path, all } = disks::wait_for(settings, name)?;
    let source = disks::booted(&all)?;
    let target = disks::unused(&all, &path, image.min_disk_gib)?;
    check_contents(
        target,
        &disks::signatures(settings, target)?,
        disks::is_blank(target)?,
        erase,
    )?;

    let work = tempfile::tempdir_in(applied::DIRECTORY).context("cannot make a temporary directory")?;
    let staged = stage_files(image, work.path())?;
    for (name, text) in definitions(image, source, work.path())? {
        fs::write(work.path().join(name), text)?;
    }
    // systemd-repart writes the partition table last, so a disk that was not finished does not boot.
    let flags = [
        "--empty=force",
        "--dry-run=no",
        "--offline=yes",
        "--seed=random",
        "--no-pager",
        "--json=short",
    ];
    let mut repart = settings.command("systemd-repart", flags);
    programs::output(repart.arg("--definitions").arg(work.path()).arg(&target.path))
        .and_then(|table| check_copies(settings, &target.path, &table, &staged))
        .with_context(|| format!("the installation on {} is not complete", name.display()))?;
    Ok(format!(
        "installed on {}; when the machine is off, remove the USB stick and turn it on",
        name.display()
    ))
}

/// A file that systemd-repart must copy to a partition.
struct StagedFile {
    /// The label of the partition.
    label: &'static str,
    /// The path in the partition.
    path: PathBuf,
}

/// Fills a directory in `work` for each of the two FAT partitions, because systemd-repart 262 can skip a single file
/// without an error.
fn stage_files(image: &Image, work: &Path) -> Result<Vec<StagedFile>> {
    let entries = boot_entries::list(&image.id).context("cannot list the kernel images in /boot")?;
    let kernel = entries.iter().find(|entry| entry.version == image.version);
    let kernel = kernel.context(
        "/boot lacks the kernel image of this version; remove other disks that contain a Trawl image",
    )?;
    let kernel_name = format!("EFI/Linux/{}_{}.efi", image.id, image.version);
    let mut contents = vec![(ESP_LABEL, PathBuf::from(kernel_name), fs::read(&kernel.path)?)];
    for loader in files::entries(Path::new("/boot/EFI/BOOT"))? {
        contents.push((
            ESP_LABEL,
            loader.strip_prefix("/boot")?.into(),
            fs::read(&loader)?,
        ));
    }
    if let Ok(bytes) = applied::bytes() {
        contents.push((CONFIGURATION_LABEL, "trawl.json".into(), without_install(&bytes)));
    }
    fs::create_dir(work.join(CONFIGURATION_LABEL))?;
    let stage = |(label, path, bytes): (&'static str, PathBuf, Vec<u8>)| {
        files::write(&work.join(label).join(&path), 0o600, &bytes).map(|()| StagedFile { label, path })
    };
    contents.into_iter().map(stage).collect()
}

/// Looks for each staged file on the disk. `table` is the output of systemd-repart.
fn check_copies(settings: &Settings, disk: &Path, table: &str, staged: &[StagedFile]) -> Result<()> {
    let table: Vec<Value> =
        serde_json::from_str(table).context("cannot read the output of systemd-repart")?;
    for StagedFile { label, path } in staged {
        let partition = table.iter().find(|partition| partition["label"] == *label);
        let offset = &partition.with_context(|| format!("the partition {label} is missing"))?["offset"];
        let volume = format!("{}@@{offset}", disk.display());
        let name = format!("::{}", path.display());
        settings
            .run("mdir", ["-i", &volume, &name])
            .with_context(|| format!("{} is missing", path.display()))?;
    }
    Ok(())
}

fn check_contents(target: &Device, signatures: &[String], is_blank: bool, erase: Erase) -> Result<()> {
    let name = target.path.display();
    let is_sensor = target.partition(STATE_LABEL).is_some()
        || target.partition(ESP_LABEL).is_some()
        || target.is_data_disk();
    ensure!(
        !is_sensor || erase == Erase::Anything,
        "{name} belongs to a Trawl sensor already; remove the USB stick and reboot, or erase it with \
         `trawl-appliance install {name} --overwrite`"
    );
    if erase == Erase::Nothing && !(is_blank && signatures.is_empty()) {
        let kinds = if signatures.is_empty() {
            "of an unknown kind".into()
        } else {
            signatures.join(", ")
        };
        bail!(
            "{name} has data ({kinds}), and is unchanged; to erase it, pass --overwrite or set install.overwrite"
        );
    }
    Ok(())
}

/// A file that cannot be parsed is copied as it is, so that it can be corrected there.
fn without_install(bytes: &[u8]) -> Vec<u8> {
    let mut fields: Map<String, Value> = syntax::decode(bytes).unwrap_or_default();
    match fields.remove("install") {
        Some(_) => format!("{:#}\n", Value::Object(fields)).into(),
        None => bytes.into(),
    }
}

/// Files for systemd-repart. The kernel image finds hash and store by their UUIDs, so these two keep them.
fn definitions(image: &Image, source: &Device, work: &Path) -> Result<[(&'static str, String); 4]> {
    let definition = |label: &str, kind: &str, contents: &dyn Fn(&Device) -> String| {
        let part = source.partition(label);
        let part = part.with_context(|| format!("{} lacks the partition {label}", source.path.display()))?;
        let (size, contents) = (part.size, contents(part));
        anyhow::Ok(format!(
            "[Partition]\nType={kind}\nLabel={label}\nSizeMinBytes={size}\nSizeMaxBytes={size}\n{contents}\n"
        ))
    };
    let blocks = |part: &Device| {
        let uuid = part.partuuid.as_deref().unwrap_or_default();
        format!("CopyBlocks={}\nUUID={uuid}\nReadOnly=yes", part.path.display())
    };
    let version = &image.version;
    let drive = |label: &str, kind: &str| {
        definition(label, kind, &|_| {
            format!("Format=vfat\nCopyFiles={}:/", work.join(label).display())
        })
    };
    Ok([
        ("1-esp.conf", drive(ESP_LABEL, "esp")?),
        ("2-configuration.conf", drive(CONFIGURATION_LABEL, DRIVE_TYPE)?),
        (
            "3-hash.conf",
            definition(&format!("hash_{version}"), "usr-verity", &blocks)?,
        ),
        (
            "4-store.conf",
            definition(&format!("store_{version}"), "usr", &blocks)?,
        ),
    ])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::disks::tests::{disk, machine};

    #[test]
    fn data_is_erased_only_when_told_to_and_a_sensor_only_by_the_command() {
        let sensor = json!({"children": [{"partlabel": STATE_LABEL}]});
        for (fields, signatures, is_blank, words, allowed) in [
            (json!({}), &[][..], true, "", [true, true, true]),
            (
                json!({}),
                &["gpt".to_owned(), "ntfs".into()],
                false,
                "has data (gpt, ntfs)",
                [false, true, true],
            ),
            (
                json!({}),
                &["zfs_member".to_owned()],
                true,
                "has data (zfs_member)",
                [false, true, true],
            ),
            (
                json!({}),
                &[],
                false,
                "has data (of an unknown kind)",
                [false, true, true],
            ),
            (
                sensor,
                &[],
                false,
                "belongs to a Trawl sensor",
                [false, false, true],
            ),
            (
                json!({"label": "trawl-data"}),
                &[],
                false,
                "belongs to a Trawl sensor",
                [false, false, true],
            ),
        ] {
            let all = machine(&[disk(&fields)]);
            let found = [Erase::Nothing, Erase::AllButSensors, Erase::Anything]
                .map(|erase| check_contents(&all[1], signatures, is_blank, erase));
            assert_eq!(found.each_ref().map(Result::is_ok), allowed, "{words}");
            assert!(
                found
                    .iter()
                    .filter_map(|one| one.as_ref().err())
                    .all(|error| error.to_string().contains(words))
            );
        }
    }

    #[test]
    fn installed_sensor_does_not_install_again() {
        let copied = without_install(br#"{"name": "a", "install": {"disk": "/dev/vdb"}}"#);
        assert_eq!(copied, b"{\n  \"name\": \"a\"\n}\n");
        assert_eq!(without_install(b"{broken"), b"{broken");
    }
}

//! Puts a new version into the other slot, from a server or from a file. systemd-sysupdate checks its signature and writes it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use trawl_content::layer::LayerWriter;

use crate::boot_entries::{self, State};
use crate::configuration::Configuration;
use crate::files::{self, Hashed};
use crate::settings::{Image, Settings};
use crate::{applied, programs, reboot, update};

/// With a placeholder where the image names no server.
const TRANSFERS: &str = "/etc/sysupdate.d";
const LIST: &str = "SHA256SUMS";
const SIGNATURE: &str = "SHA256SUMS.gpg";
/// Several versions of both images.
const MAX_ARCHIVE_BYTES: u64 = 64 << 30;

/// For the timer. A sensor without a server has nothing to do.
pub async fn from_server(settings: &Settings) -> Result<()> {
    let file = applied::configuration(settings).and_then(Result::ok);
    match settings.image()?.update_server(file.as_ref()) {
        Some(url) => {
            install(
                settings,
                file.as_ref(),
                &format!("{}/", url.trim_end_matches('/')),
            )
            .await
        }
        None => {
            println!("this sensor has no update server; set update.url in trawl.json");
            Ok(())
        }
    }
}

/// `path` is a directory that `images/publish` has filled, or a tar archive of one.
pub async fn from_file(settings: &Settings, path: &Path) -> Result<()> {
    let (image, file) = (
        settings.image()?,
        applied::configuration(settings).and_then(Result::ok),
    );
    let entries = || boot_entries::list(&image.id).context("cannot list the kernel images");
    refuse_during_trial(image)?;
    let work = tempfile::tempdir_in("/var/tmp").context("cannot make a directory in /var/tmp")?;
    let directory = locate(path, work.path())
        .and_then(|directory| check_files(&directory, &image.id).map(|()| directory))
        .context("nothing was changed")?;
    // A name of our own needs no quoting in a URL.
    let link = work.path().join("update");
    std::os::unix::fs::symlink(directory, &link)?;
    let before = entries()?;
    install(settings, file.as_ref(), &format!("file://{}/", link.display())).await?;
    let new = entries()?.into_iter().find(|entry| !before.contains(entry));
    let new = new.with_context(|| {
        format!(
            "it has no version that is newer than those installed; {} runs",
            image.version
        )
    })?;
    if image.reboots_after_update {
        reboot::start_without_turn(settings)?;
        println!(
            "version {} is installed; the sensor reboots two minutes after its last capture",
            new.version
        );
    } else {
        println!(
            "version {} is installed, and starts with the next boot",
            new.version
        );
    }
    Ok(())
}

/// An update overwrites the other slot, which a version on trial needs for its rollback.
fn refuse_during_trial(image: &Image) -> Result<()> {
    let entries = boot_entries::list(&image.id).context("cannot list the kernel images")?;
    let is_on_trial = entries
        .iter()
        .any(|entry| entry.version == image.version && entry.state != State::Good);
    ensure!(
        !is_on_trial,
        "the running version has not passed its checks yet; try again in ten minutes"
    );
    Ok(())
}

/// The directory with the list. An archive is unpacked in `work`.
fn locate(path: &Path, work: &Path) -> Result<PathBuf> {
    if path.is_dir() {
        return Ok(fs::canonicalize(path)?);
    }
    let root = work.join("unpacked");
    fs::create_dir(&root)?;
    LayerWriter::new(&root, MAX_ARCHIVE_BYTES)
        .unpack(files::open(path)?)
        .context("the update cannot be unpacked")?;
    let list = trawl_content::tree::files(&root)?
        .into_iter()
        .find(|file| file.ends_with(LIST));
    Ok(root.join(list.as_deref().and_then(Path::parent).unwrap_or(Path::new(""))))
}

/// systemd-sysupdate would find the damage only after it has emptied the other slot, and with it the way back.
fn check_files(directory: &Path, id: &str) -> Result<()> {
    for name in [LIST, SIGNATURE] {
        ensure!(
            directory.join(name).is_file(),
            "the update lacks {name}; copy all that images/publish has written"
        );
    }
    let list = fs::read_to_string(directory.join(LIST)).with_context(|| format!("{LIST} is damaged"))?;
    let lines = list.lines().filter_map(|line| line.split_once("  "));
    let ours =
        Vec::from_iter(lines.filter(|(_, name)| name.starts_with(&format!("{id}_")) && !name.contains('/')));
    ensure!(
        !ours.is_empty(),
        "the update has no version of {id}, which this sensor runs"
    );
    for (hash, name) in ours {
        let shown = trawl_text::clean(name, 120);
        let mut file = Hashed::new(
            File::open(directory.join(name)).with_context(|| format!("the update lacks {shown}"))?,
        );
        io::copy(&mut file, &mut io::sink()).with_context(|| format!("cannot read {shown}"))?;
        ensure!(
            file.finish() == hash,
            "{shown} is damaged: its hash differs from the hash in {LIST}; copy it again"
        );
    }
    Ok(())
}

async fn install(settings: &Settings, file: Option<&Configuration>, url: &str) -> Result<()> {
    ensure!(
        settings.image()?.has_update_key(file),
        "this sensor trusts no key for updates; set update.key in trawl.json, and reboot"
    );
    refuse_during_trial(settings.image()?)?;
    let _lock = lock()?;
    if let Err(error) = update::save_baseline(settings).await {
        eprintln!("{error:#}");
    }
    clean_up(settings)?;
    let definitions = tempfile::tempdir_in(applied::DIRECTORY)?;
    for transfer in files::entries(Path::new(TRANSFERS))? {
        let text = with_source(&fs::read_to_string(&transfer)?, url);
        fs::write(
            definitions.path().join(transfer.file_name().unwrap_or_default()),
            text,
        )?;
    }
    let mut command = sysupdate(settings)?;
    command.arg("--definitions").arg(definitions.path()).arg("update");
    if let Some(proxy) = file.and_then(|file| file.proxy.as_ref()) {
        command.env("http_proxy", proxy).env("https_proxy", proxy);
    }
    if !command
        .status()
        .context("cannot start systemd-sysupdate")?
        .success()
    {
        bail!("the update failed, for the reason above; the running version is unchanged");
    }
    Ok(())
}

/// Removes what an interrupted update has left, which would block later ones.
pub fn clean_up(settings: &Settings) -> Result<()> {
    for path in files::entries(Path::new(boot_entries::DIRECTORY))? {
        if fs::metadata(&path)?.len() == 0 {
            files::remove(&path)?;
        }
    }
    programs::output(sysupdate(settings)?.arg("vacuum")).map(drop)
}

/// Held for as long as the slots are changed.
pub fn lock() -> Result<File> {
    let file = File::create(Path::new(applied::DIRECTORY).join("update.lock"))?;
    file.try_lock()
        .context("an update is running; see journalctl -u trawl-update")?;
    Ok(file)
}

fn sysupdate(settings: &Settings) -> Result<Command> {
    Ok(settings.command(&settings.image()?.sysupdate, ["--no-pager"]))
}

/// A transfer of systemd-sysupdate with another source.
fn with_source(transfer: &str, url: &str) -> String {
    let mut section = "";
    let line = |line| {
        if str::starts_with(line, '[') {
            section = line;
        }
        match section == "[Source]" && line.starts_with("Path=") {
            true => format!("Path={url}\n"),
            false => format!("{line}\n"),
        }
    };
    transfer.lines().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// SHA-256 of nothing.
    const EMPTY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

    #[test]
    fn only_the_source_of_a_transfer_changes() {
        assert_eq!(
            with_source("[Source]\nPath=https://a/\n[Target]\nPath=auto\n", "file:///b/"),
            "[Source]\nPath=file:///b/\n[Target]\nPath=auto\n"
        );
    }

    #[test]
    fn damaged_update_is_named_before_a_slot_is_touched() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        let refuses = |words: &str| {
            let error = check_files(directory.path(), "trawl").unwrap_err().to_string();
            assert!(error.contains(words), "{words}: {error}");
        };
        refuses("lacks SHA256SUMS;");
        write(LIST, &format!("{EMPTY}  trawl-embedded_2.efi\n"));
        refuses("lacks SHA256SUMS.gpg");
        write(SIGNATURE, "");
        refuses("no version of trawl,");
        write(LIST, &format!("{EMPTY}  trawl_2.efi\n"));
        refuses("lacks trawl_2.efi");
        write("trawl_2.efi", "x");
        refuses("trawl_2.efi is damaged");
        write("trawl_2.efi", "");
        check_files(directory.path(), "trawl").unwrap();
    }
}

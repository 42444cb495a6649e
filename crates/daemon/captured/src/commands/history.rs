//! `trawl-captured history`: reads the rings on disk. Needs no daemon, and changes nothing.

mod export;
mod find;
mod list;
mod query;

use std::io::ErrorKind;
use std::process::ExitCode;

use anyhow::{Context, bail};
use trawl_history::{ArchiveKey, EncryptionKey, RingOwner, Snapshot, StoredRing};

use crate::archive_key;
use crate::attachment::interfaces::SEPARATOR;
use crate::cli::history::{HistoryCommand, RingChoice};

pub(crate) fn run(command: &HistoryCommand) -> anyhow::Result<ExitCode> {
    match command {
        HistoryCommand::List(args) => list::run(args),
        HistoryCommand::Find(args) => find::run(args),
        HistoryCommand::Export(args) => export::run(args),
    }
}

/// The rings that the options select: at least one.
fn rings(choice: &RingChoice) -> anyhow::Result<Vec<StoredRing>> {
    let directory = choice.dir.display();
    let all = match StoredRing::list(&choice.dir) {
        Err(e) if e.kind() == ErrorKind::PermissionDenied => {
            bail!("cannot read {directory}: {e}; run this as root")
        }
        Err(e) if e.kind() != ErrorKind::NotFound => bail!("cannot read {directory}: {e}"),
        found => found.unwrap_or_default(),
    };
    if all.is_empty() {
        bail!(
            "there is no history in {directory}; start the daemon with `serve --disk-history SIZE` and attach an \
             interface, or name its directory with --dir. If it runs, `trawl-captured watch` shows its problem"
        );
    }
    let is = |wanted: &Option<String>, found: &String| wanted.as_ref().is_none_or(|wanted| wanted == found);
    let is_chosen = |ring: &&StoredRing| {
        let all = &ring.owner.interface;
        (is(&choice.interface, all)
            || all
                .split(SEPARATOR)
                .any(|one| choice.interface.as_deref() == Some(one)))
            && (is(&choice.tap, &ring.owner.name) || is(&choice.tap, &tap_of(&ring.owner)))
    };
    let chosen: Vec<_> = all.iter().filter(is_chosen).cloned().collect();
    if chosen.is_empty() {
        bail!("no such ring in {directory}; there are: {}", choices(&all));
    }
    Ok(chosen)
}

fn tap_of(owner: &RingOwner) -> String {
    format!("{}/{}", owner.namespace, owner.name)
}

fn choices(rings: &[StoredRing]) -> String {
    let each = rings.iter().map(|ring| {
        format!(
            "--interface {} --tap {}",
            ring.owner.interface,
            tap_of(&ring.owner)
        )
    });
    each.collect::<Vec<_>>().join(", ")
}

/// Reads the segments of a ring, except those that are known already.
fn snapshot(ring: &StoredRing, choice: &RingChoice, known: &Snapshot) -> anyhow::Result<Snapshot> {
    let interface = &ring.owner.interface;
    let files = choice
        .key
        .clone()
        .map_or_else(archive_key::known_files, |named| vec![named]);
    let keys = Vec::from_iter(files.into_iter().flat_map(|file| {
        let key = ArchiveKey::new(file, false);
        key.reload();
        key.for_reading()
    }));
    let snapshot = ring
        .snapshot(&keys, known)
        .with_context(|| format!("cannot read the history of {interface}"))?;
    let locked = ring.segments_without_key(&keys);
    if locked > 0 && snapshot.segments().next().is_none() {
        let unreadable = choice.key.as_ref().and_then(|file| {
            Some(format!(
                "{} cannot be read: {}",
                file.display(),
                EncryptionKey::read(file).err()?
            ))
        });
        bail!(
            "the history of {interface} is encrypted, and {}; pass its key file with --key. A reboot deletes the key of --disk-history-key",
            unreadable.as_deref().unwrap_or("was written with another key")
        );
    }
    if locked > 0 && known.segments().next().is_none() {
        eprintln!(
            "warning: {locked} files of the history of {interface} have another key, and are left out; read them with --key"
        );
    }
    Ok(snapshot)
}

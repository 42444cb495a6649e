//! Writes all that an embedded sensor cannot make again into a tar archive, while the sensor goes on.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, IsTerminal, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use tar::{Builder, Header};

use crate::archive_key;
use crate::files::{self, Hashed};
use crate::settings::Settings;

/// The paths of a backup are relative to it.
pub const ROOT: &str = "/var/lib";
/// The first entry of a backup, and what it holds.
pub const FORMAT: (&str, &str) = ("FORMAT", "trawl.backup/v1\n");
/// The last entry, with the hashes of all files, as `sha256sum` writes them.
pub const SUMS: &str = "SHA256SUMS";
pub const CAPTURES: &str = "trawl/captures";
pub const DATABASE_DIRECTORY: &str = "rancher/k3s/server/db";
/// What a backup has besides the database and the captures. The ledger is last, so that it knows of all the rest.
pub const PARTS: [&str; 8] = [
    "rancher/etc",
    "rancher/k3s/server/cred",
    "rancher/k3s/server/tls",
    "rancher/k3s/server/token",
    "trawl-appliance/node-name",
    "trawl-install/keys",
    "trawl/rules",
    "trawl/audit",
];

const DATABASE: &str = "state.db";

/// `-` is the standard output.
pub fn run(settings: &Settings, to: &Path) -> Result<()> {
    ensure!(
        settings.is_embedded(),
        "this sensor joins a cluster, and that cluster stores its captures; see docs/operate/backup.md, and copy the key {}",
        archive_key::DECRYPTED
    );
    let is_stream = to == Path::new("-");
    ensure!(
        !is_stream || !io::stdout().is_terminal(),
        "a backup cannot be written to a terminal; run `ssh root@SENSOR trawl-appliance backup - >backup.tar`"
    );
    let work = tempfile::Builder::new()
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in("/var/tmp")
        .context("cannot make a directory in /var/tmp")?;
    let (live, copy) = (
        Path::new(ROOT).join(DATABASE_DIRECTORY).join(DATABASE),
        work.path().join(DATABASE),
    );
    let mut sqlite = settings.command("sqlite3", ["-readonly", "-cmd", ".timeout 30000"]);
    sqlite.arg(&live).arg(format!("VACUUM INTO '{}'", copy.display()));
    crate::programs::output(&mut sqlite).context("cannot copy the database of k3s")?;

    let key = archive_key::current();
    let count = if is_stream {
        write(Path::new(ROOT), work.path(), key.as_deref(), io::stdout().lock())?
    } else {
        let file = File::options().write(true).create_new(true).mode(0o600).open(to);
        let file = file.with_context(|| format!("cannot create {}", to.display()))?;
        let written = write(Path::new(ROOT), work.path(), key.as_deref(), &file)
            .and_then(|count| Ok(file.sync_all().map(|()| count)?));
        written.inspect_err(|_| drop(fs::remove_file(to)))?
    };
    eprintln!("the backup has {count} files; it contains packets and keys, and is not encrypted");
    ensure!(
        key.is_some() || !Path::new(ROOT).join(archive_key::CREDENTIAL).exists(),
        "the backup lacks the archive key, which this sensor cannot decrypt; keep your earlier backup, and see `journalctl -u trawl-archive-key`"
    );
    Ok(())
}

/// The database was copied before, so every capture that it calls stored is in the backup, unless it expires meanwhile.
/// Returns the number of files.
pub fn write(
    root: &Path,
    database_directory: &Path,
    key: Option<&[u8]>,
    output: impl Write,
) -> Result<usize> {
    let mut archive = Archive {
        builder: Builder::new(BufWriter::new(output)),
        sums: String::new(),
    };
    archive.add_bytes(FORMAT.0, FORMAT.1.as_bytes())?;
    if let Some(key) = key {
        let hash = archive.add_bytes(archive_key::ENTRY, key)?;
        archive.sums += &sum_line(&hash, Path::new(archive_key::ENTRY));
    }
    archive.add(database_directory, Path::new(DATABASE_DIRECTORY))?;
    for part in [CAPTURES].iter().chain(&PARTS) {
        archive.add(&root.join(part), Path::new(part))?;
    }
    let sums = std::mem::take(&mut archive.sums);
    archive.add_bytes(SUMS, sums.as_bytes())?;
    archive.builder.into_inner()?.flush()?;
    Ok(sums.lines().count())
}

struct Archive<W: Write> {
    builder: Builder<W>,
    sums: String,
}

impl<W: Write> Archive<W> {
    /// Returns their hash.
    fn add_bytes(&mut self, name: &str, bytes: &[u8]) -> Result<String> {
        let mut header = Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(jiff::Timestamp::now().as_second().unsigned_abs());
        let mut bytes = Hashed::new(bytes);
        self.builder
            .append_data(&mut header, name, &mut bytes)
            .context("cannot write the backup")?;
        Ok(bytes.finish())
    }

    /// What has gone since it was listed is left out, and so is all that is neither a file nor a directory.
    fn add(&mut self, path: &Path, name: &Path) -> Result<()> {
        match self.add_one(path, name) {
            Ok(true) => files::entries(path)?
                .iter()
                .try_for_each(|entry| self.add(entry, &name.join(entry.file_name().unwrap_or_default()))),
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot copy {} into the backup", path.display()))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether it is a directory.
    fn add_one(&mut self, path: &Path, name: &Path) -> io::Result<bool> {
        let (kind, mut header) = (fs::symlink_metadata(path)?, Header::new_gnu());
        if kind.is_dir() {
            header.set_metadata(&kind);
            self.builder.append_data(&mut header, name, io::empty())?;
        } else if kind.is_file() {
            let file = File::open(path)?;
            let facts = file.metadata()?;
            header.set_metadata(&facts);
            // A file that grows is copied as far as it was. One that shrinks would shift all that follows.
            let mut part = file.take(facts.len());
            let mut bytes = Hashed::new(&mut part);
            self.builder.append_data(&mut header, name, &mut bytes)?;
            self.sums += &sum_line(&bytes.finish(), name);
            if part.limit() > 0 {
                return Err(io::Error::other("the file shrank while it was read; try again"));
            }
        }
        Ok(kind.is_dir())
    }
}

pub fn sum_line(hash: &str, name: &Path) -> String {
    format!("{hash}  {}\n", name.display())
}

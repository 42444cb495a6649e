//! The files of the directory, and what each says of itself.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

use crate::section::Section;
use crate::stream::Stream;
use crate::{Error, checksums, counter};

const VERSION: u32 = 1;
const SUFFIX: &str = ".sqlite";
/// Has the number of the newest file, whose loss leaves no hole in the numbers.
const NEWEST: &str = "newest";
const WAL: &str = "-wal";
const SHM: &str = "-shm";
/// A reader that cannot write the directory needs SQLite's two files to exist, so they stay when the writer ends.
const COMPANIONS: [&str; 3] = [WAL, SHM, ROWS];
/// Has the number of committed rows. SQLite takes damage in its log for the end of the log, and drops the later commits.
const ROWS: &str = "-rows";
const BUSY_TIMEOUT: Duration = Duration::from_secs(2);

const SCHEMA: &str = "
    CREATE TABLE state (base INTEGER, max_early INTEGER NOT NULL, first_receipt INTEGER, last_receipt INTEGER,
        whole_since TEXT, position BLOB) STRICT;
    CREATE TABLE streams (id INTEGER PRIMARY KEY, fields TEXT NOT NULL, day INTEGER NOT NULL, oldest TEXT NOT NULL,
        newest TEXT NOT NULL, rows INTEGER NOT NULL, UNIQUE (fields, day)) STRICT;";

/// One file. A higher number is newer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Partition {
    pub number: u64,
    pub path: PathBuf,
    /// Tells the file from a later one with its name.
    inode: u64,
}

pub type Inodes = [Option<u64>; 3];

/// The one row of the table `state`.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The time of the key 0, in microseconds. Absent until the first row.
    pub base: Option<i64>,
    /// The most nanoseconds by which a row is older than its key.
    pub max_early: i64,
    /// The least and the greatest.
    pub receipts: Option<(i64, i64)>,
    /// Older rows were deleted with their files.
    pub whole_since: Option<Timestamp>,
    /// What the writer has read, in its own format.
    pub position: Option<Vec<u8>>,
}

/// The oldest first. A directory that does not exist has none.
pub fn list(directory: &Path) -> Result<Vec<Partition>, Error> {
    let failed = |source| Error::Directory {
        path: directory.into(),
        source,
    };
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.map_err(failed)?,
    };
    let mut partitions = Vec::new();
    for entry in entries {
        let entry = entry.map_err(failed)?;
        let number = entry
            .file_name()
            .to_str()
            .and_then(|name| name.strip_suffix(SUFFIX)?.parse().ok());
        partitions.extend(number.map(|number| Partition {
            number,
            path: entry.path(),
            inode: entry.metadata().map_or(0, |file| file.ino()),
        }));
    }
    partitions.sort_by_key(|partition| partition.number);
    Ok(partitions)
}

/// Like [`list`]. Also returns the error for a newest file that is gone.
pub fn list_and_find_loss(directory: &Path) -> Result<(Vec<Partition>, Option<Error>), Error> {
    let newest = counter::read(&directory.join(NEWEST)).unwrap_or(0);
    let partitions = list(directory)?;
    let is_lost = newest > partitions.last().map_or(0, |last| last.number);
    Ok((
        partitions,
        is_lost.then(|| Error::LostFile(path_of(directory, newest))),
    ))
}

pub fn write_newest(directory: &Path, number: u64) -> io::Result<()> {
    counter::write(&directory.join(NEWEST), number)
}

fn path_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:08}{SUFFIX}"))
}

impl Partition {
    /// Makes an empty file, which no reader sees before it is complete.
    pub fn create(directory: &Path, number: u64, state: &State) -> Result<Self, Error> {
        let mut new = Self {
            number,
            path: path_of(directory, number),
            inode: 0,
        };
        let draft = Self {
            number,
            path: directory.join("draft"),
            inode: 0,
        };
        let empty = |path: PathBuf| File::create(path)?.set_permissions(Permissions::from_mode(0o640));
        draft.delete()?;
        let companions = COMPANIONS.map(|suffix| new.companion(suffix));
        companions
            .into_iter()
            .chain([draft.path.clone()])
            .try_for_each(empty)
            .map_err(new.io_error())?;
        let fill = || {
            let connection = checksums::open_empty(&draft.path)?;
            let sections = Section::ALL.map(Section::schema).concat();
            connection.execute_batch(&format!(
                "BEGIN; PRAGMA user_version = {VERSION}; {SCHEMA} {sections} INSERT INTO state (max_early) VALUES (0);"
            ))?;
            state.write(&connection)?;
            connection.execute_batch("COMMIT; PRAGMA journal_mode = WAL;")?;
            connection.close().map_err(|(_, error)| error)
        };
        fill().map_err(new.error())?;
        fs::rename(&draft.path, &new.path)
            .and_then(|()| File::open(directory)?.sync_all())
            .map_err(new.io_error())?;
        new.inode = fs::metadata(&new.path).map_err(new.io_error())?.ino();
        Ok(new)
    }

    /// Changes when the file or one of SQLite's companions is removed or replaced. A reader makes a missing companion anew.
    pub fn inodes(&self) -> Inodes {
        let paths = [self.path.clone(), self.companion(WAL), self.companion(SHM)];
        paths.map(|path| fs::metadata(path).ok().map(|file| file.ino()))
    }

    /// The bytes of the database without its companions.
    pub fn length(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    pub fn open_to_read(&self) -> Result<Connection, Error> {
        self.open(OpenFlags::SQLITE_OPEN_READ_ONLY)
    }

    pub fn open_to_write(&self) -> Result<Connection, Error> {
        let connection = self.open(OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        let settings =
            "PRAGMA synchronous = FULL; PRAGMA cache_size = -16000; PRAGMA journal_size_limit = 4000000;";
        connection.execute_batch(settings).map_err(self.error())?;
        Ok(connection)
    }

    fn open(&self, access: OpenFlags) -> Result<Connection, Error> {
        let open = || {
            let connection = checksums::open(&self.path, access | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
            // SQLite would otherwise compile a statement anew for each bound range, also those that FTS5 runs for each term.
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
            connection.busy_timeout(BUSY_TIMEOUT)?;
            let version = connection.query_row("PRAGMA user_version", [], |row| row.get(0))?;
            Ok((connection, version))
        };
        match open().map_err(self.error())? {
            (connection, ..=VERSION) => Ok(connection),
            (_, version) => Err(Error::Newer {
                path: self.path.clone(),
                version,
            }),
        }
    }

    pub fn write_row_count(&self, rows: u64) -> io::Result<()> {
        counter::write(&self.companion(ROWS), rows)
    }

    /// `None` if the count is lost. Its file is made before the database, and deleted after it.
    pub fn read_row_count(&self) -> Option<u64> {
        counter::read(&self.companion(ROWS)).or_else(|| (!self.path.exists()).then_some(0))
    }

    /// Fails if these streams of the file have fewer rows than were `committed`, or if that is unknown.
    pub fn check_row_count(&self, committed: Option<u64>, streams: &[Stream]) -> Result<(), Error> {
        let committed = committed.ok_or_else(|| Error::LostCount(self.path.clone()))?;
        match committed.saturating_sub(Stream::total_rows(streams).unsigned_abs()) {
            0 => Ok(()),
            rows => Err(Error::LostRows {
                path: self.path.clone(),
                rows,
            }),
        }
    }

    /// Reads every page that is in use, and so checks its checksum.
    pub fn check_pages(&self, connection: &Connection) -> Result<(), Error> {
        connection
            .query_row("SELECT count(*) FROM dbstat", [], |_| Ok(()))
            .map_err(self.error())
    }

    /// With its companions.
    pub fn bytes(&self) -> u64 {
        self.files()
            .filter_map(|path| fs::metadata(path).ok())
            .map(|file| file.len())
            .sum()
    }

    /// A reader that has the files open keeps its rows until it closes them.
    pub fn delete(&self) -> Result<(), Error> {
        let delete = |path| match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        };
        self.files().try_for_each(delete).map_err(self.io_error())
    }

    fn files(&self) -> impl Iterator<Item = PathBuf> {
        [self.path.clone()]
            .into_iter()
            .chain(COMPANIONS.map(|suffix| self.companion(suffix)))
    }

    fn companion(&self, suffix: &str) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(suffix);
        name.into()
    }

    pub fn error(&self) -> impl Fn(rusqlite::Error) -> Error {
        |source| Error::Database {
            path: self.path.clone(),
            source,
        }
    }

    fn io_error(&self) -> impl Fn(io::Error) -> Error {
        |source| Error::Directory {
            path: self.path.clone(),
            source,
        }
    }
}

impl State {
    pub fn read(connection: &Connection) -> rusqlite::Result<Self> {
        let query = "SELECT base, max_early, first_receipt, last_receipt, whole_since, position FROM state";
        connection.prepare_cached(query)?.query_row([], |row| {
            Ok(Self {
                base: row.get(0)?,
                max_early: row.get(1)?,
                receipts: Option::zip(row.get(2)?, row.get(3)?),
                whole_since: row
                    .get::<_, Option<String>>(4)?
                    .and_then(|time| time.parse().ok()),
                position: row.get(5)?,
            })
        })
    }

    pub fn write(&self, connection: &Connection) -> rusqlite::Result<()> {
        let update = "UPDATE state SET base = ?, max_early = ?, first_receipt = ?, last_receipt = ?, whole_since = ?, position = ?";
        let (first, last) = self.receipts.unzip();
        let whole_since = self.whole_since.map(|time| time.to_string());
        let values = (
            self.base,
            self.max_early,
            first,
            last,
            whole_since,
            &self.position,
        );
        connection.prepare_cached(update)?.execute(values).map(drop)
    }

    /// What the next file begins with.
    pub fn carried_over(&self) -> Self {
        Self {
            whole_since: self.whole_since,
            position: self.position.clone(),
            ..Self::default()
        }
    }
}

//! The directory of the history, with one ring in it for each tap and interface.

use std::collections::HashMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use trawl_control::Omission;

use crate::encryption::EncryptionKey;
use crate::file_system::create_private_file;
use crate::outages;
use crate::ring::{DiskRing, Settings};
use crate::segment::{Segment, SegmentName};
use crate::snapshot::Snapshot;

const OWNER_FILE: &str = "tap.json";
/// Of all files of a ring. Segments are not self-describing, so any change of their layout needs a new version. A ring
/// may have segments of earlier versions.
pub(crate) const FORMAT_VERSION: u64 = 2;
/// Of a ring with only the starts of flows, which a reader of version 2 would take for all packets.
pub(crate) const FLOW_STARTS_VERSION: u64 = 3;

/// What [`OWNER_FILE`] has.
#[derive(Serialize)]
struct OwnerFile<'a> {
    version: u64,
    #[serde(flatten)]
    owner: &'a RingOwner,
}

/// Returns the format version of a ring. Fails for an unknown one, whose segments would pass for empty ones and be deleted.
/// A ring that states no version is of the first.
pub(crate) fn check_version(directory: &Path, newest: u64) -> io::Result<u64> {
    let bytes = fs::read(directory.join(OWNER_FILE)).unwrap_or_default();
    let file: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let Some(version) = file.get("version") else {
        return Ok(1);
    };
    version.as_u64().filter(|known| (1..=newest).contains(known)).ok_or_else(|| {
        io::Error::other(format!(
            "the ring has format version {version}, and this trawl-captured reads only versions 1 to {newest} there; \
             upgrade trawl-captured, or delete {}",
            directory.display()
        ))
    })
}

/// Whose ring it is. Not the UID: a tap that is created again continues its ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RingOwner {
    pub interface: String,
    pub namespace: String,
    pub name: String,
}

impl RingOwner {
    /// Names come from clients, so they are hashed rather than put into a path.
    fn directory_name(&self) -> String {
        let hash = Sha256::digest(serde_json::to_vec(self).unwrap_or_default());
        hex::encode(&hash[..16])
    }

    /// Creates the directory of its ring, or raises the version that it states.
    pub(crate) fn write(&self, directory: &Path, version: u64) -> io::Result<()> {
        let (path, exists) = (directory.join(OWNER_FILE), Self::read(directory).is_some());
        if exists && check_version(directory, version)? == version {
            return Ok(());
        }
        Directory::create(directory)?;
        // An existing file is overwritten in place, which also works on a full disk.
        let mut file = match exists {
            true => File::options().write(true).open(path)?,
            false => create_private_file(&path)?,
        };
        let bytes = serde_json::to_vec(&OwnerFile { version, owner: self })?;
        file.write_all(&bytes)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_all()
    }

    fn read(directory: &Path) -> Option<Self> {
        let owner: Self = serde_json::from_slice(&fs::read(directory.join(OWNER_FILE)).ok()?).ok()?;
        directory.ends_with(owner.directory_name()).then_some(owner)
    }
}

/// The rings that one daemon writes.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    settings: Settings,
    rings: Mutex<HashMap<PathBuf, Arc<DiskRing>>>,
    _lock: File,
}

impl Directory {
    /// Creates the directory, and locks it.
    ///
    /// # Errors
    /// It cannot be written, or another process uses it.
    pub fn open(path: &Path, settings: Settings) -> io::Result<Self> {
        Self::create(path)?;
        let lock = File::open(path)?;
        lock.try_lock()
            .map_err(|_| io::Error::other("another trawl-captured keeps its history there"))?;
        let directory = Self {
            path: path.into(),
            settings,
            rings: Mutex::default(),
            _lock: lock,
        };
        for stored in StoredRing::list(path)? {
            let ring = directory.ring_in(stored.directory);
            *ring.owner.lock() = RingOwner::read(&ring.directory);
        }
        Ok(directory)
    }

    /// Changes how much its present rings leave free.
    pub fn set_keep_free(&self, bytes: u64) {
        for ring in self.rings.lock().values() {
            ring.state.lock().keep_free_bytes = Some(bytes);
        }
    }

    /// Creates the directory, for its owner alone.
    ///
    /// # Errors
    /// Those of the system.
    pub fn create(path: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)
    }

    /// The ring of a tap. Touches no file.
    pub fn ring(&self, owner: RingOwner) -> Arc<DiskRing> {
        let ring = self.ring_in(self.path.join(owner.directory_name()));
        *ring.owner.lock() = Some(owner);
        ring.state.lock().attached_at = Some(Instant::now());
        ring
    }

    /// The ring that a tap has left, if there is one. Touches no file.
    #[must_use]
    pub fn existing_ring(&self, owner: &RingOwner) -> Option<Arc<DiskRing>> {
        self.rings
            .lock()
            .get(&self.path.join(owner.directory_name()))
            .cloned()
    }

    /// The rings that a tap has left, each with the interfaces that the tap had then. Touches no file.
    #[must_use]
    pub fn rings_of(&self, namespace: &str, name: &str) -> Vec<(String, Arc<DiskRing>)> {
        let of_tap = |ring: Arc<DiskRing>| {
            let owner = ring.owner.lock().clone()?;
            (owner.namespace == namespace && owner.name == name).then_some((owner.interface, ring))
        };
        self.rings().into_iter().filter_map(of_tap).collect()
    }

    fn ring_in(&self, directory: PathBuf) -> Arc<DiskRing> {
        let new = |directory: &PathBuf| Arc::new(DiskRing::new(directory.clone(), self.settings.clone()));
        Arc::clone(self.rings.lock().entry(directory).or_insert_with_key(new))
    }

    /// All rings, also those of taps that are not attached.
    #[must_use]
    pub fn rings(&self) -> Vec<Arc<DiskRing>> {
        self.rings.lock().values().cloned().collect()
    }

    /// Deletes the old segments of rings without a writer, and those rings when they are empty. Blocks.
    pub fn expire(&self, now_ns: u64) {
        for ring in self.rings() {
            let Some(files) = ring.files.try_lock() else {
                continue;
            };
            if ring.recover(&files).is_err() {
                continue;
            }
            ring.expire(&files, now_ns, 0);
            let mut state = ring.state.lock();
            if state.segments.is_empty() {
                // A later writer creates the directory again.
                state.is_recovered = false;
                drop(state);
                let _ = fs::remove_dir_all(&ring.directory);
                let mut rings = self.rings.lock();
                if Arc::strong_count(&ring) == 2 {
                    rings.remove(&ring.directory);
                }
            }
        }
    }
}

/// A ring as another process than its writer finds it.
#[derive(Clone, Debug)]
pub struct StoredRing {
    /// With the name of the directory, when the file that has it is damaged.
    pub owner: RingOwner,
    directory: PathBuf,
}

impl StoredRing {
    /// The rings in the directory of a history.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn list(path: &Path) -> io::Result<Vec<Self>> {
        let mut rings = Vec::new();
        for entry in fs::read_dir(path)? {
            let directory = entry?.path();
            let name = directory.file_name().unwrap_or_default().as_encoded_bytes();
            if name.len() == 32 && name.iter().all(u8::is_ascii_hexdigit) && directory.is_dir() {
                // Fails when the ring is that of another user.
                fs::read_dir(&directory)?;
                let owner = RingOwner::read(&directory).unwrap_or_else(|| RingOwner {
                    interface: "unknown".into(),
                    namespace: "unknown".into(),
                    name: String::from_utf8_lossy(name).into(),
                });
                rings.push(Self { owner, directory });
            }
        }
        rings.sort_by(|a, b| a.owner.cmp(&b.owner));
        Ok(rings)
    }

    /// The parts of its saved outages within a window.
    ///
    /// # Errors
    /// Their file cannot be read.
    pub fn outages(&self, window: &Range<u64>) -> io::Result<Vec<Omission>> {
        Ok(outages::within(outages::read(&self.directory)?, window))
    }

    /// How many of its segments have none of these keys.
    #[must_use]
    pub fn segments_without_key(&self, keys: &[EncryptionKey]) -> usize {
        let names = SegmentName::list(&self.directory).unwrap_or_default();
        names
            .iter()
            .filter(|name| name.key_id.is_some() && name.key_among(keys).is_none())
            .count()
    }

    /// Reads the segments, except those that `known` has sealed. Leaves out those that cannot be read with these keys.
    /// Changes no file.
    ///
    /// # Errors
    /// The directory cannot be read, or the ring has another format version.
    pub fn snapshot(&self, keys: &[EncryptionKey], known: &Snapshot) -> io::Result<Snapshot> {
        if check_version(&self.directory, FLOW_STARTS_VERSION)? == FLOW_STARTS_VERSION {
            return Err(io::Error::other(
                "the ring has format version 3, so it is a flow history; fetch its packets with \
                 `trawl-standalone export -o DIR --filter EXPR --since TIME`, or on a cluster with \
                 `trawlctl capture create --tap TAP --filter EXPR --from TIME --to TIME`",
            ));
        }
        let load = |name: SegmentName| {
            let place = known.segments.binary_search_by_key(&name, |segment| segment.name);
            let sealed = place
                .ok()
                .map(|place| &known.segments[place])
                .filter(|segment| segment.is_sealed);
            let read = || Segment::load(&self.directory, name, keys).ok().map(Arc::new);
            sealed
                .cloned()
                .or_else(read)
                .filter(|segment| !segment.is_empty())
        };
        let names = SegmentName::list(&self.directory)?;
        let segments = names
            .iter()
            .copied()
            .filter(|name| !name.is_planted_among(&names))
            .filter_map(load)
            .collect();
        Ok(Snapshot { segments })
    }
}

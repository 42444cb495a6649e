//! Keys, and what a ring does with files of another key or of none.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::*;
use crate::envelope::{EnvelopeFile, HEADER, Kind};
use crate::segment::SegmentName;

/// Turns a segment into one as release 0.4.0 wrote it without a key.
pub(crate) fn remove_encryption(path: &Path, key: [u8; 32]) -> PathBuf {
    let name = SegmentName::parse(path.file_name().unwrap().to_str().unwrap()).unwrap();
    let file = EnvelopeFile::new(fs::File::open(path).unwrap(), name.salt, Some(&key.into()));
    let mut bytes = fs::read(path).unwrap();
    for at in (0..bytes.len()).step_by(PAGE) {
        let (envelope, offset) = (&mut bytes[at..], at as u64);
        let mut kinds = [Kind::Header, Kind::Packets, Kind::Index, Kind::Summary].into_iter();
        if let Some(payload) = kinds.find_map(|kind| file.unprotect(kind, offset, envelope)) {
            let checked = [
                &envelope[..8],
                &name.salt.to_le_bytes(),
                &offset.to_le_bytes(),
                &envelope[payload],
            ]
            .concat();
            envelope[8..HEADER].fill(0);
            envelope[20..24].copy_from_slice(&crc32fast::hash(&checked).to_le_bytes());
        }
    }
    let plain = path.with_file_name(SegmentName { key_id: None, ..name }.to_string());
    fs::remove_file(path)
        .and_then(|()| fs::write(&plain, bytes))
        .unwrap();
    plain
}

pub(crate) fn has_secret(file: &PathBuf) -> bool {
    fs::read(file).unwrap().windows(6).any(|part| part == b"secret")
}

fn with_key(key: &ArchiveKey) -> Settings {
    key.reload();
    Settings {
        key: key.clone(),
        ..settings()
    }
}

#[test]
fn key_has_32_bytes_and_shows_only_its_id() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let shown = [31, 32, 33].map(|length| {
        fs::write(&file, vec![7; length]).unwrap();
        EncryptionKey::read(file.path()).map_or(String::new(), |key| format!("{key:?}"))
    });
    assert_eq!(shown, ["", "EncryptionKey(bbdeae500ced93bf)", ""]);
}

#[test]
fn key_is_created_once_and_only_in_memory() {
    let memory = tempfile::tempdir_in("/dev/shm").unwrap();
    let id = |name| EncryptionKey::volatile(&memory.path().join(name)).unwrap().id();
    assert_eq!(id("one"), id("one"));
    assert_ne!(id("one"), id("other"));
    let mode = memory.path().join("one").metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let other = tempfile::tempdir().unwrap();
    let created = EncryptionKey::volatile(&other.path().join("key"));
    assert_eq!(
        created.is_ok(),
        FileSystem::of(other.path()).unwrap().is_in_memory
    );
}

#[test]
fn default_key_is_created_for_the_first_packets_and_then_kept() {
    let (mut host, home) = (Host::new(), tempfile::tempdir().unwrap());
    let path = home.path().join("state/archive.key");
    let ring = host.start(with_key(&ArchiveKey::new(path.clone(), true)));
    assert_eq!((path.exists(), ring.key_problem()), (false, None));
    record(&ring, 0..100);
    let mode = |path: &PathBuf| path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(
        [&path, &ring.directory, &files(&ring)[0]].map(mode),
        [0o600, 0o700, 0o600]
    );
    assert!(!files(&ring).iter().any(has_secret));
    let ring = host.start(with_key(&ArchiveKey::new(path, true)));
    assert!(read(&ring, "", ALL).0.into_iter().eq(0..100));
}

#[test]
fn ring_keeps_files_of_a_lost_key_and_reads_them_when_it_returns() {
    let (mut host, home) = (Host::new(), tempfile::tempdir().unwrap());
    record(&host.start(settings()), 0..100);
    let path = home.path().join("key");
    let key = ArchiveKey::new(path.clone(), false);
    let ring = host.start(with_key(&key));
    record(&ring, 100..200);
    assert!(
        ring.key_problem()
            .unwrap()
            .contains("cannot read the archive key")
    );
    assert_eq!((files(&ring).len(), path.exists()), (1, false));

    fs::write(&path, [2; 32]).unwrap();
    key.reload();
    record(&ring, 200..300);
    assert!(ring.key_problem().unwrap().starts_with("1 files"));
    assert!(read(&ring, "", ALL).0.into_iter().eq(200..300));

    fs::write(&path, [1; 32]).unwrap();
    key.reload();
    ring.expire(&ring.files.lock(), stamp(300), 0);
    assert!(read(&ring, "", ALL).0.into_iter().eq((0..100).chain(200..300)));
}

#[test]
fn files_of_another_key_expire_at_their_age() {
    let mut host = Host::new();
    record(&host.start(settings()), 0..100);
    let ring = host.start(Settings {
        key: [2; 32].into(),
        ..settings()
    });
    let file = fs::File::open(&files(&ring)[0]).unwrap();
    let written_ns = file
        .metadata()
        .unwrap()
        .modified()
        .unwrap()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_nanos() as u64;
    for (hours, is_kept) in [(23, true), (25, false)] {
        let _ = fs::remove_file(ring.directory.join(trawl_clock::FILE));
        let ring = host.start(ring.settings.clone());
        ring.expire(&ring.files.lock(), written_ns + hours * 3600 * SECOND_NS, 0);
        assert_eq!(
            (files(&ring).len() == 1, ring.key_problem().is_some()),
            (is_kept, is_kept)
        );
    }
}

#[test]
fn forgotten_volatile_key_is_no_problem() {
    let mut host = Host::new();
    let after_boot = |byte| Settings {
        volatile_key: Some([byte; 32].into()),
        ..settings()
    };
    record(&host.start(after_boot(2)), 0..100);
    let ring = host.start(after_boot(3));
    assert_eq!((ring.snapshot().until_ns(), ring.key_problem()), (None, None));
}

#[test]
fn segment_from_before_the_key_opens_and_is_not_authenticated() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..100);
    remove_encryption(&files(&ring)[0], [1; 32]);
    record(&host.start(settings()), 100..200);
    let ring = host.start(settings());
    assert!(read(&ring, "", ALL).0.into_iter().eq(0..200));
    assert_eq!(Vec::from_iter(files(&ring).iter().map(has_secret)), [true, false]);
    assert_eq!(
        (
            Vec::from_iter(ring.snapshot().unauthenticated()),
            ring.key_problem()
        ),
        (
            Vec::from_iter(ring.snapshot().segments().take(1).map(Segment::period)),
            None
        )
    );
}

#[test]
fn plain_segment_behind_an_encrypted_one_is_not_read_under_any_name() {
    let mut host = Host::new();
    let ring = host.start(settings());
    record(&ring, 0..100);
    record(&ring, 100..200);
    let encrypted = files(&ring).remove(1);
    fs::copy(remove_encryption(&encrypted, [1; 32]), &encrypted).unwrap();
    let stored = StoredRing::list(ring.directory.parent().unwrap()).unwrap();
    let snapshot = stored[0]
        .snapshot(&[[1; 32].into()], &Snapshot::default())
        .unwrap();
    assert_eq!(snapshot.segments().map(Segment::packets).sum::<u64>(), 100);
    assert!(read(&host.start(settings()), "", ALL).0.into_iter().eq(0..100));
}

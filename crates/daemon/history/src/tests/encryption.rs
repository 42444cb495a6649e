//! Keys, and what a ring with a key accepts.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;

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
    let id = |name| {
        EncryptionKey::read_or_create(&memory.path().join(name))
            .unwrap()
            .id()
    };
    assert_eq!(id("one"), id("one"));
    assert_ne!(id("one"), id("other"));
    let mode = memory.path().join("one").metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let other = tempfile::tempdir().unwrap();
    let created = EncryptionKey::read_or_create(&other.path().join("key"));
    assert_eq!(
        created.is_ok(),
        FileSystem::of(other.path()).unwrap().is_in_memory
    );
}

#[test]
fn encrypted_ring_reads_no_plain_segment_under_any_name() {
    let (mut host, mut other) = (Host::new(), Host::new());
    let plain = other.start(settings());
    record(&plain, 0..100);
    let plain = files(&plain).remove(0);
    let key = EncryptionKey::generate().unwrap();
    let with_key = Settings {
        key: Some(key.clone()),
        ..settings()
    };
    let ring = host.start(with_key.clone());
    record(&ring, 1000..1100);
    for end in [".segment".into(), format!("-{:016x}.segment", key.id())] {
        let name = plain.file_name().unwrap().to_str().unwrap();
        fs::copy(&plain, ring.directory.join(name.replace(".segment", &end))).unwrap();
    }
    let stored = StoredRing::list(ring.directory.parent().unwrap()).unwrap();
    let snapshot = stored[0].snapshot(Some(key), &Snapshot::default()).unwrap();
    assert_eq!(snapshot.segments().map(Segment::packets).sum::<u64>(), 100);

    let ring = host.start(with_key);
    assert!(read(&ring, "", ALL).0.into_iter().eq(1000..1100));
    fs::copy(&plain, &files(&ring)[0]).unwrap();
    assert!(read(&ring, "", ALL).0.is_empty());
}

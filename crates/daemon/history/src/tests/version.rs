//! The format version of a ring.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::*;

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

#[test]
fn new_ring_states_its_format_version() {
    let mut host = Host::new();
    let ring = host.start(settings());
    let file = fs::read(ring.directory.join("tap.json")).unwrap();
    assert_eq!(
        serde_json::from_slice::<serde_json::Value>(&file).unwrap()["version"],
        2
    );
}

#[test]
fn ring_of_an_unknown_version_is_reported_and_left_unchanged() {
    let with_owner = r#"{"version":3,"interface":"mirror0","namespace":"../..","name":"tap"}"#;
    for owner_file in [with_owner, r#"{"version":3}"#] {
        let mut host = Host::new();
        let ring = host.start(settings());
        record(&ring, 0..100);
        let (path, owner) = (ring.directory.clone(), ring.owner.lock().clone().unwrap());
        fs::write(path.join("tap.json"), owner_file).unwrap();
        fs::write(&files(&ring)[0], b"TrH2").unwrap();
        let before = contents(&path);
        host.directory = None;

        let directory = Directory::open(host.path.path(), settings()).unwrap();
        directory.expire(u64::MAX);
        let ring = directory.ring(owner);
        record(&ring, 200..300);
        directory.expire(u64::MAX);
        assert!(contents(&path) == before, "the ring was changed");

        let stored = StoredRing::list(host.path.path()).unwrap().remove(0);
        let read = stored.snapshot(&[], &Snapshot::default()).unwrap_err();
        for problem in [read.to_string(), ring.status(stamp(300)).problem.unwrap()] {
            assert!(problem.contains("has format version 3"), "{problem}");
        }

        fs::remove_dir_all(&path).unwrap();
        record(&ring, 400..500);
        assert_eq!(ring.status(stamp(500)).packets, 100);
    }
}

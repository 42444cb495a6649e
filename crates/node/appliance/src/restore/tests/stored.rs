//! The backup that an earlier version has written is restored whole. The files are in `testing/fixtures/stored`.

use std::os::unix::fs::MetadataExt;

use trawl_fixtures::stored;

use super::*;

/// Each backup, and the number of its files.
const BACKUPS: [(&str, usize); 2] = [("801334b0/backup.tar", 12), ("0.5.0/backup.tar", 13)];

/// Only root can give files away, so for another user the backup names that user as their owner.
fn for_owner_of(directory: &Path, backup: &[u8]) -> Vec<u8> {
    let (owner, mut changed) = (directory.metadata().unwrap(), backup.to_vec());
    if owner.uid() != 0 {
        for entry in tar::Archive::new(backup).entries().unwrap() {
            let entry = entry.unwrap();
            let mut header = entry.header().clone();
            header.set_uid(owner.uid().into());
            header.set_gid(owner.gid().into());
            header.set_cksum();
            changed[entry.raw_header_position() as usize..][..512].copy_from_slice(header.as_bytes());
        }
    }
    changed
}

#[test]
fn every_file_returns_with_its_content_mode_owner_and_time() {
    for (fixture, files) in BACKUPS {
        let sensor = sensor("new");
        let root = sensor.path();
        let backup = for_owner_of(root, &fs::read(stored::path(fixture)).unwrap());
        let stage_key = |key: &[u8], credential: &Path| files::write(credential, 0o600, key);
        let staged = crate::restore::stage(root, &backup[..], true, stage_key);
        assert_eq!(staged.unwrap(), files);
        assert!(boot(root));

        let mut names = Vec::new();
        for entry in tar::Archive::new(&backup[..]).entries().unwrap() {
            let mut entry = entry.unwrap();
            let (header, name) = (entry.header().clone(), entry.path().unwrap().into_owned());
            if header.entry_type().is_dir() || ["FORMAT", "SHA256SUMS"].map(Path::new).contains(&&*name) {
                continue;
            }
            let (path, mut bytes) = (root.join(&name), Vec::new());
            entry.read_to_end(&mut bytes).unwrap();
            if name == Path::new("trawl-key/archive.key") {
                assert_eq!(fs::read(root.join(archive_key::CREDENTIAL)).unwrap(), bytes);
                names.push(PathBuf::from(archive_key::CREDENTIAL));
                continue;
            }
            assert_eq!(fs::read(&path).unwrap(), bytes, "{name:?}");
            let found = path.metadata().unwrap();
            assert_eq!(found.mode() & 0o777, header.mode().unwrap() & 0o777, "{name:?}");
            assert_eq!(u64::from(found.uid()), header.uid().unwrap(), "{name:?}");
            assert_eq!(u64::from(found.gid()), header.gid().unwrap(), "{name:?}");
            assert_eq!(found.mtime().unsigned_abs(), header.mtime().unwrap(), "{name:?}");
            names.push(name);
        }
        names.sort();
        let mut restored = stored::files(root);
        restored.retain(|name| !name.starts_with(REPLACED));
        assert_eq!((names.len(), restored), (files, names));
    }
}

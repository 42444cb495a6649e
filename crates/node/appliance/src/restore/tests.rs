use std::collections::BTreeMap;

use tempfile::TempDir;

use super::*;
use crate::backup;

mod stored;

/// Stages a backup without an archive key.
fn stage(root: &Path, input: impl Read, replaces_captures: bool) -> Result<usize> {
    super::stage(root, input, replaces_captures, |_, _| bail!("it has a key"))
}

/// A state whose files all hold `text`, with a capture of that name.
fn sensor(text: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let capture = format!("trawl/captures/trawl-system/{text}/capture.pcapng");
    let long = format!("trawl/audit/{}/record.json", "a".repeat(150));
    for name in [
        "rancher/k3s/server/db/state.db",
        "rancher/k3s/server/token",
        "trawl-install/keys/private-key.pem",
        &capture,
        &long,
    ] {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
    }
    root
}

fn backup_of(root: &TempDir) -> Vec<u8> {
    let mut bytes = Vec::new();
    backup::write(
        root.path(),
        &root.path().join(DATABASE_DIRECTORY),
        None,
        &mut bytes,
    )
    .unwrap();
    bytes
}

fn contents(root: &Path) -> BTreeMap<PathBuf, (String, u32)> {
    let names = trawl_content::tree::files(root).unwrap().into_iter();
    let read = |name: PathBuf| {
        let path = root.join(&name);
        (
            name,
            (
                fs::read_to_string(&path).unwrap(),
                path.metadata().unwrap().permissions().mode(),
            ),
        )
    };
    names
        .filter(|name| !name.starts_with(REPLACED))
        .map(read)
        .collect()
}

fn boot(root: &Path) -> bool {
    move_state(root).unwrap();
    move_captures(root).unwrap()
}

#[test]
fn backup_replaces_the_state_at_the_next_boot() {
    let (old, new) = (sensor("old"), sensor("new"));
    let backup = backup_of(&old);
    let refused = stage(new.path(), &backup[..], false).unwrap_err();
    assert!(refused.to_string().contains("has captures of its own"));
    assert!(!boot(new.path()));

    assert_eq!(stage(new.path(), &backup[..], true).unwrap(), 5);
    assert!(
        stage(new.path(), &backup[..], true)
            .unwrap_err()
            .to_string()
            .contains("reboot")
    );
    assert!(boot(new.path()));
    assert_eq!(contents(new.path()), contents(old.path()));
    assert_eq!(files::entries(&new.path().join(CAPTURES)).unwrap().len(), 1);
    let earlier_key = new
        .path()
        .join(REPLACED)
        .join("trawl-install/keys/private-key.pem");
    assert_eq!(fs::read_to_string(earlier_key).unwrap(), "new");
    assert!(!boot(new.path()));
}

#[test]
fn archive_key_of_a_backup_reaches_the_disk_only_encrypted() {
    const KEY: &str = "the 32 bytes of an archive's key";
    let (old, new) = (sensor("old"), sensor("new"));
    let (root, mut backup) = (new.path(), Vec::new());
    let database = old.path().join(DATABASE_DIRECTORY);
    backup::write(old.path(), &database, Some(KEY.as_bytes()), &mut backup).unwrap();
    files::write(&root.join(archive_key::CREDENTIAL), 0o600, b"own").unwrap();
    let before = contents(root);
    let encrypt =
        |key: &[u8], credential: &Path| files::write(credential, 0o600, hex::encode(key).as_bytes());

    let mut damaged = backup.clone();
    let start = backup
        .windows(KEY.len())
        .position(|found| found == KEY.as_bytes());
    damaged[start.unwrap()] ^= 1;
    assert!(super::stage(root, &damaged[..], true, encrypt).is_err());
    assert!(super::stage(root, &backup[..], true, |_, _| bail!("the TPM fails")).is_err());
    assert!(!boot(root));
    assert_eq!(contents(root), before);

    assert_eq!(super::stage(root, &backup[..], true, encrypt).unwrap(), 6);
    assert!(contents(root).values().all(|(text, _)| text != KEY));
    assert!(boot(root));
    let credential = |name| fs::read_to_string(root.join(name)).unwrap();
    assert_eq!(credential(archive_key::CREDENTIAL), hex::encode(KEY));
    assert_eq!(credential(archive_key::REPLACED_CREDENTIAL), "own");
}

#[test]
fn repeated_restores_overwrite_no_key() {
    let own = sensor("own");
    let root = own.path();
    files::write(&root.join(archive_key::CREDENTIAL), 0o600, b"own").unwrap();
    for text in ["first", "second", "third"] {
        let (saved, mut backup) = (sensor(text), Vec::new());
        let database = saved.path().join(DATABASE_DIRECTORY);
        backup::write(
            saved.path(),
            &database,
            Some(&[0; archive_key::BYTES]),
            &mut backup,
        )
        .unwrap();
        let encrypt = |_: &[u8], credential: &Path| files::write(credential, 0o600, text.as_bytes());
        super::stage(root, &backup[..], true, encrypt).unwrap();
        assert!(boot(root));
    }
    for (suffix, text) in [("", "own"), (".2", "first"), (".3", "second")] {
        for name in [
            format!("{}{suffix}", archive_key::REPLACED_CREDENTIAL),
            format!("{REPLACED}/trawl-install/keys{suffix}/private-key.pem"),
        ] {
            assert_eq!(fs::read_to_string(root.join(&name)).unwrap(), text, "{name}");
        }
    }
}

#[test]
fn boot_continues_a_restore_that_lost_its_power() {
    let (old, new) = (sensor("old"), sensor("new"));
    let root = new.path();
    stage(root, &backup_of(&old)[..], true).unwrap();
    for (from, to) in [
        (root.join("trawl/audit"), root.join(REPLACED).join("trawl/audit")),
        (
            root.join("trawl-install/keys"),
            root.join(REPLACED).join("trawl-install/keys"),
        ),
        (
            root.join(READY).join("trawl-install/keys"),
            root.join("trawl-install/keys"),
        ),
    ] {
        files::rename(&from, &to).unwrap();
    }
    assert!(boot(root));
    assert_eq!(contents(root), contents(old.path()));
}

#[test]
fn damaged_backup_changes_nothing() {
    let (backup, new) = (backup_of(&sensor("payload")), sensor("new"));
    let before = contents(new.path());
    let with = |old: &[u8], new: &[u8]| {
        let (mut changed, at) = (
            backup.clone(),
            backup.windows(old.len()).position(|found| found == old).unwrap(),
        );
        changed[at..at + new.len()].copy_from_slice(new);
        changed
    };
    let end_of_sums = backup.iter().rposition(|byte| *byte != 0).unwrap();
    let cut = (1024..end_of_sums)
        .step_by(509)
        .map(|length| (backup[..length].to_vec(), ""));
    for (bytes, words) in cut.chain([
        (Vec::new(), "not the output of"),
        (
            b"Warning: a banner\n".iter().chain(&backup).copied().collect(),
            "not the output of",
        ),
        (with(b"backup/v1", b"backup/v2"), "newer format"),
        (with(b"payload\0", b"paylord"), "damaged"),
    ]) {
        let error = format!("{:#}", stage(new.path(), &bytes[..], true).unwrap_err());
        assert!(error.contains(words), "{words}: {error}");
        assert!(!boot(new.path()));
        assert_eq!(contents(new.path()), before);
        assert_eq!(files::entries(&new.path().join(CAPTURES)).unwrap().len(), 1);
    }
}

#[test]
fn paths_outside_the_parts_have_no_place() {
    for name in [
        "/etc/passwd",
        "ssh/key",
        "trawl/audit/../../ssh/key",
        "trawl/captures/..",
        "trawl/auditor",
        archive_key::CREDENTIAL,
    ] {
        assert_eq!(
            place_of(Path::new(name), Path::new("s"), Path::new("c")),
            None,
            "{name}"
        );
    }
}

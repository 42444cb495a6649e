use std::io::{Cursor, Seek};

use tar::EntryType;

use super::*;

fn written() -> Vec<u8> {
    let (mut capture, mut archive) = (tempfile::tempfile().unwrap(), Vec::new());
    capture.write_all(&[7; 2000]).unwrap();
    capture.rewind().unwrap();
    let documents = [
        (Part::Readme.into(), b"text".to_vec()),
        (Part::Manifest.into(), b"{}".to_vec()),
    ];
    write(
        Id(0xabc << 116),
        &documents,
        &[&capture],
        Timestamp::UNIX_EPOCH,
        &mut archive,
    )
    .unwrap();
    archive
}

fn unpacked(archive: &[u8]) -> Result<Vec<Part>, String> {
    let entries = index(Cursor::new(archive)).map_err(|error| error.to_string())?;
    Ok(entries.iter().map(|entry| entry.member.part).collect())
}

#[test]
fn an_archive_that_lacks_a_byte_is_refused() {
    let archive = written();
    assert_eq!(
        unpacked(&archive).unwrap(),
        [Part::Readme, Part::Manifest, Part::Capture]
    );
    for length in (0..archive.len()).rev().step_by(97) {
        assert!(unpacked(&archive[..length]).is_err(), "{length}");
    }
}

#[test]
fn an_entry_that_could_replace_a_part_is_refused() {
    for (path, type_, why) in [
        ("trawl-abc00000/capture.pcapng", EntryType::Regular, "twice"),
        (
            "trawl-abc00000/./capture.pcapng",
            EntryType::Regular,
            "no file that Trawl writes",
        ),
        (
            "trawl-abc00000/report.html",
            EntryType::Symlink,
            "a header that Trawl does not write",
        ),
        ("trawl-abc00000/report.html", EntryType::XHeader, "packed again"),
        ("trawl-abc00000/capture-1.pcapng", EntryType::Regular, "no file"),
        ("trawl-abc00000/capture-02.pcapng", EntryType::Regular, "no file"),
        ("trawl-abc00000/report-2.html", EntryType::Regular, "no file"),
        ("../capture.pcapng", EntryType::Regular, "outside"),
        ("other/capture.pcapng", EntryType::Regular, "outside"),
        ("/\x1b[2J", EntryType::Regular, "\\u{1b}"),
    ] {
        let mut header = Header::new_ustar();
        header.as_mut_bytes()[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(type_);
        header.set_size(0);
        header.set_cksum();
        let archive = written();
        let (entries, end) = archive.split_at(archive.len() - 1024);
        let error = unpacked(&[entries, header.as_bytes(), end].concat()).unwrap_err();
        assert!(error.contains(why), "{path}: {error}");
    }
}

/// Each byte of a header is changed, with a correct checksum.
#[test]
fn tar_unpacks_exactly_the_parts_of_each_accepted_archive() {
    let mut accepted = 0;
    for (at, byte) in (0..512).flat_map(|at| [0, b' ', b'+', b'1', b'/', 0x80, 0xff].map(|byte| (at, byte))) {
        let mut archive = written();
        if std::mem::replace(&mut archive[at], byte) == byte {
            continue;
        }
        let mut changed = Header::from_byte_slice(&archive[..512]).clone();
        changed.set_cksum();
        archive[..512].copy_from_slice(changed.as_bytes());
        let Ok(entries) = index(Cursor::new(&archive)) else {
            continue;
        };
        accepted += 1;
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.tar"), &archive).unwrap();
        let mut tar = std::process::Command::new("tar");
        let done = tar
            .args(["-xvf", "a.tar"])
            .current_dir(&directory)
            .output()
            .unwrap();
        assert!(done.status.success(), "{at} {byte}: {done:?}");
        let names = String::from_utf8(done.stdout).unwrap();
        assert_eq!(names.lines().count(), entries.len(), "{at} {byte}");
        for (name, entry) in names.lines().zip(entries) {
            let mut content = Vec::new();
            entry
                .open(Cursor::new(&archive))
                .unwrap()
                .read_to_end(&mut content)
                .unwrap();
            assert_eq!(name, format!("trawl-abc00000/{}", entry.member));
            assert_eq!(std::fs::read(directory.path().join(name)).unwrap(), content);
        }
    }
    assert!(accepted > 0);
}

#[test]
fn each_capture_needs_its_manifest_and_each_manifest_its_capture() {
    let file = tempfile::tempfile().unwrap();
    for (manifests, files, expected) in [
        (&[0, 1][..], 2, Ok(2)),
        (&[0], 2, Err("it has no capture-2.pcapng.manifest.json")),
        (&[0, 2], 1, Err("it has no capture-2.pcapng")),
        (&[], 0, Err("it has no capture.pcapng")),
    ] {
        let documents = manifests
            .iter()
            .map(|number| (Part::Manifest.of(*number), Vec::new()));
        let (documents, mut archive) = (Vec::from_iter(documents), Vec::new());
        write(
            Id(1),
            &documents,
            &vec![&file; files],
            Timestamp::UNIX_EPOCH,
            &mut archive,
        )
        .unwrap();
        let found = captures(&index(Cursor::new(archive)).unwrap());
        assert_eq!(found.map(|all| all.len()), expected.map_err(String::from));
    }
}

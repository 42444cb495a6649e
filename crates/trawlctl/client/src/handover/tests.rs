use std::io::Seek;

use super::*;

fn written() -> Vec<u8> {
    let (mut capture, mut archive) = (tempfile::tempfile().unwrap(), Vec::new());
    capture.write_all(&[7; 2000]).unwrap();
    capture.rewind().unwrap();
    let documents = [(Part::Readme, b"text".to_vec()), (Part::Manifest, b"{}".to_vec())];
    write(
        Id(0xabc << 116),
        &documents,
        &capture,
        Timestamp::UNIX_EPOCH,
        &mut archive,
    )
    .unwrap();
    archive
}

fn unpacked(archive: &[u8]) -> Result<Vec<Part>, String> {
    unpack(archive, tempfile::tempdir().unwrap().path()).map_err(|error| error.to_string())
}

#[test]
fn an_archive_that_lacks_a_byte_of_a_part_is_refused() {
    let archive = written();
    assert_eq!(
        unpacked(&archive).unwrap(),
        [Part::Readme, Part::Manifest, Part::Capture]
    );
    let end = archive.iter().rposition(|byte| *byte == 7).unwrap();
    for length in (0..=end).rev().step_by(97) {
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
            "no file that Trawl writes",
        ),
        (
            "trawl-abc00000/report.html",
            EntryType::XHeader,
            "packed the archive again",
        ),
        ("../capture.pcapng", EntryType::Regular, "outside"),
        ("other/capture.pcapng", EntryType::Regular, "outside"),
        ("/\x1b[2J", EntryType::Regular, "\\u{1b}"),
    ] {
        let mut header = Header::new_ustar();
        header.as_mut_bytes()[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(type_);
        header.set_size(0);
        header.set_cksum();
        let error = unpacked(&[&written()[..], header.as_bytes()].concat()).unwrap_err();
        assert!(error.contains(why), "{path}: {error}");
    }
}

proptest::proptest! {
    #[test]
    fn changed_bytes_cause_no_panic(changes in proptest::collection::vec((0..5000usize, 0..=255u8), 1..8)) {
        let mut archive = written();
        for (at, byte) in changes {
            archive[at] = byte;
        }
        if let Ok(parts) = unpacked(&archive) {
            assert!(parts.contains(&Part::Capture));
        }
    }
}

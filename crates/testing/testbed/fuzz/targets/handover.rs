//! Any bytes as the archive of a handover: only its known parts are saved, and only in the given directory.
#![no_main]

use std::fs;

use trawl_client::handover::{Part, unpack};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut archive = bytes.to_vec();
    // With a valid checksum, changes of a header get past the tar reader.
    for header in archive
        .chunks_exact_mut(512)
        .filter(|block| block[257..].starts_with(b"ustar"))
    {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    }
    let outside = tempfile::tempdir().unwrap();
    let directory = outside.path().join("parts");
    fs::create_dir(&directory).unwrap();
    if unpack(&archive[..], &directory).is_ok() {
        assert!(
            [Part::Capture, Part::Manifest]
                .iter()
                .all(|part| directory.join(part.as_str()).is_file())
        );
    }
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    for entry in fs::read_dir(&directory).unwrap().map(Result::unwrap) {
        assert!(entry.file_type().unwrap().is_file());
        assert!(Part::ALL.iter().any(|part| entry.file_name() == part.as_str()));
    }
});

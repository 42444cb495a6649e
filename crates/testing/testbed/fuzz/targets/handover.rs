//! Any bytes as the archive of a handover: each part that is found is there once, and whole.
#![no_main]

use std::io::{self, Cursor};

use trawl_client::handover::index;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut archive = bytes.to_vec();
    // With a valid checksum, changes of a size or a time are accepted.
    for header in archive
        .chunks_exact_mut(512)
        .filter(|block| block[257..].starts_with(b"ustar"))
    {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..156].copy_from_slice(format!("{sum:07o}\0").as_bytes());
    }
    let entries = index(Cursor::new(&archive)).unwrap_or_default();
    for entry in &entries {
        let mut content = entry.open(Cursor::new(&archive)).unwrap();
        assert_eq!(io::copy(&mut content, &mut io::sink()).unwrap(), entry.size);
        assert_eq!(
            entries
                .iter()
                .filter(|other| other.member == entry.member)
                .count(),
            1
        );
    }
});

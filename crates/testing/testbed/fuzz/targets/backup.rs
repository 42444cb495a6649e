//! Any bytes after the first entry of a backup: only files and directories are made, and only in the two directories.
#![no_main]

use std::fs;

use trawl_content::tree;

/// With a valid checksum, changes of a header get past the tar reader.
fn sum_up(header: &mut [u8]) {
    header[148..156].fill(b' ');
    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut archive = vec![0; 1024];
    archive[..6].copy_from_slice(b"FORMAT");
    archive[124..126].copy_from_slice(b"20");
    archive[512..528].copy_from_slice(b"trawl.backup/v1\n");
    sum_up(&mut archive[..512]);
    archive.extend(bytes);
    if let Some(header) = archive.get_mut(1024..1536) {
        sum_up(header);
    }
    let outside = tempfile::tempdir().unwrap();
    let [state, captures] = ["state", "captures"].map(|name| outside.path().join(name));
    fs::create_dir(&captures).unwrap();
    if let Err(error) = trawl_appliance::unpack_backup(&archive[..], &state, &captures) {
        assert!(!error.to_string().starts_with("the file is not"));
    }
    for entry in fs::read_dir(outside.path()).unwrap() {
        assert!([&state, &captures].contains(&&entry.unwrap().path()));
    }
    for path in tree::files(outside.path()).unwrap() {
        assert!(outside.path().join(path).symlink_metadata().unwrap().is_file());
    }
});

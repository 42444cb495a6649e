//! Any bytes as an archive of content: only regular files are made, inside the directory and within the limit.
#![no_main]

use std::fs;

use libfuzzer_sys::fuzz_target;
use trawl_content::layer::LayerWriter;
use trawl_content::tree;

const MAX_BYTES: u64 = 1000;

fuzz_target!(|bytes: &[u8]| {
    // With a valid checksum, changes of the first header get past the tar reader.
    let mut archive = bytes.to_vec();
    if let Some(header) = archive.get_mut(..512) {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    }
    let outside = tempfile::tempdir().unwrap();
    fs::create_dir(outside.path().join("layer")).unwrap();
    let _ = LayerWriter::new(&outside.path().join("layer"), MAX_BYTES).unpack(&archive[..]);
    let lengths = tree::files(outside.path()).unwrap().into_iter().map(|path| {
        let file = outside.path().join(&path).symlink_metadata().unwrap();
        assert!(path.starts_with("layer") && file.is_file());
        file.len()
    });
    assert!(lengths.sum::<u64>() <= MAX_BYTES);
});

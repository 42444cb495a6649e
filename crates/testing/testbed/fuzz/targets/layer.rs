//! Any bytes as an archive of content: only regular files are made, inside the directory and within the limit.
//! The same bytes as a file of rules: turning rules into comments leaves no rule, and moves no line.
#![no_main]

use std::fs;

use libfuzzer_sys::fuzz_target;
use trawl_content::layer::LayerWriter;
use trawl_content::{rules, tree};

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

    let (mut index, mut log) = (rules::Index::default(), rules::CheckLog::default());
    index.add_file("a.rules", bytes).unwrap();
    for line in String::from_utf8_lossy(bytes).lines() {
        log.add_log_line(line);
        log.add_report_line(line);
    }
    index.add_log(&log, "", false);
    index.add_replaced();
    assert!(rules::summary(&index.skipped(), 256).is_none_or(|summary| summary.len() <= 256));
    let mut comments = Vec::new();
    rules::filter(bytes, &mut comments, |_| false).unwrap();
    let lines = |text: &[u8]| Vec::from_iter(text.split_inclusive(|byte| *byte == b'\n').map(|line| line[0]));
    assert_eq!(lines(&comments).len(), lines(bytes).len());
    assert!(lines(&comments).iter().all(|first| b"# \t\r\n".contains(first)));
});

//! Any bytes, written in pieces with restarts of the tailer between them: it reads exactly the complete lines.
#![no_main]

use std::io::Write;

use libfuzzer_sys::fuzz_target;
use trawl_tail::{Line, LogName, Logs, Tailer};

struct OneFile;

impl Logs for OneFile {
    type Format = ();

    fn name(&self, file: &str) -> Option<LogName> {
        Some(LogName {
            log: file.into(),
            is_current: true,
            file: file.into(),
        })
    }

    fn writes_after_rename(&self) -> bool {
        false
    }

    fn format(&self, _: &LogName, _: &[u8]) {}
}

fuzz_target!(|bytes: &[u8]| {
    let directory = tempfile::tempdir().unwrap();
    let mut file = std::fs::File::create(directory.path().join("log")).unwrap();
    let (mut cursors, mut read) = (Vec::new(), Vec::new());
    for piece in bytes.split_inclusive(|byte| *byte == b'|') {
        file.write_all(piece).unwrap();
        let mut tailer = Tailer::new(directory.path(), OneFile, cursors);
        let collect = |(): &mut (), line: Line<'_>| match line {
            Line::Complete(text) => read.push(text.to_vec()),
            other => panic!("{other:?}"),
        };
        tailer.read(collect).unwrap();
        cursors = tailer.cursors();
    }
    let complete = bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter_map(|line| line.strip_suffix(b"\n"));
    assert_eq!(read, complete.filter(|line| !line.is_empty()).collect::<Vec<_>>());
});

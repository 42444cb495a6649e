//! Laws of the tailer.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use proptest::prelude::*;

use super::*;

/// The log `a` is rotated to `a.1`.
struct Numbered;

impl Logs for Numbered {
    type Format = ();

    fn name(&self, file: &str) -> Option<LogName> {
        Some(LogName {
            log: file.split('.').next()?.into(),
            is_current: !file.contains('.'),
            file: file.into(),
        })
    }

    fn writes_after_rename(&self) -> bool {
        true
    }

    fn format(&self, _: &LogName, _: &[u8]) {}
}

struct Fixture {
    directory: tempfile::TempDir,
    tailer: Tailer<Numbered>,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            tailer: Tailer::new(directory.path(), Numbered, Vec::new()),
            directory,
        }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(file)
    }

    fn append(&self, file: &str, text: &str) {
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(self.path(file))
            .unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    fn restart(&mut self) {
        self.tailer = Tailer::new(self.directory.path(), Numbered, self.tailer.cursors());
    }

    fn read(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut collect = |(): &mut (), line: Line<'_>| match line {
            Line::Complete(text) => lines.push(String::from_utf8_lossy(text).into_owned()),
            other => lines.push(format!("{other:?}")),
        };
        while self.tailer.read(&mut collect).unwrap() {}
        self.tailer.release().unwrap();
        lines
    }
}

#[test]
fn late_file_is_found_and_partial_line_waits_for_its_end() {
    let mut f = Fixture::new();
    assert!(f.read().is_empty());
    f.append("a", "one\ntw");
    assert_eq!(f.read(), ["one"]);
    f.restart();
    f.append("a", "o\n");
    assert_eq!(f.read(), ["two"]);
}

#[test]
fn renamed_file_is_read_until_the_next_one_exists() {
    let mut f = Fixture::new();
    f.append("a", "one\n");
    f.read();
    fs::rename(f.path("a"), f.path("a.1")).unwrap();
    assert!(f.read().is_empty() && f.path("a.1").exists());
    f.append("a.1", "two\nthr");
    f.append("a", "four\n");
    assert_eq!(f.read(), ["two", "Partial", "four"]);
    assert!(!f.path("a.1").exists());
}

#[test]
fn truncated_file_is_read_from_its_start_even_when_longer() {
    for new in ["x", "longer than all before"] {
        let mut f = Fixture::new();
        f.append("a", "one\ntw");
        f.read();
        fs::write(f.path("a"), format!("{new}\n")).unwrap();
        assert_eq!(f.read(), ["Partial", new]);
    }
}

#[test]
fn deleted_file_is_finished_and_its_successor_kept() {
    let mut f = Fixture::new();
    f.append("a", "one\n");
    f.read();
    f.append("a", "two\n");
    fs::remove_file(f.path("a")).unwrap();
    f.append("a", "three\n");
    assert_eq!(f.read(), ["two", "three"]);
    assert!(f.path("a").exists() && f.tailer.cursors().len() == 1);
}

#[test]
fn oversized_line_is_reported_once() {
    let (mut f, longest) = (Fixture::new(), "x".repeat(MAX_LINE_BYTES));
    f.append("a", &format!("{longest}\n{longest}x"));
    assert!(f.read() == [&longest, "Oversized"]);
    f.restart();
    f.append("a", &format!("{longest}{longest}\nnext\n"));
    assert_eq!(f.read(), ["next"]);
}

#[test]
fn lines_that_were_read_take_no_disk_space() {
    let mut f = Fixture::new();
    f.append("a", &format!("{}\n", "x".repeat(999)).repeat(9000));
    assert_eq!(f.read().len(), 9000);
    assert!(f.path("a").metadata().unwrap().blocks() * 512 < 1 << 20);
    f.restart();
    f.append("a", "next\n");
    assert_eq!(f.read(), ["next"]);
}

#[test]
fn hole_of_a_sparse_file_is_skipped() {
    let mut f = Fixture::new();
    File::create(f.path("a")).unwrap().set_len(1 << 40).unwrap();
    assert_eq!(f.read(), ["Oversized"]);
    f.append("a", "\nnext\n");
    assert_eq!(f.read(), ["next"]);
}

#[test]
fn links_and_pipes_are_reported_and_not_read() {
    let mut f = Fixture::new();
    std::os::unix::fs::symlink("/etc/passwd", f.path("a")).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, f.path("b"), rustix::fs::Mode::RWXU).unwrap();
    f.append("c", "one\n");
    assert_eq!(f.read(), ["one"]);
    assert_eq!(f.tailer.unreadable(), Some("b: not a regular file"));
}

proptest! {
    #[test]
    fn every_line_is_read_once_and_in_order(steps in prop::collection::vec(0..6u8, 0..60)) {
        let (mut f, mut written, mut read) = (Fixture::new(), Vec::new(), Vec::new());
        let mut open = "a".to_owned();
        for (n, step) in steps.into_iter().enumerate() {
            match step {
                0 if f.path("a").exists() => {
                    open = format!("a.{n:02}");
                    fs::rename(f.path("a"), f.path(&open)).unwrap();
                }
                1 => open = "a".into(),
                2 => {
                    read.extend(f.read());
                    f.restart();
                }
                _ => {
                    f.append(&open, "line ");
                    if step == 3 {
                        read.extend(f.read());
                    }
                    f.append(&open, &format!("{n}\n"));
                    written.push(format!("line {n}"));
                }
            }
        }
        read.extend(f.read());
        prop_assert_eq!(read, written);
    }
}

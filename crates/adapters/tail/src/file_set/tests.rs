use std::fs::File;
use std::io::Write;

use proptest::prelude::*;

use super::*;

/// A set of the files whose names begin with `log`.
struct Fixture {
    directory: tempfile::TempDir,
    set: FileSet,
    now: SystemTime,
}

impl Fixture {
    fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            set: FileSet::new(Vec::new(), SystemTime::now()),
            now: SystemTime::now(),
        }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(file)
    }

    fn append(&self, file: &str, text: &str) -> File {
        let open = File::options().create(true).append(true).open(self.path(file));
        let mut file = open.unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    fn files(&self, prefix: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.directory).unwrap().flatten();
        let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
        named.map(|entry| entry.path()).collect()
    }

    fn restart(&mut self) {
        self.set = FileSet::new(self.set.cursors(SystemTime::UNIX_EPOCH), self.now);
        self.set.update(self.files("log"));
        let renamed = self.files("old").into_iter().map(|path| Generation {
            path,
            is_certain: false,
            moved_from: None,
        });
        self.set.search_rotated(renamed.collect(), self.now);
    }

    fn read(&mut self) -> Vec<String> {
        self.set.update(self.files("log"));
        let mut lines = Vec::new();
        let mut collect = |line: Line<'_>| match line {
            Line::Complete(text) => lines.push(String::from_utf8_lossy(text).into_owned()),
            other => lines.push(format!("{other:?}")),
        };
        while self.set.read(self.now, &mut collect) {}
        lines
    }
}

#[test]
fn renamed_file_is_read_although_its_successor_exists() {
    let mut f = Fixture::new();
    f.append("log", "one\n");
    f.read();
    fs::rename(f.path("log"), f.path("old")).unwrap();
    f.append("log", "");
    f.now += 100 * DELETED_TIMEOUT;
    assert!(f.read().is_empty());
    f.append("old", "two\n");
    assert_eq!(f.read(), ["two"]);
}

#[test]
fn deleted_file_is_read_until_it_is_replaced_and_idle() {
    let mut f = Fixture::new();
    let mut writer = f.append("log", "one\n");
    f.read();
    fs::remove_file(f.path("log")).unwrap();
    f.now += 2 * DELETED_TIMEOUT;
    f.read();
    f.append("log", "");
    f.read();
    writer.write_all(b"two\nthr").unwrap();
    assert_eq!(f.read(), ["two"]);
    f.append("log", "four\n");
    assert_eq!(f.read(), ["four", "Partial"]);
    assert_eq!(f.set.members().count(), 1);
}

#[test]
fn copy_of_a_log_is_not_read_again() {
    let text = format!("{}\n", "x".repeat(99)).repeat(100);
    for is_truncated_first in [false, true] {
        let mut f = Fixture::new();
        f.append("log", &text);
        assert_eq!(f.read().len(), 100);
        if is_truncated_first {
            fs::write(f.path("log"), "").unwrap();
            f.read();
        }
        f.append("log.1", &text[..5050]);
        assert!(f.read().is_empty());
        f.append("log.1", &format!("{}only in the copy\n", &text[5050..]));
        assert_eq!(f.read(), ["only in the copy"]);
        fs::write(f.path("log"), "new\n").unwrap();
        assert_eq!(f.read(), ["new"]);
    }
}

#[test]
fn follows_more_files_than_it_keeps_open() {
    let (mut f, count) = (Fixture::new(), MAX_OPEN_FILES + 50);
    for number in 0..count {
        let file = f.append(&format!("log{number}"), &format!("{number}\n"));
        let age = Duration::from_secs((count - number) as u64);
        file.set_modified(f.now - age).unwrap();
    }
    assert_eq!(f.read(), Vec::from_iter((0..count).map(|n| n.to_string())));
    let open = f.set.members().filter(|member| member.file.is_some());
    assert_eq!(open.count(), MAX_OPEN_FILES);
    assert_eq!(f.set.cursors(f.now).len(), MAX_OPEN_FILES);
    f.append("log0", "late\n");
    assert_eq!(f.read(), ["late"]);
    f.restart();
    assert!(f.read().is_empty());
}

#[test]
fn other_file_with_a_saved_inode_is_not_taken_for_renamed() {
    let mut f = Fixture::new();
    f.append("log", "one\n");
    f.read();
    fs::rename(f.path("log"), f.path("old")).unwrap();
    fs::write(f.path("old"), "something else\n").unwrap();
    f.restart();
    assert!(f.read().is_empty());
}

#[test]
fn log_that_comes_and_goes_between_two_searches_is_a_loss() {
    const PAUSE: Duration = Duration::from_millis(300);
    for (has_middle, is_watched) in [(true, false), (false, false), (false, true)] {
        let mut f = Fixture::new();
        if f.append("log", "one\n").metadata().unwrap().created().is_err() {
            return;
        }
        let search = |f: &mut Fixture| {
            f.read();
            f.set.search_rotated(Vec::new(), SystemTime::now());
        };
        f.set.rotated.max_pause = PAUSE;
        search(&mut f);
        std::thread::sleep(2 * PAUSE);
        fs::remove_file(f.path("log")).unwrap();
        if has_middle {
            f.append("log", "two\n");
            std::thread::sleep(2 * PAUSE);
            fs::remove_file(f.path("log")).unwrap();
        } else if is_watched {
            std::thread::sleep(2 * PAUSE);
            search(&mut f);
        }
        f.append("log", "three\n");
        (0..3).for_each(|_| search(&mut f));
        let expected = has_middle.then(|| Loss::Skipped(f.path("log")));
        assert_eq!(f.set.take_losses(), Vec::from_iter(expected));
    }
}

proptest! {
    #[test]
    fn every_line_of_every_writer_is_read_once(steps in prop::collection::vec((0..7u8, 0..3usize), 0..60)) {
        let (mut f, mut written, mut read) = (Fixture::new(), Vec::new(), Vec::new());
        let mut open = [0, 1, 2].map(|writer| format!("log-{writer}"));
        for (n, (step, writer)) in steps.into_iter().enumerate() {
            let name = &mut open[writer];
            match step {
                0 => *name = format!("log-{writer}-{n}"),
                1 if f.path(name).exists() => {
                    read.extend(f.read());
                    fs::rename(f.path(name), f.path(&format!("old-{n}"))).unwrap();
                    *name = format!("old-{n}");
                }
                2 => f.restart(),
                _ => {
                    f.append(name, "line ");
                    if step == 3 {
                        read.extend(f.read());
                    }
                    f.append(name, &format!("{n}\n"));
                    written.push(format!("line {n}"));
                }
            }
        }
        read.extend(f.read());
        read.sort();
        written.sort();
        prop_assert_eq!(read, written);
    }
}

//! The packets that the analyzers have processed, by their own logs, which the sensor deletes when it has read them.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The total in the last statistics of Suricata. `None` also for a moment after the log was rotated.
pub fn suricata(eve: &Path) -> Option<u64> {
    let log = fs::read_to_string(eve).ok()?;
    let (_, rest) = log.rsplit_once(r#""decoder":{"pkts":"#)?;
    rest.split_once(',')?.0.parse().ok()
}

/// Adds up `stats.log` of Zeek, whose lines have the packets since the line before.
pub struct ZeekStatistics {
    path: PathBuf,
    file: Option<File>,
    unfinished_line: String,
    pub packets: Option<u64>,
}

impl ZeekStatistics {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: None,
            unfinished_line: String::new(),
            packets: None,
        }
    }

    /// Must be called between any two rotations, which are a minute apart.
    pub fn follow(&mut self) {
        // Opened first: once there is a successor, the file before it is complete.
        let current = File::open(&self.path).ok();
        self.read();
        let inode = |file: &Option<File>| Some(file.as_ref()?.metadata().ok()?.ino());
        if current.is_some() && inode(&current) != inode(&self.file) {
            self.file = current;
            self.read();
        }
    }

    fn read(&mut self) {
        if let Some(file) = &mut self.file {
            let _ = file.read_to_string(&mut self.unfinished_line);
        }
        while let Some(end) = self.unfinished_line.find('\n') {
            let line: String = self.unfinished_line.drain(..=end).collect();
            let record: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
            if let Some(packets) = record["pkts_proc"].as_u64() {
                *self.packets.get_or_insert(0) += packets;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn counts_the_last_lines_of_a_deleted_log() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("stats.log");
        let mut statistics = ZeekStatistics::new(path.clone());
        statistics.follow();
        assert_eq!(statistics.packets, None);
        let mut log = File::create(&path).unwrap();
        log.write_all(b"{\"pkts_proc\": 1}\n{\"pkts_proc\": 2").unwrap();
        statistics.follow();
        log.write_all(b"0}\n").unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "{\"pkts_proc\": 300}\n").unwrap();
        statistics.follow();
        statistics.follow();
        assert_eq!(statistics.packets, Some(321));
    }
}

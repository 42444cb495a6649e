//! A file system that a test can fill.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use trawl_traffic::test_support::run;

pub struct SmallDisk(pub PathBuf);

impl SmallDisk {
    pub fn mount(path: PathBuf, size: &str) -> Self {
        fs::create_dir(&path).unwrap();
        run(&[
            "mount",
            "-t",
            "tmpfs",
            "-o",
            &format!("size={size},mode=700"),
            "tmpfs",
            path.to_str().unwrap(),
        ]);
        Self(path)
    }

    pub fn free_bytes(&self) -> u64 {
        let space = rustix::fs::statvfs(&self.0).unwrap();
        space.f_bavail * space.f_frsize
    }

    pub fn fill_until(&self, free_bytes: u64) {
        fs::write(self.0.join("filler"), "").unwrap();
        // The program may take the last blocks first.
        let _ = fs::write(
            self.0.join("filler"),
            vec![1; self.free_bytes().saturating_sub(free_bytes) as usize],
        );
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

//! File systems that tests fill, freeze and slow down.

use std::path::{Path, PathBuf};

use super::run;

/// A mounted file system, unmounted on drop.
pub struct Mount(pub PathBuf);

impl Mount {
    pub fn tmpfs(at: PathBuf, size: &str) -> Self {
        std::fs::create_dir(&at).unwrap();
        let path = at.to_str().unwrap();
        run(&[
            "mount",
            "-t",
            "tmpfs",
            "-o",
            &format!("size={size}"),
            "trawl-test",
            path,
        ]);
        Self(at)
    }

    /// On a loop device, whose image is `at` with the extension `img`.
    pub fn ext4(at: PathBuf, mib: u64) -> Self {
        let image = at.with_extension("img");
        std::fs::File::create_new(&image)
            .unwrap()
            .set_len(mib << 20)
            .unwrap();
        run(&["mkfs.ext4", "-q", image.to_str().unwrap()]);
        Self::image(at)
    }

    /// Mounts the image of `at`.
    pub fn image(at: PathBuf) -> Self {
        let image = at.with_extension("img");
        std::fs::create_dir(&at).unwrap();
        run(&[
            "mount",
            "-o",
            "loop",
            image.to_str().unwrap(),
            at.to_str().unwrap(),
        ]);
        Self(at)
    }

    pub fn freeze(&self) -> Frozen<'_> {
        run(&["fsfreeze", "-f", self.0.to_str().unwrap()]);
        Frozen(&self.0)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount")
            .arg("-l")
            .arg(&self.0)
            .status();
    }
}

/// A frozen file system, thawed on drop: writers hang until then, and no signal ends them.
pub struct Frozen<'a>(&'a Path);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let _ = std::process::Command::new("fsfreeze")
            .arg("-u")
            .arg(self.0)
            .status();
    }
}

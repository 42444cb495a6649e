//! Cgroups in which tests run the daemon and its neighbours: version 1 and 2.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use trawl_fixtures::wait::Wait;

/// A cgroup, removed on drop. Its processes must have ended.
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// A cgroup with a memory limit in bytes.
    pub fn with_memory_limit(bytes: u64) -> Self {
        let cgroup = Self::new("memory");
        cgroup.write(&["memory.max", "memory.limit_in_bytes"], bytes);
        cgroup
    }

    /// A cgroup that writes so many bytes a second at most to the device of this path.
    pub fn with_write_limit(path: &Path, bytes: u64) -> Self {
        let device = rustix::fs::stat(path).unwrap().st_dev;
        let device = format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device));
        let (controller, file, limit) = match Path::new("/sys/fs/cgroup/blkio").exists() {
            true => (
                "blkio",
                "blkio.throttle.write_bps_device",
                format!("{device} {bytes}"),
            ),
            false => ("io", "io.max", format!("{device} wbps={bytes}")),
        };
        let cgroup = Self::new(controller);
        fs::write(cgroup.0.join(file), limit).unwrap();
        cgroup
    }

    /// The CPU time of a node, for cgroups made by [`Cgroup::with_cpu_request`]: nearly all of this machine's, so that
    /// other programs do not decide a test.
    pub fn node() -> Self {
        let cgroup = Self::new("cpu");
        cgroup.set_cpu_shares(262_144);
        cgroup
    }

    /// A cgroup inside this one with the weight that Kubernetes gives to a CPU request, in thousandths of a CPU.
    pub fn with_cpu_request(&self, thousandths: u64) -> Self {
        let cgroup = Self::inside(&self.0, "cpu");
        cgroup.set_cpu_shares(thousandths * 1024 / 1000);
        cgroup
    }

    /// Sets the weight in the unit of version 1, from 2 to 262,144. Converted for version 2 as container runtimes do.
    fn set_cpu_shares(&self, shares: u64) {
        if self.0.join("cpu.shares").exists() {
            self.write(&["cpu.shares"], shares);
        } else {
            self.write(&["cpu.weight"], 1 + (shares - 2) * 9999 / 262_142);
        }
    }

    fn new(controller: &str) -> Self {
        let root = Path::new("/sys/fs/cgroup");
        match root.join("cgroup.controllers").exists() {
            true => Self::inside(root, controller),
            false => Self::inside(&root.join(controller), controller),
        }
    }

    fn inside(parent: &Path, controller: &str) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let version_2 = parent.join("cgroup.subtree_control");
        if version_2.exists() {
            fs::write(version_2, format!("+{controller}"))
                .expect("the controller can be enabled; a container needs --cgroupns=host");
        }
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("trawl-test-{}-{number}", std::process::id()));
        fs::create_dir(&path).expect("root may create cgroups");
        Self(path)
    }

    /// Writes to the one of these files that exists.
    fn write(&self, files: &[&str], value: u64) {
        let file = files
            .iter()
            .map(|name| self.0.join(name))
            .find(|path| path.exists());
        fs::write(file.expect("the controller has this file"), value.to_string()).unwrap();
    }

    /// Makes a command start in this cgroup.
    pub fn enter(&self, command: &mut Command) {
        let processes = File::options()
            .write(true)
            .open(self.0.join("cgroup.procs"))
            .unwrap();
        // SAFETY: only a system call that is safe between fork and exec.
        unsafe {
            command.pre_exec(move || {
                rustix::io::write(&processes, b"0")?;
                Ok(())
            })
        };
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        // Busy for a moment after its last process was waited for.
        let wait = Wait::new("the cgroup is removed").within(Duration::from_secs(5));
        let _ = wait.until_blocking(|| fs::remove_dir(&self.0), Result::is_ok);
    }
}

//! The supervisor under a memory limit, with a scratch directory in memory as in a pod.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use trawl_analyzer::managed::state::SCRATCH;
use trawl_fixtures::wait::Wait;

pub struct Container {
    cgroup: PathBuf,
    process: Child,
}

impl Container {
    pub fn start(logs: &Path, limit_bytes: u64) -> Self {
        let (parent, limit, swap) = match Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
            true => ("/sys/fs/cgroup", "memory.max", "memory.swap.max"),
            false => (
                "/sys/fs/cgroup/memory",
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
        };
        let cgroup = Path::new(parent).join(format!("trawl-test-{}", std::process::id()));
        fs::create_dir(&cgroup).expect("root may create cgroups");
        fs::write(cgroup.join(limit), limit_bytes.to_string()).unwrap();
        fs::write(cgroup.join(swap), "0").unwrap();
        let script = format!(r#"echo 0 >"$0"; mkdir -p {SCRATCH}; mount -t tmpfs none {SCRATCH}; exec "$@""#);
        let process = Command::new("unshare")
            .args(["--mount", "--net", "--pid", "--kill-child", "sh", "-ec", &script])
            .arg(cgroup.join("cgroup.procs"))
            .args([env!("CARGO_BIN_EXE_trawl-sensor"), "supervise"])
            .arg(logs)
            .spawn()
            .unwrap();
        Self { cgroup, process }
    }

    /// Reads the file of cgroup version 2 or 1.
    fn number(&self, files: [&str; 2], prefix: &str) -> u64 {
        let text = files
            .iter()
            .find_map(|name| fs::read_to_string(self.cgroup.join(name)).ok());
        text.unwrap()
            .lines()
            .find_map(|line| line.strip_prefix(prefix)?.parse().ok())
            .unwrap()
    }

    pub fn peak_mib(&self) -> u64 {
        self.number(["memory.peak", "memory.max_usage_in_bytes"], "") >> 20
    }

    pub fn oom_kills(&self) -> u64 {
        self.number(["memory.events", "memory.oom_control"], "oom_kill ")
    }

    pub fn cache_bytes(&self) -> u64 {
        let files = fs::read_dir(format!("/proc/{}/root{SCRATCH}/patterns", self.process.id()));
        files
            .unwrap()
            .map(|file| file.unwrap().metadata().unwrap().len())
            .sum()
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
        let _ =
            Wait::new("the cgroup is removed").until_blocking(|| fs::remove_dir(&self.cgroup), Result::is_ok);
    }
}

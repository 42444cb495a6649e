//! The supervisor under a memory limit, with a scratch directory in memory as in a pod.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rustix::process::Pid;
use trawl_analyzer::managed::state::SCRATCH;
use trawl_config::volumes::mounted_workers;
use trawl_fixtures::wait::Wait;

use crate::Pod;

pub struct Container {
    cgroup: PathBuf,
    process: Child,
}

impl Container {
    /// With the memory limit of the pod's analyzer.
    pub fn start(pod: &Pod) -> Self {
        let (spec, volumes) = (pod.spec(), &pod.context.volumes);
        let (parent, limit, swap) = match Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
            true => ("/sys/fs/cgroup", "memory.max", "memory.swap.max"),
            false => (
                "/sys/fs/cgroup/memory",
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
        };
        let cgroup = Path::new(parent).join(pod.namespace.name());
        fs::create_dir(&cgroup).expect("root may create cgroups");
        fs::write(cgroup.join(limit), spec.memory_bytes.to_string()).unwrap();
        fs::write(cgroup.join(swap), "0").unwrap();
        let workers = volumes.worker_logs(spec.name, 1).with_file_name("");
        fs::create_dir_all(&workers).unwrap();
        let (workers, mounted) = (workers.display(), mounted_workers().display().to_string());
        let script = format!(
            r#"echo 0 >"$0"; mkdir -p {SCRATCH} {mounted}; mount -t tmpfs none {SCRATCH}; mount --bind {workers} {mounted}; exec "$@""#
        );
        let process = Command::new("unshare")
            .args(["--mount", "--net", "--pid", "--kill-child", "sh", "-ec", &script])
            .arg(cgroup.join("cgroup.procs"))
            .args([env!("CARGO_BIN_EXE_trawl-sensor"), "supervise"])
            .arg(volumes.logs(spec.name))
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

    /// Those with this word among the first of their command line, which may begin with a dynamic loader.
    pub fn processes(&self, program: &str) -> Vec<Pid> {
        let has_program = |pid: &&str| {
            let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            line.split('\0')
                .take(4)
                .take_while(|word| *word != "supervise")
                .any(|word| word.rsplit('/').next() == Some(program))
        };
        let all = fs::read_to_string(self.cgroup.join("cgroup.procs")).unwrap();
        let own = all.lines().filter(has_program);
        Vec::from_iter(own.filter_map(|pid| Pid::from_raw(pid.parse().ok()?)))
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

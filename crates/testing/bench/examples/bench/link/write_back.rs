//! The CPU time that the kernel spends on files outside the process that writes them.
//!
//! The kernel's workers serve all processes, so this time belongs to one program only on a machine that is otherwise idle.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use crate::Outcome;
use crate::measure::run_time_ns;

/// How the names of the threads begin that write pages back, complete direct I/O, keep a journal and reclaim memory.
const WORKERS: [&str; 4] = ["kworker/", "jbd2/", "xfsaild/", "kswapd"];

/// The run time of each worker so far.
pub struct KernelWorkers(BTreeMap<u32, u64>);

impl KernelWorkers {
    /// Reads the times after the file system of this directory has written all its dirty pages.
    pub fn after_sync(directory: &Path) -> Outcome<Self> {
        rustix::fs::syncfs(File::open(directory)?)?;
        let time = |entry: fs::DirEntry| {
            let id = entry.file_name().to_str()?.parse().ok()?;
            let name = fs::read_to_string(entry.path().join("comm")).ok()?;
            WORKERS.iter().find(|worker| name.starts_with(**worker))?;
            Some((id, run_time_ns(id).ok()?))
        };
        Ok(Self(fs::read_dir("/proc")?.flatten().filter_map(time).collect()))
    }

    pub fn ns_since(&self, before: &Self) -> u64 {
        self.0
            .iter()
            .map(|(id, ns)| ns.saturating_sub(*before.0.get(id).unwrap_or(&0)))
            .sum()
    }
}

//! Memory that this process can still allocate, before the kernel ends it for taking more: by the limits of its
//! cgroups (version 1 and 2), and by what the machine has left. Memory that is reserved is not available.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) const HUGE_PAGE: u64 = 2 << 20;

/// Files of a cgroup: limit, usage, and the statistics that are reclaimable.
const V1: [&str; 4] = [
    "memory.limit_in_bytes",
    "memory.usage_in_bytes",
    "total_inactive_file",
    "total_active_file",
];
const V2: [&str; 4] = ["memory.max", "memory.current", "inactive_file", "active_file"];

/// What a limit leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AvailableMemory {
    /// Bytes that can still be allocated.
    pub bytes: u64,
    /// The limit of the cgroup in bytes. `None` when the machine is the limit.
    pub cgroup_limit: Option<u64>,
}

impl AvailableMemory {
    fn without_reservations(self) -> Self {
        let bytes = self.bytes.saturating_sub(RESERVED.load(Ordering::Relaxed));
        Self { bytes, ..self }
    }
}

/// The bytes of all [`PromisedMemory`] of this process.
static RESERVED: AtomicU64 = AtomicU64::new(0);

/// Memory that a history may still take without another check. The kernel does not know of it yet.
#[derive(Debug, Default)]
pub(crate) struct PromisedMemory(u64);

impl PromisedMemory {
    pub fn set(&mut self, bytes: u64) {
        RESERVED.fetch_add(bytes.wrapping_sub(self.0), Ordering::Relaxed);
        self.0 = bytes;
    }
}

impl Drop for PromisedMemory {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The bytes of the free huge pages, which count neither for a cgroup nor for what the machine has left.
pub(crate) fn in_huge_pages() -> u64 {
    let table = read_to_string("/proc/meminfo").unwrap_or_default();
    let free = table
        .lines()
        .find_map(|line| line.strip_prefix("HugePages_Free:"));
    free.and_then(|pages| pages.trim().parse().ok()).unwrap_or(0) * HUGE_PAGE
}

/// What the machine has left. `None` when the kernel does not say.
pub fn on_machine() -> Option<AvailableMemory> {
    let table = read_to_string("/proc/meminfo").ok()?;
    let available = table
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = available.trim().trim_end_matches(" kB").parse().ok()?;
    let available = AvailableMemory {
        bytes: kib * 1024,
        cgroup_limit: None,
    };
    Some(available.without_reservations())
}

/// What the cgroup of this process and those above it leave; the least. `None` without a limit.
pub fn in_cgroup() -> Option<AvailableMemory> {
    let own = read_to_string("/proc/self/cgroup").ok()?;
    let mounts = read_to_string("/proc/self/mountinfo").ok()?;
    let directories = directories(&own, &mounts);
    let limits = directories
        .iter()
        .flat_map(|directory| [read(directory, V1), read(directory, V2)]);
    let least = limits.flatten().min_by_key(|available| available.bytes);
    least.map(AvailableMemory::without_reservations)
}

/// The memory cgroups of a process, each followed by those above it, as far as they are mounted.
fn directories(own: &str, mounts: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for line in own.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
            continue;
        };
        let is_v2 = controllers.is_empty();
        if !is_v2 && !controllers.split(',').any(|name| name == "memory") {
            continue;
        }
        if let Some(Mount { root, point }) = mounts.lines().find_map(|line| mounted(line, is_v2)) {
            // A container sees its own cgroup as the root of the mount, whatever path the kernel reports.
            let below = Path::new(path).strip_prefix(root).unwrap_or(Path::new(""));
            found.extend(below.ancestors().map(|path| point.join(path)));
        }
    }
    found
}

/// A line of `mountinfo`.
struct Mount<'a> {
    /// The cgroup that is mounted.
    root: &'a str,
    point: &'a Path,
}

/// Parses a line of `mountinfo`, when it is the memory hierarchy.
fn mounted(line: &str, is_v2: bool) -> Option<Mount<'_>> {
    let (mount, kind) = line.split_once(" - ")?;
    let mut mount = mount.split(' ').skip(3);
    let (root, point) = (mount.next()?, mount.next()?);
    let mut kind = kind.split(' ');
    let (file_system, options) = (kind.next()?, kind.nth(1)?);
    let is_memory = match is_v2 {
        true => file_system == "cgroup2",
        false => file_system == "cgroup" && options.split(',').any(|name| name == "memory"),
    };
    is_memory.then_some(Mount {
        root,
        point: Path::new(point),
    })
}

/// What a cgroup leaves. `None` when it has no limit. The page cache counts as free: the kernel reclaims it first.
fn read(directory: &Path, [limit, usage, inactive, active]: [&str; 4]) -> Option<AvailableMemory> {
    let number = |name| -> Option<u64> { read_to_string(directory.join(name)).ok()?.trim().parse().ok() };
    // Version 1 reports a huge number for no limit.
    let limit = number(limit).filter(|limit| *limit < 1 << 60)?;
    let statistics = read_to_string(directory.join("memory.stat")).unwrap_or_default();
    let reclaimable: u64 = statistics
        .lines()
        .filter_map(|line| line.split_once(' '))
        .filter(|(name, _)| [inactive, active].contains(name))
        .filter_map(|(_, bytes)| bytes.parse::<u64>().ok())
        .sum();
    let used = number(usage)?.saturating_sub(reclaimable);
    Some(AvailableMemory {
        bytes: limit.saturating_sub(used),
        cgroup_limit: Some(limit),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1_MOUNTS: &str = "\
33 32 0:30 / /sys/fs/cgroup/cpu rw,relatime - cgroup cgroup rw,cpu
36 32 0:33 / /sys/fs/cgroup/memory rw,relatime shared:9 - cgroup cgroup rw,memory
41 32 0:38 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw";
    const CONTAINER_MOUNT: &str =
        "36 32 0:33 /kubepods/pod1/c1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
    const V2_MOUNT: &str = "41 32 0:38 / /sys/fs/cgroup ro,nosuid - cgroup2 cgroup rw,nsdelegate";

    #[test]
    fn finds_the_cgroup_and_those_above_it() {
        let cases = [
            (
                "4:memory:/a/b\n1:cpu:/x",
                V1_MOUNTS,
                &["memory/a/b", "memory/a", "memory/"][..],
            ),
            ("4:memory:/kubepods/pod1/c1", CONTAINER_MOUNT, &["memory/"]),
            (
                "0::/kubepods.slice/c1",
                V2_MOUNT,
                &["kubepods.slice/c1", "kubepods.slice", ""],
            ),
            ("0::/", V2_MOUNT, &[""]),
            ("4:memory:/a", V2_MOUNT, &[]),
        ];
        for (own, mounts, wanted) in cases {
            let wanted: Vec<_> = wanted
                .iter()
                .map(|path| Path::new("/sys/fs/cgroup").join(path))
                .collect();
            assert_eq!(directories(own, mounts), wanted, "{own}");
        }
    }

    #[test]
    fn page_cache_counts_as_available_and_no_limit_is_none() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
        write("memory.max", "max\n");
        write("memory.current", "700\n");
        write(
            "memory.stat",
            "anon 400\nfile 300\ninactive_file 200\nactive_file 50\nshmem 50\n",
        );
        write("memory.limit_in_bytes", "9223372036854771712\n");
        write("memory.usage_in_bytes", "700\n");
        assert_eq!(
            (read(directory.path(), V1), read(directory.path(), V2)),
            (None, None)
        );
        write("memory.max", "1000\n");
        let available = AvailableMemory {
            bytes: 550,
            cgroup_limit: Some(1000),
        };
        assert_eq!(read(directory.path(), V2), Some(available));
    }
}

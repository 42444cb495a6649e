//! Privileges of a running process, and the files that it can read.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Larger files are programs and libraries, not secrets.
const MAX_SECRET_FILE: u64 = 64 << 10;

/// Privileges of a process, from `/proc`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Privileges {
    pub uid: u32,
    /// Permitted, effective, inheritable, bounding and ambient capabilities together.
    pub capabilities: u64,
    pub no_new_privileges: bool,
    /// Whether system calls are filtered.
    pub filtered: bool,
    pub read_only_root: bool,
    /// Identity of its network namespace.
    pub network: u64,
}

/// Reads the privileges of a process.
///
/// # Errors
/// When it is gone, or the kernel says something else than expected.
pub fn privileges(pid: u32) -> Result<Privileges> {
    use std::os::unix::fs::MetadataExt;
    let proc = PathBuf::from(format!("/proc/{pid}"));
    let status = fs::read_to_string(proc.join("status"))?;
    let field = |name: &str| {
        let line = status
            .lines()
            .find_map(|l| l.strip_prefix(name)?.strip_prefix(':'));
        line.and_then(|l| l.split_whitespace().next())
            .with_context(|| format!("no {name} in the status of {pid}"))
    };
    let mut capabilities = 0;
    for set in ["CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"] {
        capabilities |= u64::from_str_radix(field(set)?, 16)?;
    }
    Ok(Privileges {
        uid: field("Uid")?.parse()?,
        capabilities,
        no_new_privileges: field("NoNewPrivs")? == "1",
        filtered: field("Seccomp")? == "2",
        read_only_root: read_only_root(&fs::read_to_string(proc.join("mountinfo"))?),
        network: fs::metadata(proc.join("ns/net"))?.ino(),
    })
}

fn read_only_root(mounts: &str) -> bool {
    mounts.lines().any(|line| {
        let mut fields = line.split(' ').skip(4);
        fields.next() == Some("/") && fields.next().is_some_and(|o| o.split(',').any(|o| o == "ro"))
    })
}

/// Every small file, argument and variable that a process can read, as text.
///
/// # Errors
/// When the process is gone.
pub fn readable(pid: u32) -> Result<Vec<(PathBuf, String)>> {
    let proc = PathBuf::from(format!("/proc/{pid}"));
    let mut found = Vec::new();
    for own in ["cmdline", "environ"] {
        let text = fs::read(proc.join(own))?;
        found.push((PathBuf::from(own), String::from_utf8_lossy(&text).into_owned()));
    }
    let mut pending = vec![proc.join("root")];
    let mut seen = BTreeSet::new();
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            let (path, kind) = (entry.path(), entry.file_type()?);
            let inside = path.strip_prefix(proc.join("root")).unwrap_or(&path).to_owned();
            if kind.is_dir() {
                if !["proc", "sys", "dev"].iter().any(|d| inside == Path::new(d)) {
                    pending.push(path);
                }
            } else if kind.is_file() && seen.insert(inside.clone()) {
                let file = match fs::File::open(&path) {
                    // Spools and the search engine delete files all the time.
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                    opened => opened?,
                };
                if file.metadata()?.len() <= MAX_SECRET_FILE {
                    let mut text = Vec::new();
                    file.take(MAX_SECRET_FILE).read_to_end(&mut text)?;
                    found.push((inside, String::from_utf8_lossy(&text).into_owned()));
                }
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_root_is_read_only_when_its_own_mount_is() {
        let mounts =
            "36 35 98:0 / /tmp ro,noatime - tmpfs tmpfs ro\n40 35 98:0 /x / rw,relatime - overlay o rw\n";
        assert!(!read_only_root(mounts));
        assert!(read_only_root(&mounts.replace("/ rw,", "/ ro,")));
    }

    #[test]
    fn what_this_very_process_may_and_holds_can_be_read() {
        let own = std::process::id();
        assert_eq!(privileges(own).unwrap().uid, {
            use std::os::unix::fs::MetadataExt;
            fs::metadata(format!("/proc/{own}")).unwrap().uid()
        });
    }
}

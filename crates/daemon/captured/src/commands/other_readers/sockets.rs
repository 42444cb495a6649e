//! Packet sockets and their processes, from `/proc`.

use std::collections::HashMap;
use std::{fs, io};

/// `ETH_P_ALL`. Sockets for one protocol belong to clients of DHCP, LLDP and the like.
const ALL_PROTOCOLS: &str = "0003";
const ALL_INTERFACES: u32 = 0;

pub(super) struct PacketSocket {
    pub user: u32,
    pub inode: u64,
    /// False when it reads all interfaces.
    pub is_bound: bool,
}

#[derive(Clone)]
pub(super) struct Process {
    pub id: u32,
    pub name: String,
}

/// The sockets that receive all frames of an interface with one of these indexes.
pub(super) fn reading(indexes: &[u32]) -> io::Result<Vec<PacketSocket>> {
    let parse = |line: &str| {
        let [_, _, _, ALL_PROTOCOLS, index, _, _, user, inode, ..] =
            Vec::from_iter(line.split_whitespace())[..]
        else {
            return None;
        };
        let (index, user, inode) = (index.parse().ok()?, user.parse().ok()?, inode.parse().ok()?);
        (index == ALL_INTERFACES || indexes.contains(&index)).then_some(PacketSocket {
            user,
            inode,
            is_bound: index != ALL_INTERFACES,
        })
    };
    Ok(fs::read_to_string("/proc/self/net/packet")?
        .lines()
        .filter_map(parse)
        .collect())
}

/// The owners of sockets by inode, as far as this process may see them.
pub(super) fn owners() -> HashMap<u64, Process> {
    let sockets = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let name = String::from_utf8_lossy(&fs::read(entry.path().join("comm")).ok()?)
            .trim_end()
            .into();
        let process = Process { id, name };
        Some(
            fs::read_dir(entry.path().join("fd"))
                .ok()?
                .filter_map(move |descriptor| {
                    let target = fs::read_link(descriptor.ok()?.path()).ok()?;
                    let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?;
                    Some((inode.parse().ok()?, process.clone()))
                }),
        )
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(sockets).flatten().collect()
}

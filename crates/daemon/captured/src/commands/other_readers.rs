//! The other programs that read an interface. AF_XDP would take every frame away from them, so commands share it instead.

mod sockets;

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use trawl_control::{AttachmentStatus, CaptureMode};

use crate::attachment::interfaces::Interfaces;
use crate::output::{message, warning};
use sockets::{PacketSocket, Process};

const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// They ask the kernel for all protocols, and filter out their own.
const NETWORK_SERVICES: [&str; 8] = [
    "dhclient",
    "dhcpcd",
    "ladvd",
    "lldpad",
    "lldpd",
    "NetworkManager",
    "systemd-network",
    "wpa_supplicant",
];

pub(crate) struct OtherReaders {
    interfaces: Interfaces,
    /// Whether they are disregarded.
    is_off: bool,
    warned_at: Option<Instant>,
    /// By the inode of a socket. `None` when this process may not see the owner.
    owners: HashMap<u64, Option<Process>>,
}

impl OtherReaders {
    /// Call it before capabilities are dropped, because it needs them to name the programs.
    pub fn new(interfaces: &Interfaces, is_exclusive: bool) -> Self {
        let is_off = is_exclusive || !interfaces.is_mirror();
        let mut new = Self {
            interfaces: interfaces.clone(),
            is_off,
            warned_at: None,
            owners: HashMap::new(),
        };
        if let Err(error) = new.sockets() {
            warning!(
                "cannot read /proc to find other programs that read {interfaces}: {error}; if one does, use --node"
            );
        }
        new
    }

    /// The interfaces as node interfaces, if another program reads one. `attached` is what the daemon has of them.
    pub fn share(&mut self, attached: Option<&AttachmentStatus>) -> Option<Interfaces> {
        let names = self.names(attached)?;
        message!(
            "sharing {} with {names}, as with --node; --exclusive takes the frames away instead",
            self.interfaces
        );
        self.is_off = true;
        Some(self.interfaces.shared())
    }

    /// The same for an interface that is already taken. Sharing it ends its captures and feeds, and erases its history.
    /// So while those run, and for a look at all interfaces such as `tcpdump -i any`, this only warns.
    pub fn share_later(&mut self, status: &AttachmentStatus) -> Option<Interfaces> {
        if !hides_frames(status) {
            return None;
        }
        if status.active_captures == 0
            && status.feeds.is_empty()
            && self.sockets().ok()?.iter().any(|socket| socket.is_bound)
        {
            return self.share(Some(status));
        }
        self.warn(status);
        None
    }

    /// Warns while a program reads what is already taken.
    pub fn warn_of_later(mut self, status: AttachmentStatus) {
        tokio::spawn(async move {
            while !self.is_off && hides_frames(&status) {
                tokio::time::sleep(Duration::from_secs(1)).await;
                self.warn(&status);
            }
        });
    }

    fn warn(&mut self, status: &AttachmentStatus) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
            && let Some(names) = self.names(Some(status))
        {
            self.warned_at = Some(Instant::now());
            warning!(
                "no frame of {} reaches {names}; to share the interface, use --node",
                self.interfaces
            );
        }
    }

    fn names(&mut self, attached: Option<&AttachmentStatus>) -> Option<String> {
        let queues = attached.iter().flat_map(|status| &status.queues);
        let daemon_sockets = queues.filter(|queue| queue.mode == CaptureMode::AfPacket).count();
        let sockets = self.sockets().ok()?;
        describe(
            sockets
                .iter()
                .map(|socket| (socket.user, self.owners[&socket.inode].as_ref())),
            daemon_sockets,
        )
    }

    fn sockets(&mut self) -> std::io::Result<Vec<PacketSocket>> {
        if self.is_off {
            return Ok(Vec::new());
        }
        let found = sockets::reading(&Vec::from_iter(self.interfaces.links().map(|link| link.index)))?;
        self.owners
            .retain(|inode, _| found.iter().any(|socket| socket.inode == *inode));
        if self.owners.len() < found.len() {
            let mut owners = sockets::owners();
            for socket in &found {
                self.owners
                    .entry(socket.inode)
                    .or_insert(owners.remove(&socket.inode));
            }
        }
        Ok(found)
    }
}

/// With AF_PACKET, the frames of a mirror interface are dropped only after all readers have got them.
pub(crate) fn hides_frames(status: &AttachmentStatus) -> bool {
    !status.closed
        && status
            .queues
            .iter()
            .any(|queue| queue.mode != CaptureMode::AfPacket)
}

/// Names the programs, given the user and the owner of each socket, of which so many are the daemon's.
fn describe<'a>(
    sockets: impl Iterator<Item = (u32, Option<&'a Process>)>,
    mut daemon_sockets: usize,
) -> Option<String> {
    let (mut names, mut users) = (BTreeSet::new(), Vec::new());
    for (user, owner) in sockets {
        match owner {
            None => users.push(user),
            Some(Process { name, .. }) if name.contains("trawl-captured") => {
                daemon_sockets = daemon_sockets.saturating_sub(1);
            }
            Some(Process { name, .. }) if NETWORK_SERVICES.contains(&name.as_str()) => {}
            Some(Process { name, id }) => {
                names.insert(format!("{} (process {id})", name.escape_debug()));
            }
        }
    }
    if users.len() > daemon_sockets {
        names.extend(
            users
                .iter()
                .map(|user| format!("a program of user {user} (see `sudo ss -0p`)")),
        );
    }
    (!names.is_empty()).then(|| Vec::from_iter(names).join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(names: &[Option<&str>], daemon_sockets: usize) -> Option<String> {
        let owners = Vec::from_iter(names.iter().map(|name| {
            name.map(|name| Process {
                name: name.into(),
                id: 7,
            })
        }));
        describe(owners.iter().map(|owner| (0, owner.as_ref())), daemon_sockets)
    }

    #[test]
    fn each_program_is_named_once_and_harmlessly() {
        let names = ["lldpd", "zeek", "zeek", "\x1b[2J", "trawl-captured"].map(Some);
        assert_eq!(
            of(&names, 0).unwrap(),
            r"\u{1b}[2J (process 7) and zeek (process 7)"
        );
    }

    #[test]
    fn hidden_owners_count_unless_the_daemon_explains_them() {
        assert_eq!(of(&[None, None], 2), None);
        assert!(of(&[None, None], 1).is_some());
        assert!(of(&[None, Some("trawl-captured")], 1).is_some());
    }
}

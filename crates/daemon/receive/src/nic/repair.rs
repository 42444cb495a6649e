//! Corrects settings of a mirror interface while it is captured, and restores them afterwards.

mod former_settings;
mod hash_key;
mod interrupt_delay;
mod mtu;
mod restore;

use std::io;
use std::path::Path;

use trawl_control::{CaptureMode, NicVerdict};

use self::former_settings::{FormerSettings, SettingsFile};
use self::hash_key::HashKey;
pub use self::interrupt_delay::delay_interrupts;
use self::mtu::MtuChange;
pub use self::restore::restore_leftovers;
use self::restore::{interrupt_command, restore};
use super::facts::{MtuRepair, NicFacts, RepairAttempt};
use super::{Purpose, probe, verdicts};
use crate::interface::{InterfaceName, MirrorInterface};
use crate::sys::deferred_interrupts::{self, DEFERRED};
use crate::sys::ethtool::{Ethtool, Feature};
use crate::sys::netlink::rtnetlink::{self, LinkFacts};
use crate::sys::netlink::{Netlink, NetlinkError};

/// Features to disable, by their names in the kernel. Dependent ones first: disabling one can disable others.
const HARMFUL_FEATURES: [&str; 9] = [
    "rx-gro-hw",
    "rx-gro-list",
    "rx-udp-gro-forwarding",
    "rx-gro",
    "rx-lro",
    "rx-vlan-stag-hw-parse",
    "rx-vlan-hw-parse",
    "rx-vlan-stag-filter",
    "rx-vlan-filter",
];

/// The repairs of a mirror interface. [`Repairs::undo`] or dropping this reverts them, from any thread. When the process is
/// killed, [`restore_leftovers`] reverts them in another one.
#[derive(Debug)]
pub struct Repairs {
    name: InterfaceName,
    attempts: Vec<RepairAttempt>,
    mtu: Option<MtuRepair>,
    /// What to restore, and access to the interface. `None` when nothing was changed.
    changed: Option<(Access, FormerSettings)>,
    file: Option<SettingsFile>,
    /// What the user of the interface should know.
    pub notes: Vec<String>,
    /// Memory that each queue receives into, by which the rings of the NIC are judged. Set it when the queues are open.
    pub queue_buffer_bytes: Option<u64>,
}

/// Sockets of the network namespace in which the repairs were made.
#[derive(Debug)]
struct Access {
    link: LinkFacts,
    tool: Ethtool,
    netlink: Netlink,
}

impl Access {
    fn open(
        find: impl FnOnce(&mut Netlink) -> Result<LinkFacts, NetlinkError>,
    ) -> Result<Self, NetlinkError> {
        let mut netlink = Netlink::route()?;
        Ok(Self {
            link: find(&mut netlink)?,
            tool: Ethtool::open()?,
            netlink,
        })
    }

    /// The interface may have been renamed, and another one of the old name must not be changed: finds it by index.
    fn current_name(&mut self) -> Result<InterfaceName, String> {
        let link =
            rtnetlink::by_index(&mut self.netlink, self.link.index).map_err(|e| probe::describe(&e))?;
        link.name.parse().map_err(|_| "it has no usable name".to_owned())
    }
}

impl Repairs {
    pub(super) fn make(interface: &MirrorInterface, defer_interrupts: bool, directory: &Path) -> Self {
        let mut repairs = Self {
            name: interface.0.clone(),
            attempts: vec![],
            mtu: None,
            changed: None,
            file: None,
            notes: vec![],
            queue_buffer_bytes: None,
        };
        // An interface that cannot be accessed is reported when it is opened.
        if let Ok(access) = Access::open(|netlink| rtnetlink::by_name(netlink, &interface.0)) {
            repairs.notes = restore_leftovers(directory, Some(access.link.index));
            repairs.change(access, defer_interrupts, directory);
        }
        repairs
    }

    fn change(&mut self, access: Access, defer_interrupts: bool, directory: &Path) {
        let (name, index, facts) = (&self.name, access.link.index, probe::read(&self.name));
        let interrupts = defer_interrupts.then(|| deferred_interrupts::read(name, index));
        let features = features_to_disable(facts.features.as_deref().unwrap_or_default());
        let (mtu, mtu_repair) = MtuChange::plan(&facts).unzip();
        let former = FormerSettings {
            interface: name.to_string(),
            index,
            address: access.link.address.clone(),
            features: features.iter().map(|&feature| feature.into()).collect(),
            hash_key: HashKey::needed(&facts),
            mtu: mtu.flatten(),
            interrupts: interrupts.as_ref().and_then(|read| read.as_ref().ok().copied()),
        };
        if !former.is_empty() {
            match SettingsFile::create(directory, &former) {
                Ok(file) => self.file = Some(file),
                // Right captures matter more than what a crash leaves.
                Err(e) => self.notes.push(format!(
                    "the NIC settings of {name} are changed and cannot be saved in {} ({e}): they are restored at the end, but \
                     not when this process is killed",
                    directory.display()
                )),
            }
        }
        self.attempts = disable(&access.tool, name, &features);
        let key = former.hash_key.as_ref();
        self.attempts
            .extend(key.map(|key| key.make_symmetric(&access.tool, name)));
        let deferred =
            interrupts.map(|read| read.and_then(|_| deferred_interrupts::write(name, index, DEFERRED)));
        if let Some(Err(e)) = deferred {
            self.notes.push(format!(
                "busy-poll: interrupts of {name} cannot be deferred ({e}), so some frames are still received by interrupt; run as root: {}",
                interrupt_command(name.as_str(), DEFERRED)
            ));
        }
        self.changed = (!former.is_empty()).then_some((access, former));
        self.mtu = mtu_repair;
        self.set_mtu(|change| change.raised);
    }

    /// Checks the interface again. A repair that was reverted by another program is then wrong, not repaired.
    /// `tagged_frames` is how many have arrived with a VLAN tag (`Engine::tagged_frames`).
    #[must_use]
    pub fn check(&self, mode: CaptureMode, tagged_frames: Option<u64>) -> Vec<NicVerdict> {
        let facts = NicFacts {
            tagged_frames,
            mode: Some(mode),
            queue_buffer_bytes: self.queue_buffer_bytes,
            mtu_repair: self.mtu.clone(),
            ..probe::read(&self.name)
        };
        let mut all = verdicts::all(&facts, Purpose::Mirror, &self.attempts);
        all.extend(super::delayed_interrupts::verdict(&self.name));
        all
    }

    /// Reverts all repairs and reads them back. Returns a message for each that could not be reverted.
    #[must_use = "it returns what could not be reverted"]
    pub fn undo(mut self) -> Vec<String> {
        self.restore()
    }

    fn restore(&mut self) -> Vec<String> {
        let Some((mut access, former)) = self.changed.take() else {
            return vec![];
        };
        let problems = restore(&mut access, &former);
        // The next process tries again, unless the interface is gone.
        if let Some(file) = self.file.take()
            && (problems.is_empty() || access.current_name().is_err())
        {
            file.remove();
        }
        problems
    }
}

impl Drop for Repairs {
    fn drop(&mut self) {
        self.restore();
    }
}

/// The features that must and can be disabled.
fn features_to_disable(features: &[Feature]) -> Vec<&'static str> {
    let is_on = |name: &&str| features.iter().any(|f| f.name == *name && f.on && !f.fixed);
    HARMFUL_FEATURES.into_iter().filter(is_on).collect()
}

fn disable(tool: &Ethtool, name: &InterfaceName, features: &[&str]) -> Vec<RepairAttempt> {
    let failures = change(tool, name, features, false);
    let outcome = |&feature: &&str| RepairAttempt {
        feature: String::from(feature),
        failure: failures
            .iter()
            .find(|failed| failed.feature == feature)
            .map(|failed| failed.why.clone()),
    };
    features.iter().map(outcome).collect()
}

/// A feature that is not as wanted.
struct Unchanged<'a> {
    feature: &'a str,
    why: String,
}

/// Turns features on or off. Returns those that could not be changed.
fn change<'a>(tool: &Ethtool, name: &InterfaceName, features: &[&'a str], on: bool) -> Vec<Unchanged<'a>> {
    let attempt = |features: &[&'a str]| -> Vec<Unchanged<'a>> {
        let request = tool.set_features(name, features, on);
        let after = tool.features(name);
        let refusal = |feature: &&'a str| {
            let is_wanted = |after: &Vec<Feature>| after.iter().any(|f| f.name == *feature && f.on == on);
            let is_wanted = after
                .as_ref()
                .map(is_wanted)
                .map_err(|e| io::Error::other(e.to_string()));
            Some(Unchanged {
                feature,
                why: failure(is_wanted, &request)?,
            })
        };
        features.iter().filter_map(refusal).collect()
    };
    if features.is_empty() {
        return vec![];
    }
    // All in one request, because each request may take the link down for a moment.
    let refused = attempt(features);
    if refused.is_empty() || features.len() == 1 {
        return refused;
    }
    // One refused feature can keep the others from changing: the kernel passes all on together, and again with each later
    // request until the refused one is withdrawn.
    let withdraw = |refused: &[Unchanged<'_>]| {
        let features: Vec<&str> = refused.iter().map(|failed| failed.feature).collect();
        let _ = tool.set_features(name, &features, !on);
    };
    withdraw(&refused);
    let alone = refused.iter().flat_map(|failed| {
        let refused = attempt(&[failed.feature]);
        if !refused.is_empty() {
            withdraw(&refused);
        }
        refused
    });
    alone.collect()
}

/// Why a setting is not as wanted. Decided by whether it was read back so, whatever the request returned.
fn failure(is_wanted: io::Result<bool>, request: &io::Result<()>) -> Option<String> {
    match (is_wanted, request) {
        (Ok(true), _) => None,
        (Ok(false), Err(e)) => Some(match e.raw_os_error() {
            Some(libc::EOPNOTSUPP) => "the driver does not support the change".into(),
            Some(libc::EINVAL) => "the driver refused the value".into(),
            Some(libc::EPERM) => format!("{e}; CAP_NET_ADMIN is required"),
            _ => e.to_string(),
        }),
        (Ok(false), Ok(())) => Some("the driver ignored the request".into()),
        (Err(e), _) => Some(format!("it could not be read back: {e}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn feature(name: &str, on: bool, fixed: bool) -> Feature {
        Feature {
            name: name.into(),
            on,
            fixed,
        }
    }

    #[test]
    fn disables_changeable_harmful_features_dependent_ones_first() {
        let features = [
            feature("rx-gro", true, false),
            feature("rx-gro-hw", true, false),
            feature("rx-lro", true, true),
            feature("rx-vlan-filter", false, false),
            feature("rx-checksum", true, false),
            feature("tx-tcp-segmentation", true, false),
        ];
        assert_eq!(features_to_disable(&features), ["rx-gro-hw", "rx-gro"]);
    }

    #[test]
    fn says_that_the_driver_refused_a_setting() {
        for errno in [libc::EOPNOTSUPP, libc::EINVAL] {
            let why = failure(Ok(false), &Err(io::Error::from_raw_os_error(errno))).unwrap();
            assert!(why.starts_with("the driver "), "{why}");
        }
    }

    #[test]
    fn trusts_the_state_that_was_read_back() {
        let missing = || io::Error::from_raw_os_error(libc::ENODEV);
        assert_eq!(failure(Ok(true), &Ok(())), None);
        assert_eq!(failure(Ok(true), &Err(missing())), None);
        let ignored = failure(Ok(false), &Ok(()));
        assert_eq!(ignored.as_deref(), Some("the driver ignored the request"));
        assert!(failure(Err(missing()), &Ok(())).is_some());
    }
}

//! The settings that were read from an interface, without any judgement.

use trawl_control::CaptureMode;

use crate::sys::ethtool::{Channels, Driver, Feature, Hash, RingSize, Stamping};
use crate::sys::netlink::netdev::{QueueFacts, XdpFacts};
use crate::sys::netlink::rtnetlink::LinkFacts;
use crate::sys::nic_losses::Coverage;

/// A setting, or why it could not be read.
pub(super) type Reading<T> = Result<T, String>;

/// All settings that the verdicts are based on.
#[derive(Clone, Debug)]
pub(super) struct NicFacts {
    pub name: String,
    pub link: Reading<LinkFacts>,
    pub driver: Reading<Driver>,
    pub channels: Reading<Channels>,
    pub queues: Reading<QueueFacts>,
    pub hash: Reading<Hash>,
    /// Hashed fields per flow type.
    pub fields: Reading<Vec<(&'static str, u64)>>,
    pub features: Reading<Vec<Feature>>,
    pub ring: Reading<RingSize>,
    /// Whether the NIC sends pause frames.
    pub pause: Reading<bool>,
    pub stamping: Reading<Stamping>,
    pub xdp: Reading<XdpFacts>,
    /// Which losses its driver counts. `None` when they are not measured.
    pub losses: Option<Coverage>,
    /// The other end of a veth pair. `None` when it is in another network namespace.
    pub peer: Option<Peer>,
    /// Frames that the XDP program found with a VLAN tag. `None` while the interface is not captured.
    pub tagged_frames: Option<u64>,
    /// The mode in which it is captured as a mirror interface. `None` while it is not.
    pub mode: Option<CaptureMode>,
    /// Memory that each of its queues receives into then.
    pub queue_buffer_bytes: Option<u64>,
    /// What captured did about an MTU below [`TUNNEL_MTU`].
    pub mtu_repair: Option<MtuRepair>,
    /// Whether the kernel's AF_XDP refuses frames of several buffers.
    pub lacks_multi_buffer_sockets: bool,
    /// Link speed in bits per second. `None` when the driver does not report it.
    pub speed: Option<u64>,
    /// CPUs that this process may use.
    pub cpus: Option<u32>,
}

/// The other end of a veth pair.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub name: String,
    pub features: Vec<Feature>,
}

/// The receive queues of a NIC.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueCount {
    pub in_use: u32,
    /// `None` when the driver does not report it.
    pub max: Option<u32>,
}

impl NicFacts {
    /// Frames of a wrong length since the driver was loaded.
    pub fn length_errors(&self) -> Option<u64> {
        // Some drivers have the same frames in both.
        let oversize = self.losses.map(|coverage| coverage.oversize_so_far);
        self.link.as_ref().ok()?.length_errors.max(oversize)
    }

    pub(super) fn queues(&self) -> Reading<QueueCount> {
        if let Ok(c) = &self.channels {
            let max = if c.max_combined > 0 {
                c.max_combined
            } else {
                c.max_rx
            };
            return Ok(QueueCount {
                in_use: c.rx + c.combined,
                max: Some(max),
            });
        }
        match (&self.queues, &self.link) {
            (Ok(q), _) if q.queues > 0 => Ok(QueueCount {
                in_use: q.queues,
                max: None,
            }),
            // A single allocated queue must be in use.
            (_, Ok(link)) if link.rx_queues == Some(1) => Ok(QueueCount {
                in_use: 1,
                max: Some(1),
            }),
            (_, Err(why)) => Err(why.clone()),
            _ => Err("the number of receive queues in use is not reported by the driver".into()),
        }
    }

    /// Whether both directions of a connection come to the same receive queue.
    pub(super) fn is_symmetric(&self) -> Reading<bool> {
        if self.queues()?.in_use <= 1 {
            return Ok(true);
        }
        let (hash, fields) = (self.hash.as_ref(), self.fields.as_ref());
        Ok(is_symmetric(
            hash.map_err(Clone::clone)?,
            fields.map_err(Clone::clone)?,
        ))
    }

    /// A hash key that would make it so. `None` when it is so, or when no key would.
    pub(super) fn symmetric_key(&self) -> Option<Vec<u8>> {
        let (Ok(false), Ok(hash), Ok(fields)) = (self.is_symmetric(), &self.hash, &self.fields) else {
            return None;
        };
        let key = SYMMETRIC_KEY.into_iter().cycle().take(hash.key.len()).collect();
        let changed = Hash { key, ..hash.clone() };
        is_symmetric(&changed, fields).then_some(changed.key)
    }

    /// Whether an AF_XDP socket is open on the interface. `None` when that is unknown.
    pub(super) fn is_open(&self) -> Option<bool> {
        let sockets = self.queues.as_ref().ok()?.sockets?;
        Some(sockets > 0)
    }

    /// The name of receive queues in `ethtool -L`.
    pub(super) fn queue_kind(&self) -> &'static str {
        match &self.channels {
            Ok(c) if c.max_combined == 0 => "rx",
            _ => "combined",
        }
    }

    pub(super) fn feature(&self, name: &str) -> Reading<Option<&Feature>> {
        let all = self.features.as_ref().map_err(Clone::clone)?;
        Ok(all.iter().find(|f| f.name == name))
    }
}

/// An attempt to disable a feature, or to set a symmetric [`HASH_KEY`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RepairAttempt {
    /// Name of the feature in the kernel.
    pub feature: String,
    /// Why it failed. `None` when the new setting was read back.
    pub failure: Option<String>,
}

/// The name of the hash key in a [`RepairAttempt`].
pub(super) const HASH_KEY: &str = "hash key";

/// A hash key as `ethtool` takes it.
pub(super) fn key_text(key: &[u8]) -> String {
    Vec::from_iter(key.iter().map(|byte| format!("{byte:02x}"))).join(":")
}

/// Repeated, this is the symmetric key that spreads flows best (Woo and Park, "Scalable TCP Session Monitoring with
/// Symmetric Receive-side Scaling", 2012).
const SYMMETRIC_KEY: [u8; 2] = [0x6d, 0x5a];

fn is_symmetric(hash: &Hash, fields: &[(&'static str, u64)]) -> bool {
    const XOR: u8 = 1 << 1;
    const TRANSFORMS: u8 = 0b11;
    let mixed = hash.function & XOR != 0 || hash.transform & TRANSFORMS != 0 || has_period_of_two(&hash.key);
    mixed && fields.iter().all(|(_, bits)| both_or_neither(*bits))
}

/// With a Toeplitz key that repeats every 16 bits, swapping addresses or ports does not change the hash.
fn has_period_of_two(key: &[u8]) -> bool {
    key.len() > 2 && key.iter().any(|b| *b != 0) && key.iter().zip(&key[2..]).all(|(a, b)| a == b)
}

fn both_or_neither(bits: u64) -> bool {
    const ADDRESSES: u64 = 0b11 << 4;
    const PORTS: u64 = 0b11 << 6;
    [ADDRESSES, PORTS]
        .iter()
        .all(|pair| bits & pair == 0 || bits & pair == *pair)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symmetric_hash_needs_both_ends_of_a_flow() {
        let toeplitz = |key: &[u8], transform| Hash {
            function: 1,
            transform,
            key: key.to_vec(),
        };
        let (repeating, random) = ([0x6d, 0x5a].repeat(20), (0..40).collect::<Vec<u8>>());
        let both = [("tcp4", 0xf0), ("udp4", 0x30)];
        let cases = [
            (toeplitz(&random, 0), &both, false),
            (toeplitz(&repeating, 0), &both, true),
            (toeplitz(&random, 1), &both, true),
            (toeplitz(&random, 2), &both, true),
            (toeplitz(&[0; 40], 0), &both, false),
            (toeplitz(&[], 0), &both, false),
            (toeplitz(&repeating, 0), &[("tcp4", 0x10), ("udp4", 0x30)], false),
            (toeplitz(&repeating, 0), &[("tcp4", 0x70), ("udp4", 0x30)], false),
        ];
        for (hash, fields, wanted) in cases {
            assert_eq!(is_symmetric(&hash, fields), wanted, "{hash:?} {fields:?}");
        }
        let xor = Hash {
            function: 2,
            ..Hash::default()
        };
        assert!(is_symmetric(&xor, &both));
    }
}

/// The MTU that a mirror interface gets: the largest whose frames fit the AF_XDP buffers of an MTU of 1500 with every driver.
/// It has room for two tunnels over IPv6 around a full frame.
pub(super) const TUNNEL_MTU: u32 = 1642;

/// An attempt to raise the MTU to [`TUNNEL_MTU`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MtuRepair {
    pub before: u32,
    /// The MTU that the attempt has left.
    pub mtu: u32,
    /// Frames of a wrong length before the attempt.
    pub errors_before: u64,
    /// Why the MTU is below [`TUNNEL_MTU`].
    pub limit: Option<String>,
}

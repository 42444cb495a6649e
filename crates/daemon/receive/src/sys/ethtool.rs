//! Driver settings through the ethtool ioctl (`include/uapi/linux/ethtool.h`). Requests refer to the network
//! namespace in which the socket was opened, also from other threads.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use super::ioctl;
use super::netlink::read_string;
use crate::interface::InterfaceName;

const GET_SETTINGS: u32 = 0x01;
const GET_DRIVER: u32 = 0x03;
const GET_RING: u32 = 0x10;
const GET_PAUSE: u32 = 0x12;
const GET_STRINGS: u32 = 0x1b;
const GET_HASH_FIELDS: u32 = 0x29;
const GET_RECEIVE_RINGS: u32 = 0x2d;
const GET_SET_INFO: u32 = 0x37;
const GET_FEATURES: u32 = 0x3a;
const SET_FEATURES: u32 = 0x3b;
const GET_CHANNELS: u32 = 0x3c;
const GET_TIME_STAMPING: u32 = 0x41;
const GET_HASH: u32 = 0x46;
const SET_HASH: u32 = 0x47;
const FEATURE_NAMES: u32 = 4;
const NAME: usize = 32;
/// Limit for allocations by lengths that the kernel returns; more than any kernel has.
const MAX_LENGTH: u32 = 4096;

/// The features with which a NIC takes VLAN tags out of the frames.
pub(crate) const VLAN_STRIPPING: [&str; 2] = ["rx-vlan-hw-parse", "rx-vlan-stag-hw-parse"];

/// A socket for ethtool requests.
#[derive(Debug)]
pub struct Ethtool(OwnedFd);

/// The driver of an interface.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Driver {
    pub name: String,
    pub firmware: String,
    pub bus: String,
}

/// Numbers of queues: `combined` ones receive and transmit, `rx` ones only receive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Channels {
    pub rx: u32,
    pub combined: u32,
    pub max_rx: u32,
    pub max_combined: u32,
}

/// Descriptors per receive queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RingSize {
    pub now: u32,
    pub max: u32,
}

/// An offload feature and its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    pub name: String,
    pub on: bool,
    /// The driver does not allow a change.
    pub fixed: bool,
}

/// How frames are distributed over receive queues (RSS).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hash {
    /// `ETH_RSS_HASH_*`.
    pub function: u8,
    /// `RXH_XFRM_*`; 0 on kernels that do not know it.
    pub transform: u8,
    pub key: Vec<u8>,
}

/// Timestamping capabilities.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamping {
    /// `SOF_TIMESTAMPING_*`.
    pub abilities: u32,
    /// Number of the PTP clock.
    pub clock: Option<u32>,
    /// `HWTSTAMP_FILTER_*`, as bits.
    pub filters: u32,
}

impl Ethtool {
    /// Opens a socket in the network namespace of the calling thread.
    pub fn open() -> io::Result<Self> {
        ioctl::query_socket().map(Self)
    }

    pub(crate) fn driver(&self, name: &InterfaceName) -> io::Result<Driver> {
        let mut message = [0; 49];
        message[0] = GET_DRIVER;
        self.call(name, &mut message)?;
        let bytes = bytes(&message);
        let read_string = |number: usize| read_string(&bytes[4 + number * NAME..][..NAME]);
        Ok(Driver {
            name: read_string(0),
            firmware: read_string(2),
            bus: read_string(3),
        })
    }

    pub(crate) fn channels(&self, name: &InterfaceName) -> io::Result<Channels> {
        let mut message = [0; 9];
        message[0] = GET_CHANNELS;
        self.call(name, &mut message)?;
        Ok(Channels {
            max_rx: message[1],
            max_combined: message[4],
            rx: message[5],
            combined: message[8],
        })
    }

    /// Receive queues in use. `None` when the driver does not report them.
    pub(crate) fn receive_queues(&self, name: &InterfaceName) -> Option<u32> {
        if let Ok(channels) = self.channels(name) {
            return Some(channels.rx + channels.combined);
        }
        // Drivers without channels may support this older request: `struct ethtool_rxnfc`, with room for all of it.
        let mut message = [0; 64];
        message[0] = GET_RECEIVE_RINGS;
        self.call(name, &mut message).ok()?;
        let rings = bytes(&message)[8..]
            .first_chunk()
            .map(|b| u64::from_ne_bytes(*b))?;
        u32::try_from(rings).ok()
    }

    /// Link speed in bits per second. `None` when the driver does not report it, or the link is down.
    pub(crate) fn speed(&self, name: &InterfaceName) -> Option<u64> {
        let mut message = [0; 11];
        message[0] = GET_SETTINGS;
        self.call(name, &mut message).ok()?;
        let bytes = bytes(&message);
        let half = |at: usize| {
            bytes[at..]
                .first_chunk()
                .map(|b| u32::from(u16::from_ne_bytes(*b)))
        };
        let megabits = (half(28)? << 16) | half(12)?;
        let known = megabits != 0 && megabits != u32::MAX && megabits != u32::from(u16::MAX);
        known.then(|| u64::from(megabits) * 1_000_000)
    }

    pub(crate) fn ring(&self, name: &InterfaceName) -> io::Result<RingSize> {
        let mut message = [0; 9];
        message[0] = GET_RING;
        self.call(name, &mut message)?;
        Ok(RingSize {
            max: message[1],
            now: message[5],
        })
    }

    /// Whether the NIC sends pause frames when its ring is full.
    pub(crate) fn sends_pause_frames(&self, name: &InterfaceName) -> io::Result<bool> {
        let mut message = [GET_PAUSE, 0, 0, 0];
        self.call(name, &mut message)?;
        Ok(message[3] != 0)
    }

    pub(crate) fn stamping(&self, name: &InterfaceName) -> io::Result<Stamping> {
        let mut message = [0; 11];
        message[0] = GET_TIME_STAMPING;
        self.call(name, &mut message)?;
        Ok(Stamping {
            abilities: message[1],
            clock: u32::try_from(message[2].cast_signed()).ok(),
            filters: message[7],
        })
    }

    /// The hashed fields (`RXH_*`) of a flow type (`TCP_V4_FLOW`...).
    pub(crate) fn hash_fields(&self, name: &InterfaceName, flow: u32) -> io::Result<u64> {
        let mut message = [GET_HASH_FIELDS, flow, 0, 0];
        self.call(name, &mut message)?;
        Ok(u64::from_ne_bytes(
            *bytes(&message)[8..].first_chunk().unwrap_or(&[0; 8]),
        ))
    }

    pub(crate) fn hash(&self, name: &InterfaceName) -> io::Result<Hash> {
        const HEAD: usize = 6;
        let mut sizes = [0; HEAD];
        sizes[0] = GET_HASH;
        self.call(name, &mut sizes)?;
        let (table, key) = (sizes[2].min(1 << 16), sizes[3].min(MAX_LENGTH));
        // The kernel requires both sizes exactly as it returned them, and writes the table and the key behind the
        // head.
        let mut message = vec![0; HEAD + table as usize + key.div_ceil(4) as usize];
        message[0] = GET_HASH;
        message[2] = table;
        message[3] = key;
        self.call(name, &mut message)?;
        let all = bytes(&message);
        Ok(Hash {
            function: all[16],
            transform: all[17],
            key: all[(HEAD + table as usize) * 4..][..key as usize].to_vec(),
        })
    }

    /// Requests a hash key, which must be as long as the present one. The driver may ignore it: read it back.
    pub(crate) fn set_hash_key(&self, name: &InterfaceName, key: &[u8]) -> io::Result<()> {
        /// `ETH_RXFH_INDIR_NO_CHANGE`.
        const KEEP_TABLE: u32 = u32::MAX;
        let word = |chunk: &[u8]| {
            let mut bytes = [0; 4];
            bytes[..chunk.len()].copy_from_slice(chunk);
            u32::from_ne_bytes(bytes)
        };
        // A hash function of 0 keeps the present one.
        let mut message = vec![SET_HASH, 0, KEEP_TABLE, key.len() as u32, 0, 0];
        message.extend(key.chunks(4).map(word));
        self.call(name, &mut message)
    }

    /// All offload features.
    pub fn features(&self, name: &InterfaceName) -> io::Result<Vec<Feature>> {
        let names = self.feature_names(name)?;
        let blocks = names.len().div_ceil(32);
        let mut message = vec![0; 2 + blocks * 4];
        message[0] = GET_FEATURES;
        message[1] = blocks as u32;
        self.call(name, &mut message)?;
        let feature = |(number, name): (usize, String)| {
            let block = &message[2 + number / 32 * 4..][..4];
            let bit = |read_u32: u32| read_u32 >> (number % 32) & 1 != 0;
            Feature {
                name,
                on: bit(block[2]),
                fixed: bit(block[3]) || !bit(block[0]),
            }
        };
        Ok(names.into_iter().enumerate().map(feature).collect())
    }

    /// Requests these features to be on or off. The driver may ignore it: read them back.
    pub fn set_features(&self, name: &InterfaceName, wanted: &[&str], on: bool) -> io::Result<()> {
        let names = self.feature_names(name)?;
        let blocks = names.len().div_ceil(32);
        let mut message = vec![0; 2 + blocks * 2];
        message[0] = SET_FEATURES;
        message[1] = blocks as u32;
        for (number, _) in names
            .iter()
            .enumerate()
            .filter(|(_, n)| wanted.contains(&n.as_str()))
        {
            let (at, bit) = (2 + number / 32 * 2, 1 << (number % 32));
            message[at] |= bit;
            message[at + 1] |= if on { bit } else { 0 };
        }
        self.call(name, &mut message)
    }

    fn feature_names(&self, name: &InterfaceName) -> io::Result<Vec<String>> {
        // command, reserved, mask of sets (64 bits), length of the one set asked for.
        let mut count = [GET_SET_INFO, 0, 1 << FEATURE_NAMES, 0, 0];
        self.call(name, &mut count)?;
        let count = count[4];
        if count > MAX_LENGTH {
            return Err(io::Error::other(
                "the driver reports an impossible number of features",
            ));
        }
        let mut message = vec![0; 3 + count as usize * NAME / 4];
        message[..3].copy_from_slice(&[GET_STRINGS, FEATURE_NAMES, count]);
        self.call(name, &mut message)?;
        let all = bytes(&message);
        let (names, _) = all[12..].as_chunks::<NAME>();
        Ok(names.iter().map(|name| read_string(name)).collect())
    }

    /// Sends a request. The first word is the command. The slice must be as long as the structure of that command,
    /// including the arrays whose lengths it announces.
    fn call(&self, name: &InterfaceName, message: &mut [u32]) -> io::Result<()> {
        let mut request = ioctl::request(name);
        request.ifr_ifru.ifru_data = message.as_mut_ptr().cast();
        // SAFETY: the ifreq points to `words`, and both live through the call. Every caller above sizes `words` for
        // its command, so the kernel writes inside of it. Any words are valid.
        let result = unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request) };
        if result < 0 {
            Err(io::Error::last_os_error())
        } else {
            Ok(())
        }
    }
}

fn bytes(message: &[u32]) -> Vec<u8> {
    message
        .iter()
        .flat_map(|read_u32| read_u32.to_ne_bytes())
        .collect()
}
